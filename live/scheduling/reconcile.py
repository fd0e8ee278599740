"""Where what the observer says meets what ganger has decided.

The observer knows the API server alone, and the State is ahead of that: it has Pods on nodes that are only
assumed. Only the watch completes a binding. And what ganger has written to the cluster comes back as news,
although the log has it already, or something newer.
"""

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from ganger.domain.kube.kinds import POD
from ganger.domain.log import events as ev
from ganger.domain.state.objects import DISRUPTION_TARGET
from ganger.domain.state.state import State
from ganger.live.observing.observed_manifests import read_as
from ganger.live.observing.observer import UNREADABLE, Observation
from ganger.live.observing.verdicts import ADMITTED
from ganger.live.reading.needed_kinds import OWN
from ganger.live.recording.arrivals import Arrival, Changed, ListBegan, ListPart


class _PodScheduler(msgspec.Struct, rename="camel"):
    scheduler_name: str = ""


class _ScheduledPod(msgspec.Struct):
    spec: _PodScheduler = msgspec.field(default_factory=_PodScheduler)


class Reconciling:
    """One batch, which follows `state`. Call it with what the observer says, in order."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._names = () if state.observed is None else state.observed.schedules
        self._settled: set[str] = set()
        """Pods that this batch has bound or deleted."""
        self._added: dict[str, bool] = {}
        """The Pods that this batch has added, and whether they are ganger's."""
        self._joined: set[str | None] = set()
        """The groups of those that are."""

    def __call__(self, said: Iterable[ev.Payload]) -> Iterator[ev.Payload]:
        for fact in said:
            match fact:
                case ev.PodAdded():
                    scheduler = msgspec.json.decode(fact.object, type=_ScheduledPod).spec.scheduler_name
                    self._added[fact.key] = scheduler in self._names
                    if self._added[fact.key]:
                        self._joined.add(fact.group)
                case ev.PodDeleted():
                    self._settled.add(fact.key)
                case ev.PodPlaced() if self._is_assumed(fact.pod):
                    yield from self._bound(fact.pod, fact.node)
                    continue
                case ev.PodUpdated() if fact.node is not None and self._is_assumed(fact.key):
                    yield from self._bound(fact.key, fact.node)
                case ev.PodNominated() if self._is_ours(fact.pod):
                    continue
                case ev.VerdictObserved() if self._is_echo(fact):
                    continue
            yield fact

    def _is_assumed(self, key: str) -> bool:
        return key in self._state.assumed and key not in self._settled

    def _bound(self, key: str, node: str) -> Iterator[ev.Payload]:
        """The API server has the assumed Pod `key` on `node`."""
        pod = self._state.pods[key]
        self._settled.add(key)
        if node == pod.node:
            yield ev.BindingCompleted(pod=key, uid=pod.uid, group=pod.group, node=node)
            return
        message = f'pod {key} is already assigned to node "{node}"'
        yield ev.BindingFailed(pod=key, uid=pod.uid, group=pod.group, node=str(pod.node), message=message)
        yield ev.PodPlaced(pod=key, uid=pod.uid, group=pod.group, node=node)

    def _is_ours(self, key: str) -> bool:
        if key in self._added:
            return self._added[key]
        pod = self._state.pods.get(key)
        return pod is not None and pod.spec.scheduler in self._names

    def _is_echo(self, verdict: ev.VerdictObserved) -> bool:
        """Others disrupt Pods too, and a queue still says whether it admits a gang."""
        state, (kind, _, key) = self._state, verdict.subject.partition("/")
        if verdict.condition == DISRUPTION_TARGET:
            found = state.pods.get(key) if kind == POD.name else state.group_of(verdict.subject)
            told = None if found is None or found.uid != verdict.uid else found.disruption
            return told is not None and (told.status, told.reason) == (verdict.status, verdict.reason)
        if verdict.condition == ADMITTED:
            return False
        if kind == POD.name:
            return self._is_ours(key)
        return any(map(self._is_our_group, state.leaves_of(kind, key)))

    def _is_our_group(self, key: str) -> bool:
        members = self._state.members_of(key)
        first = next(iter(members.pending or members.bound), None)
        return key in self._joined or (first is not None and self._is_ours(first))


class _VersionedName(msgspec.Struct, rename="camel"):
    name: str = ""
    namespace: str = ""
    resource_version: str = ""


class _VersionedObject(msgspec.Struct):
    metadata: _VersionedName


class ResourceVersions:
    """The resourceVersion with which each object was last seen, which the log does not keep."""

    def __init__(self) -> None:
        self._versions: dict[str, dict[str, str]] = {}

    def of(self, kind: str, key: str) -> str:
        """Empty if this term has not seen such an object of Kubernetes' own."""
        return self._versions.get(kind, {}).get(key, "")

    def note(self, arrivals: Sequence[Arrival]) -> None:
        """Follow `arrivals`. Events are left out, and so are other systems' kinds of the same names."""
        for arrival in arrivals:
            if (arrival.scope.api_group, arrival.scope.kind) not in OWN:
                continue
            versions = self._versions.setdefault(arrival.scope.kind, {})
            if isinstance(arrival, ListBegan):
                versions.clear()
            elif isinstance(arrival, ListPart):
                versions.update(map(_version_in, arrival.seen))
            elif isinstance(arrival, Changed) and (seen := arrival.seen) is not None:
                key = _version_in(seen)[0] if seen.pod is None else seen.pod.metadata.key
                if seen.change == "DELETED":
                    versions.pop(key, None)
                else:
                    versions[key] = arrival.version


def _version_in(seen: Observation) -> tuple[str, str]:
    """Key and resourceVersion. The observer tells of an object that cannot be read."""
    try:
        metadata = read_as(seen.object, _VersionedObject).metadata
    except UNREADABLE:
        return "", ""
    return "/".join(filter(None, (metadata.namespace, metadata.name))), metadata.resource_version
