"""Reconciles the facts that the observer reads from the API server with ganger's own decisions.

The State is ahead of the API server: it has assumed Pods on nodes before they are bound. So when the watch
shows such a Pod on a node, that completes its binding, or fails it if the node is another. The watch also
returns the statuses and Events that ganger has written. These echoes are dropped, because the log already
has the same information, or newer information.
"""

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.objects import DISRUPTION_TARGET
from ganger.domain.state.conditions import SCHEDULED
from ganger.domain.state.state import State
from ganger.interpreting.observing.observer import PARSE_ERRORS, Observation
from ganger.interpreting.workloads.needed_kinds import SCHEDULING_KINDS_BY_NAME
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.reporters.kubelet import is_pod_rejected
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED
from ganger.record.arrivals import Arrival, Changed, ListBegan, ListPart


class _PodScheduler(msgspec.Struct, rename="camel"):
    scheduler_name: str = ""


class _ScheduledPod(msgspec.Struct):
    spec: _PodScheduler = msgspec.field(default_factory=_PodScheduler)


class BatchReconciler:
    """Matches one batch of observed events, in order, against the scheduler's own decisions."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._scheduler_names = () if state.observed is None else state.observed.schedules
        self._bound_or_deleted: set[str] = set()
        """Pods that this batch has bound or deleted."""
        self._rejected: set[str] = set()
        """Pods whose rejection by the kubelet is in this batch."""
        self._added: dict[str, bool] = {}
        """The Pods that this batch has added, and whether they are ganger's."""
        self._joined_groups: set[str | None] = set()
        """The PodGroups to which this batch has added Pods that ganger schedules."""

    def __call__(self, observed: Iterable[ev.Payload]) -> Iterator[ev.Payload]:
        for fact in observed:
            match fact:
                case ev.PodAdded():
                    scheduler = msgspec.json.decode(fact.object, type=_ScheduledPod).spec.scheduler_name
                    self._added[fact.key] = scheduler in self._scheduler_names
                    if self._added[fact.key]:
                        self._joined_groups.add(fact.group)
                case ev.PodDeleted():
                    self._bound_or_deleted.add(fact.key)
                case ev.PodPlaced() if self._is_assumed(fact.pod):
                    yield from self._binding_outcome_events(fact.pod, fact.node)
                    continue
                case ev.PodUpdated() if fact.node is not None and self._is_assumed(fact.key):
                    yield from self._binding_outcome_events(fact.key, fact.node)
                case ev.ObjectObserved(kind=POD_STATUS.name):
                    yield fact
                    yield from self._kubelet_rejection_events(fact)
                    continue
                case ev.PodNominated() if self._is_our_pod(fact.pod):
                    continue
                case ev.VerdictObserved() if self._is_echo(fact):
                    continue
            yield fact

    def _kubelet_rejection_events(self, seen: ev.ObjectObserved) -> Iterator[ev.NodeRefused]:
        """Yield NodeRefused if a kubelet has just rejected one of ganger's Pods. Only under a policy."""
        pod, status = self._state.pods.get(seen.key), msgspec.json.decode(seen.object)["status"]
        if self._state.policy is None or pod is None or pod.uid != seen.uid or not self._is_our_pod(pod.key):
            return
        is_new = pod.node is not None and not pod.terminal and pod.key not in self._rejected
        if is_new and status.get("phase") == "Failed" and is_pod_rejected(status):
            self._rejected.add(pod.key)
            reason = status.get("reason") or "Rejected"
            yield ev.NodeRefused(group=pod.group, node=str(pod.node), pod=pod.key, reason=reason, uid=pod.uid)

    def _is_assumed(self, key: str) -> bool:
        return key in self._state.assumed and key not in self._bound_or_deleted

    def _binding_outcome_events(self, key: str, node: str) -> Iterator[ev.Payload]:
        """Yield the events that complete or fail the binding of the assumed Pod `key`, seen on `node`."""
        pod = self._state.pods[key]
        self._bound_or_deleted.add(key)
        if node == pod.node:
            yield ev.BindingCompleted(pod=key, uid=pod.uid, group=pod.group, node=node)
            return
        message = f'pod {key} is already assigned to node "{node}"'
        yield ev.BindingFailed(pod=key, uid=pod.uid, group=pod.group, node=str(pod.node), message=message)
        yield ev.PodPlaced(pod=key, uid=pod.uid, group=pod.group, node=node)

    def _is_our_pod(self, key: str) -> bool:
        if key in self._added:
            return self._added[key]
        pod = self._state.pods.get(key)
        return pod is not None and pod.spec.scheduler in self._scheduler_names

    def _is_echo(self, verdict: ev.VerdictObserved) -> bool:
        """Whether `verdict` only repeats a condition or an Event that ganger writes itself.

        A Kubernetes Event names its writer, and so does the message of a preemption. Other conditions count
        as those of the object's scheduler. But controllers set DisruptionTarget too, so it is an echo only if
        the State has the same status and reason. Admission by a queue, such as Kueue, is never an echo.
        """
        state, (kind, _, key) = self._state, verdict.subject.partition("/")
        is_by_ganger = verdict.scheduler in self._scheduler_names
        if verdict.condition == DISRUPTION_TARGET:
            if verdict.reason == PREEMPTED and not is_by_ganger:
                return False
            found = state.pods.get(key) if kind == POD.name else state.group_of(verdict.subject)
            known = None if found is None or found.uid != verdict.uid else found.disruption
            if known is not None and known.reason == SCHEDULED and verdict.reason == PREEMPTED:
                return True  # the group runs again, and the end of its preemption is not written yet
            return known is not None and (known.status, known.reason) == (verdict.status, verdict.reason)
        if verdict.condition == ADMITTED:
            return False
        if kind == POD.name:
            return is_by_ganger
        return any(map(self._is_our_group, state.leaf_group_keys(kind, key)))

    def _is_our_group(self, key: str) -> bool:
        members = self._state.members_of(key)
        first = next(iter(members.pending or members.bound), None)
        return key in self._joined_groups or (first is not None and self._is_our_pod(first))


class _VersionedName(msgspec.Struct, rename="camel"):
    name: str = ""
    namespace: str = ""
    resource_version: str = ""


class _VersionedObject(msgspec.Struct):
    metadata: _VersionedName


class ResourceVersions:
    """The resourceVersion with which each object was last seen, which the log does not store."""

    def __init__(self) -> None:
        self._versions: dict[str, dict[str, str]] = {}

    def version_of(self, kind: str, key: str) -> str:
        """Return an object's last seen resourceVersion; empty if it is deleted, unseen or a custom kind."""
        return self._versions.get(kind, {}).get(key, "")

    def update_from_watch(self, arrivals: Sequence[Arrival]) -> None:
        """Store versions from list and watch results, except for Events and custom resources."""
        for arrival in arrivals:
            if (arrival.scope.api_group, arrival.scope.kind) not in SCHEDULING_KINDS_BY_NAME:
                continue
            versions = self._versions.setdefault(arrival.scope.kind, {})
            if isinstance(arrival, ListBegan):
                versions.clear()
            elif isinstance(arrival, ListPart):
                versions.update(map(_key_and_version, arrival.seen))
            elif isinstance(arrival, Changed) and (seen := arrival.seen) is not None:
                key = _key_and_version(seen)[0] if seen.pod is None else seen.pod.metadata.key
                if seen.change == "DELETED":
                    versions.pop(key, None)
                else:
                    versions[key] = arrival.version


def _key_and_version(seen: Observation) -> tuple[str, str]:
    """The object's key and resourceVersion; both empty if it is unreadable, which the observer reports."""
    try:
        metadata = decode_as(seen.object, _VersionedObject).metadata
    except PARSE_ERRORS:
        return "", ""
    return "/".join(filter(None, (metadata.namespace, metadata.name))), metadata.resource_version
