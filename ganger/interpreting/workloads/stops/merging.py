"""The rule that merges the signs of a job and of its Pods into the job's stops.

One stop leaves many signs: a node is lost, its Pod is deleted, the peers time out, and an operator restarts
the job. The user wants one stop with the first cause, and not four.

1. The signs of each Pod become incidents: each failure of a container, and at most one disruption, which
   ends the Pod. A sign about the whole job is an incident, too.
2. In the order of time, an incident is a part of the last stop, or begins the next stop.
3. The deletions that these stops do not explain become incidents too, if they have stopped the job
   (`deletions.py`). Step 2 is then repeated.
4. What a counter shows beyond these stops is counted without a date.

An incident belongs to at most one stop, and a Pod or container goes down at most once in a stop. The delay of
an incident counts from the first incident of the stop, so a long series of failures does not become one stop.
That first incident also gives the cause, unless it is a plain eviction that a later sign shows to be a
preemption.

For example, the node of Pod `a` is lost, and Pod `b` exits with an error two minutes later. If the job has
no other Pod, that is one stop: `b` has waited for its lost peer. If a third Pod runs on, the Pods count as
independent, and the exit of `b` is a second stop.
"""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.stops import (
    FAILURES,
    PREEMPTIONS,
    SLOW_END_US,
    JobStops,
    Stop,
    StopCause,
    StopDetail,
    StopSign,
)
from ganger.interpreting.workloads.lives.demand import DatedDemand
from ganger.interpreting.workloads.lives.members import members_of
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.reporters.kubelet import OOM_KILLED
from ganger.interpreting.workloads.stops.deletions import (
    sign_of_deletion,
    stopping_deletions,
    was_deleted_early,
)

_SAME_MOMENT_US: Final = 2 * SECOND
"""Kubernetes gives most times in whole seconds, and programs write an Event after they act."""
_SAME_STOP_US: Final = 60 * SECOND
_NEVER: Final = 2**63

_DISRUPTIONS: Final = (
    StopCause.PREEMPTED_BY_QUEUE,
    StopCause.PREEMPTED_BY_SCHEDULER,
    StopCause.EVICTED_BY_QUEUE,
    StopCause.SCALED_DOWN,
    StopCause.EVICTED_BY_KUBELET,
    StopCause.NODE_LOST,
    StopCause.DRAINED,
    StopCause.EVICTED,
    StopCause.RESTARTED_BY_OPERATOR,
    StopCause.DELETED,
)
"""The most specific cause is the first."""
_BY_QUEUE: Final = (StopCause.PREEMPTED_BY_QUEUE, StopCause.EVICTED_BY_QUEUE)
_ENDS_OF_NODES: Final = (StopCause.NODE_LOST, StopCause.SCALED_DOWN, StopCause.DRAINED)
_REACTIONS: Final = (StopCause.RESTARTED_BY_OPERATOR, StopCause.EVICTED_BY_QUEUE)


class _Incident(NamedTuple):
    """A disruption or failure of one Pod, or of the whole job if `life` is None."""

    at: int
    sign: StopSign
    life: PodLife | None = None
    is_in_place: bool = False
    """Whether the Pod stayed, and restarted its container."""

    @property
    def source(self) -> tuple[str, ...]:
        """What can go down only once in a stop."""
        if self.life is None:
            return (self.sign.cause, self.sign.said.reason if self.sign.said else "")
        return (self.life.name, self.life.uid, self.sign.container)


class _LifeIndex:
    """The lives of a job's Pods, sorted by their times, so that no stop needs a search of all lives."""

    def __init__(self, lives: Iterable[PodLife]) -> None:
        self.lives = sorted(lives, key=lambda life: (life.bound or 0, life.name))
        self._bindings = [life.bound or 0 for life in self.lives]
        self._by_end = sorted(self.lives, key=_end_of)
        self._starts = sorted(start for life in self.lives if (start := _start_of(life)) is not None)
        # Entry i has the two lives that end last among the first i by binding, on different nodes.
        self._longest = list(accumulate(self.lives, _two_longest_on_different_nodes, initial=list[PodLife]()))

    def has_binding(self, after: int, until: int) -> bool:
        return bisect_right(self._bindings, until) > bisect_right(self._bindings, after)

    def survivors(self, bound_by: int, until: int) -> list[PodLife]:
        """Return up to two lives on different nodes that lasted from `bound_by` to `until`."""
        longest = self._longest[bisect_right(self._bindings, bound_by)]
        return [life for life in longest if _end_of(life) >= until]

    def ended_between(self, since: int, before: int) -> list[PodLife]:
        first = bisect_left(self._by_end, since, key=_end_of)
        return self._by_end[first : bisect_left(self._by_end, before, key=_end_of)]

    def first_start_after(self, at: int) -> int:
        index = bisect_right(self._starts, at)
        return self._starts[index] if index < len(self._starts) else _NEVER


def _two_longest_on_different_nodes(longest: list[PodLife], life: PodLife) -> list[PodLife]:
    if life.bound is None:
        return longest
    first, *others = sorted([*longest, life], key=_end_of, reverse=True)
    return [first, *(each for each in others if each.node != first.node)][:2]


def _start_of(life: PodLife) -> int | None:
    return life.bound if life.started is None else life.started


def _end_of(life: PodLife) -> int:
    return _NEVER if life.ended is None else life.ended


def _first_subject(sign: StopSign) -> str | None:
    return next((name for name in sign.preemptor if "/" in name), None)


def merge_signs(
    lives: Iterable[PodLife],
    job_signs: Iterable[StopSign] = (),
    *,
    demands: Sequence[DatedDemand] = (),
    is_complete: bool = False,
    has_one_pod: bool = False,
    over: int | None = None,
    find_preemptor: Callable[[StopSign], str | None] = _first_subject,
) -> JobStops:
    """Return the stops of a job. `job_signs` are those of its own objects, Workloads and groups.

    Signs may repeat, and have any order. `is_complete` says that `lives` has each Pod that ever had a node;
    then a sign about the whole job counts only if the job had such a Pod at that time. `has_one_pod`
    says that its Pods ran in turn, which a dump does not show for deleted Pods. After the time `over`, the
    job had ended, and so could not be stopped. Without the job's `demands`, no deletion is a stop by itself.
    """
    every = list(lives)
    lives = [
        life for life in every if life.node or not life.phase
    ]  # without a phase, only its Events are known
    job_signs = sorted(job_signs, key=lambda sign: sign.at)
    incidents = [incident for life in lives if life.signs for incident in _incidents_of_pod(life)]
    if not (incidents or job_signs or any(was_deleted_early(life, over) for life in lives)):
        return JobStops(is_complete=is_complete)
    index = _LifeIndex(lives)
    incidents.extend(
        each for each in _incidents_of_job(job_signs, lives) if not is_complete or _has_hit_pods(each, index)
    )
    running = _index_until_node_losses(index, incidents)

    def stops_of(incidents: Sequence[_Incident]) -> tuple[Stop, ...]:
        ordered = sorted(_with_early_node_losses(incidents), key=_incident_order)
        groups = _group_incidents(ordered, running, has_one_pod=has_one_pod)
        groups = [group for group in groups if over is None or group[0].at < over + _SAME_MOMENT_US]
        return tuple(_stops_of_groups(groups, index, find_preemptor))

    stops = stops_of(incidents)
    if deletions := list(stopping_deletions(every, demands, stops, over)):
        stops = stops_of([*incidents, *(_Incident(sign.at, sign, life) for life, sign in deletions)])
    member_names = {life.uid: member[0].name for member in members_of(every) for life in member if life.uid}
    stops = tuple(replace(stop, member=member_names.get(stop.pod_uid, stop.pod)) for stop in stops)
    if undated := _undated_failures(incidents):
        # Each of these may have begun a new run.
        stops = tuple(replace(stop, ran_for=None) for stop in stops)
    if not is_complete:
        undated |= _undated_job_stops(job_signs, stops, undated.total())
    return JobStops(stops=stops, undated=tuple(sorted(undated.items())), is_complete=is_complete)


def removal_from_node(life: PodLife) -> Stop | None:
    """Return the deletion of a running Pod as a stop, if its node was cordoned, tainted or lost; else None.

    For a Pod that is a job by itself, `merge_signs` takes any deletion for the end of the job.
    """
    sign = sign_of_deletion(life)
    if not life.deletion_position or sign.cause is StopCause.DELETED:
        return None
    return next(_stops_of_groups([[_Incident(sign.at, sign, life)]], _LifeIndex([life]), _first_subject))


def _index_until_node_losses(index: _LifeIndex, incidents: Iterable[_Incident]) -> _LifeIndex:
    """Return an index in which a Pod ends with the loss of its node, not at its later deletion."""
    lost_at = {
        (each.life.name, each.life.uid): each.at
        for each in incidents
        if each.life and each.sign.cause is StopCause.NODE_LOST and not each.is_in_place
    }
    if not lost_at:
        return index
    return _LifeIndex(
        replace(life, ended=lost_at.get((life.name, life.uid), life.ended)) for life in index.lives
    )


def _incidents_of_pod(life: PodLife) -> Iterator[_Incident]:
    signs = sorted(life.signs, key=lambda sign: sign.at)
    failures = [sign for sign in signs if sign.cause in FAILURES]
    if any(sign.is_no_stop for sign in failures):
        failures = [sign for sign in failures if sign.container and not sign.is_no_stop]
    if disruption := _disruption_of(life, signs):
        if not (life.is_daemon and disruption.cause in _ENDS_OF_NODES):
            yield _Incident(_exact_time(disruption, life), disruption, life)
        # A kubelet kills the containers first, and sets the Pod's condition afterwards.
        failures = [sign for sign in failures if sign.at < disruption.at - _SAME_MOMENT_US]
    distinct = _distinct_failures(list(_without_repeated_restarts(failures)))
    has_failed = life.ended is not None and not (life.was_deleted or life.has_succeeded or disruption)
    for sign in distinct:
        is_final = has_failed and sign is distinct[-1]
        told = _node_loss_by_reboot(sign, signs) if sign.detail == StopDetail.REBOOT else sign
        yield _Incident(_exact_time(told, life), told, life, is_in_place=not is_final)


def _node_loss_by_reboot(ended: StopSign, signs: Sequence[StopSign]) -> StopSign:
    """Return the loss that a container's exit shows. The exit has the time at which the node was back."""
    recent = (sign for sign in signs if ended.at - SLOW_END_US <= sign.at <= ended.at)
    silent_since = _last_qualifier_time(recent, StopCause.NODE_LOST)
    return replace(ended, cause=StopCause.NODE_LOST, at=silent_since or ended.at)


def _disruption_of(life: PodLife, signs: Sequence[StopSign]) -> StopSign | None:
    """Return what ended the Pod from outside, with the most specific cause; None if nothing did."""
    if life.ended is None or life.has_succeeded:
        return None
    recent = [sign for sign in signs if sign.cause not in FAILURES and sign.at >= life.ended - SLOW_END_US]
    silent_since = life.node_lost or _last_qualifier_time(recent, StopCause.NODE_LOST)
    if refused_at := _last_qualifier_time(recent, StopCause.SCALED_DOWN):
        recent = [sign for sign in recent if sign.cause is not StopCause.SCALED_DOWN or sign.at > refused_at]
    recent = [sign for sign in recent if not sign.is_no_stop]
    if not recent or recent[0].at > life.ended + _SAME_MOMENT_US:
        return None
    timely = [sign for sign in recent if sign.at <= life.ended + _SAME_STOP_US]
    sign = replace(_most_specific(timely), at=recent[0].at)
    if sign.cause is StopCause.EVICTED and life.was_cordoned and sign.detail != StopDetail.SHUFFLE:
        return replace(sign, cause=StopCause.DRAINED)
    if sign.cause is StopCause.NODE_LOST and silent_since:
        # Kubernetes ends the Pods of a silent or deleted node only after some time.
        return replace(sign, at=min(sign.at, silent_since))
    if sign.detail == StopDetail.TAINT and life.evicting_taints:
        return replace(sign, cause=StopCause.EVICTED, detail_names=life.evicting_taints)
    return sign


def _last_qualifier_time(signs: Iterable[StopSign], cause: StopCause) -> int | None:
    return max((sign.at for sign in signs if sign.is_no_stop and sign.cause is cause), default=None)


def _with_early_node_losses(incidents: Sequence[_Incident]) -> Iterator[_Incident]:
    """Date a node's silence by the members that failed just before, since they notice it first."""
    failures = sorted(each.at for each in incidents if each.sign.cause in FAILURES)
    for incident in incidents:
        at = incident.at
        life = incident.life
        is_lost = incident.sign.cause is StopCause.NODE_LOST
        is_reboot = incident.sign.detail == StopDetail.REBOOT
        if (
            life
            and is_lost
            and (is_reboot or life.node_lost or _last_qualifier_time(life.signs, StopCause.NODE_LOST))
        ):
            first = bisect_right(failures, max(at - _SAME_STOP_US, life.bound or 0))
            at = min([at, *failures[first : first + 1]])
        yield incident._replace(at=at)


def _most_specific(signs: Sequence[StopSign]) -> StopSign:
    """Return the sign with the most specific disruption, completed by the other signs with that cause."""
    # Volcano sets the condition of a preemption for each eviction. Only its Event has the cause.
    signs = [sign for sign in signs if sign.detail == StopDetail.SHUFFLE] or signs
    cause = min((sign.cause for sign in signs), key=_DISRUPTIONS.index)
    alike = [sign for sign in signs if sign.cause is cause]
    detailed = next((sign for sign in alike if sign.detail or sign.exit_code), alike[0])
    return replace(
        alike[0],
        by=next((sign.by for sign in alike if sign.by), ""),
        detail=detailed.detail,
        detail_names=detailed.detail_names,
        exit_code=detailed.exit_code,
        named_pod=next((sign.named_pod for sign in alike if sign.named_pod), ""),
        said=next((sign.said for sign in alike if sign.said), None),
        preemptor=tuple(dict.fromkeys(name for sign in signs for name in sign.preemptor)),
    )


def _exact_time(sign: StopSign, life: PodLife) -> int:
    """Return the time of the Pod's end if the sign has that time in whole seconds; else the sign's time."""
    at = _end_of(life) if 0 <= _end_of(life) - sign.at < SECOND else sign.at
    return max(at, life.bound or 0)


def _without_repeated_restarts(signs: Iterable[StopSign]) -> Iterator[StopSign]:
    """Skip the later signs of one restart of all containers. Their times differ, but not their counts."""
    seen = set()
    for sign in signs:
        restart = (sign.container, sign.count)
        if sign.detail != StopDetail.ALL_CONTAINERS_RESTARTED or restart not in seen:
            yield sign
        seen.add(restart)


def _distinct_failures(signs: Sequence[StopSign]) -> list[StopSign]:
    """Return one sign for each failure in a Pod. A kill after a probe stands for the exit that follows."""
    kills = {(sign.container, sign.at): sign for sign in signs if sign.cause is StopCause.PROBE_FAILED}
    exits = {(sign.container, sign.at): sign for sign in signs if sign.cause is StopCause.CONTAINER_FAILED}
    exit_keys = sorted(exits)
    for container, at in kills:
        following = bisect_left(exit_keys, (container, at - _SAME_MOMENT_US))
        if following < len(exit_keys) and exit_keys[following] <= (container, at + _SAME_STOP_US):
            exits.pop(exit_keys[following], None)
    distinct = sorted([*kills.values(), *exits.values()], key=lambda sign: sign.at)
    # The phase Failed names no container, and only repeats what a container's status says.
    return [sign for sign in distinct if sign.container or sign.cause is StopCause.PROBE_FAILED] or distinct[
        :1
    ]


def _has_hit_pods(incident: _Incident, index: _LifeIndex) -> bool:
    """Whether Pods were on nodes at a sign about the whole job. A scheduler can withdraw its sign."""
    at = incident.at
    if incident.sign.cause in _BY_QUEUE:
        return bool(index.survivors(at + SECOND, at - _SAME_MOMENT_US))
    if incident.sign.cause is StopCause.RESTARTED_BY_OPERATOR:
        return bool(index.survivors(at, at - _SAME_STOP_US))
    return bool(index.ended_between(at - _SAME_MOMENT_US, at + _SAME_STOP_US))


def _incidents_of_job(signs: Sequence[StopSign], lives: Iterable[PodLife]) -> Iterator[_Incident]:
    explained = {life.name for life in lives if life.signs or life.was_deleted}
    dated_causes = {sign.cause for sign in signs if not sign.is_counter}
    for sign in dict.fromkeys(signs):
        if sign.is_counter and (not sign.at or sign.cause in dated_causes):
            continue
        if sign.cause in FAILURES and sign.named_pod in explained:
            continue
        # An operator acts after the member that failed in the same second.
        delay = SECOND - 1 - sign.at % SECOND if sign.cause is StopCause.RESTARTED_BY_OPERATOR else 0
        yield _Incident(sign.at + delay, sign)


def _incident_order(incident: _Incident) -> tuple[int, bool, bool, bool, tuple[str, ...]]:
    """Sort by time. Within a moment, an exit or deletion that may only follow a peer is the last."""
    sign = incident.sign
    is_plain_exit = sign.cause is StopCause.CONTAINER_FAILED and sign.detail != OOM_KILLED
    return (
        incident.at,
        sign.cause in FAILURES,
        is_plain_exit,
        sign.cause is StopCause.DELETED,
        incident.source,
    )


def _group_incidents(
    incidents: Iterable[_Incident], index: _LifeIndex, *, has_one_pod: bool
) -> list[list[_Incident]]:
    groups: list[list[_Incident]] = []
    seen: dict[tuple[str, ...], StopSign] = {}
    for incident in incidents:
        earlier = seen.get(incident.source)
        is_repeat = earlier is not None and (incident.life is not None or incident.sign.count > earlier.count)
        if has_one_pod and groups:
            is_repeat |= _is_of_later_pod(incident, groups[-1][0])
        if not groups or is_repeat or not _is_part_of_stop(incident, groups[-1][0], index):
            groups.append([])
            seen.clear()
        groups[-1].append(incident)
        seen[incident.source] = incident.sign
    return groups


def _is_of_later_pod(incident: _Incident, first: _Incident) -> bool:
    if incident.life is None or first.life is None or incident.life.bound is not None:
        return False
    if incident.sign.preemptor and first.sign.preemptor:
        return incident.sign.preemptor != first.sign.preemptor
    return incident.life.name != first.life.name and incident.at - first.at > _SAME_MOMENT_US


def _is_part_of_stop(incident: _Incident, first: _Incident, index: _LifeIndex) -> bool:
    """Whether an incident belongs to the stop that began with `first`.

    A peer's failure does so within a minute, or within `SLOW_END_US` if all Pods go down and none is
    replaced.
    """
    cause = incident.sign.cause
    delay = incident.at - first.at
    # A Pod that was bound after the stop began belongs to the next run.
    if incident.life is not None and (incident.life.bound or 0) > first.at:
        return False
    has_restarted = index.has_binding(first.at, incident.at - 1)
    if cause in FAILURES:
        if delay <= _SAME_STOP_US or incident.life is None or incident.life.bound is None:
            return delay <= _SAME_STOP_US
        is_all_down = not index.survivors(first.at, incident.at + _SAME_STOP_US)
        return delay <= SLOW_END_US and is_all_down and not (has_restarted or first.is_in_place)
    if cause is StopCause.DELETED:
        return delay == 0  # the job ran until this deletion, so an earlier stop was over
    if incident.sign.detail == StopDetail.DELETION and delay <= _SAME_STOP_US and not has_restarted:
        return True
    # An operator or a queue may react only after the grace period of the lost Pod.
    if cause in _REACTIONS:
        has_lost_pod = first.life is not None and not first.is_in_place
        patience = SLOW_END_US if has_lost_pod else _SAME_STOP_US
        return delay <= patience and not index.has_binding(first.at, incident.at - _SAME_MOMENT_US)
    # What is left is a disruption from outside, which a failure of the job cannot have caused.
    if first.sign.cause in FAILURES:
        return False
    if cause is first.sign.cause and cause not in PREEMPTIONS and _have_same_node(incident, first):
        return delay <= _SAME_STOP_US
    causes = {cause, first.sign.cause}
    is_alike = len(causes - {StopCause.EVICTED}) <= 1 or not causes.isdisjoint(_BY_QUEUE)
    return is_alike and delay <= _SAME_STOP_US and not has_restarted


def _have_same_node(one: _Incident, other: _Incident) -> bool:
    return one.life is not None and other.life is not None and one.life.node == other.life.node


def _stops_of_groups(
    groups: Sequence[Sequence[_Incident]], index: _LifeIndex, find_preemptor: Callable[[StopSign], str | None]
) -> Iterator[Stop]:
    previous = None
    next_times = [*(group[0].at for group in groups[1:]), _NEVER]
    for group, next_at in zip(groups, next_times, strict=False):
        first = group[0]
        at = first.at if first.life else first.sign.at
        sign = _leading_sign(group)
        deleted = _ended_after(group, index, next_at)
        ended = [*(each.life for each in group if each.life), *deleted]
        final = (each.life for each in group if each.life and not each.is_in_place)
        alike = (each.life for each in group if each.life and each.sign.cause is sign.cause)
        named = (life for life in ended if sign.named_pod in ("", life.name))
        life = first.life or next(named, PodLife(key=sign.named_pod))
        peers = index.survivors(first.at, first.at)
        yield Stop(
            at=at,
            cause=sign.cause,
            by=sign.by,
            preemptor=find_preemptor(sign) if sign.preemptor else None,
            detail=sign.detail,
            detail_names=sign.detail_names,
            exit_code=sign.exit_code,
            container=sign.container,
            pod=life.name,
            pod_uid=life.uid,
            node=life.node,
            bound=life.bound,
            pods=tuple(sorted({each.name for each in ended})),
            uids=tuple(dict.fromkeys(each.uid for each in ended)),
            ended_uids=tuple(dict.fromkeys(each.uid for each in (*final, *deleted))),
            nodes=tuple(sorted({each.node for each in alike if each.node})),
            is_in_place=all(each.is_in_place for each in group),
            had_peers_elsewhere=bool(life.node) and any(peer.node not in ("", life.node) for peer in peers),
            ran_for=_time_run(at, life, previous, index),
            position=min(each.sign.position for each in group),
            said=sign.said,
            reaction=None if sign.cause in _BY_QUEUE else _eviction_by_queue(group),
        )
        previous = first


def _leading_sign(group: Sequence[_Incident]) -> StopSign:
    """Return the first incident's sign, with what the others add about the same disruption."""
    first = group[0].sign
    if first.cause in FAILURES:
        return first
    is_vague = first.cause in (StopCause.EVICTED, StopCause.EVICTED_BY_QUEUE)
    causes = (first.cause, *PREEMPTIONS) if is_vague else (first.cause,)
    return _most_specific([each.sign for each in group if each.sign.cause in causes])


def _eviction_by_queue(group: Sequence[_Incident]) -> StopSign | None:
    evictions = [each.sign for each in group if each.sign.cause is StopCause.EVICTED_BY_QUEUE]
    return _most_specific(evictions) if evictions else None


def _ended_after(group: Sequence[_Incident], index: _LifeIndex, next_at: int) -> list[PodLife]:
    """Return the Pods that ended in a stop or soon after it, as when the job's controller deleted them."""
    at = group[0].at
    # A controller reacts when the Pod of a lost node ends, which is long after the loss.
    last = max(each.at if each.life is None or each.is_in_place else _end_of(each.life) for each in group)
    following = index.ended_between(min(at, group[0].sign.at), min(last + _SAME_STOP_US, next_at))
    return [life for life in following if not life.has_succeeded and (life.bound or 0) <= at]


def _time_run(at: int, life: PodLife, previous: _Incident | None, index: _LifeIndex) -> int | None:
    """Estimate from one Pod for how long the job had run. If the runs are known, `JobLife` corrects that."""
    start = _start_of(life)
    if start is None:
        return None
    if previous is not None:
        replaced = index.first_start_after(previous.at)
        has_kept_pods = previous.is_in_place or replaced > at
        start = max(start, previous.at if has_kept_pods else replaced)
    return max(0, at - start)


def _undated_failures(incidents: Sequence[_Incident]) -> Counter[StopCause]:
    """Count the further restarts of the container with the most, since members may have failed together."""
    dated = Counter(each.source for each in incidents)
    dated_kills = Counter(each.source for each in incidents if each.sign.cause is StopCause.PROBE_FAILED)
    lives = {each.source: each.life for each in incidents if each.life and each.sign.cause in FAILURES}
    failures = kills = 0
    for source, life in lives.items():
        for sign in life.signs:
            if sign.container == source[-1] and sign.cause in FAILURES:
                undated = sign.count - dated[source]
                failures = max(failures, undated)
                if sign.cause is StopCause.PROBE_FAILED:
                    kills = max(kills, sign.count - dated_kills[source])
    kills = min(kills, failures)
    return +Counter({StopCause.PROBE_FAILED: kills, StopCause.CONTAINER_FAILED: failures - kills})


def _undated_job_stops(signs: Sequence[StopSign], stops: Sequence[Stop], failures: int) -> Counter[StopCause]:
    """Count the further stops in the job's counters. A reaction may have followed any known stop."""
    dated = Counter(stop.cause for stop in stops)
    undated: Counter[StopCause] = Counter()
    for sign in signs:
        known = dated[sign.cause]
        if sign.cause in _REACTIONS:
            known = len(stops) + failures - dated[StopCause.PREEMPTED_BY_QUEUE]
        undated[sign.cause] = max(undated[sign.cause], sign.count - max(known, 1 if sign.at else 0))
    return +undated
