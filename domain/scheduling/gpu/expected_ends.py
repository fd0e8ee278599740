"""Estimates when running Pods end, and finds those that block a gang.

Nobody knows when a job ends, but young jobs mostly end before old ones. So a Pod is expected to run as long
again as it has run, but not past its deadline. That estimate moves with time, yet the order of the Pods on a
node changes only when an estimate reaches a deadline. So each `NodeForecast` is cached until then.

A Pod that runs on, as in a Deployment, ends only at a deadline. A stuck Pod never ends. A Pod that the gang
may evict is not in its way.
"""

from collections.abc import Hashable, Iterable
from typing import Any, Final, NamedTuple

from ganger.domain.kube.resources import PODS
from ganger.domain.kube.times import LATEST
from ganger.domain.objects import Pod
from ganger.domain.scheduling.gpu.reservation import NodeReservation
from ganger.domain.scheduling.victims import never_preempts, priority_as_victim
from ganger.domain.state.deadlines import deadline_of, time_limits_revision
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.pod_ends import ends_by_itself
from ganger.domain.state.state import State

NEVER: Final = 4 * LATEST
HAS_ROOM: Final = -NEVER
"""The expected end where no Pod is in the way."""


class EndingPod(NamedTuple):
    """A Pod on a node, with the times that predict its end and the resources that it will free.

    `since_us` is when it began to run or, if it is being deleted, to terminate.
    """

    pod: Pod
    since_us: int
    deadline_us: int
    takes: dict[str, int]

    def expected_end(self, now: int) -> int:
        return min(2 * now - self.since_us, self.deadline_us)


class NodeForecast(NamedTuple):
    """The Pods of a node that end by themselves, the soonest first. Valid from `from_us` to `until_us`."""

    endings: list[EndingPod]
    from_us: int
    until_us: int
    free: dict[str, int]
    drained: dict[Hashable, tuple[list[EndingPod], bool]]
    """The answers of `Forecast._simulate_drain` for this node."""


def cache_and_changed_nodes(state: State, about: Hashable) -> tuple[dict[str, Any], set[str]]:
    """Return the cache for the key `about`, and the nodes whose Pods have changed since its last update.

    The cache is emptied when nodes, time limits or the owners of Pods change.
    """
    cache, changed = state.pods_by_node.cache_and_changed_nodes(about)
    columns, revision = state.nodes.current_columns(), (time_limits_revision(state), state.observed)
    if cache.get("columns") is not columns or cache["revision"] != revision:
        cache.clear()
        cache.update(columns=columns, revision=revision)
    return cache, changed


class Forecast:
    """Estimates when running Pods will end and free capacity for a waiting gang.

    Pods that the gang, or a preemptor of the given `priority`, may evict count as gone already.
    """

    def __init__(self, state: State, now: int, gang: str = "", *, priority: int | None = None) -> None:
        self.state, self.now = state, now
        can_evict = priority is not None and _has_lower_priority_pods(state, priority)
        self.evicts_below = priority if can_evict else _priority_if_able_to_preempt(state, gang, now)
        known, changed = cache_and_changed_nodes(state, (Forecast, self.evicts_below))
        self._nodes: dict[str, NodeForecast] = known.setdefault("nodes", {})
        while changed:
            self._nodes.pop(changed.pop(), None)

    def node_forecast(self, node: str) -> NodeForecast:
        found = self._nodes.get(node)
        if found is None or not found.from_us <= self.now <= found.until_us:
            found = self._nodes[node] = self._build_node_forecast(node)
        return found

    def ending_pods(self, node: str, gang: str) -> list[EndingPod]:
        """Return the Pods on `node` that are expected to end, soonest first, without `gang`'s members."""
        name, endings = self.state.entity_name, self.node_forecast(node).endings
        return [each for each in endings if not each.pod.group or each.pod.deletion or name(each.pod) != gang]

    def blockers_by_node(self, gang: str, shares: Iterable[NodeReservation]) -> dict[str, list[EndingPod]]:
        """Return, for each reserved node, the Pods that must end before the reserved capacity is free."""
        return {
            node: self._simulate_drain(node, gang, asked)[0]
            for node, asked in _requests_by_node(shares).items()
        }

    def will_have_room(self, gang: str, shares: Iterable[NodeReservation]) -> bool:
        return all(
            self._simulate_drain(node, gang, asked)[1] for node, asked in _requests_by_node(shares).items()
        )

    def _simulate_drain(self, node: str, gang: str, requests: dict[str, int]) -> tuple[list[EndingPod], bool]:
        """Return the Pods that must end to free `requests` on `node`, and whether ending them suffices."""
        *_, free, drained = self.node_forecast(node)
        if (key := (gang, *requests.items())) in drained:
            return drained[key]
        missing = {name: amount - free[name] for name, amount in requests.items() if name in free}
        blockers = []
        for each in self.ending_pods(node, gang):
            if any(amount > 0 and name in each.takes for name, amount in missing.items()):
                blockers += [each] if each.deadline_us != HAS_ROOM else []
                missing = {name: amount - each.takes.get(name, 0) for name, amount in missing.items()}
        drained.clear()  # a node can outlast many gangs
        drained[key] = blockers, all(amount <= 0 for amount in missing.values())
        return drained[key]

    def _build_node_forecast(self, node: str) -> NodeForecast:
        state, now, endings, until = self.state, self.now, [], NEVER
        stuck, below = state.gpu.setbacks.stuck, self.evicts_below
        for pod in (state.pods[key] for key in state.pods_by_node.pods_on(node) if key not in stuck):
            since, deadline = _start_of_running_or_stopping(pod), deadline_of(state, pod, now)
            if below is not None and priority_as_victim(state, pod) < below and state.may_evict(pod):
                since, deadline = 0, HAS_ROOM
            elif not ends_by_itself(state, pod):
                if deadline is None:
                    continue
                since = -LATEST
            elif since is None or since > now or (deadline is not None and pod.started_us is None):
                until = now  # its times still move with the clock
            takes = {name: int(amount) for name, amount in ((PODS, 1), *state.shape_of(pod).requests)}
            since = now if since is None else min(since, now)
            endings.append(EndingPod(pod, since, NEVER if deadline is None else deadline, takes))
        # The order is valid until a deadline passes, or until some Pod's estimate reaches a deadline.
        for deadline in {each.deadline_us for each in endings} - {NEVER, HAS_ROOM}:
            reached = ((deadline + each.since_us) // 2 for each in endings)
            until = min(until, deadline, *(at for at in reached if at >= now))
        # Between equal estimates, the order is the one that they have a moment later.
        endings.sort(key=lambda each: (each.expected_end(now), each.expected_end(now + 1), each.pod.arrival))
        return NodeForecast(endings, now, until, state.nodes.free(node), {})


def _priority_if_able_to_preempt(state: State, gang: str, now: int) -> int | None:
    """Return the gang's priority if it may preempt now and lower priorities exist; otherwise None."""
    if (entity := state.queue.entities.get(gang)) is None:
        return None
    if (pause := preemption_pause(state, entity)) is not None and now < pause.until_us:
        return None
    if not _has_lower_priority_pods(state, entity.priority):
        return None
    return None if never_preempts(state, entity, state.pending_pods_of(entity)) else entity.priority


def _has_lower_priority_pods(state: State, priority: int) -> bool:
    return min((*state.bound_priorities, *state.group_priorities), default=priority) < priority


def _requests_by_node(shares: Iterable[NodeReservation]) -> dict[str, dict[str, int]]:
    by_node: dict[str, dict[str, int]] = {}
    for node, shape, pods in shares:
        asked = by_node.setdefault(node, {})
        for name, amount in ((PODS, 1), *shape.requests):
            asked[name] = asked.get(name, 0) + int(amount) * pods
    return by_node


def _start_of_running_or_stopping(pod: Pod) -> int | None:
    """Return when a Pod began to terminate, else when it started, else when it was scheduled; or None.

    So a Pod that hangs while starting or stopping ages too, and a hold that waits for it expires.
    """
    if pod.deletion is not None:
        return pod.deletion.at
    if pod.started_us is not None:
        return pod.started_us
    return None if pod.assumed is not None or pod.condition is None else pod.condition.since
