"""The soak's check of the API server's Pods finds what it is there for, and nothing else."""

import pytest

from ganger.testing.manifests import Manifest, node, pod
from support.real_cluster.cluster import gang_labels
from support.soak.room import GpuUsage


def member(name: str, on: str | None = None, **status: str) -> tuple[str, Manifest]:
    """A change of a Pod. The first letter of its name is its gang, which has a minimum of 2."""
    manifest = pod(name, gpu=2, node=on, labels=gang_labels(name[0], 2))
    return "MODIFIED", manifest | {"status": {"phase": "Pending", **status}}


def deleted(name: str, on: str) -> tuple[str, Manifest]:
    return "DELETED", member(name, on)[1]


def usage_after(*changes: tuple[str, Manifest]) -> GpuUsage:
    room = GpuUsage({name: node(name, gpu=3) for name in ("n0", "n1", "n2")})
    for each in changes:
        room.see(*each)
    return room


def test_a_node_that_was_overbooked_for_a_moment_is_found() -> None:
    [fault] = usage_after(member("a0", "n0"), member("b0", "n0"), deleted("a0", "n0")).overbooked
    assert fault.startswith("b0 overbooks n0")
    assert not usage_after(member("a0", "n0"), deleted("a0", "n0"), member("b0", "n0")).overbooked
    assert not usage_after(member("a0", "n0", phase="Succeeded"), member("b0", "n0")).overbooked


@pytest.mark.parametrize(
    ("changes", "is_in_vain"),
    [
        pytest.param([member("a1")], True, id="it fits"),
        pytest.param([], False, id="it lacks a Pod"),
        pytest.param([member("a1"), member("b1", "n1")], False, id="the free GPUs are scattered"),
        pytest.param([member("a1", "n1")], True, id="it is short, and the rest fits"),
        pytest.param([member("a1"), member("c0", nominatedNodeName="n1")], False, id="another is nominated"),
        pytest.param([member("a1", nominatedNodeName="n1")], True, id="it is nominated itself"),
        pytest.param([member("a1"), deleted("b1", "n1")], False, id="room is kept for a lost member"),
        pytest.param([member("a1"), deleted("c0", "n1")], True, id="a gang that is gone keeps no room"),
    ],
)
def test_gang_is_reported_if_it_waits_although_unreserved_gpus_suffice(
    changes: list[tuple[str, Manifest]], is_in_vain: bool
) -> None:
    faults = usage_after(member("b0", "n0"), member("a0"), *changes).needless_waits()
    assert [each.split()[0] for each in faults] == ["a"] * is_in_vain
