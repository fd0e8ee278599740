"""A GPU's taint is no certain obstacle for Pods that do not exist yet: the API server may add the toleration.

So the scheduling stage is judged again on a copy without that taint. What blocks the job there is certain.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.taints import Taint, format_taint
from ganger.domain.kube.wording import first_few
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.workloads.creation.added_tolerations import (
    adds_toleration,
    has_resource_taints,
    untolerated_resource_taints,
)
from ganger.why.case.case import Case
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods

ADDED_TOLERATIONS: Final = "ExtendedResourceToleration"
"""In `notJudged`: the job fits only if the API server runs this admission plugin."""


def may_lack_added_toleration(case: Case, findings: Sequence[Finding]) -> bool:
    if case.state.observed is None or case.has_passed_dry_run:
        return False
    return any(each.lacks_nodes for each in findings) and has_resource_taints(case.state)


def with_taints_in_doubt(
    case: Case, findings: list[Finding], findings_of: Callable[[Case], list[Finding]]
) -> list[Finding]:
    """Replace the findings that rest on a toleration which the Pods may yet get."""
    real = (case.original or case).state
    present = case.state.position if case.forked_at is None else case.forked_at
    new = {pod.spec.shape for each in unplaced_pods(case) for pod in each.pods if pod.arrival > present}
    verdicts = {
        taint: adds_toleration(real, taint.key, until=present)
        for shape in new
        for taint in untolerated_resource_taints(case.state, shape)
    }
    has_real_pods = any(pod.arrival <= present for pod in case.job.pending)

    def is_about_new_pods(finding: Finding) -> bool:
        is_ahead = finding.status is Effect.WOULD_BLOCK or not has_real_pods
        return finding.stage is Stage.SCHEDULING and finding.needs_change and is_ahead

    taints = {taint for taint, is_added in verdicts.items() if is_added is not False}
    guesses = [each for each in findings if is_about_new_pods(each) and each.lacks_nodes]
    if not (taints and guesses) or (untainted := _without_taints(case, taints)) is None:
        return findings
    others = [each for each in findings if each not in guesses]
    known = {each.code for each in others}
    left = [each for each in findings_of(untainted) if is_about_new_pods(each) and each.code not in known]
    if [each.summary for each in left] == [each.summary for each in guesses]:
        return findings
    # A shortage would be counted again later, on the nodes with their taints.
    left = [replace(each, clauses=each.details, shortage=None) for each in left]
    if not (unknown := [taint for taint in taints if verdicts[taint] is None]):
        return [*others, *left]
    doubt = _doubt_about(unknown)
    if not left:
        return [*others, replace(doubt, ends_with=(Code.QUEUE_NO_FLAVOR, Code.QUEUE_TOPOLOGY))]
    return [*others, *(replace(each, clauses=(*each.clauses, doubt.summary)) for each in left)]


def _without_taints(case: Case, taints: Collection[Taint]) -> Case | None:
    lifted = {(each.key, each.effect) for each in taints}

    def untaint(node: Manifest) -> None:
        spec = node["spec"]
        spec["taints"] = [each for each in spec["taints"] if (each["key"], each["effect"]) not in lifted]

    nodes = case.state.nodes
    names = (name for name in nodes.names() if any(each in taints for each in nodes.facts(name).taints))
    return case.after_edits([ChangeObject(NODE.name, name, untaint) for name in names])


def _doubt_about(taints: Collection[Taint]) -> Finding:
    names = first_few(sorted(map(format_taint, taints)))
    return Finding(
        code=Code.SCHEDULING_ROOM,
        status=Effect.UNKNOWN,
        summary=(f"the likely obstacle is the taint {names}, unless the API server adds its toleration",),
        clauses=(("GKE adds it, and no Pod shows whether this cluster does",),),
        not_judged=(ADDED_TOLERATIONS,),
    )
