"""Other jobs that run, and have something which the waiting Pods lack: wait for them, or delete them."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache, partial
from itertools import accumulate, islice
from math import inf
from typing import NamedTuple

import msgspec

from ganger.counterfactuals.fewest_items import fewest_subset
from ganger.counterfactuals.search_budget import BudgetExhausted
from ganger.counterfactuals.search_context import SearchContext
from ganger.counterfactuals.trials import Prover, minimal_subset
from ganger.domain.kube.gpu_names import count_gpu_devices
from ganger.domain.kube.phrase import Ref, join_first_few
from ganger.domain.kube.resources import PODS
from ganger.domain.objects import Pod
from ganger.interpreting.findings.edits import DeleteObject, Edit
from ganger.interpreting.findings.finding import Fix, Remedy

_MAX_JOBS = 64
"""So many jobs of each sort are tried first."""

_MAX_DOMAINS = 8
_MAX_COUNTED_PODS = 4_000
_MAX_TRIALS = 12
"""The search for fewer jobs looks at so many topology domains, counts the room of so many Pods in each, and
tests so many sets on a fork if the count has misled it.
"""


class _RunningJob(msgspec.Struct, frozen=True, eq=False):
    """Another job that could be deleted or waited for. `running` counts its Pods on nodes.

    `claimed` is True if it uses devices or volumes that the waiting Pods may need. `end` sorts jobs by their
    deadline.
    """

    subject: str
    priority: int
    pods: tuple[Pod, ...]
    running: int
    claimed: bool
    end: tuple[int, ...]


class _RunningJobs:
    """A lazy index of running jobs by Pod; with `only_ending`, just jobs that end by themselves."""

    def __init__(self, context: SearchContext, *, only_ending: bool = False) -> None:
        self._context, self._only_ending = context, only_ending
        self._of_pod: dict[str, _RunningJob | None] = {}
        self.by_subject: dict[str, _RunningJob] = {}

    def deletable_jobs_of(self, pods: Iterable[Pod]) -> Iterator[_RunningJob]:
        """Yield the jobs of those `pods` that may be deleted, each once."""
        seen: set[str] = set()
        for pod in pods:
            if pod.key not in self._of_pod and self._context.may_delete(pod):
                self._cache_job_of(pod)
            if (unit := self._of_pod.get(pod.key)) is not None and unit.subject not in seen:
                seen.add(unit.subject)
                yield unit

    def jobs_matching(self, matches: Callable[[Pod], object]) -> Iterator[_RunningJob]:
        """Yield the deletable jobs that have a matching Pod: low priority first, Pods before groups."""
        pods = (pod for on_node in self._context.pods_by_node.values() for pod in on_node if matches(pod))
        return self.deletable_jobs_of(
            sorted(pods, key=lambda pod: (pod.spec.priority, pod.group is not None, pod.key))
        )

    def _cache_job_of(self, pod: Pod) -> None:
        """Cache the job of `pod`, without the Pods that are being deleted already."""
        context, job = self._context, self._context.job_of(pod)
        keys = dict.fromkeys(each.key for each in (pod, *job.pods) if each.key in context.state.pods)
        left = (each for each in map(context.state.pods.__getitem__, keys) if each.deletion is None)
        pods = tuple(sorted(left, key=lambda each: (each.arrival, each.key)))
        running = [each for each in pods if each.node is not None and not each.terminal]
        unit = None
        if (
            running
            and not any(map(context.is_waiting_entity_member, pods))
            and (not self._only_ending or job.can_end())
        ):
            priority = max(each.spec.priority for each in running)
            end = job.end_sort_key() if self._only_ending else ()
            unit = _RunningJob(
                job.subject, priority, pods, len(running), context.waiting_claims.are_used_by(running), end
            )
            self.by_subject[job.subject] = unit
        self._of_pod |= dict.fromkeys(keys, unit)


def search_job_deletions(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that deletes a minimal set of other jobs; low priorities and few Pods first.

    Jobs that use volumes or devices which the waiting Pods need are tried before all others.
    """
    if (
        proved := _find_minimal_deletion(
            context, prover, *_deletion_candidates(context, prover, _RunningJobs(context))
        )
    ) is not None:
        yield proved


def search_jobs_to_wait_for(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy with the jobs whose end would let the waiting job start: the earliest, then the fewest.

    Only jobs that can end by themselves count. The trial simulates their end by deleting them.
    """
    units = _RunningJobs(context, only_ending=True)
    nearest, guess = _deletion_candidates(context, prover, units)
    proved = _find_minimal_deletion(context, prover, nearest, guess)
    if proved is None:
        pods = (
            pod
            for node in context.shortfall.nodes_nearest_to_fitting()
            for pod in context.pods_by_node.get(node, ())
        )
        if len(every := _distinct_jobs([*nearest, *units.deletable_jobs_of(pods)])) > len(nearest):
            proved = _find_minimal_deletion(context, prover, every, 0)
    if proved is not None and any(each.topology_key for each in context.groups):
        # The domain that is nearest to fitting need not be the first whose jobs reach their time limits.
        every = sorted(units.jobs_matching(bool), key=_deletion_sort_key)
        last = max(each.end for each in every if each.subject in proved.subjects)
        with suppress(BudgetExhausted):  # then the later wait, which is tested, stands
            proved = _find_minimal_deletion(context, prover, [e for e in every if e.end < last], 0) or proved
    if proved is not None and len(proved.subjects) > 1:
        with suppress(BudgetExhausted):  # then the longer list, which is tested, stands
            proved = _with_fewest_jobs(context, prover, units, proved)
    if proved is not None:
        yield proved


class _JobsOfDomain(NamedTuple):
    """The `amounts` of a resource that jobs use in a domain, largest first, and how much must be freed.

    `node_by_node` has the same jobs, first those of the nodes that the fewest jobs share.
    """

    amounts: dict[_RunningJob, int]
    needed: int
    node_by_node: list[_RunningJob]

    @property
    def fewest_possible(self) -> int:
        return 1 + bisect_left(list(accumulate(self.amounts.values())), self.needed)


def _with_fewest_jobs(context: SearchContext, prover: Prover, units: _RunningJobs, proved: Remedy) -> Remedy:
    """Return a wait for fewer jobs that end no later than those of `proved`; or else `proved`.

    A count of the room chooses the jobs, and one trial confirms them. Only if it does not, as with a host
    port, do further sets get a trial.
    """
    awaited = tuple(units.by_subject[subject] for subject in proved.subjects)
    domains = _jobs_by_domain(context, units, max(each.end for each in awaited))

    def has_room(jobs: tuple[_RunningJob, ...]) -> bool:
        return context.shortfall.has_room_without(pod for job in jobs for pod in job.pods)

    @cache
    def tested(jobs: tuple[_RunningJob, ...]) -> Remedy | None:
        wait = prover.prove(_delete_jobs_remedy(context, sorted(jobs, key=_deletion_sort_key)))
        return wait if wait is not None and set(wait.evicts) <= set(proved.evicts) else None

    def starts(jobs: tuple[_RunningJob, ...]) -> bool:
        return has_room(jobs) and tested.cache_info().currsize <= _MAX_TRIALS and tested(jobs) is not None

    surely_needed = partial(_jobs_without_which_room_lacks, context)
    likely = (
        each.node_by_node[: 2 * len(awaited)] for each in domains if each.fewest_possible < len(awaited)
    )
    enough = filter(None, (minimal_subset(jobs, has_room, 0, surely_needed) for jobs in likely))
    counted = min((awaited, *enough), key=len)
    for fewest, is_enough in ((counted, has_room), (awaited, starts)):
        for domain in domains[:_MAX_DOMAINS]:
            fewest = fewest_subset(
                fewest,
                list(domain.amounts),
                is_enough,
                most_tests=1 + _MAX_COUNTED_PODS // sum(each.running for each in awaited),
                amounts=domain.amounts,
                needed=domain.needed,
                surely_needed=surely_needed,
            )
        if fewest == awaited:
            break
        if (wait := tested(fewest)) is not None:
            return wait
    return proved


def _jobs_by_domain(
    context: SearchContext, units: _RunningJobs, last: tuple[int, ...]
) -> list[_JobsOfDomain]:
    """Return the jobs that end by `last`, by topology domain; first where the fewest may be enough."""
    domains = []
    for lack in context.shortfall.lack_by_domain():
        amounts: Counter[_RunningJob] = Counter()
        on_nodes = [_amounts_on_node(context, units, node, lack.resource, last) for node in lack.nodes]
        for on_node in on_nodes:
            amounts.update(on_node)
        if amounts.total() < lack.amount:
            continue
        largest_first = sorted(amounts, key=lambda job: (-amounts[job], -job.running))
        on_nodes.sort(key=partial(_jobs_per_amount, amounts))
        node_by_node = list(dict.fromkeys(job for on_node in on_nodes for job in on_node if on_node[job]))
        domains.append(_JobsOfDomain({job: amounts[job] for job in largest_first}, lack.amount, node_by_node))
    return sorted(domains, key=lambda each: each.fewest_possible)


def _amounts_on_node(
    context: SearchContext, units: _RunningJobs, node: str, resource: str, last: tuple[int, ...]
) -> Counter[_RunningJob]:
    """Return how much of `resource` each job that ends by `last` uses on `node`."""
    amounts: Counter[_RunningJob] = Counter()
    for pod in context.pods_by_node.get(node, ()):
        for job in units.deletable_jobs_of([pod]):
            if job.end <= last:
                amounts[job] += 1 if resource == PODS else pod.spec.shape.requested(resource)
    return amounts


def _jobs_per_amount(in_domain: Counter[_RunningJob], on_node: Counter[_RunningJob]) -> float:
    """Return how many jobs must end for each unit that a node frees. A wide job counts by its share there."""
    jobs = sum(amount / in_domain[job] for job, amount in on_node.items() if amount)
    return jobs / on_node.total() if jobs else inf


def _deletion_candidates(
    context: SearchContext, prover: Prover, units: _RunningJobs
) -> tuple[list[_RunningJob], int]:
    """Return the jobs that may be in the way, the likeliest first, and how many seem to be enough."""
    for_room, guess = _jobs_freeing_room(context, units)
    candidates = _distinct_jobs([*for_room, *islice(_conflicting_jobs(context, units), _MAX_JOBS)])
    if users := _jobs_using_needed_claims(context, units):
        rest = [unit for unit in candidates if not unit.claimed]
        if not rest or not prover.job_starts_after(_delete_jobs_remedy(context, rest).edits):
            return [*users, *rest], 0
    return candidates, guess


def _find_minimal_deletion(
    context: SearchContext, prover: Prover, units: Sequence[_RunningJob], guess: int
) -> Remedy | None:
    return prover.find_fewest_items(
        units,
        lambda chosen: _delete_jobs_remedy(context, sorted(chosen, key=_deletion_sort_key)),
        guess=guess,
        surely_needed=partial(_jobs_that_must_end, context),
    )


def _jobs_that_must_end(context: SearchContext, units: Sequence[_RunningJob]) -> set[_RunningJob]:
    """Return the jobs that must end to free enough room; none if Pods are preemptible or terminating."""
    state = context.state
    lowest = min((*state.bound_priorities, *state.group_priorities), default=context.entity.priority)
    on_nodes = (pod for pods in context.pods_by_node.values() for pod in pods)
    if lowest < context.entity.priority or any(pod.deletion for pod in on_nodes):
        return set()
    return _jobs_without_which_room_lacks(context, units)


def _jobs_without_which_room_lacks(context: SearchContext, units: Sequence[_RunningJob]) -> set[_RunningJob]:
    is_needed = context.shortfall.which_jobs_must_end([unit.pods for unit in units])
    return {unit for unit, needed in zip(units, is_needed, strict=True) if needed}


def _deletion_sort_key(unit: _RunningJob) -> tuple[tuple[int, ...], int, int, str]:
    return unit.end, unit.priority, unit.running, unit.subject


def _distinct_jobs(units: Iterable[_RunningJob]) -> list[_RunningJob]:
    return list({unit.subject: unit for unit in units}.values())


def _jobs_freeing_room(context: SearchContext, units: _RunningJobs) -> tuple[list[_RunningJob], int]:
    """Return the jobs that use a lacking resource on nearly fitting nodes, and how many seem enough.

    Jobs whose deletion lets one more Pod fit on a node come first, then the other jobs on these nodes.
    """
    shortfall = context.shortfall
    users = (
        (node, _jobs_using_lacking_resources(context, units, node))
        for node in shortfall.nodes_nearest_to_fitting()
    )
    near = list(islice(((node, jobs) for node, jobs in users if jobs), _MAX_JOBS + shortfall.missing))
    plans = [
        (node, jobs[:count])
        for node, jobs in near
        if (count := _count_jobs_to_delete(context, jobs, 1, node))
    ]
    plans.sort(
        key=lambda plan: (
            not shortfall.is_in_best_domain(plan[0]),
            plan[1][-1].end,
            plan[1][-1].priority,
            sum(count_gpu_devices(pod.spec.shape.requests) for unit in plan[1] for pod in unit.pods),
            sum(unit.running for unit in plan[1]),
        )
    )
    ordered = _distinct_jobs(unit for _, jobs in (*plans, *near) for unit in jobs)
    enough = _count_jobs_to_delete(context, ordered, shortfall.missing)
    return ordered[: max(_MAX_JOBS, enough)], enough


def _jobs_using_lacking_resources(
    context: SearchContext, units: _RunningJobs, node: str
) -> list[_RunningJob]:
    lacking = context.shortfall.lacking_resources(node)
    pods = (
        pod
        for pod in context.pods_by_node.get(node, ())
        if PODS in lacking or any(map(pod.spec.shape.requested, lacking))
    )
    return sorted(units.deletable_jobs_of(pods), key=_deletion_sort_key)


def _count_jobs_to_delete(
    context: SearchContext, units: Sequence[_RunningJob], missing: int, node: str | None = None
) -> int:
    """Return how many jobs, taken in order, must go so that `missing` Pods fit; 0 if all are too few."""
    freed: dict[str, Counter[str]] = {}
    for count, unit in enumerate(units, 1):
        missing -= context.shortfall.add_freed_resources(
            freed, (pod for pod in unit.pods if node in (None, pod.node))
        )
        if missing <= 0:
            return count
    return 0


def _conflicting_jobs(context: SearchContext, units: _RunningJobs) -> Iterator[_RunningJob]:
    """Yield the jobs that can be in the way by a host port, a volume, anti-affinity or their spread."""
    ports, volumes = any(shape.host_ports for shape in context.shapes), context.waiting_claims.any_volumes
    counts_others = any(
        _has_anti_affinity(pod) or any(each.hard for each in pod.spec.shape.spread)
        for pod in context.waiting_pods
    )
    if not (ports or volumes or counts_others or context.state.has_affinity_terms):
        return iter(())
    return units.jobs_matching(
        lambda pod: (
            (ports and pod.spec.shape.host_ports)
            or (volumes and pod.spec.volumes)
            or counts_others
            or _has_anti_affinity(pod)
        )
    )


def _has_anti_affinity(pod: Pod) -> bool:
    return pod.spec.peer.terms is not None and bool(pod.spec.peer.terms.anti_affinity)


def _jobs_using_needed_claims(context: SearchContext, units: _RunningJobs) -> list[_RunningJob]:
    if not (context.waiting_claims.any_devices or context.waiting_claims.any_volumes):
        return []
    found = units.jobs_matching(lambda pod: context.waiting_claims.are_used_by([pod]))
    return sorted(
        found, key=lambda unit: (not _is_on_node_serving_claims(context, unit), _deletion_sort_key(unit))
    )[:_MAX_JOBS]


def _is_on_node_serving_claims(context: SearchContext, unit: _RunningJob) -> bool:
    nodes = (pod.node for pod in unit.pods if pod.node is not None and pod.node in context.state.nodes)
    return any(map(context.waiting_claims.could_be_served_on, nodes))


def _delete_jobs_remedy(context: SearchContext, units: Sequence[_RunningJob]) -> Remedy:
    """Return the remedy that deletes the jobs' Pods, and each tree of groups that no other job uses."""
    state, edits = context.state, list[Edit]()
    keys = {pod.key for unit in units for pod in unit.pods}
    edits += (DeleteObject("Pod", pod.key) for unit in units for pod in unit.pods)
    for root in dict.fromkeys(state.entity_name(pod) for unit in units for pod in unit.pods if pod.group):
        if all(pod.key in keys or pod.deletion for pod in state.bound_pods_below(*root.split("/", 1))):
            edits += (
                DeleteObject(group.kind, group.key) for group in reversed(context.groups_of_entity(root))
            )
    return deletion_remedy([Ref.parse(unit.subject) for unit in units], edits)


def deletion_remedy(others: Sequence[Ref], edits: Iterable[Edit]) -> Remedy:
    return Remedy(
        kind=Fix.DELETE,
        action="delete ",
        target=join_first_few((ref,) for ref in others),
        edits=tuple(edits),
        subjects=tuple(ref.subject for ref in others),
    )
