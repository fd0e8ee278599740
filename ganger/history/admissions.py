"""What Kueue did with a job: when it got quota, when it was evicted, and by which job.

Kueue writes each step as a condition of the job's Workload. A condition is new if it differs from that of
the version before. The preemptor is named by the uid of its Workload alone, so that is looked up.
"""

import enum
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.log.events import ObjectObserved
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.owners import Maker
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.store.chain import StoredEvent
from ganger.worker.cluster import Cluster

_PREEMPTOR: Final = re.compile(r"Preempted to accommodate a workload \(UID: ([^\s,)]+)")
_EARLIER: Final = "Previously: "
"""Kueue puts it before the message of an eviction when the Workload gets quota again."""

_PURPOSES: Final = {
    "InClusterQueue": ", which has priority in the same ClusterQueue",
    "InCohortReclamation": ", whose ClusterQueue took back the quota that it had lent",
    "InCohortReclaimWhileBorrowing": ", which has a higher priority and borrows in the same cohort",
    "InCohortFairSharing": ", for fair sharing in the cohort",
}
"""By the reason of the condition Preempted."""


class Turn(enum.Enum):
    """What a change means for the life of a job. `MINOR` is bookkeeping."""

    MINOR = enum.auto()
    SUSPENDED = enum.auto()
    ADMITTED = enum.auto()
    RESUMED = enum.auto()
    RECOVERED = enum.auto()
    EVICTED = enum.auto()
    ENDED = enum.auto()


class AdmissionStep(NamedTuple):
    """A step in words. It `holds` if the job does not run after it."""

    phrase: Phrase
    holds: bool = False
    turn: Turn | None = None


class _Condition(NamedTuple):
    status: str = ""
    reason: str = ""
    message: str = ""
    since: str = ""


class AdmissionTeller:
    """Tells the versions of Workloads, which it gets in the order of the log.

    Without a `cluster` no preemptor is named.
    """

    def __init__(self, cluster: Cluster | None) -> None:
        self._cluster = cluster
        self._conditions: dict[str, dict[str, _Condition]] = {}

    def told(
        self, seen: ObjectObserved, manifest: Mapping[str, Any], stored: StoredEvent
    ) -> list[AdmissionStep]:
        """What is new in the version that is `stored`."""
        status = manifest.get("status") or {}
        now = {
            each.get("type"): _Condition(
                *(each.get(name) or "" for name in ("status", "reason", "message", "lastTransitionTime"))
            )
            for each in status.get("conditions") or ()
        }
        before, self._conditions[seen.uid] = self._conditions.get(seen.uid, {}), now
        return [
            *self._evictions(before, now, stored),
            *_admissions(before, now, status.get("admission") or {}),
        ]

    def _evictions(
        self, before: Mapping[str, _Condition], now: Mapping[str, _Condition], stored: StoredEvent
    ) -> Iterator[AdmissionStep]:
        evicted, earlier = now.get("Evicted", _Condition()), before.get("Evicted", _Condition())
        message = evicted.message.removeprefix(_EARLIER)
        if evicted.status == "True":
            if (earlier.status, earlier.since) != (evicted.status, evicted.since):
                purpose = _PURPOSES.get(now.get("Preempted", _Condition()).reason, "")
                yield AdmissionStep(
                    self._eviction(evicted.reason, message, purpose, stored), True, Turn.EVICTED
                )
        elif message != evicted.message and earlier.status != "True" and evicted.since != earlier.since:
            yield AdmissionStep(("earlier ", *self._eviction("", message, "", stored)), turn=Turn.EVICTED)

    def _eviction(self, reason: str, message: str, purpose: str, stored: StoredEvent) -> Phrase:
        found = _PREEMPTOR.match(message)
        if found is None:
            return (": ".join(filter(None, ("evicted", reason, message))),)
        return "preempted by ", self._job_with(found[1], stored) or "another job", purpose

    def _job_with(self, uid: str, stored: StoredEvent) -> Ref | None:
        """The job of the Workload with `uid`. One that is gone is in the State as of `stored`.

        In a list it can come after its victim, with the same time.
        """
        if (cluster := self._cluster) is None:
            return None
        with cluster.lock:
            if found := _job_in(cluster.state, uid):
                return found
        for position in (stored.position, cluster.log.position_at(stored.at)):
            if position >= cluster.log.begins_after() and (found := _job_in(cluster.state_at(position), uid)):
                return found
        return None


def job_of_workload(workload: ReadObject) -> Ref:
    """Its owner; the Workload itself if it has none."""
    itself, owners = Ref.of(f"Workload/{workload.key}"), Maker.of(workload.manifest["metadata"]).owners
    return Ref(owners[0].kind, itself.namespace, owners[0].name) if owners else itself


def _admissions(
    before: Mapping[str, _Condition], now: Mapping[str, _Condition], admission: Mapping[str, Any]
) -> Iterator[AdmissionStep]:
    """Why a Workload gets no quota is not told here: that is the verdict about its group."""
    new = {name for name, each in now.items() if each.status == "True" and each != before.get(name)}
    if "Admitted" in new:
        yield AdmissionStep((f"admitted{_place(admission)}",), turn=Turn.ADMITTED)
    elif "QuotaReserved" in new:
        yield AdmissionStep((f"has quota{_place(admission)}, and is not admitted yet",), holds=True)
    if "Finished" in new:
        yield AdmissionStep(("finished",), turn=Turn.MINOR)


def _place(admission: Mapping[str, Any]) -> str:
    """` in ClusterQueue team-a with flavor h100`."""
    parts = admission.get("podSetAssignments") or ()
    flavors = sorted({flavor for each in parts for flavor in (each.get("flavors") or {}).values()})
    queue = f" in ClusterQueue {admission['clusterQueue']}" if admission.get("clusterQueue") else ""
    return queue + (f" with flavor {' and '.join(flavors)}" if flavors else "")


def _job_in(state: State, uid: str) -> Ref | None:
    workloads = state.read_objects.get(KUEUE_WORKLOAD.name, {}).values()
    return next((job_of_workload(each) for each in workloads if each.uid == uid), None)
