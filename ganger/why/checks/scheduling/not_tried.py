"""Pods that the scheduler does not try: they have gates, or lack members, their group or a claim."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.alpha_groups import WORKLOAD_OF_PODS_VERSION
from ganger.domain.kube.kinds import POD, WORKLOAD
from ganger.domain.kube.phrase import MAX_SHOWN, Phrase, Ref, join_first_few
from ganger.domain.kube.wording import count_noun, first_few
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import OWN_PLUGIN, Lane
from ganger.explaining.analysis import RootCause
from ganger.explaining.misfits.devices import missing_claim_obstacles
from ganger.interpreting.describing.figures import CauseKind
from ganger.interpreting.describing.next_try import describe_min_count_shortfall, describe_next_attempt
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import Manifest, RecreateObjects
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import is_finished_or_remote, is_workload_admitted
from ganger.why.case.same_cause import causes_in_messages
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import untested_remedy
from ganger.why.checks.scheduling.missing_members import (
    explain_minimum_above_job_size,
    gang_larger_than_job,
    with_cause_of_missing_members,
)
from ganger.why.checks.scheduling.unplaced_pods import (
    blocking_group_of,
    create_missing_objects_remedies,
    pods_summary_phrase,
)

_MAX_ORPHANS: Final = 3
_PARENT_FIELD: Final = "parentCompositePodGroupName"


class NotAttemptedCheck(Check):
    """The scheduler has not tried the Pods.

    - `scheduling.gates`: Pods have `schedulingGates` that belong to no known queue.
    - `scheduling.minimum`: A gang has fewer Pods than its minimum, or a tree of groups has too few complete
      groups. If a group of the same Workload names an absent parent, ganger proposes to correct that name.
      A `minCount` above the Pods that its only job wants is named before these Pods exist.
    - `scheduling.refusedTopology`: The gang requires a topology that ganger cannot honour.
      See docs/reference/scheduler.md#topology.
    - `scheduling.missingGroup`: The Pods' PodGroup, or its parent, does not exist. In Kubernetes 1.35, their
      Workload does not exist, or lacks their pod group.
    - `scheduling.missingClaim`: A ResourceClaim of a Pod, or its template, does not exist or cannot be used.
    - `scheduling.inLine`: The Pods wait for ganger's first scheduling attempt.
    """

    codes = (
        Code.SCHEDULING_GATES,
        Code.SCHEDULING_MINIMUM,
        Code.SCHEDULING_MISSING_GROUP,
        Code.SCHEDULING_MISSING_CLAIM,
        "scheduling.refusedTopology",
        "scheduling.inLine",
    )

    def run(self, case: Case) -> Iterator[Finding]:
        unit = case.unit
        if not case.job.pending and (gang := gang_larger_than_job(case)) is not None:
            yield _too_few_pods_ahead_finding(case, gang)
        if unit is None:
            return
        if unit.scheduling_state is SchedulingState.GATED:
            yield _why_not_attempted_finding(case, unit)
        elif unit.scheduling_state is SchedulingState.UNTRIED and unit.entity is not None:
            yield Finding(
                code="scheduling.inLine",
                status=Effect.WAITS,
                summary=pods_summary_phrase(
                    case, len(case.job.pending), "was not tried yet", "were not tried yet"
                ),
                clauses=((describe_next_attempt(case.state, unit.entity, case.now),),),
            )
        elif unit.scheduling_state is SchedulingState.DONE and not case.job.parts and not case.job.pods:
            yield from _empty_group_findings(case, unit)
        elif unit.scheduling_state is SchedulingState.NOT_ADMITTED and unit.group is not None:
            is_empty = (
                unit.group.kind == POD_GROUP and not case.state.members_of(unit.group.key).created_count
            )
            quorum = None if is_empty else unit.logged_analysis.quorum
            if quorum is not None and quorum.created and describe_min_count_shortfall(case.state, unit.group):
                exist = f"{quorum.created} of {quorum.min_count} Pods exist"
                found = _not_tried_finding(unit, Code.SCHEDULING_MINIMUM, ("it has too few Pods",), (exist,))
                yield replace(found, status=Effect.WOULD_BLOCK, ends_with=(Code.QUEUE_NOT_ADMITTED,))


def _too_few_pods_ahead_finding(case: Case, gang: Group) -> Finding:
    summary = ("its gang needs more Pods than it creates",)
    finding = Finding(code=Code.SCHEDULING_MINIMUM, status=Effect.WOULD_BLOCK, summary=summary, clauses=())
    return explain_minimum_above_job_size(case, gang, finding)


def _empty_group_findings(case: Case, unit: SchedulingUnit) -> Iterator[Finding]:
    why = "no Pod names it as its group"
    if is_finished_or_remote(case):
        return
    if is_workload_admitted(case):
        why = "Kueue has admitted it, but no job was found that owns this Workload and would create its Pods"
    yield _not_tried_finding(unit, Code.SCHEDULING_MINIMUM, ("it has no Pods",), (why,))


def _why_not_attempted_finding(case: Case, unit: SchedulingUnit) -> Finding:
    entity, waiting = unit.entity, len(unit.pods)
    assert entity is not None, "what is gated is in the queue"
    if (
        not unit.is_scheduled_by_ganger
        and not unit.reported.has_only_scheduling_gates
        and unit.reported.missing_resource_claim_gate is not None
    ):
        return _missing_claim_finding(case, unit, unit.reported.missing_resource_claim_gate.text)
    stands = describe_next_attempt(case.state, entity, case.now)
    if entity.gate is not None and entity.gate.lane is Lane.INCOMPLETE:
        if entity.gate.plugin == OWN_PLUGIN and case.state.group_of(entity.name) is not None:
            finding = _not_tried_finding(
                unit, "scheduling.refusedTopology", ("ganger cannot honour its topology",), (stands,)
            )
            instead = (
                "require one node label for the whole gang, or make the topology a preferred or soft one"
            )
            return replace(finding, remedies=untested_remedy(Fix.FIX_TOPOLOGY, instead))
        if entity.gate.plugin == OWN_PLUGIN:
            finding = _not_tried_finding(
                unit, Code.SCHEDULING_MINIMUM, ("its minimum cannot be read",), (stands,)
            )
            return replace(
                finding,
                remedies=untested_remedy(Fix.FIX_MINIMUM, "correct it in the Pods and in their template"),
            )
        return _missing_group_finding(unit, stands)
    if gates := sorted({gate for pod in unit.pods for gate in pod.spec.gates}):
        gated = sum(bool(pod.spec.gates) for pod in case.job.pending)
        summary = pods_summary_phrase(case, gated or waiting, "has scheduling gates", "have scheduling gates")
        if isinstance(case.record, Pod) and case.ref.kind == POD.name and not case.record.spec.gates:
            summary = ("another Pod of its gang has scheduling gates",)
        group = blocking_group_of(case, unit.logged_analysis.cause)
        if group and group.subject != case.ref.subject:
            summary = (Ref.parse(group.subject), " has Pods with scheduling gates")
        whole = () if entity.is_pod else ((stands,),)
        finding = _not_tried_finding(
            unit, Code.SCHEDULING_GATES, summary, *whole, (f"nothing has removed {first_few(gates)}",)
        )
        return replace(finding, is_unmodelled=True)
    cause = unit.logged_analysis.cause
    below = () if cause is None else ((f"{cause.path[-1].rpartition('/')[2]}: ", *cause.phrase),)
    if (cause is not None and cause.kind is CauseKind.RESOURCE_CLAIMS) or entity.is_pod:
        lacks = pods_summary_phrase(case, waiting, "lacks a claim", "lack a claim")
        finding = _not_tried_finding(unit, Code.SCHEDULING_MISSING_CLAIM, lacks, *(below or ((stands,),)))
        return replace(finding, remedies=create_missing_objects_remedies(cause), absent=_absent_claims(case))
    if cause is not None and (group := blocking_group_of(case, cause)) is not None:
        return _tree_without_quorum_finding(case, unit, group, cause)
    finding = _not_tried_finding(unit, Code.SCHEDULING_MINIMUM, ("it has too few Pods",), (stands,), *below)
    if _lacks_only_pods_of_other_schedulers(unit):
        return replace(finding, ends_with=(Code.SCHEDULING_NO_SCHEDULER,))
    if unit.group is None:
        return finding
    if 0 < _lacking_member_count(unit, unit.group) <= sum(role.number for role in case.job.missing):
        return replace(finding, ends_with=(Stage.CREATION,))
    finding = with_cause_of_missing_members(case, unit.group, finding)
    return explain_minimum_above_job_size(case, unit.group, finding)


def _missing_claim_finding(case: Case, unit: SchedulingUnit, gate: str) -> Finding:
    gated = sum(pod.key in case.state.claims.gates for pod in case.job.pending)
    lacks = pods_summary_phrase(case, gated or len(unit.pods), "lacks a claim", "lack a claim")
    absent = _absent_claims(case)
    clauses = [(f"{name} was not found",) for name in absent[:MAX_SHOWN]] or [(gate,)]
    return replace(_not_tried_finding(unit, Code.SCHEDULING_MISSING_CLAIM, lacks, *clauses), absent=absent)


def _absent_claims(case: Case) -> tuple[str, ...]:
    obstacles = (each for pod in case.job.pending for each in missing_claim_obstacles(case.state, pod))
    return tuple(dict.fromkeys(name for each in obstacles for name in each.absent))


def _absent_groups(unit: SchedulingUnit) -> tuple[str, ...]:
    keys = sorted({pod.group for pod in unit.pods if pod.group})
    chains = (unit.state.forest.ancestor_chain(POD_GROUP, key) for key in keys)
    refs = (Ref.parse(chain.missing) for chain in chains if chain.missing)
    return tuple(f"{ref.kind} {ref.name}" for ref in refs)


def _lacks_only_pods_of_other_schedulers(unit: SchedulingUnit) -> bool:
    if unit.group is None:
        return False
    return 0 < _lacking_member_count(unit, unit.group) <= len(unit.state.members_of(unit.group.key).foreign)


def _lacking_member_count(unit: SchedulingUnit, group: Group) -> int:
    return group.min_count - unit.state.members_of(group.key).created_count


def _missing_group_finding(unit: SchedulingUnit, stands: str) -> Finding:
    """Name the missing group. Kubernetes 1.35 has no PodGroup, so there it names the Pods' Workload."""
    code = Code.SCHEDULING_MISSING_GROUP
    unread = ", or it is not among the objects that were read" if unit.state.is_observe_only else ""
    if (reference := unit.workload_ref) is None:
        finding = _not_tried_finding(unit, code, ("a group of it is missing",), (f"{stands}{unread}",))
        return replace(finding, absent=_absent_groups(unit))
    key = f"{unit.record.namespace}/{reference.name}"
    workload = f"Workload {key} ({WORKLOAD_OF_PODS_VERSION})"
    if key not in unit.state.other_objects.get(WORKLOAD.name, {}):
        clause = f"spec.workloadRef names {workload}, which does not exist{unread}"
        finding = _not_tried_finding(unit, code, ("its Workload is missing",), (clause,))
        return replace(finding, absent=(f"Workload {reference.name}",))
    clause = f"spec.workloadRef names the pod group {reference.pod_group}, which {workload} does not have"
    cure = (
        f"correct workloadRef.podGroup, or recreate Workload {key} with the pod group {reference.pod_group}"
    )
    finding = _not_tried_finding(unit, code, ("its pod group is missing",), (clause,))
    return replace(finding, remedies=untested_remedy(Fix.CORRECT_VALUE, cure))


def _tree_without_quorum_finding(case: Case, unit: SchedulingUnit, group: Group, cause: RootCause) -> Finding:
    """Name the group that lacks members, and then what its root lacks by that."""
    state = case.state

    def describe(each: Group) -> Phrase:
        if each.kind == POD_GROUP:
            needs, has = count_noun(each.min_count, "Pod"), state.members_of(each.key).created_count
        else:
            needs, has = (
                f"{count_noun(each.min_count, 'group')} with a quorum",
                state.forest.count_ready_children(each.key),
            )
        return Ref.parse(each.subject), f" needs {needs}, and has {has}"

    who = "it" if group.subject == case.ref.subject else Ref.parse(group.subject)
    summary = (who, f" has too few {'Pods' if group.kind == POD_GROUP else 'groups'}")
    above = [describe(root)] if (root := state.group_of(cause.path[0])) and root is not group else []
    finding = _not_tried_finding(
        unit, Code.SCHEDULING_MINIMUM, summary, describe(group), *cause.clauses[1:], *above
    )
    finding = replace(finding, members=() if isinstance(who, str) else (who,))
    if group.kind == POD_GROUP:
        return with_cause_of_missing_members(case, group, finding)
    return _with_missing_children(case, group, finding)


def _with_missing_children(case: Case, parent: Group, finding: Finding) -> Finding:
    """Add the cure for a lack of child groups. New groups are not tested: only the user knows their Pods."""
    lacking = parent.min_count - len(case.state.forest.children(parent.key))
    if lacking <= 0:
        return finding
    orphans = _orphans_of_same_workload(case, parent)
    clauses = (
        (
            Ref.parse(each.subject),
            f" names the parent {each.parent}, which was not found",
        )
        for each in orphans[:_MAX_ORPHANS]
    )
    if len(orphans) >= lacking:
        remedy = _correct_parent_remedy(orphans, parent)
    else:
        words = (
            f"create {count_noun(lacking, 'more group')} with Pods, and with {_PARENT_FIELD} {parent.name}"
        )
        remedy = Remedy(kind=Fix.CREATE_OBJECT, phrase=(words,), subjects=(parent.subject,))
    return replace(finding, clauses=(*finding.clauses, *clauses), remedies=(remedy,))


def _orphans_of_same_workload(case: Case, parent: Group) -> list[Group]:
    """Return the groups that refer to the same Workload as `parent`, and whose own parent is absent."""
    state = case.state

    def workload_of(group: Group) -> str | None:
        spec = case.manifests_at([group.manifest])[group.manifest]["spec"]
        return (spec.get("workloadRef") or {}).get("workloadName")

    if (workload := workload_of(parent)) is None:
        return []
    groups = (*state.groups.values(), *state.composites.values())
    orphans = (
        each for each in groups if each.parent and f"{each.namespace}/{each.parent}" not in state.composites
    )
    return [each for each in orphans if each.namespace == parent.namespace and workload_of(each) == workload]


def _correct_parent_remedy(orphans: list[Group], parent: Group) -> Remedy:
    def set_parent(group: Manifest) -> None:
        group["spec"][_PARENT_FIELD] = parent.name

    names = join_first_few((Ref.parse(each.subject),) for each in orphans)
    return Remedy(
        kind=Fix.CORRECT_VALUE,
        phrase=("recreate ", *names, f" with {_PARENT_FIELD} {parent.name}"),
        edits=(RecreateObjects((), tuple((each.kind, each.key) for each in orphans), set_parent),),
        subjects=tuple(each.subject for each in orphans),
    )


def _not_tried_finding(unit: SchedulingUnit, code: str, summary: Phrase, *clauses: Phrase) -> Finding:
    """Build a finding that the job was not attempted. `agrees` is None if messages blame nodes or quota.

    A scheduler that blames nodes or quota has tried the job, so it has found another cause than this finding.
    """
    is_reported = unit.reported.refusal is not None and not causes_in_messages(unit.reported.messages)
    agrees = (
        (unit.reported.gating_system is not None or unit.dry_run.refuses_at_refusal_time)
        if is_reported
        else None
    )
    return Finding(
        code=code,
        status=Effect.BLOCKS,
        summary=summary,
        clauses=clauses,
        said=unit.reported.refusal_quote,
        agrees=True if unit.reported.has_only_scheduling_gates and unit.state.is_observe_only else agrees,
    )
