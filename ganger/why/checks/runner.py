"""Runs the checks of all stages on a Case. Equal jobs share their findings."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import TypeAlias

from msgspec.structs import replace

from ganger.advising.not_judged import QUOTA
from ganger.advising.unread_kinds import how_to_get
from ganger.advising.unread_objects import NO_PODS, has_read_pods
from ganger.domain.findings.codes import NOT_READ, Code
from ganger.domain.findings.finding import Effect, Finding, Stage, Topic
from ganger.domain.findings.headline import headline_first
from ganger.domain.findings.phrase import Audience, Ref, joined
from ganger.domain.findings.shown import shown_finding
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import plural
from ganger.domain.workloads.read_kinds.kueue import CLUSTER_QUEUE, KUEUE_WORKLOAD
from ganger.domain.workloads.read_scope import is_forbidden
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import first_equal, may_have_equals, pods_in_turn
from ganger.why.checks.check import Check
from ganger.why.checks.forbidden_commands import without_forbidden_commands
from ganger.why.checks.outdated_pods import with_outdated_pods
from ganger.why.checks.queue.by_objects import passes_gang_queue
from ganger.why.checks.registry import checks_of
from ganger.why.checks.started import has_started
from ganger.worker.cluster import Cluster

Results: TypeAlias = dict[Check, Sequence[Finding]]
"""The checks that apply to a job, in their order, with their findings. No last resort has run yet."""
_ForEquals: TypeAlias = dict[Check, Sequence[Finding] | None]
"""The checks that may matter for an equal job, with its findings; None for a check that it needs itself."""


def findings_of(case: Case) -> list[Finding]:
    """What all checks find, the headline first."""
    checks = {stage: _results_of(case, stage) for stage in _stages_of(case)}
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


# Runs the checks of a stage for a job, or takes the findings that they had for an equal job.


def _results_of(case: Case, stage: Stage) -> Results:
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


def because(cluster: Cluster, subject: str, now: int) -> str:
    """The headline about the Pod or group `subject`; empty if nothing blocks it.

    Whoever can read its namespace reads this, so it names no object of another one. It copies no State and
    searches for no remedy. Only for the thread that writes to `cluster`.
    """
    ref = Ref.of(subject)
    headline = next(
        (each for each in findings_of(Case(cluster, cluster.state, now, ref)) if each.is_blocking), None
    )
    if headline is None:
        return ""
    return shown_finding(headline, Audience.tenant(ref.namespace)).text
