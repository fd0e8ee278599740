"""Says why another Pod or Deployment, which a job depends on, does not run. It gets the ordinary checks."""

from dataclasses import replace
from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Audience, Phrase, Private, Ref
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.finding import Effect, Finding, Remedy, Stage
from ganger.interpreting.findings.headline import sort_headline_first
from ganger.interpreting.findings.remedy_kinds import RemedyKind
from ganger.why.case.case import Case
from ganger.why.checks.registry import checks_of

_WITHIN_OBSTACLE: Final = "within an obstacle"
"""The key that marks the `common` cache of an obstacle's own checks."""


class Obstacle(NamedTuple):
    """An object in a job's way, with its own main cause. Only who may see the object learns that cause."""

    ref: Ref
    cause: Finding

    @property
    def lasts(self) -> bool:
        return self.cause.status is Effect.BLOCKS

    @property
    def reason(self) -> Private:
        """The cause as the end of a clause about the object: `: Secret hub-token does not exist`."""
        return self.privately(": ", self.cause.summary)

    def remedy(self, kind: RemedyKind) -> Remedy:
        """Return the first cure of the cause, if it has one, and the command for the whole answer."""
        commands: tuple[Command, ...] = (ganger_why_command(self.ref),)
        if not self.cause.remedies:
            return Remedy(kind=kind, phrase=("find out why ", self.ref, " is not running"), commands=commands)
        cure = self.cause.remedies[0]
        if not cure.edits:  # the command of an edit is shown only with the result of its test
            commands = (*cure.commands, *commands)
        phrase = ("get ", self.ref, " to run", self.privately(": ", cure.phrase))
        return Remedy(kind=kind, phrase=phrase, commands=commands)

    def privately(self, gap: str, phrase: Phrase) -> Private:
        """Return `gap` and a phrase about the object, for the readers who may see that object."""
        return Private(self.ref, (gap, *Audience.for_tenant(self.ref.namespace).narrow(phrase)), "")


def diagnose_obstacle(case: Case, ref: Ref) -> Obstacle | None:
    """Return the main cause of an existing object; None if nothing blocks it.

    It is examined once for each State. An object can be in its own way, as a controller that waits in its own
    queue is. So it counts as unblocked while its checks run. What those checks find out may rest on that, so
    no job shares their cache.
    """
    known = case.cached_for_all_jobs(_new_obstacle_cache)
    if ref not in known:
        known[ref] = None
        known[ref] = _run_checks(_case_of_obstacle(case, ref))
    return known[ref]


def ganger_why_command(ref: Ref) -> Command:
    return Command("ganger", "why", (f"{ref.kind.lower()}/{ref.name}",), ref.namespace, targets=(ref,))


def _case_of_obstacle(case: Case, ref: Ref) -> Case:
    other = case.for_other_job(ref)
    if _WITHIN_OBSTACLE not in other.common:
        other = replace(other, common={_WITHIN_OBSTACLE: True})
        other.cached_for_all_jobs(_new_obstacle_cache)[ref] = None
    return other.with_foreign_pods_queued()


def _new_obstacle_cache(_: Case) -> dict[Ref, Obstacle | None]:
    return {}


def _run_checks(case: Case) -> Obstacle | None:
    """Run the checks of all stages. The runner cannot do that here, since it imports the callers."""
    checks = [each for stage in Stage for each in checks_of(stage) if each.applies(case)]
    findings = [found for each in checks if not each.is_last_resort for found in each.run(case)]
    if not any(each.is_blocking for each in findings):
        findings = [found for each in checks if each.is_last_resort for found in each.run(case)]
    cause = next((each for each in sort_headline_first(findings) if each.is_blocking), None)
    return None if cause is None else Obstacle(case.ref, cause)
