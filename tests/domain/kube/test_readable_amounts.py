"""Amounts as people write them."""

import pytest

from ganger.domain.kube.readable_amounts import (
    format_amount,
    format_amount_pair,
    gpus_first_key,
    readable_quantity,
)

GIB = 2**30


@pytest.mark.parametrize(
    ("resource", "amount", "text"),
    [
        ("cpu", 191_150, "191.2"),
        ("cpu", 96_000, "96"),
        ("cpu", 100, "0.1"),
        ("cpu", 1, "0.001"),
        ("cpu", 0, "0"),
        ("cpu", 1_130_740, "1131"),
        ("memory", 2_051_342_204 * 1024, "1956 GiB"),
        ("memory", 1536 * 2**20, "1.5 GiB"),
        ("memory", 300 * 2**20, "300 MiB"),
        ("memory", 12, "12 bytes"),
        ("memory", 0, "0"),
        ("hugepages-2Mi", 2 * GIB, "2 GiB"),
        ("nvidia.com/gpu", 12_345, "12345"),
        ("nvidia.com/gpu", str(2**70), str(2**70)),
    ],
)
def test_resource_amounts_are_rounded_and_formatted_in_readable_units(
    resource: str, amount: int | str, text: str
) -> None:
    assert format_amount(resource, amount) == text


def test_nearly_equal_amounts_are_printed_exactly_so_they_differ() -> None:
    assert format_amount_pair("memory", 16 * GIB, 16 * GIB - 1024) == ("16Gi", "16777215Ki")
    assert format_amount_pair("memory", 16 * GIB, 8 * GIB) == ("16 GiB", "8 GiB")


def test_quantity_strings_are_formatted_in_readable_units() -> None:
    assert [readable_quantity("cpu", "191150m"), readable_quantity("memory", "1800Gi")] == [
        "191.2",
        "1800 GiB",
    ]


def test_resources_sort_gpus_first_then_devices_then_cpu_and_memory() -> None:
    names = ["cpu", "aws.amazon.com/efa", "memory", "nvidia.com/gpu"]
    assert sorted(names, key=gpus_first_key) == ["nvidia.com/gpu", "aws.amazon.com/efa", "cpu", "memory"]
