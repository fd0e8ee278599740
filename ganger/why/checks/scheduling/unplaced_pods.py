"""The Pods of a job that still need a node, also those yet to be made, and the words and edits for them."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.wording import by_count, first_few, its_pods_clause
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.explaining.analysis import Analysis, RootCause
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.next_try import describe_minimum_and_count
from ganger.interpreting.findings.codes import Trait, codes_with
from ganger.interpreting.findings.edits import Edit, RecreateObjects, Rewrite
from ganger.interpreting.findings.finding import RECREATE, Effect, Finding, Refusal, Remedy
from ganger.interpreting.findings.remedy_kinds import Fix, RemedyKind
from ganger.interpreting.findings.shortage import Horizon
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import role_index
from ganger.why.case.case import Case
from ganger.why.case.group_names import subgroup_name, third_party_group_ref
from ganger.why.case.job_edits import template_edits
from ganger.why.checks.scheduling.written_settings import describe_origins_of_needs
from ganger.why.checks.shortage.record import find_shortage
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods

_COUNTED_CAUSES: Final = frozenset(
    (
        CauseKind.RESOURCES,
        CauseKind.CORDONS,
        CauseKind.TAINTS,
        CauseKind.AFFINITY,
        CauseKind.FEATURES,
        CauseKind.TOPOLOGY,
        CauseKind.VOLUMES,
        CauseKind.PORTS,
        CauseKind.RESOURCE_CLAIMS,
    )
)

_MISSED: Final = "it would fit, but the scheduler misses the placement because it places Pods one by one"
_SEARCH_STOPPED: Final = "it may fit in another way, but the search for one reached its limit"


class UnplacedPods(NamedTuple):
    """Pods that still need a node. With `is_ahead`, they are gated or do not exist yet."""

    pods: Sequence[Pod]
    is_ahead: bool

    @property
    def status(self) -> Effect:
        return Effect.WOULD_BLOCK if self.is_ahead else Effect.BLOCKS


def unplaced_pods(case: Case) -> Iterator[UnplacedPods]:
    """Yield the pending Pods as one batch, then the gated or missing ones as another; no empty batch."""
    job = case.job
    if job.needed and len(job.bound) >= job.needed:
        return
    waiting = [pod for pod in job.pending if pod.deletion is None]
    if ready := [pod for pod in waiting if not pod.spec.gates]:
        yield UnplacedPods(ready, is_ahead=False)
    if case.shared is None and (len(ready) < len(waiting) or job.missing or (job.groups and not job.pods)):
        known = {pod.key for pod in ready}
        if later := [pod for pod in plan_job_with_all_pods(case).pods if pod.key not in known]:
            yield UnplacedPods(later, is_ahead=True)


def change_pod_spec_remedy(
    case: Case, kind: RemedyKind, change: str, pods: Sequence[Pod], rewrite: Rewrite
) -> Remedy:
    """Return a remedy that changes the Pod spec: in the job's templates, or by recreating the Pods."""
    top = case.job.parts[0] if case.job.parts else None
    edits: tuple[Edit, ...] = ()
    if top is None or top.ref != case.ref:
        if all(pod.key in case.state.pods for pod in pods):
            edits = (RecreateObjects(tuple(pod.key for pod in pods), (), lambda pod: rewrite(pod["spec"])),)
        phrase = (RECREATE, f"the {by_count(len(pods), 'Pod', 'Pods')} {change}")
        return Remedy(kind=kind, phrase=phrase, edits=edits)
    paths = [role.path for role in top.facts.roles] if top.facts else []
    edits = template_edits(top, paths, lambda template: rewrite(template.get("spec") or {}))
    return Remedy(
        kind=kind, phrase=("submit ", top.ref, f" {change}"), edits=edits, subjects=(top.ref.subject,)
    )


def pods_summary_phrase(case: Case, number: int, one: str, many: str) -> Phrase:
    """Return a phrase such as `2 of its 6 Pods do not fit`, given the singular and the plural verb."""
    if case.ref.kind == POD.name:
        return (f"it {one}",)
    total = max(
        case.job.wanted or 0, number, sum(not (pod.terminal or pod.deletion) for pod in case.job.pods)
    )
    return (
        (
            f"{describe_pending_if_same_role(case.job, number) or its_pods_clause(number, total)} "
            f"{by_count(number, one, many)}"
        ),
    )


def blocking_group_of(case: Case, cause: RootCause | None) -> Group | None:
    """Return the group that blocks a tree; None if there is no tree, or only one that ganger has made."""
    group = (
        case.state.group_of(cause.path[-1]) if cause and cause.path and "Group/" in cause.path[-1] else None
    )
    return group if group and not group.foreign and (group.parent or group.kind != POD_GROUP) else None


def describe_pending_if_same_role(job: JobView, number: int) -> str:
    """Return text like `its head Pod` if all pending Pods have one of the job's several roles; else empty."""
    roles = job.parts[0].facts.roles if job.parts and job.parts[0].facts else ()
    found = (
        {role_index(roles, pod) for pod in job.pending}
        if sum(each.number > 0 for each in roles) > 1
        else set()
    )
    if len(found) != 1 or (index := found.pop()) is None or number > len(job.pending):
        return ""
    return its_pods_clause(number, roles[index].number, f"{roles[index].name} Pod")


def refusal_cause_clauses(analysis: Analysis) -> tuple[Phrase, ...]:
    """Return clauses on the root cause of a scheduling refusal; if unknown, the plugin's message."""
    if analysis.cause is None:
        return ((analysis.summary or analysis.note,),)
    return analysis.cause.clauses


def describe_too_few_members(case: Case, group: Group) -> Phrase:
    """Return a sentence such as `PodGroup train needs 4 Pods, and only 2 exist`."""
    ref = third_party_group_ref(case, group) if group.foreign else Ref.parse(group.subject)
    who = "it" if case.ref in (ref, Ref.parse(group.subject)) else ref or "its gang"
    if group.foreign and group.parent:
        who = subgroup_name(case, group) or who
    return who, f" {describe_minimum_and_count(case.state, group)}"


def _summary_of_refusal(case: Case, cause: RootCause) -> Phrase:
    """Return the cause in one sentence. In a tree, it names the group that it is about."""
    if (group := blocking_group_of(case, cause)) is None or cause.kind is CauseKind.MEMBERS:
        return cause.summary
    if cause.kind is CauseKind.MINIMUM and not case.state.forest.has_quorum(group):
        return describe_too_few_members(case, group)
    if group.subject == case.ref.subject:
        return cause.summary
    member = ("a Pod of ",) if cause.kind is CauseKind.RESOURCES else ()
    return *member, Ref.parse(group.subject), " does not fit because ", *cause.summary


def with_cause_of_refusal(case: Case, finding: Finding, analysis: Analysis) -> Finding:
    """Give `finding` the cause of a refused attempt: the shortage, or else the filter that has refused it.

    A count misleads beside a filter such as anti-affinity, unless even empty nodes are too few.
    """
    cause = analysis.cause
    refusal = _kind_of_refusal(analysis)
    has_counted_cause = cause is not None and cause.kind in _COUNTED_CAUSES and not cause.has_other_rules
    is_countable = has_counted_cause and refusal is Refusal.BY_NODES
    shortage = None
    if analysis.verdict is not VerdictKind.SCHEDULER_ERROR:
        shortage = find_shortage(
            case, (Horizon.IF_EMPTY, Horizon.NOW) if is_countable else (Horizon.IF_EMPTY,)
        )
    clauses = refusal_cause_clauses(analysis)
    if cause is not None and shortage is not None:
        repeats_disk = (
            bool(shortage.disks) and cause.kind is CauseKind.VOLUMES and refusal is Refusal.BY_NODES
        )
        if is_countable or repeats_disk:
            clauses = cause.remarks
    elif analysis.missed and finding.needs_change:
        spots = first_few([f"{spot.pod} on {spot.node}" for spot in analysis.missed])
        finding = replace(finding, summary=(_MISSED,), misses_placement=True)
        clauses = ((f"one placement is {spots}",),)
    elif cause is not None and (finding.needs_change or _preempts_nothing(analysis)):
        finding, clauses = replace(finding, summary=_summary_of_refusal(case, cause)), cause.details
    origins = describe_origins_of_needs(case, analysis, shortage)
    finding = replace(finding, clauses=(*clauses, *origins, *finding.clauses), refusal=refusal)
    if cause is not None:
        lacks_room = shortage is not None or cause.kind is CauseKind.RESOURCES
        finding = replace(
            finding,
            objects=tuple(map(Ref.parse, cause.objects)),
            resource=cause.resource,
            absent=cause.absent,
            remedies=(*finding.remedies, *create_missing_objects_remedies(cause)),
            ends_with=codes_with(Trait.EXPLAINS_SHORTAGE) if lacks_room else (),
        )
    if analysis.search_stopped and finding.needs_change and not (shortage and shortage.never):
        finding = replace(finding, clauses=((_SEARCH_STOPPED,), *finding.clauses), may_fit=True)
    if shortage is None:
        return finding
    return replace(finding.with_shortage(shortage), never=shortage.never and finding.needs_change)


def _preempts_nothing(analysis: Analysis) -> bool:
    """Return whether the scheduler awaits a preemption that has no victims, and so cannot end the cause."""
    has_no_victims = analysis.preemption is not None and not (analysis.preemption.victims or analysis.awaited)
    return analysis.verdict is VerdictKind.WAITING_ON_PREEMPTION and has_no_victims


def _kind_of_refusal(analysis: Analysis) -> Refusal:
    cause = analysis.cause
    if analysis.verdict is VerdictKind.SCHEDULER_ERROR:
        return Refusal.OUTRIGHT
    return Refusal.OUTRIGHT if cause is not None and cause.is_outright else Refusal.BY_NODES


def create_missing_objects_remedies(cause: RootCause | None) -> tuple[Remedy, ...]:
    """Return the remedy to create the absent objects. It is untested: only the user knows their content."""
    if cause is None or not cause.absent:
        return ()
    names = by_count(len(cause.absent), "that name", "these names")
    absent = first_few(each.kind_and_name for each in cause.absent)
    return (Remedy(kind=Fix.CREATE_OBJECT, phrase=(f"create {absent}, or correct {names}",)),)
