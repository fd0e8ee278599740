"""The way from a Case to its findings: the checks, and then a table of steps.

A check sees no finding of another check. So whatever relates one finding to another is a step in `_STEPS`,
which takes the findings so far and returns new ones. No step tests a remedy or words an answer.

For a Job whose Pods a ResourceQuota refuses, the checks report the quota. That finding blocks, so the last
resort "its controller has not created its Pods" stays silent, and so does "ganger found no cause". Then the
doubt "LimitRanges were not read" is added, and the quota is sorted to the front.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.not_judged import QUOTA
from ganger.advising.unread_kinds import unread_kinds_hint
from ganger.advising.unread_objects import NO_PODS_MESSAGE, is_pod_list_trustworthy
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.wording import plural
from ganger.history.gaps import gaps_between
from ganger.interpreting.findings.codes import NOT_READ, Code, Trait
from ganger.interpreting.findings.finding import Effect, Finding, Stage, Topic
from ganger.interpreting.findings.headline import sort_headline_first
from ganger.interpreting.findings.shown import render_finding
from ganger.interpreting.workloads.read_kinds.kueue import MULTI_KUEUE
from ganger.interpreting.workloads.read_scope import (
    has_unreadable,
    is_listing_forbidden,
    may_be_excerpt,
    scope_of,
)
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import awaits_check_of
from ganger.why.case.succeeded_group import has_succeeded_earlier
from ganger.why.checks.binding.chosen_nodes import has_chosen_node, without_guesses_about_room
from ganger.why.checks.check import Check
from ganger.why.checks.doubtful_taints import may_lack_added_toleration, with_taints_in_doubt
from ganger.why.checks.forbidden_commands import without_forbidden_commands
from ganger.why.checks.outdated_pods import with_outdated_pods_remedy
from ganger.why.checks.queue.gang_queue_verdicts import passes_gang_queue_after_change
from ganger.why.checks.reported_cause import with_scheduler_message
from ganger.why.checks.sibling_waits import is_wait_for_sibling, with_sibling_waits_as_consequences
from ganger.why.checks.stage_checks import FindingsByCheck, run_stage_checks
from ganger.why.checks.started import has_started
from ganger.worker.cluster_view import ClusterView
lazy from ganger.why.checks.incomplete_input import without_unproven_absences
lazy from ganger.why.checks.queue.volcano import with_pods_hidden_by_volcano
lazy from ganger.why.checks.scheduling.autoscaler_outlook import with_autoscaler_in_mind


class _Run(NamedTuple):
    """A job, and what its checks have found."""

    case: Case
    checks: dict[Stage, FindingsByCheck]


class _Step(NamedTuple):
    """A rewriting of the findings, and why it is needed. After a step that `is_last`, no other step runs."""

    rewrite: Callable[[_Run, list[Finding]], list[Finding]]
    reason: str
    applies: Callable[[Case, Sequence[Finding]], bool] = lambda case, findings: True
    is_last: bool = False


def findings_of(case: Case, *, before: Stage | None = None) -> list[Finding]:
    """Run all checks, or those `before` a stage, and return their findings, the headline first."""
    if case.cached(has_succeeded_earlier):
        return []
    run = _Run(case, run_stage_checks(case, before))
    findings = [each for stage in run.checks.values() for of_check in stage.values() for each in of_check]
    for step in _STEPS:
        if step.applies(case, findings):
            findings = step.rewrite(run, findings)
            if step.is_last:
                break
    return findings


def _add_last_resort(run: _Run, findings: list[Finding]) -> list[Finding]:
    for check in chain.from_iterable(run.checks.values()):
        causes = (each for each in findings if each.is_blocking and not is_wait_for_sibling(run.case, each))
        if check.is_last_resort and not any(causes):
            findings = [*findings, *check.run(run.case)]
    return findings


def _heed_autoscaler(run: _Run, findings: list[Finding]) -> list[Finding]:
    case = run.case
    system = case.unit and case.unit.reported.gang_system
    if system and system.system == "Volcano" and (explained := with_pods_hidden_by_volcano(case, findings)):
        return list(explained)
    return list(with_autoscaler_in_mind(case, findings))


def _may_lack_objects(case: Case, findings: Sequence[Finding]) -> bool:
    """Return True if objects were unreadable, or if Pods are missing from a file that may omit them."""
    if case.forked_at is not None:
        return False
    codes = (Code.CONTROLLER_PODS_NOT_MADE, Code.SCHEDULING_MINIMUM)
    lacks_pods = any(each.code in codes for each in findings)
    scope = scope_of(case.state)
    return bool(scope.unreadable or (lacks_pods and (scope.pods_omitted_in or may_be_excerpt(case.state))))


def _doubt_absences(run: _Run, findings: list[Finding]) -> list[Finding]:
    return without_unproven_absences(run.case, findings)


def _is_scheduling_futile(_: Case, findings: Sequence[Finding]) -> bool:
    return any(each.has(Trait.MAKES_NODES_USELESS) and each.status is Effect.BLOCKS for each in findings)


def _drop_scheduling_findings(_: _Run, findings: list[Finding]) -> list[Finding]:
    return [each for each in findings if each.stage is not Stage.SCHEDULING]


def _depends_on_unread_pods(case: Case, findings: Sequence[Finding]) -> bool:
    """Return True if no Pod was read, and only their absence suggests that the job has not started."""
    if case.forked_at is not None:
        return False
    if _precedes_first_list_of_pods(case):
        return all(_is_about_missing_pods(each) for each in findings if each.is_blocking)
    if is_pod_list_trustworthy(case.cluster, case.state):
        return False
    if has_unreadable(case.state, POD.name, case.ref.namespace):
        return False  # `without_unproven_absences` decides
    is_certain = any(
        each.is_blocking and (each.said or not _is_about_missing_pods(each)) for each in findings
    )
    is_elsewhere = any(each.has(Trait.RUNS_ELSEWHERE) for each in findings)
    return not (is_certain or is_elsewhere or has_started(case, findings))


def _precedes_first_list_of_pods(case: Case) -> bool:
    """Return True at a moment when a new recorder had read other kinds, but no Pod yet."""
    if case.state.observed is None or case.state.pods:
        return False
    gaps = (each.gap for each in gaps_between(case.cluster.log, case.state.at, case.state.at))
    return any(gap.cause == "listing" and POD.plural in gap.kinds for gap in gaps)


def _lead_with_unread_pods(run: _Run, findings: list[Finding]) -> list[Finding]:
    """Keep only the doubts of the controller, and what would block the job's Pods if they are missing."""
    doubts = (each for each in findings if (each.stage, each.status) == (Stage.CONTROLLER, Effect.UNKNOWN))
    ahead = [replace(each, status=Effect.WOULD_BLOCK) for each in findings if _would_block_future_pods(each)]
    return [*doubts, _pods_not_read_finding(run.case), *sort_headline_first(_add_unread_kinds(run, ahead))]


def _pods_not_read_finding(case: Case) -> Finding:
    if _precedes_first_list_of_pods(case):
        clauses = ["the recorder had not read the Pods yet"]
    elif is_listing_forbidden(case.state, POD):
        clauses = [NO_PODS_MESSAGE]
    else:
        clauses = [
            NO_PODS_MESSAGE,
            "save the Pods with `kubectl get pods -A -o yaml`, and pass that file too",
        ]
    return Finding(
        code=Code.CONTROLLER_PODS_NOT_READ,
        status=Effect.UNKNOWN,
        topic=Topic.PODS_NOT_READ,
        summary=("ganger cannot tell whether it has Pods",),
        clauses=tuple((each,) for each in clauses),
    )


def _is_about_missing_pods(finding: Finding) -> bool:
    return (
        finding.stage in (Stage.CREATION, Stage.SCHEDULING) or finding.code == Code.CONTROLLER_PODS_NOT_MADE
    )


def _would_block_future_pods(finding: Finding) -> bool:
    return finding.status is Effect.WOULD_BLOCK or (finding.needs_change and finding.stage is Stage.CREATION)


def _is_wait_unexplained(case: Case, findings: Sequence[Finding]) -> bool:
    is_explained = any(
        each.is_blocking or each.not_judged or each.doubts_start or each.code == Code.SCHEDULING_NODE_COMING
        for each in findings
    )
    return not is_explained and not has_started(case, findings)


def _no_cause_finding(case: Case) -> Finding:
    """Return the finding for a job that has not started, although no check finds a blocking cause."""
    unit = case.unit
    stands = "it has no Pods" if unit is None else unit.logged_analysis.note
    return Finding(
        code=f"{Stage.SCHEDULING if case.job.pending else Stage.CONTROLLER}.nothingFound",
        status=Effect.UNKNOWN,
        topic=Topic.NO_CAUSE,
        summary=("ganger found no cause",),
        clauses=((stands,),),
    )


def _add_unread_kinds(run: _Run, findings: list[Finding]) -> list[Finding]:
    unread = (_unread_kinds_findings(run.case, stage, checks) for stage, checks in run.checks.items())
    return [*findings, *chain.from_iterable(unread)]


def _unread_kinds_findings(case: Case, stage: Stage, checks: Iterable[Check]) -> Iterator[Finding]:
    """Yield one finding for all kinds that the checks of a stage need, but that were not read."""
    unread = list(
        dict.fromkeys(kind.kind for each in checks for kind in each.reads if not case.has_read_kind(kind))
    )
    if unread:
        *others, last = (plural(kind.name) for kind in unread)
        kinds = f"{', '.join(others)} and {last}" if others else last
        has_some = any(case.state.read_objects.get(kind.qualified_name) for kind in unread)
        yield Finding(
            code=stage + NOT_READ,
            status=Effect.UNKNOWN,
            summary=(f"{kinds} were not {'all ' if has_some else ''}read",),
            clauses=((unread_kinds_hint(case.state, unread),),),
            unread_kinds=tuple(kind.name for kind in unread),
        )


def _may_run_already(case: Case, findings: Sequence[Finding]) -> bool:
    return not (case.job.pending or any(each.is_blocking for each in findings))


def _without_overlap_advice(finding: Finding) -> Finding:
    """Drop the remedies for runs that wait for the active run, if a finding says what blocks that run."""
    do_runs_wait = finding.code == Code.CONTROLLER_MISSED_RUNS and finding.status is Effect.WAITS
    return replace(finding, remedies=()) if do_runs_wait and finding.results_from else finding


_STEPS: Final = (
    _Step(_add_last_resort, "A vague cause is better than none, but hides behind any blocking cause."),
    _Step(
        _drop_scheduling_findings,
        "Pods that would do no work on a node, as after their leader's end, do not lack a node.",
        _is_scheduling_futile,
    ),
    _Step(
        _drop_scheduling_findings,
        "A job that MultiKueue will send to another cluster needs no node of this one.",
        lambda case, _: awaits_check_of(case, MULTI_KUEUE),
    ),
    _Step(
        lambda run, findings: without_guesses_about_room(run.case, findings),
        "A scheduler that has chosen a node has found room.",
        has_chosen_node,
    ),
    _Step(
        _heed_autoscaler,
        "A lack of nodes means something else if an autoscaler adds nodes, or refuses to.",
        lambda case, _: case.state.observed is not None,
    ),
    _Step(
        lambda run, findings: with_taints_in_doubt(run.case, findings, findings_of),
        "The API server may add the toleration for a GPU's taint to Pods that do not exist yet.",
        may_lack_added_toleration,
    ),
    _Step(
        lambda run, findings: list(with_outdated_pods_remedy(run.case, findings)),
        "If the template was corrected already, the cure is to replace the Pods.",
    ),
    _Step(
        lambda run, findings: without_forbidden_commands(run.case.state, findings),
        "A command that the reader may not run is no advice.",
    ),
    _Step(
        _lead_with_unread_pods,
        "If no Pod was read, missing Pods prove nothing.",
        _depends_on_unread_pods,
        is_last=True,
    ),
    _Step(
        _doubt_absences, "An object that the source may omit is not known to be absent.", _may_lack_objects
    ),
    _Step(
        lambda run, findings: [_no_cause_finding(run.case), *findings],
        "A job that has not started never gets an all-clear.",
        _is_wait_unexplained,
    ),
    _Step(
        lambda _, findings: [each for each in findings if each.not_judged != (QUOTA,)],
        "The check of the queue has settled the quota, which the check of the nodes must leave open.",
        lambda case, _: passes_gang_queue_after_change(case),
    ),
    _Step(
        lambda run, findings: with_sibling_waits_as_consequences(run.case, findings),
        "Pods that have nodes may only wait for a Pod that has none.",
    ),
    _Step(_add_unread_kinds, "A check that lacked its objects has not passed."),
    _Step(lambda _, findings: sort_headline_first(findings), "The first finding is the headline."),
    _Step(
        lambda _, findings: list(map(_without_overlap_advice, findings)),
        "Missed runs end with the cause that blocks the active run. Overlapping runs would be blocked, too.",
    ),
    _Step(
        lambda _, findings: sorted(findings, key=lambda each: each.topic is not Topic.PODS_NOT_READ),
        "Whether the job runs already matters more than what would block it.",
        _may_run_already,
    ),
    _Step(
        lambda run, findings: with_scheduler_message(run.case, findings),
        "A scheduler that ganger does not model knows the cause better than a guess.",
    ),
)


def headline_text_for(cluster: ClusterView, subject: str, now: int) -> str:
    """Return the main reason why a Pod or group is blocked, as text; empty if nothing blocks it.

    The text names no object of another namespace, since tenants can read it. No State is copied and no remedy
    is searched for. Call this only from the thread that writes to `cluster`.
    """
    ref = Ref.parse(subject)
    headline = next(
        (each for each in findings_of(Case(cluster, cluster.state, now, ref)) if each.is_blocking), None
    )
    if headline is None:
        return ""
    return render_finding(headline, Audience.for_tenant(ref.namespace)).text
