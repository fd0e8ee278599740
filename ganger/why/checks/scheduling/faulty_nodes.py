"""Faulty nodes block a job: they have refused Pods, or their conditions have tainted them."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from ganger.domain.events import BINDING_REFUSED
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.state.conditions import was_binding_refused
from ganger.domain.state.gpu.job_records import job_subject_of
from ganger.domain.state.gpu.node_closures import DEVICE_ERROR
from ganger.domain.state.gpu.policy_state import DeviceErrors, NodeRefusal
from ganger.domain.state.gpu.refusals import is_refused_on_several_nodes, nodes_with_refused_binding
from ganger.domain.state.state import State
from ganger.interpreting.describing.avoided_nodes import describe_avoided_node, describe_node_rejection
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl, kubectl_describe_node, kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Refusal, Remedy
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.trial.trial import Trial
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import SchedulingUnit
from ganger.why.checks.check import Check
from ganger.why.checks.common.node_health import kubelet_reported_fault
from ganger.why.checks.common.pod_faults import needed_pod_count, untested_remedy
from ganger.why.checks.scheduling.evictions import is_preemption_paused
from ganger.why.checks.scheduling.reserved_for_others import (
    entity_fits_with_node_usage,
    entity_refused_by_gpu_policy,
    node_usage_without_reservations,
    nodes_avoided_by_job,
)
from ganger.why.checks.scheduling.unplaced_pods import pods_summary_phrase

_REFUSES: Final = "scheduling.nodeRefuses"
_MAX_NODES_DESCRIBED: Final = 2


class AvoidedNodesCheck(Check):
    """Under the policy `gpu`: nodes have refused Pods, so the job skips these nodes or tries them last.

    - `scheduling.nodeAvoided`: The policy `gpu` skips a node that has refused Pods repeatedly. Check its
      kubelet and devices, and admission policies for bindings. Without the store of `ganger schedule`, the
      node is not named, and no remedy counts as tested. See docs/reference/gpu-policy.md#when-things-fail.
    - `scheduling.nodeRefuses`: A node has refused Pods of the job, so the policy `gpu` tries it last.
    """

    codes = (Code.SCHEDULING_NODE_AVOIDED, _REFUSES)

    def run(self, case: Case) -> Iterator[Finding]:
        if (unit := case.unit) is None:
            return
        if avoided := case.cached(nodes_avoided_by_job):
            yield _avoided_nodes_finding(case, avoided)
        elif unit.reported.mentions_avoided_nodes:
            yield _reported_avoidance_finding(case, unit)
        elif case.state.gpu.setbacks.refusals and case.forked_at is None:
            yield from _deprioritized_node_findings(case)


def is_blocked_by_avoided_nodes(case: Case) -> bool:
    """Return True if the job waits because it avoids nodes that refused Pods, not for lack of capacity."""
    if (unit := case.unit) is not None and unit.reported.mentions_avoided_nodes:
        return unit.starts_only_in_dry_run and not unit.reported.withholds_preemption
    state, entity = case.state, entity_refused_by_gpu_policy(case)
    if entity is None or not (avoided := case.cached(nodes_avoided_by_job)):
        return False
    # The job cannot do without these nodes.
    if _fits_without_other_jobs(case) and not _fits_without_other_jobs(case, avoided):
        return True
    # The job would start or preempt if ganger forgot the refusals.
    forgetful = _state_without_node_refusals(state)
    decision = Trial(case.cluster, forgetful, case.now).decide(forgetful.queue.entities[entity.name])
    if decision.bindings or (decision.attempt.victims and not is_preemption_paused(case)):
        return True
    # Reservations are in its way too, but their end would not be enough.
    free = usage_with_nominated(state, entity.priority, pods_to_try(state, entity))
    return entity_fits_with_node_usage(state, entity, free) and not entity_fits_with_node_usage(
        state, entity, node_usage_without_reservations(case, entity)
    )


@once_per_state
def _state_without_node_refusals(state: State) -> State:
    other = state.fork()
    setbacks = other.gpu.setbacks
    setbacks.refusals, setbacks.device_errors, setbacks.preemptions = {}, {}, {}
    other.gpu.jobs = {job: replace(record, pause=None) for job, record in other.gpu.jobs.items()}
    return other


def _avoided_nodes_finding(case: Case, avoided: Mapping[str, NodeRefusal | DeviceErrors]) -> Finding:
    nodes, is_cause = list(avoided), case.cached(is_blocked_by_avoided_nodes)
    clauses: list[Phrase] = [
        (describe_avoided_node(node, avoided[node], case.now),) for node in nodes[:_MAX_NODES_DESCRIBED]
    ]
    if more := nodes[_MAX_NODES_DESCRIBED:]:
        clauses.append((f"{first_few(compress_names(more))} {by_count(len(more), 'is', 'are')} avoided too",))
    clauses += _refused_binding_clauses(case)
    if is_cause and any(isinstance(each, NodeRefusal) for each in avoided.values()):
        clauses.append(('the scheduler\'s message counts a skipped node under "Too many pods"',))
    names = first_few(compress_names(nodes), 2)
    which = f"{names}, which {by_count(len(nodes), 'has', 'have')} rejected Pods"
    return Finding(
        code=Code.SCHEDULING_NODE_AVOIDED,
        refusal=Refusal.BY_NODES,
        status=Effect.BLOCKS if is_cause else Effect.WAITS,
        summary=_cannot_use_nodes_summary(case, which) if is_cause else (f"it avoids {which}",),
        clauses=tuple(clauses),
        objects=tuple(Ref("Node", "", node) for node in nodes[:_MAX_NODES_DESCRIBED]),
        remedies=_inspect_node_remedies(case, nodes[0], avoided[nodes[0]]),
    )


def _cannot_use_nodes_summary(case: Case, which: str) -> Phrase:
    return pods_summary_phrase(case, len(case.job.pending), f"cannot use {which}", f"cannot use {which}")


def _node_refusals_of_job(case: Case) -> list[NodeRefusal]:
    """Return the cases in which a kubelet or a binding refused the job's Pods, the oldest first."""
    state = case.state
    names = {job_subject_of(state, pod) for pod in case.job.pods} if state.gpu.setbacks.refusals else ()
    found = (each for name in names for each in state.gpu.setbacks.refusals.get(name, ()))
    return sorted(found, key=lambda each: (each.at_us, each.node, each.pod))


def _refused_binding_clauses(case: Case) -> Iterator[Phrase]:
    if is_refused_on_several_nodes(refusals := case.cached(_node_refusals_of_job)):
        count = len(nodes_with_refused_binding(refusals))
        yield (f"its bindings to {count} nodes were rejected, so the cause may not be a node",)
    answers = [each.message for each in refusals if each.message]
    if answers and not any(map(was_binding_refused, case.job.pending)):  # else its condition is quoted
        yield (f"the API server said: {answers[-1]}",)


def _inspect_node_remedies(case: Case, node: str, record: NodeRefusal | DeviceErrors) -> tuple[Remedy, ...]:
    reason = record.reason if isinstance(record, NodeRefusal) else DEVICE_ERROR
    if reason == BINDING_REFUSED:
        which = (
            "its bindings"
            if is_refused_on_several_nodes(case.cached(_node_refusals_of_job))
            else f"bindings to {node}"
        )
        look = f"check which admission policy or webhook rejects {which}"
        return untested_remedy(
            Fix.FIX_BINDING,
            look,
            kubectl("get", "validatingadmissionpolicies,validatingwebhookconfigurations"),
        )
    what = "the devices and the device plugin" if reason == DEVICE_ERROR else "the kubelet"
    return untested_remedy(Fix.REPAIR_NODE, f"check {what} of {node}", kubectl_describe_node(node))


def _reported_avoidance_finding(case: Case, unit: SchedulingUnit) -> Finding:
    """Return the finding that the job avoids faulty nodes, when only a Pod's condition shows this."""
    is_cause, which = case.cached(is_blocked_by_avoided_nodes), "nodes that have rejected Pods"
    return Finding(
        code=Code.SCHEDULING_NODE_AVOIDED,
        refusal=Refusal.BY_NODES,
        status=Effect.BLOCKS if is_cause else Effect.WAITS,
        summary=_cannot_use_nodes_summary(case, which) if is_cause else (f"ganger schedule avoids {which}",),
        clauses=(
            ("a node counts as full once its kubelet has rejected Pods, or a binding to it has failed",),
            ("`ganger why` on the store of ganger schedule names the nodes",),
        ),
        said=unit.reported.refusal_quote if is_cause else None,
        remedies=untested_remedy(
            Fix.REPAIR_NODE,
            "check the nodes that the Events NodeAvoided name",
            kubectl("get", "events", "-A", "--field-selector", "reason=NodeAvoided"),
        ),
        is_unmodelled=True,
    )


def _deprioritized_node_findings(case: Case) -> Iterator[Finding]:
    """Yield a finding if the job skips no node, but waits after a node or a binding has refused it."""
    refusals = case.cached(_node_refusals_of_job)
    if not refusals or not (
        entity_refused_by_gpu_policy(case) or any(map(was_binding_refused, case.job.pending))
    ):
        return
    last = refusals[-1]
    clauses: list[Phrase] = [*_refused_binding_clauses(case)]
    if not is_refused_on_several_nodes(refusals):
        clauses.append(("ganger tries that node only if it fits on no other node",))
    yield Finding(
        code=_REFUSES,
        status=Effect.WAITS,
        summary=(describe_node_rejection(last),),
        clauses=tuple(clauses),
        objects=(Ref("Node", "", last.node),),
        remedies=_inspect_node_remedies(case, last.node, last),
    )


class UnhealthyNodeTaintCheck(Check):
    """A node is tainted because its network plugin, container runtime, disk or memory is unhealthy."""

    codes = ("scheduling.nodeFails",)

    def run(self, case: Case) -> Iterator[Finding]:
        if case.state.observed is None or case.forked_at is not None or case.placement is None:
            return
        if (cause := case.placement.cause) is None or cause.kind is not CauseKind.TAINTS:
            return
        for node in map(Ref.parse, cause.objects):
            if node.kind == "Node" and (found := kubelet_reported_fault(case, node.name)):
                fault, said = found
                yield Finding(
                    code=self.codes[0],
                    status=Effect.BLOCKS,
                    summary=(node, f", which it could use, {fault}"),
                    said=said,
                    remedies=untested_remedy(
                        Fix.REPAIR_NODE,
                        f"read the conditions of node {node.name}",
                        kubectl_on_object("describe", node),
                    ),
                )
                return


def _fits_without_other_jobs(case: Case, without: Iterable[str] = ()) -> bool:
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
