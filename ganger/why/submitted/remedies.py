"""The remedies of `why` for a submitted job that would not start.

They are searched for in the changed fork. The objects of the change are not like that in the user's cluster,
so a command about one of them becomes words about its manifest.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import SubmitAgain
from ganger.interpreting.findings.finding import Finding, Outlook, Remedy
from ganger.interpreting.findings.remedy_kinds import Fix, RemedyKind
from ganger.interpreting.findings.shown import ShownFinding, render_finding
from ganger.why.answer.explanation import HelpfulChange
from ganger.why.answer.next_cause import next_cause_of
from ganger.why.answer.outlook import lasting_cause_first
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.case.case import Case
from ganger.why.outlook.prospect import prospect_of
from ganger.why.question import findings_with_remedies
from ganger.why.remedies.proving import RemedyResults
from ganger.why.remedies.unsubmitted_jobs import (
    adapt_to_unsubmitted_job,
    commands_to_manifest_edits,
    fork_only_objects,
)
from ganger.why.submitted.unchecked import with_ample_extender_resources

_TEMPLATE_KINDS: Final = (Fix.CHANGE_TEMPLATE, Fix.USE_OTHER_NODES)


class SubmissionHelp(NamedTuple):
    """What `why` shows for a submitted job. `is_cut_off` means that some remedies were not tried."""

    findings: tuple[ShownFinding, ...]
    outlook: Outlook | UnsetType
    remedies: tuple[HelpfulChange, ...]
    is_cut_off: bool
    failures: tuple[str, ...]


def help_for_submitted_job(
    job: Ref,
    known: tuple[ShownFinding, ...],
    case: Case,
    *,
    before: State,
    applied: Mapping[Ref, str],
    late: Callable[[], bool],
) -> SubmissionHelp:
    """Search for the remedies that would start a submitted job, of which the findings `known` are shown.

    `before` is the cluster without the change, and `applied` says what the change did to each of its objects.
    """
    case = case.with_foreign_pods_queued()
    case = with_ample_extender_resources(case)
    search = findings_with_remedies(case, SearchBudget(None, late), all_pods=True)
    remedies = search.remedies
    failures = search.failures
    created = {ref for ref, change in applied.items() if change == "created"}
    if job in created:
        anew = _search_ignoring_bound_pods(case, late)
        remedies += _further_changes_of_job(case.ref, anew.remedies, {each.kind for each in remedies})
        failures += tuple(each for each in anew.failures if each not in failures)
        created.update(fork_only_objects(case.job, before))
        changed = (key for each in remedies for part in each.parts or (each,) for key in part.pods)
        created.update(Ref.parse(f"Pod/{key}") for key in changed if key not in before.pods)  # of its gang
        remedies = [adapt_to_unsubmitted_job(each, created) for each in remedies]
        # Before a job is submitted, a change of its template does no harm.
        remedies.sort(
            key=lambda each: (each.is_detail, each.kind != Fix.SCALE_UP, each.kind not in _TEMPLATE_KINDS)
        )
    shown = list(filter(None, (commands_to_manifest_edits(each, {*applied, *created}) for each in remedies)))
    findings = _findings_as_in_why(job, known, case, search.findings) if search.findings else known
    if met := next_cause_of(search.findings, shown):
        findings = (*findings, render_finding(met, Audience(job.namespace)))
    return SubmissionHelp(
        findings=findings,
        outlook=prospect_of(case, search.findings).outlook if search.findings else UNSET,
        remedies=render_remedies(shown, Audience(job.namespace)),
        is_cut_off=bool(search.not_tried),
        failures=failures,
    )


def _search_ignoring_bound_pods(case: Case, late: Callable[[], bool]) -> RemedyResults:
    """Search for remedies for a new job, as if the fork had not yet bound any of its Pods."""
    declared = case.job.parts[0].declared if case.job.parts else None
    if declared is None or not case.job.bound:
        return RemedyResults([])
    if (anew := case.after_edits([SubmitAgain(declared.name, case.ref.key)])) is None:
        return RemedyResults([])
    return findings_with_remedies(anew, SearchBudget(None, late), all_pods=True)


def _further_changes_of_job(job: Ref, found: Sequence[Remedy], known: Collection[RemedyKind]) -> list[Remedy]:
    return [
        each for each in found if each.edits and each.kind not in known and each.subjects == (job.subject,)
    ]


def _findings_as_in_why(
    job: Ref, known: tuple[ShownFinding, ...], case: Case, findings: Sequence[Finding]
) -> tuple[ShownFinding, ...]:
    """Return the job's findings with the headline of `why`, if both have found the same first cause."""
    if not known or known[0].code != findings[0].code:
        return known
    main, *others = lasting_cause_first(case, findings, prospect_of(case, findings))
    headline = replace(render_finding(main, Audience(job.namespace)), status=known[0].status)
    passing = {each.code for each in others if each.is_detail}
    replaced = next((each for each in known if each.code == main.code), None)
    kept = (each for each in known if each is not replaced)
    return headline, *(replace(each, level=2) if each.code in passing else each for each in kept)
