"""What the story of a job asks about its past: the causes, the jobs in the way, and the changes to blame."""

from msgspec import structs

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.errors import PluginError
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.finding import Finding, Outlook
from ganger.store.errors import DamagedEvent
from ganger.store.skipped_damage import skip_or_raise
from ganger.why.answer.concluding import shown_findings_and_prospect
from ganger.why.answer.only_cause import case_for_cause, cause_and_outlook
from ganger.why.answer.outlook import with_holders_of_shortages
from ganger.why.answer.shown_stops import render_stops
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.checks.scheduling.reserved_for_others import jobs_owning_pods
from ganger.why.checks.shortage.holders import Occupants
from ganger.why.checks.shortage.record import with_holders
from ganger.why.outlook.node_uses import NodeUses
from ganger.why.outlook.past_rivals import (
    MAX_FOLLOWED_EVENTS,
    NodeRivals,
    Release,
    Rivals,
    rivals_in_kueue,
    spare_quota,
)
lazy from ganger.why.blame.search import CUT_SHORT, blame_of

__all__ = [
    "MAX_FOLLOWED_EVENTS",
    "NodeRivals",
    "NodeUses",
    "Release",
    "Rivals",
    "case_for_cause",
    "cause_and_outlook",
    "findings_and_outlook",
    "findings_as_shown",
    "findings_with_holders",
    "jobs_owning_pods",
    "render_stops",
    "rivals_in_kueue",
    "search_for_changes",
    "spare_quota",
]


def search_for_changes(case: Case, findings: list[Finding]) -> Blame:
    """Return the blame, without the limits of gaps and prunes, which a story already names."""
    budget = SearchBudget(None)
    budget.scale_to_cluster(case.state)
    try:
        with budget.catching_errors("changes"):
            blame = blame_of(case, findings, budget)
    except DamagedEvent as damage:
        skip_or_raise(damage)
        return Blame(limits=(f"the search needs the damaged event at position {damage.position}",))
    except PluginError:
        return Blame(limits=("a plugin of the scheduler cannot be used",))
    if error := budget.failures.get("changes"):
        return Blame(limits=(f"the search failed with {error}, which is a bug in ganger",))
    return blame if CUT_SHORT in blame.limits else structs.replace(blame, limits=())


def findings_with_holders(case: Case) -> list[Finding]:
    """Run all checks, and name in each shortage the jobs that hold the room."""
    return [with_holders(case, each, Occupants(case)) for each in findings_of(case)]


def findings_as_shown(case: Case) -> list[Finding]:
    """Return the findings with the figures and the holders that `why` shows."""
    shown, _ = shown_findings_and_prospect(case, with_holders_of_shortages(case, findings_of(case)))
    return shown


def findings_and_outlook(case: Case, findings: list[Finding]) -> tuple[list[Finding], Outlook | None]:
    """Return `findings` as `why` shows them, and the outlook unless the job has started."""
    shown, prospect = shown_findings_and_prospect(case, findings)
    return shown, None if prospect is None else prospect.outlook
