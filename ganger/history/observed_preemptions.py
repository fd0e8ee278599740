"""Preemptions and other evictions in a real cluster: which Pods had to end, when, and for what."""

import re
from collections.abc import Iterable
from itertools import chain, takewhile
from typing import Final, NamedTuple

from ganger.advising.scheduler_verdicts import verdicts_about_group, verdicts_about_pod
from ganger.domain.findings.phrase import Phrase, Ref, RefList
from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.log.events import PodEvicted, VerdictObserved
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.state.objects import DISRUPTION_TARGET, Group, Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.owners import owning_job_of
from ganger.history.lookup.made_by import deleted_pods_of
from ganger.worker.cluster import Cluster

PREEMPTION_REASONS: Final = ("Preempted", PREEMPTED)
_UID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_SAME_PREEMPTION_US: Final = 60 * SECOND
"""Pods that are preempted within this time count as one preemption."""


class ObservedPreemption(NamedTuple):
    """A preemption or eviction of the named `pods`; if there are none, of the whole object.

    `by` names the preemptor, if it still exists.
    """

    at: int
    pods: tuple[str, ...]
    by: str | None
    reason: str
    is_by_ganger: bool = False

    @property
    def phrase(self) -> Phrase:
        """A phrase such as `batch-0, batch-1 were preempted at 2026-12-17T07:27:14Z by PodGroup urgent`."""
        by: Phrase = () if self.by is None else (" by ", RefList.of(self.by))
        pods = f"{first_few(self.pods)} {by_count(len(self.pods), 'was', 'were')}" if self.pods else "it was"
        if self.reason not in PREEMPTION_REASONS:
            return (f"{pods} evicted at {rfc3339(self.at)} ({self.reason})",)
        return (f"{pods} preempted at {rfc3339(self.at)}", *by)


def last_preemption_of_group(cluster: Cluster, state: State, group: Group) -> ObservedPreemption | None:
    """The last preemption or eviction of members of `group`."""
    return _last_preemption(cluster, state, verdicts_about_group(cluster, state, group))


def preemption_of_pod(cluster: Cluster, state: State, pod: str, uid: str) -> ObservedPreemption | None:
    """The preemption or eviction of the Pod with the subject `pod`, which may be gone."""
    found = _last_preemption(cluster, state, _last_true_pod_conditions(cluster, state, pod, uid))
    return None if found is None else found._replace(pods=())


def last_preemption_of_deleted_pods(
    cluster: Cluster, state: State, workload: str, namespace: str
) -> ObservedPreemption | None:
    """Return the last preemption or eviction among a job's deleted Pods; None if there was none."""
    pods = deleted_pods_of(cluster, state, workload, namespace)
    said = (_last_true_pod_conditions(cluster, state, f"Pod/{pod.key}", pod.metadata["uid"]) for pod in pods)
    return _last_preemption(cluster, state, chain.from_iterable(said))


def last_preemption_of_job(
    cluster: Cluster, state: State, job: Ref, pods: Iterable[Pod]
) -> ObservedPreemption | None:
    """Return the last preemption or eviction among `pods` and the job's deleted Pods, also one by ganger."""
    gone = deleted_pods_of(cluster, state, job.name, job.namespace)
    uids = {pod.key: pod.metadata["uid"] for pod in gone} | {pod.key: pod.uid for pod in pods}
    stored = cluster.log.events_with_their_subject([f"Pod/{key}" for key in uids], until=state.position)
    payloads = (
        EVENT_READER.decode_event(e.type, e.line).payload for _, e in stored if e.type == PodEvicted.__name__
    )
    if own := [each for each in payloads if isinstance(each, PodEvicted) and each.uid == uids.get(each.pod)]:
        last = max(own, key=lambda each: each.at)
        names = {each.pod.partition("/")[2] for each in own if each.at > last.at - _SAME_PREEMPTION_US}
        return ObservedPreemption(
            last.at,
            tuple(sorted(names)),
            _job_of_entity(cluster, last.preemptor, state.position),
            PREEMPTED,
            True,
        )
    said = (_last_true_pod_conditions(cluster, state, f"Pod/{key}", uid) for key, uid in uids.items())
    return _last_preemption(cluster, state, chain.from_iterable(said))


def _job_of_entity(cluster: Cluster, entity: str, until: int) -> str:
    """Return the job that made a Pod or the Pods of a group, which may be gone; else `entity` itself."""
    added = (
        each
        for each in cluster.log.history(entity, until=until, newest_first=True)
        if each.type == "PodAdded"
    )
    return (
        next((owning_job_of(cluster.manifest_at(each.position)["metadata"]) for each in added), None)
        or entity
    )


def _last_true_pod_conditions(
    cluster: Cluster, state: State, pod: str, uid: str
) -> Iterable[VerdictObserved]:
    """Return a Pod's observed conditions, newest first, stopping before the first that is not True."""
    return takewhile(lambda words: words.status == "True", verdicts_about_pod(cluster, state, pod, uid))


def _last_preemption(
    cluster: Cluster, state: State, verdicts: Iterable[VerdictObserved]
) -> ObservedPreemption | None:
    evictions = [words for words in verdicts if words.reason in PREEMPTION_REASONS or _is_eviction(words)]
    if not evictions:
        return None
    at, reason = max((words.since, words.reason) for words in evictions)
    alike = PREEMPTION_REASONS if reason in PREEMPTION_REASONS else (reason,)
    together = [
        words for words in evictions if words.reason in alike and words.since > at - _SAME_PREEMPTION_US
    ]
    pods = {words.subject.rpartition("/")[2] for words in together if words.subject.startswith("Pod/")}
    by = next((by for words in together if (by := _find_preemptor(cluster, state, words)) is not None), None)
    return ObservedPreemption(at, tuple(sorted(pods)), by, reason)


def _is_eviction(verdict: VerdictObserved) -> bool:
    return verdict.condition == DISRUPTION_TARGET and verdict.status == "True" and bool(verdict.reason)


def _find_preemptor(cluster: Cluster, state: State, verdict: VerdictObserved) -> str | None:
    """Return the job or gang whose UID a preemption message names; None if it no longer exists."""
    uids = set(_UID.findall(verdict.message))
    records: tuple[Group | Pod, ...] = (*state.groups.values(), *state.pods.values()) if uids else ()
    preemptor = next((record for record in records if record.uid in uids), None)
    if preemptor is None:
        return None
    return owning_job_of(cluster.manifest_at(preemptor.manifest)["metadata"]) or (
        preemptor.subject if isinstance(preemptor, Group) else state.entity_name(preemptor)
    )
