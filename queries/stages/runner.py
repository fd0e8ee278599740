"""Runs the checks of all stages on a Case."""

from collections.abc import Iterator, Sequence

from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.headline import headline_first
from ganger.domain.kube.wording import plural
from ganger.live.advising.unread_kinds import how_to_get
from ganger.queries.stages.case import Case
from ganger.queries.stages.check import Check
from ganger.queries.stages.registry import checks_of
from ganger.queries.stages.started import has_started


def findings_of(case: Case) -> list[Finding]:
    """What all checks find, the headline first."""
    checks = {stage: [each for each in checks_of(stage) if each.applies(case)] for stage in _stages_of(case)}
    every = [check for some in checks.values() for check in some]
    found = [finding for check in every if not check.is_last_resort for finding in check.run(case)]
    for check in every:
        if check.is_last_resort and not any(finding.holds for finding in found):
            found += check.run(case)
    if not any(each.holds or each.not_judged for each in found) and not has_started(case, found):
        found.insert(0, _nothing_found(case))
    for stage, some in checks.items():
        found += _not_read(case, stage, some)
    return headline_first(found)


def _stages_of(case: Case) -> list[Stage]:
    """The stages that can hold the job. The checks of the others are not even imported."""
    state, job = case.state, case.job
    if state.observed is not None or state.read_objects:
        return list(Stage)
    can_hold = {
        Stage.CONTROLLER: bool(job.parts),
        Stage.QUEUE: any(group.foreign for group in job.groups),
        Stage.CREATION: bool(job.parts),
        Stage.STARTUP: any(pod.bound_to is not None for pod in job.pods),
    }
    return [stage for stage in Stage if can_hold.get(stage, True)]


def _nothing_found(case: Case) -> Finding:
    """For what has not started, although no check finds what holds it."""
    waiter = case.waiter
    stands = "it has no Pods" if waiter is None else waiter.logged.note
    return Finding(
        code=f"{Stage.SCHEDULING if case.job.pending else Stage.CONTROLLER}.nothingFound",
        status=Effect.UNKNOWN,
        summary=("ganger found no cause",),
        clauses=((stands,),),
    )


def _not_read(case: Case, stage: Stage, checks: Sequence[Check]) -> Iterator[Finding]:
    """One finding for all kinds that the checks of a stage lack."""
    unread = list(
        dict.fromkeys(kind.kind for each in checks for kind in each.reads if not case.has_read(kind))
    )
    if unread:
        kinds = ", ".join(plural(kind.name) for kind in unread)
        has_some = any(case.state.read_objects.get(kind.qualified) for kind in unread)
        yield Finding(
            code=f"{stage}.notRead",
            status=Effect.UNKNOWN,
            summary=(f"{kinds} were not {'all ' if has_some else ''}read",),
            clauses=((how_to_get(case.state, unread),),),
        )
