"""Fetches what `PodFollower` needs for some Pods from the indexes of a log, and follows these Pods."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.taints import NO_EXECUTE
from ganger.domain.objects import Pod
from ganger.interpreting.findings.stops import StopCause, StopSign
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US, LifeStage, PodLife
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.stops.signs import SubjectSign, signs_in
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView

UNREAD_TYPES: Final = (ev.GroupAttempted.__name__, ev.Advised.__name__)
"""Large events that change no life."""
_NODE_VERSIONS: Final = (ev.NodeAdded.__name__, ev.NodeUpdated.__name__)


@dataclass
class FollowedPods:
    """The lives of some Pods.

    `stages` has the life and its new stage for the position of each event about a Pod. `other_signs` are
    those about other objects, and about Pods that the events had not shown.
    """

    follower: PodFollower
    stages: dict[int, tuple[PodLife, LifeStage]] = field(default_factory=dict)
    other_signs: list[SubjectSign] = field(default_factory=list)

    @property
    def lives(self) -> list[PodLife]:
        return list(self.follower.by_uid.values())

    def positions_of_reaching(self, stage: LifeStage) -> dict[str, int]:
        """Return by uid the position since which each Pod is in `stage` or a later stage."""
        positions: dict[str, int] = {}
        for position, (life, reached) in self.stages.items():
            if reached >= stage:
                positions.setdefault(life.uid, position)
            else:
                positions.pop(life.uid, None)
        # A pruned log can lack the event.
        return {
            life.uid: positions.get(life.uid, life.position) for life in self.lives if life.stage >= stage
        }


def read_events_of(log: LogReader, subjects: Iterable[str], until: int, *, after: int = 0) -> list[ev.Event]:
    """Return the events about some objects that can change a life, in the order of the log."""
    logged = log.events_with_their_subject(sorted(subjects), after=after, until=until)
    return decode_in_order(each for _, each in logged)


def decode_in_order(events: Iterable[StoredEvent]) -> list[ev.Event]:
    distinct = {each.position: each for each in events if each.type not in UNREAD_TYPES}
    return [EVENT_READER.decode_event(each.type, each.line) for _, each in sorted(distinct.items())]


def follow_pods(cluster: ClusterView, events: Sequence[ev.Event], listed: Iterable[Pod] = ()) -> FollowedPods:
    """Follow the Pods in `events`, which are in the order of the log.

    `listed` are further Pods of a dump, whose events need not be read.
    """
    followed = FollowedPods(PodFollower(cluster.state.observed))
    for pod in listed:
        followed.follower.add_stored_pod(pod, cluster.state.at)
    cut = cluster.log.position_before_start()
    carried = [each for each in events if each.position <= cut]
    first_positions: dict[StopSign, int] = {}
    _follow(followed, carried, first_positions)
    _complete_from_cut(followed, cluster, carried)
    _follow(followed, events[len(carried) :], first_positions)
    _add_early_signs(followed)
    return followed


def follow_pods_and_their_nodes(
    cluster: ClusterView, events: Sequence[ev.Event], until: int, listed: Sequence[Pod] = ()
) -> FollowedPods:
    """Follow Pods as `follow_pods` does, with the changes of nodes that explain their ends."""
    events = sorted([*events, *_recoveries(cluster.log, events, until)], key=attrgetter("position"))
    followed = follow_pods(cluster, events, listed)
    of_nodes = decode_in_order(_node_events(cluster.log, followed.lives, until))
    if not of_nodes:
        return followed
    return follow_pods(cluster, sorted([*events, *of_nodes], key=attrgetter("position")), listed)


def lives_of_pods(cluster: ClusterView, keys: Iterable[str], until: int) -> dict[str, PodLife]:
    """Return by uid the lives of all Pods that have had one of `keys`, as of the position `until`."""
    events = read_events_of(cluster.log, {f"{POD.name}/{key}" for key in keys}, until)
    return follow_pods(cluster, events).follower.by_uid


def stages_after(
    cluster: ClusterView, events: Sequence[ev.Event]
) -> list[tuple[ev.Event, PodLife, LifeStage]]:
    """Return each of `events` that is about a Pod, with that Pod's life and its stage after the event."""
    if not events:
        return []
    of_pods = read_events_of(cluster.log, pod_subjects_in(events), events[-1].position)
    stages = follow_pods(cluster, of_pods).stages
    return [(event, *stages[event.position]) for event in events if event.position in stages]


def pod_subjects_in(events: Iterable[ev.Event]) -> set[str]:
    subjects = (subject for event in events for subject in ev.subjects_of_event(event.payload))
    return {subject for subject in subjects if subject.startswith(f"{POD.name}/")}


def _follow(followed: FollowedPods, events: Iterable[ev.Event], first_positions: dict[StopSign, int]) -> None:
    follower = followed.follower
    for event in events:
        if (life := follower.apply(event)) is not None:
            followed.stages[event.position] = life, life.stage
        for subject, uid, found in signs_in(event):
            sign = replace(found, position=first_positions.setdefault(found, event.position))
            kind, _, key = subject.partition("/")
            if kind != POD.name or follower.add_sign(key, uid, sign) is None:
                followed.other_signs.append((subject, uid, sign))


def _add_early_signs(followed: FollowedPods) -> None:
    """Give the Pods the signs of those Events that were listed before them."""
    early = followed.other_signs
    followed.other_signs = []
    for subject, uid, sign in early:
        if subject.startswith(f"{POD.name}/") and uid in followed.follower.by_uid:
            followed.follower.by_uid[uid].add_sign(sign)
        else:
            followed.other_signs.append((subject, uid, sign))


def _complete_from_cut(followed: FollowedPods, cluster: ClusterView, carried: Sequence[ev.Event]) -> None:
    """Add what the first State of a pruned log knows. Of the time before, the log has only some events."""
    keys = sorted(subject.partition("/")[2] for subject in pod_subjects_in(carried))
    if not keys:
        return
    state = cluster.state_at(cluster.log.position_before_start())
    troubles = state.read_objects.get(POD_STATUS.name, {})
    for pod in filter(None, map(state.pods.get, keys)):
        life = followed.follower.add_stored_pod(pod, state.at)
        followed.stages.setdefault(pod.manifest, (life, life.stage))
        if pod.key in troubles:
            followed.follower.read_containers(pod.key, troubles[pod.key].manifest["status"])


def awaits_node_events(life: PodLife, at: int) -> bool:
    """Whether a version of the Pod's node from the time `at` on can still explain the Pod's end."""
    if life.was_silent and life.signs and (life.ended is None or life.ended >= at):
        return True
    return life.eviction_seen is not None and life.eviction_seen + LOG_DELAY_US >= at


def _recoveries(log: LogReader, events: Sequence[ev.Event], until: int) -> list[ev.Event]:
    """Return the ends of the Pods' troubles. The log has them in no history of a Pod or a job."""
    observed = (each.payload for each in events if isinstance(each.payload, ev.ObjectObserved))
    subjects = {ev.subject_of_read_object(each) for each in observed if each.kind == POD_STATUS.name}
    logged = log.events_with_their_subject(sorted(subjects), until=until)
    return decode_in_order(each for _, each in logged if each.type == ev.ObjectGone.__name__)


def _node_events(log: LogReader, lives: Iterable[PodLife], until: int) -> Iterator[StoredEvent]:
    """Yield the versions of each Pod's node at its eviction or loss, and the later ones that matter."""
    position_at = cache(log.position_at)
    questions = set()
    for life in (each for each in lives if each.node):
        for sign in life.signs:
            if sign.cause in (StopCause.EVICTED, StopCause.NODE_LOST):
                questions.add((sign.position, life.node))
        if life.deletion_position:
            questions.add((life.deletion_position, life.node))
        if life.was_silent and life.signs:
            last = until if life.ended is None else min(position_at(life.ended), until)
            later = log.history(f"Node/{life.node}", after=life.signs[0].position, until=last)
            yield from (each for each in later if each.type in _NODE_VERSIONS)
        if life.eviction_seen is not None:
            questions.add((min(position_at(life.eviction_seen + LOG_DELAY_US), until), life.node))
    # Going backwards reads each node's history only once.
    read_back_to: dict[str, int] = {}
    for position, node in sorted(questions, reverse=True):
        if read_back_to.get(node, until + 1) <= position:
            continue
        read_back_to[node] = 0
        for stored in log.history(f"Node/{node}", until=position, newest_first=True):
            if stored.type == ev.NodeDeleted.__name__:
                yield stored
            elif stored.type in _NODE_VERSIONS and b'"object"' in stored.line:
                yield stored
                read_back_to[node] = stored.position
                if NO_EXECUTE.encode() not in stored.line:  # else an earlier version may date the taint
                    break
