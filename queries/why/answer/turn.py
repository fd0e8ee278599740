"""A job in a line: how many jobs are ahead of it, which jobs use what it lacks, and whether it only waits."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from ganger.domain.counterfactuals.rivals import needs_only_resources
from ganger.domain.explaining.waiting.contention import entity_waits_since
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Phrase, Private, Ref, few_of
from ganger.domain.kube.readable_amounts import readable, scarce_first
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.state.objects import POD_GROUP
from ganger.queries.lookup.jobs import job_of
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload
from ganger.queries.why.checks.awaited.standstill import examines_others
from ganger.queries.why.checks.scheduling.free_room import FreeRoom

if TYPE_CHECKING:
    from ganger.queries.why.case.kueue.queued_workload import QueuedWorkload

_OF_NODES: Final = ("scheduling.resources", "scheduling.topology", "scheduling.room")
_OF_KUEUE: Final = ("queue.quotaExceeded", "queue.behindAnother", "queue.borrowingBlocked", "queue.topology")


def with_turn(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """`findings`, whose headline tells of the line if other jobs wait for the same nodes or quota."""
    if not (findings and examines_others(case) and findings[0].status is Effect.BLOCKS):
        return list(findings)
    main, queued = findings[0], queued_workload(case)
    if main.code in _OF_KUEUE and queued is not None:
        is_in_line = _gets_quota_in_turn(queued)  # the checks of Kueue have named the other jobs
        if main.code == "queue.topology":
            main = replace(main, clauses=(*main.clauses, *_users_of_flavor(queued)))
    elif main.code in _OF_NODES and main.resource and not main.never:
        clauses, is_in_line = _line_for_nodes(case, main.resource)
        main = main.with_early_clauses(clauses)
    else:
        return list(findings)
    if is_in_line and all(map(_passes_in_time, findings)) and _fits_when_jobs_end(case):
        main = replace(main, summary=("it waits its turn; ", *main.summary))
    return [main, *findings[1:]]


def _passes_in_time(finding: Finding) -> bool:
    if finding.needs_change:
        is_shortage = finding.code in (*_OF_NODES, *_OF_KUEUE) and finding.agrees is not False
        return is_shortage and bool(finding.is_used_by_others)
    return finding.status is not Effect.UNKNOWN or finding.is_about_unread


def _line_for_nodes(case: Case, resource: str) -> tuple[list[Phrase], bool]:
    """The clauses about other jobs that wait for `resource` on the nodes that this job may use.

    Also whether one of them can come first, which takes at least the priority of this job.
    """
    state, pods = case.state, case.job.pending
    if case.unit is None or (own := case.unit.entity) is None or not pods:
        return [], False
    usage = state.nodes.for_cycle()
    asking = next((pod for pod in pods if pod.spec.shape.requested(resource)), pods[0])
    allowed, own_job = eligibility(usage, asking.spec.shape).allowed, job_of(case.cluster, state, asking)
    places: dict[Ref, tuple[int, int]] = {}
    for entity in state.queue.entities.values():
        pod = next((each for each in state.pending_of(entity) if each.spec.shape.requested(resource)), None)
        if entity.gate is None and pod and (eligibility(usage, pod.spec.shape).allowed & allowed).any():
            job, place = (
                job_of(case.cluster, state, pod),
                (-entity.priority, entity_waits_since(state, entity)),
            )
            places[job] = min(place, places.get(job, place))
    own_place = places.pop(own_job, (-own.priority, entity_waits_since(state, own)))
    if not places:
        return [], False
    waiting = f"{so_many(len(places), 'other job')} {number_of(len(places), 'waits', 'wait')} for these nodes"
    ahead = sorted((place, job) for job, place in places.items() if place < own_place)
    if state.policy is not None:
        line: Phrase = (waiting,)  # the policy has its own order, which the answer gives with the next try
    elif ahead:
        first = f"{len(ahead)} {number_of(len(ahead), 'is', 'are')} ahead by priority or age: "
        line = (f"{waiting}, {first}", *few_of((job,) for _, job in ahead))
    else:
        line = (f"{waiting}, none is ahead by priority or age",)
    nodes = {name for name, may in zip(usage.names, allowed, strict=True) if may}
    return [line, *_users(case, resource, nodes, own_job)], min(places.values())[0] <= own_place[0]


def _users(case: Case, resource: str, nodes: set[str], own_job: Ref) -> Iterator[Phrase]:
    """The jobs that use `resource` on `nodes`, the largest first."""
    used: Counter[Ref] = Counter()
    for pod in case.state.pods.values():
        if pod.node in nodes and not pod.terminal and (amount := pod.spec.shape.requested(resource)):
            used[job_of(case.cluster, case.state, pod)] += amount
    del used[own_job]
    if used:
        largest = sorted(used, key=lambda job: (-used[job], job))
        users = ((job, Private(job, f" ({readable(resource, used[job])})", "")) for job in largest)
        yield f"{resource} is used by ", *few_of(users)


def _users_of_flavor(queued: "QueuedWorkload") -> Iterator[Phrase]:
    """The jobs that use its scarcest resource on the nodes of a flavor in whose topology it finds no room."""
    chosen = (each for each in queued.admission.grades if each.chosen)
    pairs = [
        one.pair for each in chosen if queued.objects.flavors[each.flavor].topology for one in each.resources
    ]
    if pairs:
        flavor, resource = min(pairs, key=lambda pair: scarce_first(pair.resource))
        nodes = {node.name for node in queued.queues.nodes_of(flavor)}
        yield from _users(queued.case, resource, nodes, queued.case.ref)


def _gets_quota_in_turn(queued: "QueuedWorkload") -> bool:
    """Whether other Workloads wait for the same quota, and no Pod that uses this quota runs for ever."""
    if queued.queue is None:
        return False
    tree, objects, state = queued.tree, queued.objects, queued.case.state
    root, own = tree.path(queued.queue.node)[-1], {each.key for each in (queued.workload, *queued.siblings)}
    waiting = (each for each in objects.workloads.values() if not (each.reservation or each.finished))
    others = (each for each in waiting if each.key not in own and each.active and not each.kept_out)
    if not any(map(queued.shares_quota_with, others)):
        return False
    ending = [
        each
        for each in tree.holders(root)
        if all(state.pods[key].spec.ends for key in state.members_of(each.key).bound)
    ]
    with tree.without(ending):
        return not queued.failed_grades or any(
            all(each.request <= tree.free(queued.queue.node, each.pair) for each in grade.resources)
            for grade in queued.failed_grades
            if grade.out is None
        )


def _fits_when_jobs_end(case: Case) -> bool:
    """Whether the job fits beside its own Pods and the Pods that never end, such as those of Deployments."""
    from ganger.queries.why.case.planned_pods import planned

    plan, own = planned(case), {pod.key for pod in case.job.pods}
    state, pods = plan.trial.state, plan.pods
    if plan.entity is None or not all(needs_only_resources(state, pod) for pod in pods):
        return False
    group = None if plan.entity.is_pod else state.group_of(plan.entity.name)
    if group is not None and group.kind != POD_GROUP:
        return False
    room = FreeRoom(state)
    running = (pod for pod in state.pods.values() if pod.spec.ends and pod.node and not pod.terminal)
    room.take((pod for pod in running if pod.key not in own), -1)
    needed = 1 if group is None else group.min_count - len(state.members_of(group.key).bound)
    key = None if group is None else group.topology_key
    return (room.places_in_one_domain(pods, key) if key else room.places(pods)) >= max(needed, 1)
