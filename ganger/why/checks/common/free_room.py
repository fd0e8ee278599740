"""Room on the nodes, now and if all other jobs ended.

Only requests, taints and node selectors count. Other rules can only make the room less.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.scheduling.gpu.rack import affinity_topology_key
from ganger.domain.state.gpu.minimum import irreplaceable_members
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP, Group, Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.controllers.free_room import FreeRoom
from ganger.domain.workloads.jobs.job_view import JobView
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import needed_pod_count
from ganger.why.explaining.misfits.closed_nodes import (
    DomainWithClosedNodes,
    describe_closed_nodes,
    domains_needing_closed_nodes,
)
from ganger.why.explaining.misfits.nearly_suitable import suitability_for_pod
from ganger.why.explaining.misfits.why_none_fits import describe_oversized_request
from ganger.why.explaining.topology_domains import domain_noun


def exceeds_empty_nodes(job: JobView, state: State, pods: Sequence[Pod], group: Group | None) -> bool:
    """Return True if the job's minimum does not fit even on empty nodes. `pods` of `group` are tried.

    Each shape of Pod is counted alone, and by requests, taints and selectors only. So too few places prove
    that the job cannot fit, while an attempt that fails proves nothing.
    """
    if not (job.groups or job.missing) and job.needed and job.needs_room_for_all and group is None:
        bound = [pod for pod in job.bound if pod.deletion is None]
        if _too_few_fit_on_empty_nodes(state, job.pending, job.needed - len(bound), bound):
            return True
    if (
        group is None
        or group.kind != POD_GROUP
        or group.parent is not None
        or job.pods_need_each_other is None
    ):
        return _too_few_fit_on_empty_nodes(state, pods, 1, ()) or bool(
            _describe_oversized_group(state, pods, group)
        )
    bound = [state.pods[key] for key in state.members_of(group.key).bound]
    key = group.topology_key
    if state.policy is not None:
        key = key or affinity_topology_key(state, group)
        needed = irreplaceable_members(state, group)
        own = [pod for pod in pods if pod.key in needed]
        if _too_few_fit_on_empty_nodes(state, own, len(own), bound):
            return True
    return _too_few_fit_on_empty_nodes(state, pods, max(state.count_missing_pods(group), 1), bound, key)


def _describe_oversized_group(state: State, pods: Sequence[Pod], group: Group | None) -> Phrase:
    """Describe a group in the gang's tree that is too large for any topology domain; empty if none is."""
    root = None if group is None else state.forest.ancestor_chain(group.kind, group.key).root
    if root is None or state.has_claims(pods):
        return ()
    room = FreeRoom(state, is_empty=True)

    def describe_obstacle(tree: Tree) -> Phrase:
        part, needed = tree.group, state.count_missing_pods(tree.group)
        obstacles = list(filter(None, map(describe_obstacle, tree.children)))
        if len(tree.children) - len(obstacles) < part.min_count and obstacles:
            return obstacles[0]
        if part.topology_key is None or state.has_bound_pods(part):
            return ()
        leaves = set(state.leaf_group_keys(part.kind, part.key))
        own = [pod for pod in pods if pod.group in leaves]
        if (
            not 0
            < (most := room.count_fitting_in_best_domain(own, part.topology_key))
            < min(needed, len(own))
        ):
            return ()
        who, domain = "it" if part is root else f"{part.kind} {part.name}", domain_noun(part.topology_key)
        return (f"{who} needs room for {needed} Pods in one {domain}; the largest {domain} holds {most}",)

    return describe_obstacle(state.forest.tree(root))


def with_lasting_cause_first(
    state: State, pods: Sequence[Pod], group: Group | None, clauses: tuple[Phrase, ...], now: int
) -> tuple[Phrase, ...]:
    """Lead with why the Pods do not fit on empty nodes. The `clauses` of an attempt say what is short now."""
    if too_large := _describe_oversized_group(state, pods, group):
        return too_large, *clauses
    if not pods or (nodes := suitability_for_pod(state, pods[0], now)) is None:
        return clauses
    shape = pods[0].spec.shape
    if (
        group
        and group.kind == POD_GROUP
        and not state.has_bound_pods(group)
        and len(Counter(pod.spec.shape for pod in pods)) == 1
    ):
        most, needed = (
            FreeRoom(state, is_empty=True).count_fitting_pods(pods),
            min(group.min_count, len(pods)),
        )
        asked = min(shape.requests, key=lambda each: gpus_first_key(each[0]), default=None)
        if asked and FreeRoom(state).count_fitting_pods(pods) < most < needed:
            each = f"{format_amount(*asked)} {asked[0]}"
            too_few = (
                f"it needs {needed} Pods with {each} each; even empty, its nodes have room for only {most}"
            )
            closed = domains_needing_closed_nodes(nodes.room_around_closed_nodes(None), needed)
            return (too_few,), *(describe_closed_nodes(closed[0], None, shape.tolerations) if closed else ())
    oversized = list(
        filter(None, (describe_oversized_request(nodes, name, int(n)) for name, n in shape.requests))
    )
    is_said = any(text in each for text in oversized for each in clauses)
    around = list(nodes.room_around_closed_nodes(None))  # these nodes are large enough
    is_closed_out = around and all(each.is_closed and not each.now for each in around)
    if is_closed_out and not nodes.is_any_not_meant(each.node.name for each in around):
        first, *more = describe_closed_nodes(DomainWithClosedNodes("", 1, around), None, shape.tolerations)
        return (*first, ", and no other node suits it"), *more, *((text,) for text in oversized)
    return tuple((text,) for text in oversized) if oversized and not (is_said or around) else clauses


def fits_without_other_jobs(case: Case, without: Iterable[str] = ()) -> bool:
    """Return True if the job would fit once other jobs end. Pods stuck in Terminating still count.

    `without` names nodes to leave out.
    """
    state, job, room = case.state, case.job, FreeRoom(case.state, is_empty=True)
    stuck = state.gpu.setbacks.stuck
    working = [pod for pod in job.bound if pod.key not in stuck]
    room.subtract_pods([*working, *map(state.pods.__getitem__, stuck)])
    room.exclude_nodes(without)
    lacking = (needed_pod_count(job) or 0) - len(working)
    return room.count_fitting_pods(job.pending) >= min(max(lacking, 1), len(job.pending))


def _too_few_fit_on_empty_nodes(
    state: State, pods: Sequence[Pod], needed: int, own: Sequence[Pod], topology_key: str | None = None
) -> bool:
    if not pods or state.has_claims(pods):  # devices are not among the resources of a node
        return False
    room = FreeRoom(state, is_empty=True)
    room.subtract_pods(own)
    needed = min(needed, len(pods))
    if room.count_fitting_pods(pods) < needed:
        return True
    return topology_key is not None and room.count_fitting_in_best_domain(pods, topology_key) < needed
