"""Advice: ganger's own decisions on the State of a cluster that another scheduler runs.

It follows from the State and the time alone, so a replay can make it again. The State stays as it is.
"""

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.cycle import decide_for
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.filter import fits_on_node, run_filters
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity, Lane
from ganger.domain.scheduler_version import SCHEDULER
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply, pods_with_shapes
from ganger.domain.state.state import State
from ganger.interpreting.describing.next_try import describe_min_count_shortfall


def advice_on_entity(state: State, entity: Entity, now: int) -> ev.Advised | None:
    """Return what ganger would decide for a Pod or gang that another scheduler leaves pending.

    Returns None if all members exist but it cannot be tried, because of scheduling gates or a deletion.
    """
    if entity.gate is not None:
        missing = _describe_missing_members(state, entity)
        advice = _build_default_advice(state, entity.name, entity.uid, ev.INCOMPLETE, now)
        return replace(advice, message=missing) if missing else None
    decision = decide_for(state, entity, now)
    attempt = decision.attempt
    outcome = ev.WOULD_START if attempt.outcome == "scheduled" else attempt.outcome
    return replace(
        _build_default_advice(state, entity.name, entity.uid, outcome, now),
        agreement=ev.DIFFERS if decision.binds_all_tried_pods else ev.AGREES,
        fault=attempt.fault,
        groups=attempt.groups,
        places=tuple(ev.PodAndNode(node=each.node, pod=each.pod) for each in decision.bindings),
        preemption=attempt.preemption,
        shapes=attempt.shapes,
        skipped=attempt.skipped,
        victims=attempt.victims,
    )


def advice_if_binding_is_unfit(state: State, pod: Pod, node: str, now: int) -> ev.Advised | None:
    """Return a disagreement if another scheduler bound a Pod to a node that ganger's filters reject.

    Returns None if the Pod fits or the node is unknown. Nominated Pods are ignored, since the other scheduler
    may have dropped their nominations.
    """
    if node not in state.nodes or _fits_by_quick_check(state, pod, node):
        return None
    usage = state.nodes.usage_for_cycle(state.profile_for([pod]))
    row = usage.columns.row[node]
    ((_, shape),) = pods_with_shapes(state, [pod])
    if fits_on_node(usage, shape, row):
        return None
    evaluation = run_filters(usage, shape)
    reasons = (
        text for verdict in evaluation.verdicts for text, nodes in verdict.reasons.items() if nodes[row]
    )
    return replace(
        _build_default_advice(state, pod.subject, pod.uid, ev.WOULD_NOT_BIND, now),
        agreement=ev.DIFFERS,
        binding=ev.PodAndNode(node=node, pod=pod.key),
        message=evaluation.prefilter or ", ".join(sorted(reasons)),
    )


def _fits_by_quick_check(state: State, pod: Pod, node: str) -> bool:
    """Return True if a cheap check of this one node proves that the Pod fits; False if unsure."""
    shape, pods = pod.spec.shape, (pod,)
    reads_more = shape.host_ports or inter_pod_rules_apply(state, pods) or state.has_claims(pods)
    if reads_more or state.config.added_plugins:
        return False
    facts, used = state.nodes.facts(node), state.nodes.used(node)
    return fits_if_empty(facts, shape) and all(
        used.get(resource, 0) + int(amount) <= int(facts.allocatable.get(resource, 0))
        for resource, amount in ((PODS, 1), *shape.requests)
    )


def recompute_advice(state: State, advice: ev.Advised) -> ev.Advised | None:
    """Recompute a recorded advice on the given State; None if its Pod or gang is gone or needs no advice.

    The fields `scheduler`, `listed` and `not_judged` cannot be derived from a State, and are copied.
    """
    if advice.binding is None:
        entity = state.queue.entities.get(advice.entity)
        fresh = None if entity is None else advice_on_entity(state, entity, advice.at)
    else:
        pod = state.pods.get(advice.binding.pod)
        fresh = (
            None if pod is None else advice_if_binding_is_unfit(state, pod, advice.binding.node, advice.at)
        )
    if fresh is None:
        return None
    return with_unmodelled_rules(
        replace(fresh, listed=advice.listed, scheduler=advice.scheduler), advice.not_judged
    )


def with_unmodelled_rules(advice: ev.Advised, not_judged: tuple[str, ...]) -> ev.Advised:
    """Mark the advice as not judged if the Pod is subject to rules that ganger does not model."""
    return replace(advice, agreement=ev.NOT_JUDGED, not_judged=not_judged) if not_judged else advice


def _build_default_advice(state: State, entity: str, uid: str, outcome: str, now: int) -> ev.Advised:
    return ev.Advised(
        agreement=ev.AGREES,
        at=now,
        entity=entity,
        outcome=outcome,
        scheduler=SCHEDULER,
        snapshot=state.position,
        uid=uid,
    )


def _describe_missing_members(state: State, entity: Entity) -> str:
    """Describe the Pods or groups that a gang still lacks; return "" if it lacks none."""
    if entity.gate is not None and entity.gate.lane is Lane.INCOMPLETE:
        return entity.gate.text
    root = None if entity.is_pod else state.group_of(entity.name)
    if root is None or not (missing := describe_min_count_shortfall(state, root)):
        return ""
    return f"it lacks {', '.join(missing)} for its minimum of {root.min_count}"
