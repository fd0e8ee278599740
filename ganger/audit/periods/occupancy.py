"""Notices when the Pods change that stay on their nodes. They decide whether waiting helps other jobs.

A Pod *stays* if it does not end by itself, if its containers are in trouble, if its node is lost, or if its
gang is below its minimum. All other Pods come and go without changing the outlook of any job.
"""

from bisect import bisect
from collections.abc import Hashable, Iterator
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD
from ganger.domain.objects import Pod
from ganger.domain.state.gpu.stuck_pods import is_node_unreachable
from ganger.domain.state.pod_ends import will_end
from ganger.domain.state.state import State
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS, stored_trouble_status


class _Stay(NamedTuple):
    """The nodes on which Pods of one gang stay, and the facts that decide how long."""

    nodes: frozenset[str] = frozenset()
    facts: Hashable = None


_NO_STAY: Final = _Stay()


class _Touch(NamedTuple):
    """The event at `position` is about `gang`, whose stay was `before` until then."""

    position: int
    at: int
    gang: str
    before: _Stay


class Occupancy:
    """Follows one State. It can compare the present with each position at which `mark` was called."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._marks = {state.position}
        self._stays: dict[str, _Stay] = {}
        self._open: dict[str, _Touch] = {}
        self.changes: list[_Touch] = []

    def expect(self, event: ev.Event) -> None:
        """Note an event before the State gets it."""
        if isinstance(event.payload, ev.NodeAdded | ev.NodeUpdated | ev.NodeDeleted):
            self._stays.clear()  # the node may be lost, or back
        gang = _gang_of(self._state, event.payload)
        if gang is not None and gang not in self._open:
            self._open[gang] = _Touch(event.position, event.at, gang, self._known_stay_of(gang))

    def _known_stay_of(self, gang: str) -> _Stay:
        return self._stays[gang] if gang in self._stays else _stay_of(self._state, gang)

    def mark(self) -> None:
        for gang, touch in self._open.items():
            self._stays[gang] = _stay_of(self._state, gang)
            if self._stays[gang] != touch.before:
                self.changes.append(touch)
        self._open.clear()
        self._marks.add(self._state.position)

    def has_mark(self, position: int) -> bool:
        return position in self._marks

    def changes_since(self, mark: int) -> Iterator[tuple[Moment, frozenset[str]]]:
        """Yield when and on which nodes each stay began to differ from that at `mark`, the oldest first."""
        seen = set()
        for touch in self.changes[bisect(self.changes, mark, key=attrgetter("position")) :]:
            stay = self._known_stay_of(touch.gang)
            if touch.gang not in seen and stay != touch.before:
                yield Moment(touch.position, touch.at), touch.before.nodes | stay.nodes
            seen.add(touch.gang)


def _gang_of(state: State, payload: ev.Payload) -> str | None:
    """Return the root group or the single Pod whose stay an event can change."""
    match payload:
        case ev.PodAdded() | ev.PodUpdated() | ev.PodDeleted():
            key, group = payload.key, payload.group
        case ev.PodBound() | ev.PodAssumed() | ev.PodPlaced() | ev.PodEvicted() | ev.BindingFailed():
            key, group = payload.pod, payload.group
        case ev.ObjectObserved() | ev.ObjectGone() if payload.kind == POD_STATUS.name:
            pod = state.pods.get(payload.key)
            return None if pod is None else state.entity_name(pod)
        case ev.PodGroupUpdated() | ev.CompositePodGroupUpdated():
            return state.forest.root_entity_name(payload.key, ev.kind_of(payload))
        case _:
            return None
    return f"{POD.name}/{key}" if group is None else state.forest.root_entity_name(group)


def _stay_of(state: State, gang: str) -> _Stay:
    kind, _, key = gang.partition("/")
    if kind == POD.name:
        pod = state.pods.get(key)
        bound = [] if pod is None or pod.node is None or pod.terminal else [pod]
    else:
        bound = state.bound_pods_below(kind, key)
    bound = [pod for pod in bound if pod.deletion is None]
    if not bound:
        return _NO_STAY
    root = None if kind == POD.name else state.group_of(gang)
    if root is not None and not state.has_lasting_minimum(root):
        pending = sum(len(state.members_of(leaf).pending) for leaf in state.leaf_group_keys(kind, key))
        return _stay_on(bound, (root.manifest, pending))
    staying = [pod for pod in bound if _stays(state, pod)]
    return _stay_on(staying, None) if staying else _NO_STAY


def _stays(state: State, pod: Pod) -> bool:
    if not will_end(state, pod, lambda kind: readers_in(state)[kind].ends):
        return True
    return stored_trouble_status(state, pod) is not None or _may_be_lost(state, str(pod.node))


def _may_be_lost(state: State, node: str) -> bool:
    """Only the log tells a deleted node from one that was never read. The examination then reads it."""
    is_missing = bool(state.node_records) and node not in state.node_records
    return state.observed is not None and (is_missing or is_node_unreachable(state, node))


def _stay_on(pods: list[Pod], lack: Hashable) -> _Stay:
    return _Stay(frozenset(str(pod.node) for pod in pods), (frozenset(pod.uid for pod in pods), lack))
