"""A message that tells is the cause where ganger itself cannot tell."""

from collections.abc import Sequence
from hashlib import sha1
from typing import Final

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_NODES, UNREAD_PODS
from ganger.advising.unjudged_reasons import known_reasons
from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage, Topic
from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.kinds import NODE
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.per_state import once_per_state
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT
from ganger.domain.workloads.read_scope import is_forbidden
from ganger.why.case.case import Case
from ganger.why.case.same_cause import causes_in
from ganger.why.case.scheduling_unit import Standing
from ganger.why.case.warnings import warnings_about
from ganger.why.checks.scheduling.unplaced_pods import its_pods
from ganger.why.checks.started import has_started

_NEXT_STEPS: Final = {
    CauseKind.RESOURCES: "request less of what is insufficient, or ask your administrator for capacity",
    CauseKind.AFFINITY: "check the nodeSelector and the affinity of its Pods",
    CauseKind.VOLUMES: "check the PersistentVolumeClaims of its Pods",
    CauseKind.RESOURCE_CLAIMS: "check the ResourceClaims of its Pods",
    CauseKind.TAINTS: "ask your administrator what the taints of the nodes mean",
    CauseKind.CORDONS: "ask your administrator why the nodes are cordoned",
}
"""The first cause that a scheduler names gives the step. Most clusters have taints and cordons."""
_FOR_POD_SLOTS: Final = "remove Pods that are not needed, or ask your administrator for more Pod slots"


def with_told_cause(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """`findings` for a reader. A trial cannot see a message end, so remedies are tested without this step."""
    if findings and findings[0].code == Code.CONTROLLER_NOT_RESUMED and not case.job.groups:
        return [_with_warning_of_workload(case, findings[0]), *findings[1:]]
    doubt = _main_doubt(findings)
    if doubt is None or has_started(case, findings) is not False:
        return list(findings)
    others = [each for each in findings if each is not doubt]
    if (told := _refusal(case, doubt) or (_warning(case, doubt) if doubt is findings[0] else None)) is None:
        return list(findings)
    if doubt.topic is Topic.NO_CAUSE:
        return [told, *others]
    if doubt.code == Code.SCHEDULING_NOT_JUDGED:
        doubt = replace(doubt, summary=("ganger cannot confirm this",))
        if _is_guess(case) or is_forbidden(case.state, NODE):  # the note about missing rights says it
            doubt = replace(doubt, repeats=(told.code,))
    return [told, doubt, *others]


def _main_doubt(findings: Sequence[Finding]) -> Finding | None:
    """The headline if it is a doubt, or the doubt about a Pod for which a controller may wait."""
    for each in findings:
        is_unread = not {UNREAD_NODES, UNREAD_PODS}.isdisjoint(each.not_judged)
        if each.status is Effect.UNKNOWN and (each is findings[0] or (is_unread and each.said)):
            return each
        if each.is_blocking and (each.stage, each.status) != (Stage.CONTROLLER, Effect.WAITS):
            break
    return None


def _refusal(case: Case, doubt: Finding) -> Finding | None:
    """The words of its scheduler, unless they say nothing, or the cluster has changed since."""
    from ganger.domain.workloads.foreign.registry import is_vague

    unit, said = case.unit, doubt.said
    if unit is None or said is None or said != unit.reported.said or is_vague(said.message):
        return None
    if unit.standing is Standing.FITS and unit.dry_run.refused_then:
        return None
    pods = its_pods(case, len(case.job.pending), "is refused", "are refused") if case.job.pending else ()
    summary = (*pods, f" by {said.by}") if pods else (f"{said.by} refuses it",)
    reasons = known_reasons(said.message, unit.pods)
    says = f"says: {', '.join(reasons)}" if reasons else "gives the reason in its message"
    return replace(_told(doubt.stage, summary, (f"{said.by} {says}",), _step_for(reasons)), said=said)


def _step_for(reasons: Sequence[str]) -> str:
    """No smaller request helps on a node that lacks Pod slots."""
    others = [each for each in reasons if "Too many pods" not in each]
    causes = causes_in(others)
    if len(others) < len(reasons) and CauseKind.RESOURCES not in causes:
        return _FOR_POD_SLOTS
    return next((step for cause, step in _NEXT_STEPS.items() if cause in causes), "")


def _warning(case: Case, doubt: Finding) -> Finding | None:
    from ganger.domain.workloads.foreign.registry import is_vague

    for about, said, may_be_cause in case.once(warnings_about):
        if may_be_cause and said.message and not is_vague(said.message):
            summary = (about, " has a warning")
            clause = (about, f" has the warning {said.reason}, and has made no progress since")
            return replace(_told(doubt.stage, summary, clause), said=said)
    return None


def _told(stage: Stage, summary: Phrase, clause: Phrase, step: str = "") -> Finding:
    return Finding(
        code=f"{stage}.reported",
        status=Effect.BLOCKS,
        summary=summary,
        clauses=(clause,),
        remedies=(Remedy(kind="readWarning", phrase=(step or "remove the cause that the message names",)),),
        is_used_by_others=None,
    )


def _is_guess(case: Case) -> bool:
    """Whether the doubt only lists what else may decide, and names nothing that a reader could supply."""
    unit = case.unit
    if unit is None or unit.standing is not Standing.FITS:
        return False
    return not (unit.reported.unjudged_reasons or unit.dry_run.unread_fields)


def _with_warning_of_workload(case: Case, waiting: Finding) -> Finding:
    """`waiting`, which says that the job waits for Kueue, with the newest Event of its Workload.

    Kueue names a Workload by its job, and a hash of that job's kind, API group, name and uid.
    """
    top = case.job.parts[0]
    if top.declared is None:
        return waiting
    kind = top.declared.kind
    identity = "\n".join((kind.name, kind.group, top.ref.name, top.uid)).encode()
    name = f"{kind.name.lower()}-{top.ref.name}-{sha1(identity, usedforsecurity=False).hexdigest()[:5]}"
    uid = _workload_uids(case.state).get(name)
    if uid is None or not (said := case.said(uid)):
        return waiting
    ask = Remedy(kind="readWarning", phrase=("show Kueue's message to the administrator of the queue",))
    clause = ("its Workload was not read, but Kueue gave a reason in an Event",)
    return replace(waiting, clauses=(waiting.clauses[0], clause), said=said[0], remedies=(ask,))


@once_per_state
def _workload_uids(state: State) -> dict[str, str]:
    """The uids of the Workloads that have an Event, by name."""
    about = (each.manifest["about"] for each in state.read_objects.get(KUBE_EVENT.name, {}).values())
    return {each["name"]: each["uid"] for each in about if each["kind"] == "Workload"}
