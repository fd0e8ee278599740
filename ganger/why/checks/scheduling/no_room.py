"""Pods that were tried and refused: no node has room, the attempt failed, or victims have to end first."""

from collections.abc import Collection, Iterable, Iterator
from functools import partial

from msgspec.structs import replace

from ganger.advising.not_judged import ASSUMED_VICTIMS, may_have_other_victims
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.queue.queue import LastOutcome
from ganger.domain.scheduling.gpu.followers import with_follower_placeholders
from ganger.domain.state.conditions import was_binding_refused
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Refusal, Remedy
from ganger.interpreting.findings.shortage import OBSTACLE_CODES, NodeShortage
from ganger.interpreting.workloads.jobs.reader import ExclusivePlacement
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit
from ganger.why.checks.check import Check
from ganger.why.checks.scheduling.agreement import with_agreement
from ganger.why.checks.scheduling.evictions import (
    is_preemption_overdue,
    is_preemption_withheld,
    was_evicted_for_job,
)
from ganger.why.checks.scheduling.faulty_nodes import is_blocked_by_avoided_nodes
from ganger.why.checks.scheduling.reserved_for_others import (
    idle_nominations_in_the_way,
    is_blocked_by_reservations,
)
from ganger.why.checks.scheduling.undone_preemption import describe_intruders, pods_that_undid_preemption
from ganger.why.checks.scheduling.unplaced_pods import (
    blocking_group_of,
    describe_too_few_members,
    pods_summary_phrase,
    with_cause_of_refusal,
)
lazy from ganger.trial.volcano_kai_rules import NO_SHARED_GPU
lazy from ganger.why.case.kueue.placing import node_restricting_flavors

_GATE_CAUSES = (CauseKind.GATES, CauseKind.MINIMUM, CauseKind.MISSING_GROUP, CauseKind.QUOTA)


class PodsDoNotFitCheck(Check):
    """The nodes refuse the Pods.

    - `scheduling.resources`: The nodes that the Pods may use have too little free capacity. `Too many pods`
      means that a node has reached the kubelet's `maxPods`. If ganger schedules with the policy
      `kube-scheduler`, it says when the policy `gpu` would have helped.
    - `scheduling.cordons`: The nodes with enough free capacity are cordoned.
    - `scheduling.taints`: The nodes with enough free capacity have a taint that the Pods do not tolerate.
      ganger offers no toleration if the node is being removed, or if the taint reports a fault: Kubernetes
      sets it for a node's condition, or it has a word such as `unhealthy`, `xid` or `maintenance`. Any other
      taint may dedicate the nodes, so ganger proposes a toleration, and not its removal.
    - `scheduling.affinity`: A node selector, a node affinity or a rule about other Pods excludes the nodes.
    - `scheduling.features`: The nodes with enough free capacity do not list a feature that the Pods need in
      `status.declaredFeatures`. A restart rule with the action `RestartAllContainers` needs one, for example.
    - `scheduling.ports`: A host port is taken on the nodes with enough free capacity.
    - `scheduling.topology`: No single topology domain has enough free capacity for the group, or a spread
      constraint cannot be met.
    - `scheduling.members`: Members of a gang differ in a field that must be equal, such as priority.
    - `scheduling.volumes`: A PersistentVolumeClaim is missing, unbound or in use, or the nodes with enough
      free capacity cannot reach its volume. A claim with a wrong class must be created again.
    - `scheduling.resourceClaims`: No node has free devices that match the claims.
    - `scheduling.plugin`: A plugin of another package refuses the Pods. See docs/plugins.md.
    - `scheduling.error`: The attempt ended with an error, which free resources would not fix. If the Pods
      fit, read the scheduler's log.
    - `scheduling.preemption`: The Pods fit once Pods of lower priority have been preempted. In an observed
      cluster, a Pod must be nominated or a victim must be ending. Otherwise the job lacks capacity, and the
      answer says that its scheduler has not preempted. After five minutes, no remedy relies on a preemption.
    """

    codes = (
        *(f"scheduling.{kind}" for kind in CauseKind if kind not in _GATE_CAUSES),
        Code.SCHEDULING_ERROR,
        Code.SCHEDULING_PREEMPTION,
    )

    def run(self, case: Case) -> Iterator[Finding]:
        unit = case.unit
        if unit is None or unit.scheduling_state is not SchedulingState.REFUSED:
            return
        if any(map(was_binding_refused, unit.pods)) or unit.reported.mentions_refused_binding:
            return  # there was room: the stage `binding` has the cause
        if case.cached(is_blocked_by_reservations) or case.cached(is_blocked_by_avoided_nodes):
            return
        if case.cached(idle_nominations_in_the_way):
            return
        if is_preemption_withheld(case) or unit.lacks_needed_member:
            return
        analysis, number = unit.analysis, _refused_pod_count(case, unit)
        if analysis.cause is not None and analysis.cause.resource in unit.reported.resources_left_to_extender:
            return  # the check `fits` reports that this is not known
        code = Code.SCHEDULING_PLUGIN if analysis.cause is None else f"scheduling.{analysis.cause.kind}"
        status = Effect.BLOCKS
        summary = pods_summary_phrase(case, number, "does not fit", "do not fit")
        clauses: tuple[Phrase, ...] = ()
        members: tuple[Ref, ...] = ()
        if group := blocking_group_of(case, analysis.cause):
            who = "it" if group.subject == case.ref.subject else Ref.parse(group.subject)
            members = () if isinstance(who, str) else (who,)
            if group.kind == POD_GROUP and not case.state.forest.has_quorum(group):
                summary = describe_too_few_members(case, group)
            elif who != "it":
                summary = ("the Pods of ", who, " do not fit")
        victims = () if analysis.preemption is None else analysis.preemption.victims
        if analysis.verdict is VerdictKind.SCHEDULER_ERROR:
            members = ()
            code = Code.SCHEDULING_ERROR if code == Code.SCHEDULING_PLUGIN else code
            summary = (f"{unit.scheduler} fails with an error when it tries to schedule it",)
        elif _would_preempt(unit) and not _may_count_on_preemption(case, unit):
            although = "although evicting Pods of lower priority would free enough capacity"
            clauses = ((f"{unit.scheduler} has not preempted, {although}",),)
        elif _would_preempt(unit):
            code, status, members = Code.SCHEDULING_PREEMPTION, Effect.WAITS, ()
            summary = _describe_awaited_preemption(case, unit, victims)
            if victims and not analysis.awaited and may_have_other_victims(case.state, case.job):
                clauses = (*clauses, (ASSUMED_VICTIMS,))
        if (
            (system := unit.reported.gang_system) is not None
            and not system.schedules
            and unit.reported.admitted
        ):
            clauses = (*clauses, (f"{system.system} has admitted it{_describe_flavor_selectors(case)}",))
        clauses = (*clauses, *describe_intruders(case.cached(pods_that_undid_preemption)))
        finding = Finding(
            code=code,
            status=status,
            summary=summary,
            clauses=clauses,
            members=members,
            said=unit.reported.refusal_quote,
            is_unmodelled=analysis.cause is None or analysis.cause.kind is CauseKind.PLUGIN,
        )
        finding = with_cause_of_refusal(case, _with_uncreated_followers_clause(unit, finding), analysis)
        finding = _with_code_of_obstacle(case, finding)
        if not unit.is_scheduled_by_ganger:
            finding = with_agreement(case, finding, partial(_agrees_with_scheduler, unit))
        if finding.summary != summary and finding.shortage is None and unit.group is None:
            finding = _with_affected_pods_clause(case, number, finding)
        if code == Code.SCHEDULING_MEMBERS and len({pod.spec.scheduler for pod in unit.pods}) > 1:
            finding = replace(finding, ends_with=(Code.SCHEDULING_NO_SCHEDULER,))
        if finding.is_contention:
            finding = replace(finding, remedies=(*_fractional_gpu_remedies(unit), *finding.remedies))
            finding = replace(finding, remedies=(*finding.remedies, *_missed_placement_remedies(case, unit)))
        yield _explain_exclusive_topology(case, unit.pods[0], finding) if unit.pods else finding


def _with_code_of_obstacle(case: Case, finding: Finding) -> Finding:
    """If even empty nodes lack room, the reasons of the attempt do not count: they vary with the load."""
    if finding.code == Code.SCHEDULING_PLUGIN and not case.state.node_records:  # no filter has run
        return replace(
            finding, code=Code.SCHEDULING_RESOURCES, summary=("there are no nodes",), is_unmodelled=False
        )
    if finding.code in OBSTACLE_CODES and finding.refusal is Refusal.BY_NODES:
        shortage = finding.shortage
        if isinstance(shortage, NodeShortage) and shortage.obstacle is not None:
            return replace(finding, code=shortage.obstacle.code)
    return finding


def _describe_awaited_preemption(case: Case, unit: SchedulingUnit, victims: Collection[str]) -> Phrase:
    pods = count_noun(len(victims), "Pod")
    if not victims:
        return ("it needs a preemption to free capacity",)
    if unit.analysis.awaited:
        ending = (unit.state.pods[key] for key in victims if key in unit.state.pods)
        is_own = any(was_evicted_for_job(case, unit, pod) for pod in ending)
        return (f"the Pods {'that it preempted' if is_own else 'in its way'} are still terminating",)
    which = " of lower priority" if _victims_have_lower_priority(unit, victims) else ""
    return (f"it fits only after preempting {pods}{which}",)


def _agrees_with_scheduler(unit: SchedulingUnit) -> bool | None:
    """Return whether the dry run agrees with the scheduler; None if avoided nodes may explain a mismatch.

    A dry run knows no avoided nodes, so it cannot contradict a refusal that counts those nodes as full.
    """
    return unit.dry_run.agrees_with_scheduler or (
        None if unit.reported.mentions_avoided_nodes else unit.dry_run.agrees_with_scheduler
    )


def _fractional_gpu_remedies(unit: SchedulingUnit) -> Iterator[Remedy]:
    """Yield remedies for Pods that need a fraction of a GPU, which the general remedy search misses.

    The search misses them because such a Pod has no GPU in its resource requests.
    """
    if unit.is_scheduled_by_ganger or (opinion := unit.dry_run.opinion) is None or not opinion.rule:
        return
    if NO_SHARED_GPU in opinion.rule:
        yield Remedy(
            kind=Fix.WAIT_FOR_JOBS, phrase=("wait until other Pods free a GPU, or enough of a shared one",)
        )
        yield Remedy(kind=Fix.ADD_NODES, phrase=("add a node with a GPU",))


def _missed_placement_remedies(case: Case, unit: SchedulingUnit) -> Iterator[Remedy]:
    """Offer ganger for a placement that kube-scheduler misses. Where ganger schedules, a trial tests that."""
    if case.state.is_observe_only and unit.analysis.missed and unit.scheduler == DEFAULT_SCHEDULER:
        words = "use ganger schedule --policy gpu, which finds the placement that this scheduler misses"
        yield Remedy(kind=Fix.USE_POLICY_GPU, phrase=(words,))


def _describe_flavor_selectors(case: Case) -> str:
    """Describe the flavors from which Kueue has put a node selector into the job's Pods."""
    if (queued := queued_workload(case)) is None:
        return ""
    return " and".join(
        f" to flavor {name}, which sets the selector {', '.join(map('='.join, labels.items()))}"
        for name in node_restricting_flavors(queued)
        if name in queued.objects.flavors and (labels := queued.objects.flavors[name].node_labels)
    )


def _victims_have_lower_priority(unit: SchedulingUnit, victims: Iterable[str]) -> bool:
    """Return True if all preemption victims have a lower priority than the job.

    Under the policy `gpu`, the Pods of a released gang can be victims at any priority.
    """
    pods, entity = (unit.state.pods[key] for key in victims if key in unit.state.pods), unit.entity
    if unit.state.policy is None or entity is None:
        return True
    return all(pod.spec.priority < entity.priority for pod in pods)


def _may_count_on_preemption(case: Case, unit: SchedulingUnit) -> bool:
    """Return True if the preemption has begun. On a copy, it is enough that it can be expected."""
    return not (is_preemption_overdue(case) if unit.is_fork else unit.preempts_only_in_dry_run)


def _would_preempt(unit: SchedulingUnit) -> bool:
    if unit.is_scheduled_by_ganger:
        return unit.entity is not None and unit.entity.verdict is LastOutcome.WAITING
    return unit.analysis.verdict is VerdictKind.WAITING_ON_PREEMPTION


def _refused_pod_count(case: Case, unit: SchedulingUnit) -> int:
    """Count the pending Pods of `unit`, plus the job's ungated ones that are alike or were refused."""
    own, shapes = {pod.key for pod in unit.pods}, {pod.spec.shape for pod in unit.pods}
    return sum(
        pod.key in own or (not pod.spec.gates and (pod.spec.shape in shapes or pod.condition is not None))
        for pod in case.job.pending
    )


def _with_affected_pods_clause(case: Case, number: int, finding: Finding) -> Finding:
    """Add which Pods do not fit, unless these are all Pods of the job."""
    if number >= len(case.job.pending) + len(case.job.bound):
        return finding
    affected = pods_summary_phrase(case, number, "is affected", "are affected")
    return replace(finding, clauses=(*finding.clauses, affected))


def _with_uncreated_followers_clause(unit: SchedulingUnit, finding: Finding) -> Finding:
    """Add a clause to `finding` if its Pod counts include follower Pods that do not exist yet.

    The policy `gpu` schedules a leader together with the Pods that are created once the leader has a node.
    """
    every = with_follower_placeholders(unit.state, unit.group, unit.pods)
    if len(every) == len(unit.pods):
        return finding
    followers = count_noun(len(every) - len(unit.pods), "Pod")
    return replace(
        finding,
        summary=("its leader and the Pods that follow it do not fit",),
        clauses=(*finding.clauses, (f"this counts {followers} to be created once the leader has a node",)),
    )


# Words for a Pod that an operator confines to one domain with its unit, and apart from other units.
#
# Its affinity names a hash that its user has never seen.


def _explain_exclusive_topology(case: Case, pod: Pod, finding: Finding) -> Finding:
    """Add to `finding` how the operator's exclusive-topology rule restricts `pod`, if it has one."""
    if (found := _exclusive_topology_rule(case, pod)) is None:
        return finding
    rule, pod_labels = found
    nodes = case.state.nodes
    domain_of = {
        name: labels[rule.topology]
        for name in nodes.names()
        if rule.topology in (labels := nodes.facts(name).labels)
    }
    needs = f"each {rule.unit} needs a {rule.topology} of its own (exclusive-topology)"
    if not domain_of:
        return _with_exclusive_cause(finding, f"{needs}, and no node has that label")
    occupants: dict[str, Pod] = {}
    for other in case.state.pods.values():
        labels = dict(other.labels)
        if other.terminal or (domain := domain_of.get(other.node or "")) is None or rule.label not in labels:
            continue
        if labels[rule.label] == pod_labels[rule.label]:
            near = (
                f"it must run in the same {rule.topology} as ",
                Ref.parse(other.subject),
                " (exclusive-topology)",
            )
            return replace(finding, clauses=(*finding.clauses, near))
        if rule.priority_label:
            excludes = labels.get(rule.priority_label) == pod_labels.get(rule.priority_label)
        else:
            excludes = other.key.startswith(f"{case.ref.namespace}/")
        if excludes:
            occupants.setdefault(domain, other)
    if finding.code != Code.SCHEDULING_AFFINITY or len(occupants) < len(set(domain_of.values())):
        return finding
    taken = join_first_few((Ref.parse(occupants[domain].subject),) for domain in sorted(occupants))
    more = Remedy(kind=Fix.ADD_NODES, phrase=(f"add nodes with a new value of the label {rule.topology}",))
    finding = _with_exclusive_cause(finding, f"{needs}, and all are taken", ("they are taken by ", *taken))
    return replace(finding, remedies=(more,))


def _with_exclusive_cause(finding: Finding, cause: str, *clauses: Phrase) -> Finding:
    """Replace the words about the operator's affinity by `cause`. A count stays the summary."""
    if finding.shortage is not None:
        return replace(finding, clauses=((cause,), *clauses))
    return replace(finding, summary=(cause,), clauses=clauses)


def _exclusive_topology_rule(case: Case, pod: Pod) -> tuple[ExclusivePlacement, dict[str, str]] | None:
    """Return the operator's rule for exclusive topology that applies to `pod`, and the Pod's labels."""
    labels = dict(pod.labels)
    for role in (role for part in case.job.parts if part.facts for role in part.facts.roles):
        if role.domains and role.domains.label in labels and set(role.marks) <= labels.items():
            return role.domains, labels
    return None


# Whether the policy `gpu` would have left room for a job that ganger refuses under `kube-scheduler`.
#
# It is about the past, so no copy of the cluster can test it.
