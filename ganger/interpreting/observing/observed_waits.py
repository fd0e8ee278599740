"""Determines since when each Pod has waited that ganger is to place, or to leave room for.

The cluster reports when a Pod and a Workload of Kueue were created, but not when gates were removed: the
condition PodScheduled stays False and keeps its time, and `managedFields` has no entry for a removal. So a
Pod that may have had gates counts from the first moment at which it is known to have had none. A time that
is too late only delays a hold. A time that is too early would take nodes from other jobs.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from ganger.domain.events import Wait
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.objects import POD_SCHEDULED, TERMINAL_PHASES
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang
from ganger.interpreting.workloads.gang_systems.kueue import Kueue
from ganger.interpreting.workloads.jobs.lasting_kinds import DAEMON_SET
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Source,
    TrimmedMetadata,
    TrimmedPod,
    decode_without_nulls,
)
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED, GATED

_LONGEST_WAIT_US: Final = 365 * 24 * 3600 * SECOND
"""An older time is taken for that of a wrong clock."""

_KUEUE: Final = Kueue()
_PATH_OF_REASON: Final = ("fieldsV1", "f:status", "f:conditions", 'k:{"type":"PodScheduled"}', "f:reason")


class _PendingPod(NamedTuple):
    """A pending Pod and the time since which it has waited.

    `names` are the key and owner uids by which its Kueue Workload is found. `own` is its wait ignoring Kueue,
    and `told` the wait last logged; both are None while it has scheduling gates.
    """

    names: tuple[str, ...]
    own: Wait | None
    told: Wait | None


class _AdmittedWorkload(NamedTuple):
    """A Workload that Kueue has admitted. `names` has its key and the uids of its owners."""

    names: tuple[str, ...]
    created: str | None


class ObservedWaits:
    """Tracks since when each pending Pod of ganger's schedulers, or of a DaemonSet, has waited for a node."""

    def __init__(self, journal: Journal, schedules: Callable[[], Sequence[str]]) -> None:
        self._schedules = schedules
        self._pods = journal.open_dict("waits", str, _PendingPod)
        self._workloads = journal.open_dict("admittedWorkloads", str, _AdmittedWorkload)
        self._pods_with, self._workloads_with = _NameIndex(), _NameIndex()
        for key, pod in self._pods.items():
            self._pods_with.add(key, pod.names)
        for key, workload in self._workloads.items():
            self._workloads_with.add(key, workload.names)

    def put_pod(self, key: str, pod: TrimmedPod, source: Source, at: int) -> Wait | None:
        """Record a Pod, and return since when it has waited; None if unchanged or not waiting."""
        spec, before = pod.spec, self._pods.get(key)
        is_pending = not spec.node_name and pod.status.phase not in TERMINAL_PHASES
        if not is_pending or not self._concerns_scheduler(pod):
            self.drop_pod(key)
            return None
        if spec.scheduling_gates:
            pod_wait = None
        elif before is None:
            pod_wait = _wait_of_first_seen_pod(pod, source, at)
        else:
            pod_wait = before.own or Wait(since=at, ungated=True)
        named = _KUEUE.gang_name_of(pod)
        names = (*([f"{pod.metadata.namespace}/{named}"] if named else ()), *_KUEUE.owner_uids_of(pod))
        if before is not None:
            self._pods_with.remove(key, before.names)
        self._pods_with.add(key, names)
        return self._store_and_get_changed_wait(key, _PendingPod(names, pod_wait, before and before.told), at)

    def _concerns_scheduler(self, pod: TrimmedPod) -> bool:
        """Return whether ganger places the Pod, or leaves room for it (`state/pending_daemons.py`)."""
        if not (schedules := self._schedules()):
            return False
        if (pod.spec.scheduler_name or DEFAULT_SCHEDULER) in schedules:
            return True
        owners = pod.metadata.owner_references or ()
        return any(each.kind == DAEMON_SET for each in owners)

    def drop_pod(self, key: str) -> None:
        if (before := self._pods.pop(key)) is not None:
            self._pods_with.remove(key, before.names)

    def put_workload(
        self, key: str, workload: tuple[TrimmedMetadata, ForeignGang] | None, at: int
    ) -> Iterator[tuple[str, Wait]]:
        """Record a Workload of Kueue, None if it is gone, and yield the Pods whose wait changes."""
        before, now = self._workloads.get(key), None
        if workload is not None:
            metadata, gang = workload
            if any((each.condition, each.status) == (ADMITTED, "True") for each in gang.verdicts):
                now = _AdmittedWorkload((key, *gang.owners), metadata.creation_timestamp)
        if now == before:
            return
        old, new = (() if each is None else each.names for each in (before, now))
        self._workloads_with.remove(key, old)
        self._workloads_with.add(key, new)
        if now is None:
            self._workloads.pop(key)
        else:
            self._workloads[key] = now
        for pod in self._pods_with.keys_with_any_name((*old, *new)):
            if (wait := self._store_and_get_changed_wait(pod, self._pods[pod], at)) is not None:
                yield pod, wait

    def _store_and_get_changed_wait(self, key: str, pod: _PendingPod, at: int) -> Wait | None:
        """Store `pod`, and return since when it has waited; None if that is logged already."""
        wait = pod.own
        if wait is not None and (workloads := self._workloads_with.keys_with_any_name(pod.names)):
            # A finished Workload of the same job can stay beside the present one.
            created = max(_parse_plausible_time(self._workloads[each].created, at) for each in workloads)
            wait = Wait(admitted=wait.since, since=min(created, wait.since))
        self._pods[key] = pod._replace(told=wait)
        return None if wait == pod.told else wait


class _NameIndex:
    """An index from names to the keys of the objects that have them."""

    def __init__(self) -> None:
        self._keys: dict[str, set[str]] = {}

    def add(self, key: str, names: Sequence[str]) -> None:
        for name in names:
            self._keys.setdefault(name, set()).add(key)

    def remove(self, key: str, names: Sequence[str]) -> None:
        for name in set(names):
            self._keys[name].remove(key)
            if not self._keys[name]:
                del self._keys[name]

    def keys_with_any_name(self, names: Sequence[str]) -> list[str]:
        return sorted({key for name in names for key in self._keys.get(name, ())})


def _wait_of_first_seen_pod(pod: TrimmedPod, source: Source, at: int) -> Wait:
    """Estimate since when an ungated Pod has been schedulable, when it is observed for the first time."""
    generation, created = pod.metadata.generation, _parse_plausible_time(pod.metadata.creation_timestamp, at)
    if generation == 1:  # its spec has never changed
        return Wait(since=created)
    reason = next((each.reason for each in pod.status.conditions or () if each.type == POD_SCHEDULED), None)
    if not generation and reason is None:  # Pods of older clusters have no generation; gates leave a reason
        return Wait(since=created)
    tried = None if reason in (None, GATED) else _last_refusal_time(source)
    return Wait(since=max(created, _parse_plausible_time(tried, at)), ungated=True)


def _last_refusal_time(source: Source) -> str | None:
    """Return when the reason of PodScheduled was last written, from `managedFields`; None if unknown."""
    for entry in decode_without_nulls(source)["metadata"].get("managedFields", ()):
        fields = entry
        for step in _PATH_OF_REASON:
            fields = fields.get(step) if isinstance(fields, dict) else None
        if fields is not None:
            return str(entry.get("time"))
    return None


def _parse_plausible_time(text: str | None, at: int) -> int:
    """Parse an RFC 3339 time; fall back to `at` if it is missing, in the future or over a year old."""
    try:
        moment = parse_rfc3339(text or "")
    except ValueError:
        return at
    return moment if at - _LONGEST_WAIT_US <= moment <= at else at
