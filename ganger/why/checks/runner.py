"""Runs the checks of all stages on a Case."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from msgspec.structs import replace

from ganger.advising.not_judged import QUOTA
from ganger.advising.unread_kinds import how_to_get
from ganger.advising.unread_objects import NO_PODS, has_read_pods
from ganger.domain.findings.codes import NOT_READ, Code
from ganger.domain.findings.finding import Effect, Finding, Stage, Topic
from ganger.domain.findings.headline import headline_first
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import plural
from ganger.domain.workloads.read_scope import is_forbidden
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.forbidden_commands import without_forbidden_commands
from ganger.why.checks.outdated_pods import with_outdated_pods
from ganger.why.checks.queue.by_objects import passes_gang_queue
from ganger.why.checks.shared_checks import results_of
from ganger.why.checks.started import has_started


def findings_of(case: Case) -> list[Finding]:
    """What all checks find, the headline first."""
    checks = {stage: results_of(case, stage) for stage in _stages_of(case)}
    found = [finding for some in checks.values() for of_check in some.values() for finding in of_check]
    for check in chain.from_iterable(checks.values()):
        if check.is_last_resort and not any(finding.is_blocking for finding in found):
            found += check.run(case)
    found = without_forbidden_commands(
        case.state, with_outdated_pods(case, _without_useless_placement(found))
    )
    unread = [finding for stage, some in checks.items() for finding in _not_read(case, stage, some)]
    if _depends_on_unread_pods(case, found):
        ahead = (replace(each, status=Effect.WOULD_BLOCK) for each in found if _is_ahead(each))
        doubts = (each for each in found if (each.stage, each.status) == (Stage.CONTROLLER, Effect.UNKNOWN))
        return [*doubts, _pods_not_read(case), *headline_first([*ahead, *unread])]
    is_told = any(each.is_blocking or each.not_judged or each.doubts_start for each in found)
    if not is_told and not has_started(case, found):
        found.insert(0, _nothing_found(case))
    if passes_gang_queue(case):  # the check of the queue has settled what that of the nodes must leave open
        found = [each for each in found if each.not_judged != (QUOTA,)]
    return headline_first([*found, *unread])


def _without_useless_placement(found: Sequence[Finding]) -> Sequence[Finding]:
    """A worker whose leader has ended for good needs no node. So no room is searched or advised for it."""
    if any((each.code, each.status) == (Code.STARTUP_LEADER_ENDED, Effect.BLOCKS) for each in found):
        return [each for each in found if each.stage is not Stage.SCHEDULING]
    return found


def _depends_on_unread_pods(case: Case, found: Sequence[Finding]) -> bool:
    """Whether no Pod was read, and only their absence would say that the job has not started."""
    if case.forked_at is not None or has_read_pods(case.cluster, case.state):
        return False
    is_certain = any(each.is_blocking and (each.said or not _is_about_absence(each)) for each in found)
    is_elsewhere = any(
        each.code in (Code.CONTROLLER_MANAGED_ELSEWHERE, Code.QUEUE_SENT_ELSEWHERE) for each in found
    )
    return not (is_certain or is_elsewhere or has_started(case, found))


def _pods_not_read(case: Case) -> Finding:
    save = "save them with `kubectl get pods -A -o yaml`, and give that file, too"
    return Finding(
        code=Code.CONTROLLER_PODS_NOT_READ,
        status=Effect.UNKNOWN,
        topic=Topic.PODS_NOT_READ,
        summary=("cannot tell whether it has Pods",),
        clauses=((NO_PODS,),) if is_forbidden(case.state, POD) else ((NO_PODS,), (save,)),
    )


def _is_about_absence(finding: Finding) -> bool:
    return (
        finding.stage in (Stage.CREATION, Stage.SCHEDULING) or finding.code == Code.CONTROLLER_PODS_NOT_MADE
    )


def _is_ahead(finding: Finding) -> bool:
    """Whether it would stop Pods that are still to be made."""
    return finding.status is Effect.WOULD_BLOCK or (finding.needs_change and finding.stage is Stage.CREATION)


def _stages_of(case: Case) -> list[Stage]:
    """The stages that can block the job. The checks of other stages are not even imported."""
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
    """For a job that has not started, although no check finds a blocking cause."""
    unit = case.unit
    stands = "it has no Pods" if unit is None else unit.logged.note
    return Finding(
        code=f"{Stage.SCHEDULING if case.job.pending else Stage.CONTROLLER}.nothingFound",
        status=Effect.UNKNOWN,
        topic=Topic.NO_CAUSE,
        summary=("ganger found no cause",),
        clauses=((stands,),),
    )


def _not_read(case: Case, stage: Stage, checks: Iterable[Check]) -> Iterator[Finding]:
    """One finding for all kinds that the checks of a stage lack."""
    unread = list(
        dict.fromkeys(kind.kind for each in checks for kind in each.reads if not case.has_read(kind))
    )
    if unread:
        kinds = ", ".join(plural(kind.name) for kind in unread)
        has_some = any(case.state.read_objects.get(kind.qualified) for kind in unread)
        yield Finding(
            code=stage + NOT_READ,
            status=Effect.UNKNOWN,
            summary=(f"{kinds} were not {'all ' if has_some else ''}read",),
            clauses=((how_to_get(case.state, unread),),),
        )
