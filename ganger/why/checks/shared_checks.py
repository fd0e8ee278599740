"""Runs the checks of a stage for a job, or takes the findings that they had for an equal job."""

import re
from collections.abc import Iterable, Sequence
from typing import TypeAlias

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.phrase import Audience, joined
from ganger.domain.workloads.read_kinds.kueue import CLUSTER_QUEUE, KUEUE_WORKLOAD
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import first_equal, may_have_equals, pods_in_turn
from ganger.why.checks.check import Check
from ganger.why.checks.registry import checks_of

Results: TypeAlias = dict[Check, Sequence[Finding]]
"""The checks that apply to a job, in their order, with their findings. No last resort has run yet."""

_ForEquals: TypeAlias = dict[Check, Sequence[Finding] | None]
"""The checks that may matter for an equal job, with its findings; None for a check that it needs itself."""


def results_of(case: Case, stage: Stage) -> Results:
    if case.shared is None or _reads_own_objects(case, stage):
        return _run(case, _checks_for(case, stage))
    first = first_equal(case)
    kept = first.once(_nothing_kept)
    if first is case or stage not in kept:
        results = _run(case, _checks_for(case, stage))
        if first is case and case.once(may_have_equals):
            kept[stage] = _for_equals(case, stage, results)
        return results
    results = {}
    for check, found in kept[stage].items():
        if found is None:
            results |= _run(case, [check])
        else:
            results[check] = found and [_as_own(case, first, each) for each in found]
    return results


def _checks_for(case: Case, stage: Stage) -> Sequence[Check]:
    """The checks of Kueue find nothing without a ClusterQueue or a Workload."""
    read = case.state.read_objects
    return checks_of(stage, with_kueue=CLUSTER_QUEUE.name in read or KUEUE_WORKLOAD.name in read)


def _reads_own_objects(case: Case, stage: Stage) -> bool:
    """Whether `stage` reads the job itself, its Workload, or Events about Pods that were not created."""
    if stage is Stage.QUEUE:
        return not case.job.pods
    return stage is Stage.CONTROLLER or (stage is Stage.CREATION and case.job.wanted is None)


def _run(case: Case, checks: Iterable[Check]) -> Results:
    return {
        each: [] if each.is_last_resort else list(each.run(case)) for each in checks if each.applies(case)
    }


def _nothing_kept(_: Case) -> dict[Stage, _ForEquals]:
    return {}


def _for_equals(case: Case, stage: Stage, results: Results) -> _ForEquals:
    """Remedies are left out: they edit the objects of the first job, and no list of jobs shows them."""
    kept: _ForEquals = {}
    for check in _checks_for(case, stage):
        if check.only_waits and case.shared and case.shared.for_headlines and _blocks_all(kept):
            continue
        found = results.get(check, ())
        if check.tells_equal_jobs_apart or not all(_is_general(case, each) for each in found):
            kept[check] = None
        elif found or (check in results and (check.reads or check.is_last_resort)):
            kept[check] = [replace(each, remedies=()) for each in found]
    return kept


def _blocks_all(kept: _ForEquals) -> bool:
    return any(each.status is Effect.BLOCKS for found in kept.values() for each in found or ())


def _as_own(case: Case, first: Case, finding: Finding) -> Finding:
    """A `finding` of the equal job `first`, with the Pod names of `case`, and with what was said of it."""
    pairs = zip(first.once(pods_in_turn), case.once(pods_in_turn), strict=True)
    names: dict[object, str] = {theirs.name: own.name for theirs, own in pairs}
    clauses = tuple(tuple(names.get(part, part) for part in each) for each in finding.clauses)
    said = finding.said and case.unit and case.unit.reported.said
    return replace(finding, clauses=clauses, said=said)


def _is_general(case: Case, finding: Finding) -> bool:
    """Whether `_as_own` leaves no name of the job in it, and it quotes at most the refusal."""
    job, unit = case.job, case.unit
    if unit is None or finding.said not in (None, unit.reported.said):
        return False
    pods = {pod.name for pod in job.pods}
    clauses = (tuple(part for part in each if part not in pods) for each in finding.clauses)
    phrases = (finding.summary, *clauses, joined((each,) for each in finding.objects))
    words = set(re.findall(r"[\w-]+(?:\.[\w-]+)*", " ".join(map(Audience().text, phrases))))
    return words.isdisjoint((case.ref.name, *pods, *(each.name for each in job.groups)))
