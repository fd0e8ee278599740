"""Applies the outlook to the findings: a job that waits gets its turn, and a stuck job its lasting cause."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, RESOURCE_CLAIM
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.objects import PREEMPT_LOWER
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Outlook, Stage
from ganger.interpreting.findings.quota_shortage import QuotaShortage
from ganger.interpreting.findings.repeats import with_repeats
from ganger.interpreting.findings.shortage import OBSTACLE_CODES, Horizon, NodeShortage
from ganger.why.answer.shown_stops import was_interrupted
from ganger.why.answer.turn import IS_WAITING, with_turn
from ganger.why.case.case import Case
from ganger.why.checks.awaited.ending_jobs import jobs_of_owning_pods
from ganger.why.checks.shortage.demand import demand_of_whole_job
from ganger.why.checks.shortage.holders import Occupants, with_quota_holders_sorted
from ganger.why.checks.shortage.record import (
    depends_on_later_room,
    exceeds_empty_nodes,
    find_kueue_domain_shortage,
    find_shortage,
    with_holders,
)
from ganger.why.outlook.competing_jobs import job_of_queried_object
from ganger.why.outlook.later_copies import jobs_required_by_affinity
from ganger.why.outlook.prospect import Prospect, findings_left_for_job_alone, prospect_of
from ganger.why.remedies.judging import case_after_other_jobs
lazy from ganger.why.checks.scheduling.deadlock import NodeDeadlockCheck
lazy from ganger.why.outlook.endless_in_the_way import endless_jobs_in_the_way

_IF_TOGETHER: Final = "if its Pods need each other, "
_OUTLASTS_RUNNING_JOBS: Final[Phrase] = ("this will not change when the running jobs finish",)


def with_outlook(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings` in their order, with the holders, the job's standing and the remedy to wait."""
    if not findings:
        return []
    prospect = prospect_of(case, findings)
    findings = with_holders_of_shortages(case, findings)
    main, *others = findings
    if not (prospect.is_tested and main.is_blocking):
        return [main, *others]
    if _is_detailed(case):
        main = replace(main, clauses=(*main.clauses, *_remarks_on_outlook(case, findings, prospect)))
    if prospect.outlook is Outlook.WAITING:
        main, *others = with_repeats([_with_standing(case, main), *_ending_with_wait(main, others)])
    elif prospect.outlook is Outlook.UNKNOWN:
        state = "is not running" if case.stops.stops or was_interrupted(case) else "has not started"
        main = replace(main, standing=f"{state} (ganger cannot tell whether waiting helps)")
    return [each.without_wait_remedy() if prospect.needs_repair else each for each in (main, *others)]


def _ending_with_wait(main: Finding, others: Sequence[Finding]) -> Sequence[Finding]:
    """Declare that a lack of nodes ends with a lack of quota, if the jobs that free the quota free both.

    The tested wait starts the job. If the quota needs each job of that wait, or the job preempts
    after it, no second wait follows.
    """
    wait = next((each for each in main.remedies if each.kind == Fix.WAIT_FOR_JOBS and each.proved), None)
    if wait is None or not wait.subjects or not isinstance(main.shortage, QuotaShortage):
        return others
    if not (wait.evicts or main.shortage.rows[0].needs_end_of_all(list(map(Ref.parse, wait.subjects)))):
        return others
    return [
        replace(each, ends_with=(*each.ends_with, main.stage)) if _lacks_nodes_today(each) else each
        for each in others
    ]


def _lacks_nodes_today(finding: Finding) -> bool:
    return isinstance(finding.shortage, NodeShortage) and finding.shortage.horizon is Horizon.NOW


def with_holders_of_shortages(case: Case, findings: Sequence[Finding]) -> Sequence[Finding]:
    """Return `findings` with the exact figures of each shortage, and with the jobs that use the capacity."""
    if not any(each.shortage for each in findings):
        return findings
    if not _is_detailed(case):
        return [_with_daemons_counted(case, findings[0]), *findings[1:]]
    occupants = _occupants(case, findings, prospect_of(case, findings))
    return [with_holders(case, each, occupants) for each in findings]


def with_figures_of_headlines(case: Case, findings: Sequence[Finding]) -> Sequence[Finding]:
    """Return `findings` with the summaries of `with_holders_of_shortages`, but perhaps without holders.

    Only the copy without running jobs tells the holders of nodes, and most summaries do not need it.
    """
    shortages = [each.shortage for each in findings if isinstance(each.shortage, NodeShortage)]
    if not _is_detailed(case) or any(depends_on_later_room(case, each) for each in shortages):
        return with_holders_of_shortages(case, findings)
    occupants = Occupants(case, names_holders=False)
    return [with_holders(case, each, occupants) for each in findings]


def lasting_cause_first(case: Case, findings: Sequence[Finding], prospect: Prospect) -> list[Finding]:
    """Return the findings to show. A job that cannot start gets its lasting cause instead of today's."""
    if prospect.is_behind_doubt and prospect.outlook is Outlook.STUCK:
        findings = _with_later_cause_first(findings, prospect)
    if not (prospect.is_tested and prospect.outlook is Outlook.STUCK and findings[0].is_blocking):
        return list(findings)
    if prospect.remains is None:
        main, stuck_ahead = findings[0], ("a job ahead of it cannot start",)
        kept = () if main.shortage else (main.summary,)
        return [replace(main, summary=stuck_ahead, members=()).with_first_clauses(kept), *findings[1:]]
    if findings[0].code == Code.SCHEDULING_HELD_BY_TERMINATING:
        return list(findings)  # those Pods are still on the copy, where their check does not run
    endless = endless_jobs_in_the_way(case, findings)
    counterpart = prospect.counterpart_in(findings)
    lasting = counterpart or replace(prospect.remains, remedies=(), said=None, agrees=None, compare=None)
    if isinstance(prospect.remains.shortage, QuotaShortage):
        lasting = lasting.with_shortage(_with_services_apart(case, prospect.remains.shortage))
    elif prospect.remains.shortage is not None:
        lasting = lasting.with_shortage(_lasting_shortage(case, findings, prospect.remains.shortage))
        if {lasting.code, prospect.remains.code} <= OBSTACLE_CODES:
            lasting = replace(lasting, code=prospect.remains.code)
    elif lasting.code == Code.QUEUE_TOPOLOGY and lasting.shortage is not None:
        lasting = _with_lasting_domain(case, findings, lasting)
    elif counterpart is None or _has_other_facts_later(counterpart, prospect.remains):
        later = prospect.remains
        clauses = later.clauses if endless else (*later.clauses, _OUTLASTS_RUNNING_JOBS)
        lasting = replace(lasting, summary=later.summary, clauses=clauses, objects=later.objects)
    lasting = lasting.with_endless_jobs(endless)

    def passes(finding: Finding) -> bool:
        is_other_cause = finding.code in prospect.lasting_codes and finding.code != lasting.code
        return finding.is_contention and finding.is_blocking and not is_other_cause

    def as_other(finding: Finding) -> Finding:
        old_code = counterpart and counterpart.code
        causes = (lasting.code if code == old_code else code for code in finding.results_from)
        return replace(finding, is_detail=passes(finding), results_from=tuple(causes))

    others = (as_other(each) for each in findings if each is not counterpart)
    return [replace(lasting, status=Effect.BLOCKS, ends_with=(), repeats=()), *others]


def _with_later_cause_first(findings: Sequence[Finding], prospect: Prospect) -> Sequence[Finding]:
    """Put the certain cause of a later stage before the doubt about an earlier stage."""
    cause = prospect.counterpart_in(findings)
    if cause is None:
        return findings
    return [replace(cause, status=Effect.BLOCKS), *(each for each in findings if each is not cause)]


def _has_other_facts_later(today: Finding, later: Finding) -> bool:
    """Whether today's words about volumes or devices are about Pods that will end."""
    is_of_claims = any(
        each.kind in (PERSISTENT_VOLUME_CLAIM.name, RESOURCE_CLAIM.name) for each in later.objects
    )
    is_of_claims = is_of_claims or later.has(Trait.OF_CLAIMS)
    return is_of_claims and later.is_contention and not set(later.facts) <= set(today.facts)


def _is_detailed(case: Case) -> bool:
    return case.level > 0 and case.shared is None


def _occupants(case: Case, findings: Sequence[Finding], prospect: Prospect) -> Occupants:
    later = case_after_other_jobs(case, findings).state if prospect.is_tested else None
    waits = (each for each in findings[0].remedies if each.kind == Fix.WAIT_FOR_JOBS)
    return Occupants(case, later, [Ref.parse(job) for wait in waits for job in wait.subjects])


def _lasting_shortage(case: Case, findings: Sequence[Finding], on_copy: NodeShortage) -> NodeShortage:
    """Return the shortage that was found on the copy without running jobs, as it is seen from today."""

    def count_on_copy() -> NodeShortage | None:
        later = case_after_other_jobs(case, findings)
        occupants = Occupants(case, later.state, names_holders=_is_detailed(case))
        return find_shortage(later, (Horizon.IF_EMPTY, Horizon.AT_BEST), occupants)

    if _needs_recount(case, on_copy) and (shortage := _recount(case, on_copy, count_on_copy)):
        return shortage
    if on_copy.horizon is Horizon.IF_EMPTY:
        return on_copy
    rows = (replace(row, room={Horizon.AT_BEST: row.room[Horizon.NOW]}) for row in on_copy.rows)
    return replace(on_copy, horizon=Horizon.AT_BEST, rows=tuple(rows))


def _needs_recount(case: Case, rough: NodeShortage) -> bool:
    """Whether the shown figures can change: a check counts DaemonSets as services, and domains can tie."""
    if case.shared is not None and case.shared.for_headlines:
        return False
    return _is_detailed(case) or bool(rough.topology or case.daemon_pods)


def _with_daemons_counted(case: Case, finding: Finding) -> Finding:
    """Return a lack of room on empty nodes with the figures of the detailed answer."""
    rough = finding.shortage
    if not isinstance(rough, NodeShortage) or rough.horizon is not Horizon.IF_EMPTY:
        return finding
    if not (finding.stage is Stage.SCHEDULING and _needs_recount(case, rough)):
        return finding
    exact = _recount(case, rough, lambda: find_shortage(case, [Horizon.IF_EMPTY], Occupants(case)))
    return finding if exact is None else finding.with_shortage(exact)


def _recount(case: Case, rough: object, count: Callable[[], NodeShortage | None]) -> NodeShortage | None:
    """Return `count()`, once for all equal jobs of a list, which share `rough`."""
    if case.shared is None:
        return count()
    # The entry keeps `rough` alive, so that no other object gets its id.
    _, exact = case.cached_for_all_jobs(lambda _: (rough, count()), (_recount, id(rough)))
    return exact


def _with_services_apart(case: Case, shortage: QuotaShortage) -> QuotaShortage:
    return with_quota_holders_sorted(shortage, Occupants(case)) if _is_detailed(case) else shortage


def _with_lasting_domain(case: Case, findings: Sequence[Finding], today: Finding) -> Finding:
    """Return Kueue's lack of a topology domain with the figures that hold after running jobs have ended."""

    def count_on_copy() -> NodeShortage | None:
        later = case_after_other_jobs(case, findings)
        occupants = Occupants(case, later.state, names_holders=_is_detailed(case))
        return find_kueue_domain_shortage(later, Horizon.AT_BEST, occupants)

    shortage = _recount(case, today.shortage, count_on_copy)
    return today if shortage is None else today.with_shortage(shortage)


def _with_standing(case: Case, main: Finding) -> Finding:
    if not _is_detailed(case):
        return replace(main, standing=IS_WAITING)
    waits_for_own_pods = any(each.kind == Fix.WAIT for each in main.remedies)
    is_unreported_plain_job = main.said is None and case.job.pods_need_each_other is None
    if main.code == Code.SCHEDULING_NO_SCALE_UP and (waits_for_own_pods or is_unreported_plain_job):
        return main
    return with_turn(case, main)


def _remarks_on_outlook(case: Case, findings: Sequence[Finding], prospect: Prospect) -> Iterator[Phrase]:
    if _forgoes_preemption(case, findings[0]):
        yield ("it cannot preempt jobs of lower priority, because its preemptionPolicy is Never",)
    if prospect.outlook is Outlook.WAITING:
        yield from _caveat_for_plain_job(case, findings)
        return
    for job in case.cached(jobs_of_owning_pods):
        if job != job_of_queried_object(case):
            yield (job, " owns it, so waiting for that job to finish does not help")
    if required := jobs_required_by_affinity(case):
        yield ("its pod affinity needs ", *join_first_few((job,) for job in required))
    doubt = (prospect.remains or prospect.doubt) if prospect.outlook is Outlook.UNKNOWN else None
    if doubt is not None and all(each.code != doubt.code for each in findings):
        yield ("when the running jobs have finished, ", *doubt.summary)
        yield from doubt.details[:1]


def _forgoes_preemption(case: Case, main: Finding) -> bool:
    """Return True if a holder has a lower priority, but the job's Pods never preempt."""
    if main.stage is not Stage.SCHEDULING or not isinstance(main.shortage, NodeShortage):
        return False
    if not case.job.pending:
        return False
    own = case.job.pending[0].spec
    jobs = (holder.job for row in main.shortage.rows for holder in row.holders if holder.job)
    pods = (pod for job in jobs for pod in case.for_other_job(job).job.bound)
    return own.preemption_policy != PREEMPT_LOWER and any(pod.spec.priority < own.priority for pod in pods)


def _caveat_for_plain_job(case: Case, findings: Sequence[Finding]) -> Iterator[Phrase]:
    """Yield what holds for a plain Job if its Pods need each other, which ganger cannot know."""
    job = case.job
    number = job.needed or len(job.bound) + len(job.pending)
    if job.pods_need_each_other is not None or number < 2:
        return
    if deadlock := next(NodeDeadlockCheck().run(case, if_needing_each_other=True), None):
        yield (_IF_TOGETHER, *deadlock.summary)
    elif _never_fits_at_once(case, findings):
        yield (_IF_TOGETHER, f"it cannot start, because all {number} will never fit at once")
    elif findings[0].stage is not Stage.QUEUE:
        yield (_IF_TOGETHER, f"all {number} must fit at once")


def _never_fits_at_once(case: Case, findings: Sequence[Finding]) -> bool:
    may_get_nodes = any(each.code == Code.SCHEDULING_NODE_COMING for each in findings)
    is_countable = not (may_get_nodes or case.state.has_claims(case.job.pending))
    if is_countable and exceeds_empty_nodes(case.state, [demand_of_whole_job(case)]):
        return True
    left = findings_left_for_job_alone(case_after_other_jobs(case, findings), ())
    return any(each.needs_change for each in left)
