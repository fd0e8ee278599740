"""Leaves out each part of a remedy without which its test gives the same result.

A check sizes its remedy by its own stage, and for today. So it can ask for something that does not bring the
start any nearer. The searches at the scheduling stage apply the same rule by themselves, in `Prover`.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache

from msgspec.structs import replace

from ganger.counterfactuals.search_budget import BudgetExhausted
from ganger.counterfactuals.search_context import combine_remedies
from ganger.counterfactuals.trials import needed_parts, smallest_sufficient_number
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.why.case.case import Case
lazy from ganger.why.case.job_edits import fewer_pods_remedy

type Verify = Callable[[Remedy], Remedy]
"""Returns a remedy with the result of its test. Raises `BudgetExhausted`."""


def without_needless_parts(
    case: Case, findings: Sequence[Finding], proposed: Sequence[Remedy], verify: Verify
) -> list[Finding]:
    """Return `findings` with their `proposed` remedies reduced. What then repeats a remedy is dropped."""
    offered = [each for finding in findings for each in finding.remedies]
    reduced = []
    for finding in findings:
        remedies = []
        for remedy in finding.remedies:
            least = _reduce(case, remedy, verify) if remedy in proposed else remedy
            if least is remedy or not any(_repeats(least, each) for each in offered):
                remedies.append(least)
                offered.append(least)
        reduced.append(replace(finding, remedies=tuple(remedies)))
    return reduced


def _reduce(case: Case, remedy: Remedy, verify: Verify) -> Remedy:
    if not (remedy.proved or remedy.then_waits):
        return remedy
    if remedy.parts:
        return _with_fewest_changes(remedy, verify)
    # A size with which the job starts now is already the most that its check allows.
    if remedy.kind is Fix.LOWER_MINIMUM and remedy.then_waits:
        with suppress(BudgetExhausted):  # then the smaller job, which is tested, stands
            return _with_most_pods(case, remedy, verify)
    return remedy


def _with_fewest_changes(remedy: Remedy, verify: Verify) -> Remedy:
    if not all(part.edits for part in remedy.parts):
        return remedy  # no test shows what such a part is good for

    @cache
    def tested_with(targets: tuple[tuple[str, ...], ...]) -> Remedy:
        parts = [part for part in remedy.parts if _target_of(part) in targets]
        commands = tuple(command for part in parts for command in part.commands)
        return verify(replace(combine_remedies(*parts), commands=commands))

    every = tuple(dict.fromkeys(map(_target_of, remedy.parts)))
    needed = needed_parts(every, lambda targets: _is_as_good(tested_with(targets), remedy))
    return remedy if needed == every else tested_with(needed)


def _target_of(part: Remedy) -> tuple[str, ...]:
    """Return what `part` changes. All nodes count as one, so that none is uncordoned without its repair."""
    return ("Node",) if any(each.startswith("Node/") for each in part.subjects) else part.subjects


def _with_most_pods(case: Case, remedy: Remedy, verify: Verify) -> Remedy:
    @cache
    def as_good_without(pods: int) -> Remedy | None:
        if (larger := fewer_pods_remedy(case, by=pods)) is None:
            return None
        tested = verify(larger)
        return tested if _is_as_good(tested, remedy) else None

    given_up = int(remedy.before or 0) - int(remedy.after or 0)
    fewest = smallest_sufficient_number(given_up - 1, lambda pods: as_good_without(pods) is not None)
    if fewest is None:
        return remedy
    return as_good_without(fewest) or remedy


def _is_as_good(remedy: Remedy, other: Remedy) -> bool:
    helps_as_much = remedy.proved or (remedy.then_waits and other.then_waits)
    return helps_as_much and set(remedy.evicts) <= set(other.evicts)


def _repeats(remedy: Remedy, other: Remedy) -> bool:
    is_same_change = (remedy.kind, remedy.subjects, remedy.after) == (other.kind, other.subjects, other.after)
    return is_same_change and _is_as_good(other, remedy)
