"""Finds what another scheduler reports about a Pod or a group, in the log of an observed cluster."""

from collections.abc import Iterator, Mapping
from heapq import merge
from typing import Any, NamedTuple, Protocol

from msgspec.structs import replace

from ganger.domain.events import VerdictObserved
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.messages import is_pointer_to_group
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED, EVENT
from ganger.worker.cluster_view import ClusterView
lazy from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
lazy from ganger.interpreting.workloads.gang_systems.labelled import PodLabelGangAdapter
lazy from ganger.interpreting.workloads.gang_systems.registry import adapter_for_system, is_vague_message


class HasManifests(Protocol):
    """A source of manifests by log position: a cluster, or a copy of one."""

    def manifest_at(self, position: int) -> Mapping[str, Any]: ...


class SchedulerRefusal(NamedTuple):
    """Another scheduler's report that it cannot start a Pod or a group.

    `position` (in the log) and `at` (the reported time) belong to the latest refusal. `words` is the verdict
    with the message; an older one is used if the latest names no cause.
    """

    position: int
    at: int
    words: VerdictObserved


class _LoggedVerdict(NamedTuple):
    position: int
    words: VerdictObserved

    @property
    def is_vague(self) -> bool:
        return is_vague_verdict(self.words)


def is_vague_verdict(words: VerdictObserved) -> bool:
    """Return whether the scheduler's message is empty or names no cause."""
    return not words.message or is_vague_message(words.message)


def find_scheduler_refusal(
    cluster: ClusterView, state: State, record: Pod | Group
) -> SchedulerRefusal | None:
    """Return the scheduler's current refusal of a Pod or group, or of its group or members; else None."""
    refusals = list(_current_refusals(cluster, state, record))
    if not refusals:
        return None
    own = (record.subject, *((f"{POD_GROUP}/{record.group}",) if isinstance(record, Pod) else ()))

    def relevance_key(said: _LoggedVerdict) -> tuple[bool, bool, int]:
        lacks_details = said.is_vague or is_pointer_to_group(said.words.message)
        return lacks_details, said.words.subject not in own, -said.position

    return SchedulerRefusal(
        position=max(said.position for said in refusals),
        at=max(said.words.last or said.words.since for said in refusals),
        words=min(refusals, key=relevance_key).words,
    )


def refusal_messages(cluster: ClusterView, state: State, record: Pod | Group) -> list[str]:
    """Return the scheduler's current messages on why a Pod or group does not start.

    A Pod without messages of its own gets those of its group. A group also gets those of its members.
    """
    own = record.subject if isinstance(record, Pod) else None
    refusals = refusals_of_whole_gang(cluster, state, record)
    about = [words for words in refusals if words.subject == own] or refusals
    return [words.message for words in about]


def refusals_of_whole_gang(cluster: ClusterView, state: State, record: Pod | Group) -> list[VerdictObserved]:
    """Return the current refusals of a Pod or group, and of the rest of its gang, newest first."""
    return [each.words for each in _current_refusals(cluster, state, record)]


def last_admission_verdict(cluster: ClusterView, state: State, group: Group) -> VerdictObserved | None:
    """Return the latest admission verdict on `group` by a system such as Kueue; None if there is none."""
    said = _read_verdicts(cluster, state, [group.subject])
    return next((each.words for each in said if each.words.condition == ADMITTED), None)


def is_admitted(cluster: ClusterView, state: State, group: Group | None) -> bool | None:
    """Return whether a system such as Kueue has admitted `group`; None if there is no verdict."""
    said = last_admission_verdict(cluster, state, group) if group is not None and group.foreign else None
    return None if said is None else said.status == "True"


def gang_system_adapter(cluster: HasManifests, group: Group | None) -> GangSystemAdapter | None:
    """Return the adapter for the third-party system that defines `group`; None for a native or no group."""
    if group is None or not group.foreign:
        return None
    return adapter_for_system(
        cluster.manifest_at(group.manifest)["metadata"]["annotations"][SYSTEM_ANNOTATION]
    )


def is_declared_by_labels(cluster: HasManifests, group: Group) -> bool:
    """Return whether `group` is defined only by labels on its Pods."""
    if (system := gang_system_adapter(cluster, group)) is None:
        return False
    return isinstance(system, PodLabelGangAdapter)


def _current_refusals(cluster: ClusterView, state: State, record: Pod | Group) -> Iterator[_LoggedVerdict]:
    """Yield the scheduler's refusals that still apply to a Pod or group, newest first.

    Only the latest refusal per object and condition counts. If it names no cause, older ones follow, up to
    one that does.
    """
    over: set[tuple[str, str]] = set()
    for verdict in _read_verdicts(cluster, state, _log_subjects_with_verdicts(state, record)):
        about = verdict.words.subject, verdict.words.condition
        if about in over or not _is_still_relevant(state, verdict.words):
            continue
        if verdict.words.status == "False":
            yield verdict
        if verdict.words.status != "False" or not verdict.is_vague:
            over.add(about)


def _log_subjects_with_verdicts(state: State, record: Pod | Group) -> list[str]:
    """Return the log subjects under which verdicts on a Pod or group are indexed; for a member, its group."""
    if isinstance(record, Pod):
        return [record.subject if record.group is None else f"{POD_GROUP}/{record.group}"]
    leaves = (f"{POD_GROUP}/{leaf}" for leaf in state.leaf_group_keys(record.kind, record.key))
    return list(dict.fromkeys((record.subject, *leaves)))


def _read_verdicts(cluster: ClusterView, state: State, subjects: list[str]) -> Iterator[_LoggedVerdict]:
    """Yield the logged scheduler verdicts about the given objects, newest first."""
    histories = [
        cluster.log.history(subject, until=state.position, newest_first=True) for subject in subjects
    ]
    for stored in merge(*histories, key=lambda stored: -stored.position):
        if stored.type == VerdictObserved.__name__:
            payload = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(payload, VerdictObserved)
            yield _LoggedVerdict(stored.position, _credited_to_members_scheduler(state, payload))


def _credited_to_members_scheduler(state: State, verdict: VerdictObserved) -> VerdictObserved:
    """A native group's condition does not name its author, which is the scheduler of the group's Pods."""
    kind, _, key = verdict.subject.partition("/")
    if verdict.condition != f"{kind}InitiallyScheduled":
        return verdict
    for members in map(state.members_of, state.leaf_group_keys(kind, key)):
        if members.pending or members.bound or members.foreign:
            return replace(verdict, scheduler=state.pods[members.any_pod_key].spec.scheduler)
    return verdict


def _is_still_relevant(state: State, words: VerdictObserved) -> bool:
    """Return whether the verdict is about an object that still exists and, if it is a Pod, waits.

    A Kubernetes Event on why a Pod is not admitted is relevant only while the Pod has scheduling gates.
    """
    kind, _, key = words.subject.partition("/")
    if kind != "Pod":
        group = state.group_of(words.subject)
        return group is not None and group.uid == words.uid
    pod = state.pods.get(key)
    if pod is None or pod.uid != words.uid or pod.node is not None or pod.terminal:
        return False
    return words.condition != EVENT or bool(pod.spec.gates)
