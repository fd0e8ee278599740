"""Limits the memory of a plan. Only Linux reports free memory; elsewhere nothing is refused or limited."""

import resource
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from heapq import heappop, heappush
from pathlib import Path
from typing import Final

from ganger.domain.kube.times import LATEST
from ganger.plan.load import CannotPlan, Load

_POD_BYTES: Final = 600
_NODE_BYTES: Final = 1500
"""Less than was measured, so that no run is refused which would fit."""
_USAGE_FIELD_BY_RLIMIT: Final = {resource.RLIMIT_AS: "VmSize", resource.RLIMIT_DATA: "VmData"}
_CGROUP_LIMIT_FILES: Final = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")


@contextmanager
def limit_process_to_free_memory() -> Iterator[None]:
    """Cap this process and its children at the free memory, to get a MemoryError, not an OOM kill."""
    before = resource.getrlimit(resource.RLIMIT_DATA)
    if (free := free_memory_bytes()) is not None:
        resource.setrlimit(
            resource.RLIMIT_DATA, (_read_proc_sizes("self/status")["VmData"] + free, before[1])
        )
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_DATA, before)


def require_memory_for_run(load: Load, nodes: int) -> None:
    """Raise CannotPlan if simulating `load` on so many `nodes` needs more memory than is free."""
    pods, free = _peak_pod_count(load), free_memory_bytes()
    if free is not None and (needed := pods * _POD_BYTES + nodes * _NODE_BYTES) > free:
        raise CannotPlan(
            f"a run with {nodes} nodes and {pods} Pods at once needs at least {needed >> 20} MiB of memory, "
            f"but {free >> 20} MiB are free"
        )


def free_memory_bytes() -> int | None:
    """Return the bytes still available under the machine, cgroup and ulimit limits; None if unknown."""
    machine, process = _read_proc_sizes("meminfo"), _read_proc_sizes("self/status")
    if "MemAvailable" not in machine or "VmData" not in process:
        return None
    free = [machine["MemAvailable"] + machine["SwapFree"]]
    for path in _CGROUP_LIMIT_FILES:
        with suppress(OSError, ValueError):  # there is no such file, or it says "max"
            free.append(int(Path(path).read_text(encoding="ascii")) - process["VmRSS"])
    for kind, used in _USAGE_FIELD_BY_RLIMIT.items():
        if (most := resource.getrlimit(kind)[0]) != resource.RLIM_INFINITY:
            free.append(most - process[used])
    return max(min(free), 0)


def _read_proc_sizes(name: str) -> dict[str, int]:
    path = Path("/proc", name)
    lines = path.read_text(encoding="ascii", errors="replace").splitlines() if path.exists() else []
    return {line.split(":")[0]: int(line.split()[1]) * 1024 for line in lines if line.endswith(" kB")}


def _peak_pod_count(load: Load) -> int:
    """Return the most Pods that exist at once even if no job waits. A queued job has no Pods yet."""
    ends: list[tuple[int, int]] = []
    most = now = 0
    for job in load.jobs:
        while ends and ends[0][0] < job.submitted_us:
            now -= heappop(ends)[1]
        for pods in () if load.queues and job.workload else job.pods:
            heappush(ends, (LATEST if pods.run_us is None else job.submitted_us + pods.run_us, pods.count))
            now += pods.count
        most = max(most, now)
    return most
