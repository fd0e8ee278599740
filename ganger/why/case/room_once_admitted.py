"""The dry run for the planned Pods of a job that has not come to its scheduler, and its limits."""

import dataclasses
from functools import partial
from typing import Final

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_NODES
from ganger.advising.unread_kinds import describe_unread_kinds, unread_kinds_needed_by
from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.cycle import decide_for
from ganger.domain.kube.readable_amounts import format_amount_pair, gpus_first_key
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.kube.taints import Taint, is_safe_to_tolerate, is_taint_tolerated
from ganger.domain.objects import Group
from ganger.domain.queue.queue import Entity
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.trial.dry_run_scheduler import DryRunDecision
from ganger.trial.trial import Trial
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.dry_run import DryRunCycle, UnknownReason
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.planned_pods import PlannedJob, plan_job_with_all_pods
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of

RULES_OF_GROUPS: Final = "PodGroups"
"""In `notJudged`: the job asks for several groups with rules of their own, and has no Pods yet."""

_ROLE_TAINT_PREFIX: Final = "node-role.kubernetes.io/"
_KINDS_THAT_DECIDE_FLAVOR: Final = ("LocalQueue", "ClusterQueue", "ResourceFlavor")


def dry_run_once_admitted(case: Case) -> DryRunCycle:
    """Return the dry run for the planned Pods of a gang that a queue gates."""
    return case.cached(_new_dry_run)


def _new_dry_run(case: Case) -> DryRunCycle:
    unit = case.unit
    assert unit is not None, "a gated gang has a group"
    return DryRunCycle(unit, unit.reported, unit.level, None, partial(_plan_in_state, case))


def _plan_in_state(case: Case, state: State) -> tuple[Trial, Entity | None]:
    """Plan the job's Pods in today's State, or in a State in which its queue has refused it."""
    if case.unit is not None and state is not case.unit.state:
        case = dataclasses.replace(case, state=state, shared=None, common={})
        if case.ref.kind in SCHEDULED_KINDS and record_of(state, case.ref.kind, case.ref.key) is None:
            return case.trial(), None
    plan = plan_job_with_all_pods(case)
    return plan.trial, plan.entity


def unknown_room_reason(case: Case, opinion: DryRunDecision | None) -> UnknownReason | None:
    """Return why `opinion` on the job's planned Pods does not tell whether there is room; None if it does."""
    plan = plan_job_with_all_pods(case)
    if opinion is None:
        is_unknown = plan.reason and not total_shortage_of_gated_gang(case)
        return UnknownReason(plan.reason, ()) if is_unknown else None
    if not opinion.refuses:
        return _doubt_about_fit(plan, opinion)
    if case.state.observed is not None and (unread := find_unread_nodes(case.cluster, case.state)):
        return UnknownReason(unread.text, (UNREAD_NODES,))
    if _has_unknown_tolerations(case) and _fits_without_taints(opinion):
        text = "it fits only with tainted nodes, and it is not known which tolerations its Pods get"
        return UnknownReason(text, ())
    if _is_flavor_undecided(case) and _lacks_toleration(plan, opinion.before):
        return UnknownReason("some nodes are tainted, and its flavor may add tolerations", ())
    return None


def total_shortage_of_gated_gang(case: Case) -> str:
    """Describe what a gang lacks by the sum that it declares to its queue, or return ""."""
    unit = case.unit
    if unit is None or unit.is_fork or unit.group is None or unit.reported.gating_system is None:
        return ""
    if find_unread_nodes(case.cluster, case.state) is not None:
        return ""
    return describe_total_shortage(case.cluster, case.state, unit.group)


def describe_total_shortage(cluster: ClusterView, state: State, group: Group) -> str:
    """Describe a resource of which a gang requests more in total than all nodes have free, or return "".

    Skips gangs with bound Pods, which the total includes, and resources served by a DeviceClass.
    """
    if state.members_of(group.key).bound:
        return ""
    requests = parse_amounts(cluster.manifest_at(group.manifest)["spec"].get("requests") or {})
    nodes = state.nodes
    for resource in sorted(requests, key=gpus_first_key):
        free = sum(
            max(int(nodes.facts(name).allocatable.get(resource, 0)) - nodes.used(name).get(resource, 0), 0)
            for name in nodes.names()
        )
        if requests[resource] > free and state.devices.class_for_extended_resource(resource) is None:
            needs, have = format_amount_pair(resource, requests[resource], free)
            return f"it needs {needs} {resource} in total, and the nodes have {have} free"
    return ""


def _doubt_about_fit(plan: PlannedJob, opinion: DryRunDecision) -> UnknownReason | None:
    fits = f"{opinion.fitting_pods_text} by the rules that ganger models"
    if plan.left_out:
        return UnknownReason(f"{fits}, but {plan.left_out[0]}", ())
    if unread := unread_kinds_needed_by(opinion.before, plan.pods):
        kinds = describe_unread_kinds(opinion.before, unread)
        return UnknownReason(f"{fits}, but its claims may decide. {kinds}", ())
    if plan.merges_groups:
        rules = "the topology constraints and claims of its PodGroups are checked only once its Pods exist"
        return UnknownReason(f"{fits}, but {rules}", (RULES_OF_GROUPS,))
    return None


def _has_unknown_tolerations(case: Case) -> bool:
    """Return True for a PodGroup of Volcano without a template, or a Workload without known flavors."""
    system = None if case.unit is None else case.unit.reported.gating_system
    if system is None:
        return False
    if system.schedules:
        return not (case.job.pods or case.job.missing)
    queued = queued_workload(case)
    return queued is None or not queued.objects.flavors


def _is_flavor_undecided(case: Case) -> bool:
    """Return True if an object is missing that decides which flavor Kueue gives to the job."""
    if (queued := queued_workload(case)) is None:
        return False
    missing = (stop.kind for stop in queued.admission.stops if stop.cause == "missing")
    return any(kind in _KINDS_THAT_DECIDE_FLAVOR for kind in missing)


def _lacks_toleration(plan: PlannedJob, state: State) -> bool:
    """Return True if a planned Pod does not tolerate the taint of a node pool."""
    taints = {each for name in state.nodes.names() for each in state.nodes.facts(name).taints}
    tolerations = {pod.spec.shape.tolerations for pod in plan.pods}
    pool_taints = filter(_is_pool_taint, taints)
    return any(not is_taint_tolerated(taint, each) for taint in pool_taints for each in tolerations)


def _is_pool_taint(taint: Taint) -> bool:
    return is_safe_to_tolerate(taint) and not taint.key.startswith(_ROLE_TAINT_PREFIX)


def _fits_without_taints(opinion: DryRunDecision) -> bool:
    """Return True if the gang would fit if its Pods tolerated all taints that are safe to tolerate."""
    nodes = opinion.before.nodes
    tainted = [facts for facts in map(nodes.facts, nodes.names()) if facts.taints]
    if not tainted:
        return False
    state = copy_state(opinion.before)
    for facts in tainted:
        stay = (each for each in facts.taints if not _is_pool_taint(each))
        state.nodes.put(replace(facts, taints=tuple(stay)))
    attempt = opinion.decision.attempt
    return decide_for(state, state.queue.entities[attempt.entity], attempt.at).attempt.outcome == "scheduled"
