"""How many whole GPUs a job of Slurm needs, if it had MIG slices, shards or MPS.

The Pods of a trace request whole GPUs, so parts are rounded up, and a note says so. `gres/gpu` counts a MIG
slice as one; only its type, such as `gres/gpu:a100_3g.20gb`, tells the profile. How many `gres/shard` or
`gres/mps` make a GPU is in gres.conf, not in the log. By default, those of a job are on one GPU of each node.

Source: Slurm 26.11, doc/html/gres.shtml.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from fractions import Fraction
from functools import lru_cache
from typing import Final

from ganger.domain.gpus.cards import CARD, Gpus, Share, mig_share, rounded_up
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.wording import named, number_of, so_many
from ganger.simulate.trace_tables import Seconds

_GPU: Final = "gres/gpu"
_SHARED: Final = ("gres/shard", "gres/mps")
_LIKE_A_SLICE: Final = re.compile(r"(?<![a-z])(mig|slice|shared?|vgpu)(?![a-z])|(?<![0-9a-z])[1-7]g(?![a-z])")
_UNKNOWN: Final = "whose share of a GPU is unknown"


@lru_cache(maxsize=1024)
def is_device(tres: str) -> bool:
    """Whether `tres` counts GPUs, parts of them or other accelerators, unlike `gres/gpumem`."""
    name = tres.partition(":")[0]
    return name in _SHARED or (name.startswith("gres/") and is_gpu(name))


class GpuTally:
    """Counts the GPUs of the jobs of one log, and keeps what a user must know of these counts."""

    def __init__(self) -> None:
        self._doubts = Counter[str]()
        self._profiles: set[str] = set()
        self._sliced_jobs = 0
        self._counted_s = self._used_s = Fraction(0)

    def whole_gpus(self, devices: Mapping[str, int], nodes: int, duration_s: Seconds) -> int:
        """Those of all `nodes` of a job that had these amounts of `devices`, by their TRES."""
        types = {name.partition(":")[2]: n for name, n in devices.items() if name.startswith(f"{_GPU}:")}
        # `gres/gpu` is the sum of the types. A site may log either, or both.
        count = devices.get(_GPU, sum(types.values()))
        if slices := [each for kind, n in types.items() if n and (each := self._slices(kind, n))]:
            used = max(count - sum(n for n, _ in slices), 0) * CARD + sum(gpus for _, gpus in slices)
            count = max(rounded_up(used), min(count, nodes))
            self._sliced_jobs += 1
            self._counted_s += count * duration_s
            self._used_s += Fraction(used, CARD) * duration_s
        for name in sorted({name.partition(":")[0] for name, n in devices.items() if n} - {_GPU}):
            if name in _SHARED:
                count = max(count, nodes)
                counted = "counted as a whole GPU on each node, which can be too many"
                self._doubts[f"{name}, {_UNKNOWN}: {counted}"] += 1
            else:
                self._doubts[f"{name}, which is not counted as a GPU"] += 1
        return count

    def notes(self) -> Iterator[str]:
        if self._sliced_jobs:
            counted, used = (
                f"{float(s / 3600):,.2f}".removesuffix(".00") for s in (self._counted_s, self._used_s)
            )
            yield (
                f"{_jobs_have(self._sliced_jobs)} MIG slices ({named(sorted(self._profiles))}), "
                "which are rounded up to whole GPUs for each job: "
                f"they count as {counted} GPU-hours, but their slices were {used}"
            )
        yield from (f"{_jobs_have(count)} {doubt}" for doubt, count in self._doubts.items())

    def _slices(self, kind: str, count: int) -> tuple[int, Gpus] | None:
        """`count`, and what so many devices of this type are. None if they count as whole GPUs."""
        if (share := _share_of_type(kind)) is not None:
            self._profiles.add(kind)
            return count, share.of(count)
        if _LIKE_A_SLICE.search(kind.lower()):
            self._doubts[f"{_GPU}:{kind}, {_UNKNOWN}: each is counted as a whole GPU"] += 1
        return None


@lru_cache(maxsize=1024)
def _share_of_type(kind: str) -> Share | None:
    """None unless it is a MIG slice of a known size. What the type has beside the profile is the model."""
    name = kind.lower()
    share = mig_share(name, model=re.sub(r"\dg\.\d+gb|mig|nvidia|[-_.]", "", name))
    return share if share is not None and share.known else None


def _jobs_have(count: int) -> str:
    return f"{so_many(count, 'job')} {number_of(count, 'has', 'have')}"
