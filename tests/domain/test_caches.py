import tracemalloc

import pytest

from ganger.domain.caches import bounded_cache
from ganger.domain.devices.cel.semver import parse_semver
from ganger.domain.devices.cel.values import parse_cel_quantity
from ganger.domain.kube.gpu_names import count_gpu_devices, is_gpu
from ganger.domain.kube.quantities import canonical_milli_quantity, to_milli, to_whole_units
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.uids import unpack_uid

LENGTH = 300_000


@pytest.mark.parametrize(
    "call",
    [
        to_milli,
        to_whole_units,
        canonical_milli_quantity,
        parse_cel_quantity,
        unpack_uid,
        lambda digits: parse_rfc3339(f"2026-01-01T00:00:00.{digits}Z"),
        lambda digits: parse_semver(f"1.2.3+{digits}"),
        lambda digits: is_gpu(f"{digits}/gpu"),
        lambda digits: count_gpu_devices(((f"{digits}/gpu", 1),)),
    ],
)
def test_long_keys_do_not_pile_up(call):
    tracemalloc.start()
    try:
        for number in range(12):
            call(f"{number:0{LENGTH}}")
        left, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert left < 4 * LENGTH


def test_a_bounded_cache_keeps_usual_keys_and_a_few_long_ones():
    calls = []
    cached = bounded_cache(10, key_bytes=5)(calls.append)
    keys = ["a" * 20, "b" * 20, *"cdefg"]
    for key in keys * 2:
        cached(key)
    assert calls == keys
