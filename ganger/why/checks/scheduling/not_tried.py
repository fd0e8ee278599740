"""Pods that the scheduler does not try: they have gates, or lack members, their group or a claim."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.alpha_groups import WORKLOAD_OF_PODS_VERSION
from ganger.domain.kube.kinds import POD, WORKLOAD
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few, phrase
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import OWN_PLUGIN, Lane
from ganger.explaining.analysis import RootCause
from ganger.explaining.misfits.devices import missing_claim_obstacles
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.figures.verdicts import FITS_NOW
from ganger.interpreting.describing.next_try import (
    describe_min_count_shortfall,
    describe_minimum_and_count,
    describe_next_attempt,
    describe_tasks_below_minimum,
    describe_uncounted_pods,
)
from ganger.interpreting.describing.stop_words import describe_stop
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import Manifest, RecreateObjects
from ganger.interpreting.findings.finding import RECREATE, Effect, Finding, Fix, Remedy, Stage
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
    describe_too_few_members,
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
      If a gang has lost all its Pods, the cause names its last stop.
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
        Code.SCHEDULING_FITS_NOW,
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
            code, summary = "scheduling.inLine", "the scheduler has not tried it yet"
            if unit.fits_since_rejection:
                code = Code.SCHEDULING_FITS_NOW
                summary = f"{FITS_NOW}, but ganger has not tried it again since rejecting it"
            yield Finding(
                code=code,
                status=Effect.WAITS,
                summary=(summary,),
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
                found = _not_tried_finding(
                    unit, Code.SCHEDULING_MINIMUM, describe_too_few_members(case, unit.group)
                )
                yield replace(found, status=Effect.WOULD_BLOCK, ends_with=(Code.QUEUE_NOT_ADMITTED,))


def _too_few_pods_ahead_finding(case: Case, gang: Group) -> Finding:
    summary = ("its gang needs more Pods than it creates",)
    finding = Finding(code=Code.SCHEDULING_MINIMUM, status=Effect.WOULD_BLOCK, summary=summary, clauses=())
    return explain_minimum_above_job_size(case, gang, finding)


def _empty_group_findings(case: Case, unit: SchedulingUnit) -> Iterator[Finding]:
    if is_finished_or_remote(case):
        return
    why = _describe_lack_of_pods(case, unit.group)
    if is_workload_admitted(case):
        why = (
            "Kueue has admitted it, but no job was found that owns this Workload and would create its Pods",
        )
    # A group without Pods waits for another cause than one with too few.
    yield replace(_not_tried_finding(unit, Code.SCHEDULING_MINIMUM, why), members=(case.ref,))


def _describe_lack_of_pods(case: Case, group: Group | None) -> Phrase:
    """A group with a condition was tried, so it has had Pods. A gang of another system need not have one."""
    was_tried = group is not None and group.condition is not None
    if (was_tried or (group is not None and group.foreign)) and (stops := case.read_stops().stops):
        return "it ", *describe_stop(replace(stops[-1], ran_for=None)), ", and has no Pods left"
    return ("it has no Pods left" if was_tried else "no Pod names it as its group",)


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
                unit,
                "scheduling.refusedTopology",
                ("it requires a topology that ganger does not support",),
                (stands,),
            )
            instead = (
                "require one node label for the whole gang, or make the topology a preferred or soft one"
            )
            return replace(finding, remedies=untested_remedy(Fix.FIX_TOPOLOGY, instead))
        if entity.gate.plugin == OWN_PLUGIN:
            finding = _not_tried_finding(
                unit, Code.SCHEDULING_MINIMUM, ("its Pods do not declare a valid gang size",), (stands,)
            )
            return replace(
                finding,
                remedies=untested_remedy(Fix.FIX_MINIMUM, "correct it in the Pods and in their template"),
            )
        return _missing_group_finding(unit, stands)
    if gates := sorted({gate for pod in unit.pods for gate in pod.spec.gates}):
        return _scheduling_gates_finding(case, unit, gates)
    cause = unit.logged_analysis.cause
    if (cause is not None and cause.kind is CauseKind.RESOURCE_CLAIMS) or entity.is_pod:
        facts = (_claim_not_usable_summary(case, waiting), (stands,)) if cause is None else cause.clauses
        finding = _not_tried_finding(unit, Code.SCHEDULING_MISSING_CLAIM, *facts)
        return replace(finding, remedies=create_missing_objects_remedies(cause), absent=_absent_claims(case))
    if cause is not None and (group := blocking_group_of(case, cause)) is not None:
        return _tree_without_quorum_finding(case, unit, group, cause)
    finding = _not_tried_finding(unit, Code.SCHEDULING_MINIMUM, *_too_few_pods_facts(case, unit, stands))
    if _lacks_only_pods_of_other_schedulers(unit):
        return replace(finding, ends_with=(Code.SCHEDULING_NO_SCHEDULER,))
    if unit.group is None:
        return finding
    if 0 < _lacking_member_count(unit, unit.group) <= sum(role.number for role in case.job.missing):
        return replace(finding, ends_with=(Stage.CREATION,))
    finding = with_cause_of_missing_members(case, unit.group, finding)
    return explain_minimum_above_job_size(case, unit.group, finding)


def _scheduling_gates_finding(case: Case, unit: SchedulingUnit, gates: list[str]) -> Finding:
    which = f"the scheduling {by_count(len(gates), 'gate', 'gates')} {first_few(gates, 2)}"
    gated = sum(bool(pod.spec.gates) for pod in case.job.pending)
    summary = pods_summary_phrase(case, gated or len(unit.pods), f"still has {which}", f"still have {which}")
    members: tuple[Ref, ...] = ()
    if isinstance(case.record, Pod) and case.ref.kind == POD.name and not case.record.spec.gates:
        summary = (f"another Pod of its gang still has {which}",)
    group = blocking_group_of(case, unit.logged_analysis.cause)
    if group and group.subject != case.ref.subject:
        members = (Ref.parse(group.subject),)
        summary = ("Pods of ", *members, f" still have {which}")
    clauses = [(f"{name} does not exist",) for name in _absent_groups(unit)]
    if not all(pod.spec.gates for pod in unit.pods):
        clauses.insert(0, ("the whole gang waits until no member has a gate",))
    finding = _not_tried_finding(unit, Code.SCHEDULING_GATES, summary, *clauses)
    return replace(finding, members=members, is_unmodelled=True)


def _too_few_pods_facts(case: Case, unit: SchedulingUnit, stands: str) -> list[Phrase]:
    """Return how many Pods the gang needs and has, and then why other Pods do not count."""
    state, group, cause = case.state, unit.group, unit.logged_analysis.cause
    if cause is not None and (lacking := state.group_of(cause.path[-1])) is not None:
        group = lacking
    if group is not None and describe_min_count_shortfall(state, group):
        uncounted = describe_uncounted_pods(state, group) if group.kind == POD_GROUP else ()
        return [describe_too_few_members(case, group), *map(phrase, uncounted)]
    tasks = describe_tasks_below_minimum(state, group) if group and group.kind == POD_GROUP else []
    return [(each,) for each in tasks or ("its gang has too few Pods", stands)]


def _missing_claim_finding(case: Case, unit: SchedulingUnit, gate: str) -> Finding:
    if absent := _absent_claims(case):
        names = first_few([each.kind_and_name for each in absent], 2)
        facts = [(f"{names} {by_count(len(absent), 'was', 'were')} not found",)]
        return replace(_not_tried_finding(unit, Code.SCHEDULING_MISSING_CLAIM, *facts), absent=absent)
    gated = sum(pod.key in case.state.claims.gates for pod in case.job.pending)
    summary = _claim_not_usable_summary(case, gated or len(unit.pods))
    return _not_tried_finding(unit, Code.SCHEDULING_MISSING_CLAIM, summary, (gate,))


def _claim_not_usable_summary(case: Case, count: int) -> Phrase:
    claim = "a ResourceClaim that is missing or cannot be used"
    return pods_summary_phrase(case, count, f"needs {claim}", f"need {claim}")


def _absent_claims(case: Case) -> tuple[Ref, ...]:
    obstacles = (each for pod in case.job.pending for each in missing_claim_obstacles(case.state, pod))
    return tuple(dict.fromkeys(name for each in obstacles for name in each.absent))


def _absent_groups(unit: SchedulingUnit) -> tuple[Ref, ...]:
    keys = sorted({pod.group for pod in unit.pods if pod.group})
    chains = (unit.state.forest.ancestor_chain(POD_GROUP, key) for key in keys)
    return tuple(Ref.parse(chain.missing) for chain in chains if chain.missing)


def _lacks_only_pods_of_other_schedulers(unit: SchedulingUnit) -> bool:
    if unit.group is None:
        return False
    return 0 < _lacking_member_count(unit, unit.group) <= len(unit.state.members_of(unit.group.key).foreign)


def _lacking_member_count(unit: SchedulingUnit, group: Group) -> int:
    return group.min_count - unit.state.members_of(group.key).created_count


def _missing_group_finding(unit: SchedulingUnit, stands: str) -> Finding:
    """Name the missing group. Kubernetes 1.35 has no PodGroup, so there it names the Pods' Workload."""
    code = Code.SCHEDULING_MISSING_GROUP
    unread = ", or was not read" if unit.state.is_observe_only else ""
    if (reference := unit.workload_ref) is None:
        if not (absent := _absent_groups(unit)):
            return _not_tried_finding(unit, code, ("its groups do not form a valid tree",), (stands,))
        cause = unit.logged_analysis.cause
        is_parent = cause is not None and cause.kind is CauseKind.MISSING_GROUP
        child = Ref.parse(cause.path[1]) if cause is not None and is_parent else None
        whose = f", the parent of {child.kind} {child.name}," if child else ""
        finding = _not_tried_finding(
            unit, code, (f"{absent[0].kind_and_name}{whose} does not exist{unread}",)
        )
        return replace(finding, absent=absent)
    key, name = f"{unit.record.namespace}/{reference.name}", f"Workload {reference.name}"
    if key not in unit.state.other_objects.get(WORKLOAD.name, {}):
        clause = f"spec.workloadRef of its Pods names that Workload ({WORKLOAD_OF_PODS_VERSION})"
        finding = _not_tried_finding(unit, code, (f"{name} does not exist{unread}",), (clause,))
        return replace(finding, absent=(Ref.parse(f"Workload/{key}"),))
    summary = f"spec.workloadRef names the pod group {reference.pod_group}, which {name} does not have"
    cure = (
        f"correct workloadRef.podGroup, or recreate Workload {key} with the pod group {reference.pod_group}"
    )
    finding = _not_tried_finding(unit, code, (summary,))
    return replace(finding, remedies=untested_remedy(Fix.CORRECT_VALUE, cure))


def _tree_without_quorum_finding(case: Case, unit: SchedulingUnit, group: Group, cause: RootCause) -> Finding:
    """Name the group that lacks members, and then what its root lacks by that."""
    root = case.state.group_of(cause.path[0])
    above: list[Phrase] = []
    if root is not None and root is not group:
        above.append((Ref.parse(root.subject), f" {describe_minimum_and_count(case.state, root)}"))
    finding = _not_tried_finding(
        unit, Code.SCHEDULING_MINIMUM, describe_too_few_members(case, group), *cause.details, *above
    )
    if group.subject != case.ref.subject:
        finding = replace(finding, members=(Ref.parse(group.subject),))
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
        phrase=(RECREATE, *names, f" with {_PARENT_FIELD} {parent.name}"),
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
