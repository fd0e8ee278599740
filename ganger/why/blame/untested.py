"""Blame without a trial: what differs since a job's last good run, where no copy can show the effect.

ganger runs no webhook, policy, admission check or container. So it only names a change of what has refused
the job, and how the job differs from that run. A change is harm only if the job equals that run.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.wording import plural
from ganger.interpreting.describing.operations import join_changes
from ganger.interpreting.findings.changes import Blame, Change
from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.why.blame.last_run import last_good_run, last_good_run_of_equal_job
from ganger.why.blame.operations import lasting_changes
from ganger.why.blame.pod_images import changes_of_images
from ganger.why.blame.refusers import Refuser, first_refusal_time, refusers_of
from ganger.why.blame.stopping_changes import WATCH_SKEW_US
from ganger.why.blame.stuck_job import blame_for_stuck_job
from ganger.why.blame.undo_search import Outcome, outcome_alone
from ganger.why.case.case import Case
from ganger.why.outlook.prospect import prospect_of


def untested_blame(case: Case, findings: Sequence[Finding], budget: SearchBudget) -> Blame:
    """Return the suspects of a refusal or of a failed start. Raises BudgetExhausted."""
    if refusers := refusers_of(case, findings):
        return _blame_for_refusal(case, findings, refusers, budget)
    has_unknown_refusal = findings[0].needs_change and prospect_of(case, findings).is_behind_doubt
    if has_unknown_refusal and (behind := _changes_behind_refusal(case, findings, budget)):
        return _name_changes(behind, is_harm=True)
    if not any(map(_may_fail_at_start, findings)):
        return Blame()
    budget.raise_if_stopped()
    run = last_good_run(case)
    if run is None:
        return Blame()
    return _name_changes(run.differences or changes_of_images(case, run.equal_pods))


def unrecorded_kinds(case: Case, findings: Sequence[Finding]) -> list[str]:
    """Return the kinds that the record lacks, and whose change could be the cause of the first finding."""
    if refusers := refusers_of(case, findings):
        return _unrecorded_kinds_of(case, refusers)
    return [kind for each in findings if each.stage is findings[0].stage for kind in each.unread_kinds]


def _unrecorded_kinds_of(case: Case, refusers: Iterable[Refuser]) -> list[str]:
    return list(dict.fromkeys(each.kind.kind.name for each in refusers if not case.has_read_kind(each.kind)))


def _may_fail_at_start(finding: Finding) -> bool:
    if finding.stage is Stage.STARTUP:
        return finding.needs_change and not finding.has(Trait.FAULT_OF_NODE)
    return finding.has(Trait.FAILURE)


def _blame_for_refusal(
    case: Case, findings: Sequence[Finding], refusers: Sequence[Refuser], budget: SearchBudget
) -> Blame:
    logged = lasting_changes(case, budget.raise_if_stopped).changes
    suspects = {change.identity: change for each in refusers for change in each.changes_among(logged)}
    run = last_good_run(case)
    if suspects and (run is None or run.differences):
        budget.raise_if_stopped()
        run = last_good_run_of_equal_job(case) or run
    kinds = ", ".join(map(plural, _unrecorded_kinds_of(case, refusers)))
    limits = (f"the record does not include {kinds}",) if kinds else ()
    after = 0 if run is None else run.position
    refused_at = first_refusal_time(case, refusers, after) + WATCH_SKEW_US
    named = [change for change in suspects.values() if change.position > after and change.at <= refused_at]
    named += _changes_behind_refusal(case, findings, budget)
    if run is None:
        return _name_changes(named, limits)
    return _name_changes([*named, *run.differences], limits, is_harm=not run.differences)


def _changes_behind_refusal(case: Case, findings: Sequence[Finding], budget: SearchBudget) -> list[Change]:
    """Return the changes of the cluster that would stop the job next. The refusal fails each other trial."""
    causes = [each for each in findings if each.needs_change]
    if len(causes) < 2:
        return []

    def outcome_without_refusal(copy: Case) -> Outcome:
        obstacles = outcome_alone(copy, findings).obstacles - Counter([causes[0].code])
        return Outcome(not obstacles, obstacles)

    blame = blame_for_stuck_job(case, findings, budget, None, outcome_without_refusal)
    return [change for change in blame.changes if change.last_run is None]


def _name_changes(changes: Iterable[Change], limits: tuple[str, ...] = (), *, is_harm: bool = False) -> Blame:
    named = tuple(sorted(changes, key=lambda change: change.position))
    if not named:
        return Blame(limits=limits)
    return Blame(named, limits, tuple(join_changes(named)), is_tested=False, is_harm=is_harm)
