"""Keep capacity for the Pods that a gang or a service expects: replacements, and followers.

A controller needs time to replace a Pod. If another job took the capacity meanwhile, the rest of the gang
would use its nodes in vain. So the State has a vacancy for each expected Pod, and this module turns the
vacancies into reservations. Unlike a hold, such a reservation is not logged: it follows from the State and
the time. It evicts no Pod, and a higher priority may take the capacity.

For example, a gang runs on n0 and n1, and another job of its priority waits for a node. The member on n1
fails. A replacement that comes within `holdForLostMember`, by default 2 minutes, gets n1. If none comes, the
waiting job gets n1 when that time is over.

The capacity of a lost member is kept on its old node. If that node is gone or no longer takes such a Pod,
another node is reserved. That reservation outlasts `holdForLostMember` while the gang has pending Pods that
could complete it, since the other members use their nodes in vain until then. No capacity is kept for Pods
that their Job or service no longer wants (`wanted_pods`). A gang that has lost all its members keeps their
capacity only if its job is known to replace them. A node that has refused the gang is kept, and another node
beside it.

A gang whose owner is known returns for an hour after it loses a Pod (`state/gpu/job_records`). In that hour,
`holdForLostMember` counts from the end of the backoff of its controller. After `holdForLostMember`, the gang
keeps its old nodes while its Pods wait, until the hour ends. The same applies after preemption, but only if
no member still runs. In both cases, it keeps no node that another gang held at the loss. A later loss begins
a new hour only if the gang has run for ten minutes. If it loses all its members outside such an hour, it
keeps nothing. Nothing here may depend on the present holds, since those depend on the kept capacity.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import POD_GROUP, Group, Pod, Vacancy
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.avoided_nodes import (
    exclude_node_devices,
    exclude_nodes,
    nodes_closed_by_device_errors,
)
from ganger.domain.scheduling.gpu.draining import WantedPods, reservations_free_soonest
from ganger.domain.scheduling.gpu.hold_choice import fits_when_others_end
from ganger.domain.scheduling.gpu.rack import affinity_topology_key
from ganger.domain.scheduling.gpu.reservation import (
    NodeReservation,
    Reservation,
    ReservationPurpose,
    apply_reservations,
)
from ganger.domain.scheduling.nominated_nodes import blocking_nominated_pods
from ganger.domain.state.gpu.job_records import (
    is_being_bound,
    job_controller_backoff_us,
    job_record_of,
    return_window_end,
)
from ganger.domain.state.gpu.minimum import lacks_members
from ganger.domain.state.gpu.policy_state import JobRecord, namespace_of_job
from ganger.domain.state.gpu.services import bound_and_pending_replicas
from ganger.domain.state.gpu.vacancies import build_vacancy, follower_vacancies
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import (
    controller_of,
    still_wanted_vacancies,
    wanted_pod_count,
    will_replace_lost_pod,
)


class _ExpectingJob(NamedTuple):
    """A gang or service that expects new Pods: replacements for lost ones, or followers.

    `root` is a gang's root group, set only while a member runs. `successors` names a service's pending Pods.
    """

    subject: str
    priority: int
    vacancies: Sequence[Vacancy]
    root: Group | None = None
    successors: tuple[str, ...] = ()
    record: JobRecord | None = None


class _KeptCapacityPlan(NamedTuple):
    """One job's reservation in progress: the nodes kept so far, and the Pods that still need other nodes."""

    job: _ExpectingJob
    shares: list[NodeReservation]
    elsewhere: Counter[PodShape]
    times: list[tuple[int, int | None, ReservationPurpose]]
    """Since when, until when and why capacity is kept for each vacancy."""
    yielding: set[str]


def kept_capacity_reservations(state: State, policy: GpuPolicy, now: int) -> list[Reservation]:
    """One reservation for each gang or service that expects Pods, the highest priority first."""
    if policy.hold_for_lost_member_us is None:
        return []
    # 1. Each vacancy that has not expired keeps its node, if that node can still take the Pod.
    plans = [
        _plan_keeping_previous_nodes(state, job, policy.hold_for_lost_member_us, now)
        for job in _jobs_expecting_pods(state)
    ]
    reservations: list[Reservation] = []
    for plan in plans:
        job = plan.job
        # 2. The other vacancies get the nodes that are expected to be free first, but not those to which a
        # gang of the same priority will return.
        if plan.elsewhere:
            taken = [share for each in plans if each.job.priority >= job.priority for share in each.shares]
            plan.shares.extend(_reserve_other_nodes(state, job, plan.elsewhere, taken, now))
        # 3. The reservation lasts from the first vacancy until the last vacancy expires.
        if plan.shares or (plan.times and job.record is not None and job.subject in state.queue.entities):
            since, _, purpose = min(plan.times, key=lambda each: each[0])
            ends = [until for _, until, _ in plan.times if until is not None]
            until = max(ends) if len(ends) == len(plan.times) else None
            reservation = Reservation(job.subject, job.priority, purpose, tuple(plan.shares), since, until)
            pods = min(len(plan.times), sum(share.pods for share in plan.shares))
            replaced = (
                _pod_replacement_time(job)
                if until is not None and job.record and job.record.failures
                else None
            )
            reservation = reservation._replace(
                successors=job.successors, expected_pods=pods, replaced_us=replaced
            )
            return_end = None if _pod_replacement_time(job) is None else return_window_end(job.record)
            reservations.append(
                reservation._replace(yielding=frozenset(plan.yielding), return_end_us=return_end)
            )
    return reservations


def _pod_replacement_time(job: _ExpectingJob) -> int | None:
    """Return when a restarting gang's controller will recreate its Pods; None if no restart is expected."""
    last, end = max(each.since_us or 0 for each in job.vacancies), return_window_end(job.record)
    return (
        None
        if job.record is None or end is None or end <= last
        else last + job_controller_backoff_us(job.record)
    )


def _plan_keeping_previous_nodes(
    state: State, job: _ExpectingJob, keep_us: int, now: int
) -> _KeptCapacityPlan:
    has_pods = _has_its_pods(state, job.subject)
    closed, refusing = (
        nodes_closed_by_device_errors(state, namespace_of_job(job.subject), now),
        _nodes_that_refused_job(state, job),
    )
    replaced, held = _pod_replacement_time(job), set(job.record.held_by_others if job.record else ())
    is_pending = has_pods or _has_terminating_member(state, job.subject)  # which delays the backoff
    last_chance = return_window_end(job.record) if is_pending and replaced is not None else None
    has_lost_its_place = job.root is None and return_window_end(job.record) is not None
    plan = _KeptCapacityPlan(job, [], Counter(), [], set())
    for each in job.vacancies:
        assert each.since_us is not None
        if replaced is None and (each.is_preempted or has_lost_its_place):
            continue
        node = each.node or ""
        node_is_usable = node not in closed and _can_take_replacement(state, node, each)
        needs_another = not node_is_usable or node in refusing
        # Until `expires` the gang counts on a place. Afterwards it only keeps what is left of its own nodes.
        expires = (each.since_us if replaced is None or each.node is None else replaced) + keep_us
        kept_until = expires if each.node is None else max(expires, last_chance or 0)
        # No time limit applies while some members run, and a pending member needs another node.
        is_unlimited = needs_another and has_pods and _can_complete_running_gang(state, job)
        until = None if is_unlimited else kept_until
        if until is None or now < until:
            plan.times.append(
                (
                    each.since_us,
                    until,
                    ReservationPurpose.LOST_MEMBER if each.node else ReservationPurpose.FOLLOWERS,
                )
            )
            is_certain = now < expires and not each.is_preempted
            is_left_to_it = now < kept_until and node not in held and node not in refusing
            if node_is_usable and (is_certain or is_left_to_it):
                plan.shares.append(NodeReservation(node, each.shape, 1))
                # A node that is not certain is open to the holds of gangs with a higher priority.
                plan.yielding.update(() if is_certain else [node])
            if needs_another and (until is None or now < expires):
                plan.elsewhere[each.shape] += 1
    return plan


def _has_its_pods(state: State, name: str) -> bool:
    """Whether the Pods that a job expects have come, so that only room is missing."""
    entity = state.queue.entities.get(name)
    if entity is None:
        return is_being_bound(state, name)
    if entity.gate is not None:
        return False
    return entity.is_pod or not lacks_members(state, state.tree_of(entity).group)


def _can_complete_running_gang(state: State, job: _ExpectingJob) -> bool:
    """Whether some members of a gang run, and the others could start once other jobs have ended."""
    if job.root is None:
        return False
    entity = state.queue.entities.get(job.subject)
    return entity is None or state.has_lasting_minimum(job.root) or fits_when_others_end(state, entity)


def _has_terminating_member(state: State, gang: str) -> bool:
    lost = state.gpu.vacancies.get(gang)
    return lost is not None and any(each.since_us is None for each in lost.expected)


def _nodes_that_refused_job(state: State, job: _ExpectingJob) -> list[str]:
    return [
        each.node for each in state.gpu.setbacks.refusals.get(job.subject, ()) if each.node in state.nodes
    ]


def nodes_to_return_to(state: State, entity: Entity) -> set[str]:
    """Return the nodes on which a gang or service lost Pods.

    The replacement Pods try these nodes first, because the job has already run there.
    """
    if entity.is_pod and state.gpu.lost_replicas:
        replicas = state.gpu.lost_replicas.get(state.pods[entity.key].service or "", ())
        keep_us = (state.policy and state.policy.hold_for_lost_member_us) or 0
        return {str(each.node) for each in replicas if state.at < (each.since_us or 0) + keep_us}
    lost = state.gpu.vacancies.get(entity.name)
    return set() if lost is None else {each.node for each in lost.expected if each.node is not None}


def _can_take_replacement(state: State, node: str, lost: Vacancy) -> bool:
    """Whether `node` could take the replacement of a lost Pod. False while the lost Pod is stuck there."""
    if node not in state.nodes or lost.pod in state.gpu.setbacks.stuck:
        return False
    return fits_if_empty(state.nodes.facts(node), lost.shape)


def follower_reservations(state: State, usage: NodeUsage, nominated: Pod) -> list[NodeReservation]:
    """Return reservations for a nominated leader Pod's followers, which do not exist yet to be nominated."""
    followers = follower_vacancies(state, nominated, str(nominated.nominated), state.at)
    if not followers:
        return []
    wanted = WantedPods(state.entity_name(nominated), followers[0].shape, len(followers), 0)
    return reservations_free_soonest(state, usage, wanted)


def kept_capacity_expiry_times(state: State, policy: GpuPolicy) -> Iterator[int]:
    if policy.hold_for_lost_member_us is not None:
        for job in _jobs_expecting_pods(state):
            begins = [each.since_us or 0 for each in job.vacancies]
            if (replaced := _pod_replacement_time(job)) is not None:
                begins.append(replaced)
                yield return_window_end(job.record) or 0
            yield from (each + policy.hold_for_lost_member_us for each in begins)


def _jobs_expecting_pods(state: State) -> list[_ExpectingJob]:
    def list_jobs() -> list[_ExpectingJob]:
        gangs = list(_gangs_expecting_pods(state))
        of_gangs = {each.pod for gang in gangs for each in gang.vacancies}
        return sorted([*gangs, *_services_expecting_pods(state, of_gangs)], key=lambda each: -each.priority)

    return state.cached(_jobs_expecting_pods, state.position, list_jobs)


def _services_expecting_pods(state: State, lost_by_gangs: set[str]) -> Iterator[_ExpectingJob]:
    """Yield the services with lost replicas, leaving out the Pods whose keys are in `lost_by_gangs`."""
    for service, lost in sorted(state.gpu.lost_replicas.items()):
        vacancies = [vacancy for vacancy in lost if vacancy.pod not in lost_by_gangs]
        if not vacancies:
            continue
        _bound, pending = bound_and_pending_replicas(state, service)
        pending_entities = {state.entity_name(state.pods[key]) for key in pending}
        priority = max(vacancy.priority for vacancy in vacancies)
        yield _ExpectingJob(service, priority, vacancies, successors=tuple(sorted(pending_entities)))


def _gangs_expecting_pods(state: State) -> Iterator[_ExpectingJob]:
    """The gangs that expect Pods, oldest first. A member on a deleted node counts as lost at once."""
    by_name: dict[str, list[Vacancy]] = {}
    for name, lacks in state.gpu.vacancies.items():
        if lacks.before_binding and is_being_bound(state, name):
            yield from _gang_with_nodes_being_left(state, name, lacks.before_binding)
        elif lacks.expected:
            by_name[name] = [each for each in lacks.expected if each.since_us is not None]
    for node, absence in sorted(state.absent.items()):
        for pod in map(state.pods.__getitem__, sorted(state.pods_by_node.pods_on(node))):
            if pod.group is not None and pod.key not in state.gpu.setbacks.stuck:
                vacancy = build_vacancy(state, pod, state.shape_of(pod), node, absence.at)
                by_name.setdefault(state.entity_name(pod), []).append(vacancy)
    roots = ((name, state.group_of(name)) for name in sorted(by_name) if by_name[name])
    for name, root in sorted(roots, key=lambda each: 0 if each[1] is None else each[1].arrival):
        if root is not None and (
            root.parent is not None or root.policy != "gang" or root.deletion is not None
        ):
            continue
        vacancies, objects = by_name[name], state.read_objects
        bound = Counter(map(controller_of, () if root is None else _running_members(state, root)))
        record = _job_record_of(state, name)
        if bound or record is None:  # then the capacity of a victim is only meant for its preemptor
            vacancies = [each for each in vacancies if not each.is_preempted]
        if not bound:
            vacancies = [each for each in vacancies if each.node and will_replace_lost_pod(objects, each)]
        elif all(wanted_pod_count(objects, controller) == 0 for controller in bound):
            continue
        if wanted := still_wanted_vacancies(objects, vacancies, bound, if_unknown=True):
            priority = max(each.priority for each in wanted) if root is None else root.priority
            yield _ExpectingJob(name, priority, wanted, root if bound else None, record=record)


def _gang_with_nodes_being_left(
    state: State, name: str, before: Sequence[Vacancy]
) -> Iterator[_ExpectingJob]:
    """Yield the gang with its previous nodes that its new placement does not use, in case binding fails."""
    root, record = state.group_of(name), state.gpu.jobs.get(name)
    if root is None or record is None:
        return
    members_on = Counter(pod.node for pod in state.bound_pods_below(root.kind, root.key))
    unused = []
    for vacancy in before:
        if members_on[vacancy.node] > 0:  # each member on a node uses one of the vacancies there
            members_on[vacancy.node] -= 1
            continue
        is_still_terminating = vacancy.since_us is None
        if not is_still_terminating and _can_take_replacement(state, vacancy.node or "", vacancy):
            unused.append(vacancy)
    if unused:
        yield _ExpectingJob(name, root.priority, unused, record=record)


def _job_record_of(state: State, name: str) -> JobRecord | None:
    """Return the JobRecord of a gang; None if it has none, or its pending Pods are those of a rollout."""
    entity = state.queue.entities.get(name)
    return (
        state.gpu.jobs.get(name)
        if entity is None
        else job_record_of(state, next(state.pending_pods_of(entity)))
    )


def _running_members(state: State, root: Group) -> list[Pod]:
    """The running members of `root`. Without any, the job has ended, is being deleted, or is restarting."""
    bound = state.bound_pods_below(root.kind, root.key)
    return [pod for pod in bound if pod.deletion is None and pod.node in state.node_records]


def _reserve_other_nodes(
    state: State, job: _ExpectingJob, wanted: Counter[PodShape], taken: Sequence[NodeReservation], now: int
) -> list[NodeReservation]:
    running = [] if job.root is None else _running_members(state, job.root)
    usage = state.nodes.usage_for_cycle(state.profile_for(running))
    own = {job.subject, *job.successors}
    nominated = (
        pod for pod in blocking_nominated_pods(state, job.priority, ()) if state.entity_name(pod) not in own
    )
    apply_reservations(
        usage, [*taken, *(NodeReservation(str(pod.nominated), state.shape_of(pod), 1) for pod in nominated)]
    )
    exclude_node_devices(usage, nodes_closed_by_device_errors(state, namespace_of_job(job.subject), now))
    held = job.record.held_by_others if job.root is None and job.record is not None else ()
    exclude_nodes(
        usage, (*_nodes_that_refused_job(state, job), *(node for node in held if node in state.nodes))
    )
    domains = None if job.root is None else _rows_in_members_domain(state, usage, job.root, running[0])
    shares: list[NodeReservation] = []
    for shape, count in wanted.items():
        found = reservations_free_soonest(state, usage, WantedPods(job.subject, shape, count, 0), domains)
        apply_reservations(usage, found)
        shares += found
    return shares


def _rows_in_members_domain(state: State, usage: NodeUsage, root: Group, member: Pod) -> list[Rows] | None:
    rack = member.rack
    key = root.topology_key or (rack.key if rack is not None and rack.is_required else None)
    key = key or (affinity_topology_key(state, root) if root.kind == POD_GROUP else None)
    if key is None:
        return None
    of = usage.columns.domains(key).of
    return [np.flatnonzero(of == of[usage.columns.row[str(member.node)]])]
