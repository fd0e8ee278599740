"""Keep room for the members that a running gang expects: successors of lost ones, and followers.

The room of a lost member is where it was. If that node is gone or takes no such Pod now, another is held.
That hold outlasts `holdForLostMember` while a member is pending, since the others have their nodes in vain.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.nodes.eligibility import could_have
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gpu.draining import Share, Wanted, soonest_for_shape
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation, reserve
from ganger.domain.scheduling.nominated_nodes import reserving
from ganger.domain.state.objects import Group, Pod, Vacancy
from ganger.domain.state.read_objects import job_is_being_deleted
from ganger.domain.state.state import State
from ganger.domain.state.vacancies import followers_beside, vacancy_of

_JOB_NAME: Final = "batch.kubernetes.io/job-name"


def kept_room(state: State, policy: GpuPolicy, now: int) -> list[Reservation]:
    """For the more important gangs first."""
    if policy.hold_for_lost_member_us is None:
        return []
    found: list[Reservation] = []
    for root, vacancies in _expecting(state):
        running = _running(state, root)
        if root.deletion is not None or not running or _is_given_up(state, root, running):
            continue
        entity = state.queue.entities.get(root.subject)
        waits = entity is not None and entity.hold is None
        shares: list[Share] = []
        elsewhere: Counter[PodShape] = Counter()
        kept: list[tuple[int, int | None, Purpose]] = []
        for each in vacancies:
            assert each.since_us is not None
            node = each.node or ""
            is_there = node in state.nodes and could_have(state.nodes.facts(node), each.shape)
            until = None if waits and not is_there else each.since_us + policy.hold_for_lost_member_us
            if until is None or now < until:
                kept.append((each.since_us, until, Purpose.LOST_MEMBER if each.node else Purpose.FOLLOWERS))
                if is_there:
                    shares.append(Share(node, each.shape, 1))
                else:
                    elsewhere[each.shape] += 1
        if elsewhere:
            taken = [share for each in found for share in each.shares]
            shares += _elsewhere(state, root, running, elsewhere, [*taken, *shares])
        if shares:
            since, _, purpose = min(kept, key=lambda each: each[0])
            ends = [until for _, until, _ in kept if until is not None]
            until = max(ends) if len(ends) == len(kept) else None
            found.append(Reservation(root.subject, root.priority, purpose, tuple(shares), since, until))
    return found


def room_of_followers(state: State, usage: NodeUsage, nominated: Pod) -> list[Share]:
    """What preemption frees for Pods that do not exist, and so cannot be nominated as their leader is."""
    followers = followers_beside(state, nominated, str(nominated.nominated), state.at)
    if not followers:
        return []
    wanted = Wanted(state.entity_name(nominated), followers[0].shape, len(followers), 0)
    return soonest_for_shape(state, usage, wanted)


def ends_of_kept_room(state: State, policy: GpuPolicy) -> Iterator[int]:
    """The moments at which time alone can end it."""
    if policy.hold_for_lost_member_us is not None:
        for _, vacancies in _expecting(state):
            yield from ((each.since_us or 0) + policy.hold_for_lost_member_us for each in vacancies)


def _expecting(state: State) -> list[tuple[Group, list[Vacancy]]]:
    """Roots with their vacancies. A member on a node that was deleted is lost before anything removes it."""
    by_name: dict[str, list[Vacancy]] = {}
    for name, lacks in state.vacancies.items():
        if lacks.expected:
            by_name[name] = [each for each in lacks.expected if each.since_us is not None]
    for node, absence in sorted(state.absent.items()):
        for pod in map(state.pods.__getitem__, sorted(state.residents.on(node))):
            if pod.group is not None:
                by_name.setdefault(state.entity_name(pod), []).append(vacancy_of(pod, node, absence.at))
    roots = ((state.group_of(name), vacancies) for name, vacancies in by_name.items() if vacancies)
    gangs = [(root, some) for root, some in roots if root and root.parent is None and root.policy == "gang"]
    return sorted(gangs, key=lambda each: (-each[0].priority, each[0].arrival))


def _running(state: State, root: Group) -> list[Pod]:
    """Without any, the job has ended, is being deleted, or begins anew."""
    bound = state.bound_below(root.kind, root.key)
    return [pod for pod in bound if pod.deletion is None and pod.node in state.node_records]


def _is_given_up(state: State, root: Group, running: Sequence[Pod]) -> bool:
    jobs = sorted({dict(pod.labels).get(_JOB_NAME, "") for pod in running})
    return all(job_is_being_deleted(state.read_objects, f"{root.namespace}/{name}") for name in jobs)


def _elsewhere(
    state: State, root: Group, running: Sequence[Pod], wanted: Counter[PodShape], taken: Sequence[Share]
) -> list[Share]:
    usage = state.nodes.for_cycle(state.profile_for(running))
    nominated = (pod for pod in reserving(state, root.priority, ()) if state.entity_name(pod) != root.subject)
    reserve(usage, [*taken, *(Share(str(pod.nominated), pod.spec.shape, 1) for pod in nominated)])
    domains = _own_domain(state, usage, root, running[0])
    shares: list[Share] = []
    for shape, count in wanted.items():
        found = soonest_for_shape(state, usage, Wanted(root.subject, shape, count, 0), domains)
        reserve(usage, found)
        shares += found
    return shares


def _own_domain(state: State, usage: NodeUsage, root: Group, member: Pod) -> list[Rows] | None:
    rack = member.rack
    key = root.topology_key or (rack.key if rack is not None and rack.is_required else None)
    if key is None:
        return None
    of = usage.columns.domains(key).of
    return [np.flatnonzero(of == of[usage.columns.row[str(member.node)]])]
