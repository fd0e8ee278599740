"""The turn of a job that only has to wait: the jobs ahead, those that overtook it, and the advice to wait."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.kube.wording import by_count, count_noun, ordinal
from ganger.history.attempts import count_failed_attempts
from ganger.history.preemptors import preemptors_in
from ganger.history.wait import WaitSummary, summarize_wait
from ganger.interpreting.findings.finding import Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.text.ages import format_duration, format_duration_ceil
from ganger.why.case.case import Case
from ganger.why.case.due_releases import pods_to_be_released
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.awaited.ending_jobs import latest_end_of, pod_will_end
from ganger.why.outlook.competing_jobs import CompetingJobs, competing_jobs_for, scarcest_resource
from ganger.why.outlook.stalled_in_the_way import jobs_that_never_start
lazy from ganger.why.case.kueue.queued_workload import QueuedWorkload
lazy from ganger.why.case.kueue.quota_ledger import QuotaLedger
lazy from ganger.why.checks.queue.kueue.remedies import queue_policy_remedy

IS_WAITING: Final = "is waiting"

_MAX_EVENTS_OF_WAIT: Final = 10_000
"""The newest events of a wait in Kueue, in which overtakers are looked for."""


def with_turn(case: Case, main: Finding) -> Finding:
    """Return `main` with the job's standing among the other waiting jobs, and with the remedy to wait.

    A job is ahead if it is tried earlier and would take the room, or if a strict order puts it first.
    """
    competitors = competing_jobs_for(case, main) or CompetingJobs()
    queued = queued_workload(case) if main.stage is Stage.QUEUE else None
    queue = None if queued is None else queued.queue
    is_strict = queue is not None and queue.queueing_strategy == "StrictFIFO"
    others = [each for each in main.remedies if each.kind != Fix.WAIT_FOR_JOBS]
    waits = (each for each in main.remedies if each.kind == Fix.WAIT_FOR_JOBS)
    plain_wait = _plain_wait_remedy(case)
    wait = next(waits, plain_wait)
    rivals = set(wait.rivals)
    ahead = [each for each in competitors.ahead if is_strict or not wait.proved or each.subject in rivals]

    contested = "quota" if main.stage is Stage.QUEUE else "nodes"
    is_gang = main.stage is not Stage.QUEUE and case.job.pods_need_each_other and len(case.job.pending) > 1
    gets_room_in_pieces = is_gang or len(wait.subjects) > 1
    # Kueue can prefer the job of a queue that need not borrow.
    has_rivals_in_other_queues = queue is not None and rivals - {each.subject for each in competitors.behind}
    # A queue gives quota even to a job that fits no node. Waiting for the end of that job is in vain.
    stalled = jobs_that_never_start(case, ahead) if case.state.read_objects else {}
    if awaited := [each for each in ahead if each not in stalled]:
        phrase = _wait_behind_phrase(awaited, len(ahead), contested, is_strict=is_strict)
        wait = replace(wait, kind=Fix.WAIT_FOR_JOBS, phrase=phrase, is_open_ended=True)
    elif rivals and (stalled or gets_room_in_pieces or has_rivals_in_other_queues):
        later = join_first_few((Ref.parse(each),) for each in wait.rivals)
        phrase = (*plain_wait.phrase, ", but ", *later, f" can take the {contested} first")
        wait = replace(wait, phrase=phrase, is_open_ended=True)
    else:
        wait = _with_time_or_rivals(case, wait)

    taker = next((each for each in stalled.values() if each.job.subject in rivals), None)
    if taker is not None and taker.clause not in main.clauses:
        main = main.with_first_clauses([taker.clause])
        others += filter(None, [taker.inquiry])
    if overtakers := _describe_overtakers(case, main):
        others += filter(None, [_anti_overtaking_remedy(case, main)])
    # The search for remedies says when the release comes.
    awaits_only_release = wait.kind == Fix.WAIT and bool(case.cached(pods_to_be_released))
    if not awaits_only_release:
        others.insert(0, _with_deadline_warning(case, wait))
    return replace(
        main,
        standing=_describe_standing(len(ahead), len(competitors.ahead), is_strict=is_strict),
        is_behind_others=bool(ahead),
        overtaking=overtakers and f"{overtakers} started before it",
        remedies=tuple(others),
    )


def _plain_wait_remedy(case: Case) -> Remedy:
    """Return the advice to wait that names no job. It speaks of running jobs only if there are some."""
    own = {pod.key for pod in case.job.bound}
    is_any_terminating = False
    for pod in case.state.bound_pods():
        if pod.deletion is not None:
            is_any_terminating = True
        elif pod.key not in own and pod_will_end(case, pod):
            return Remedy(kind=Fix.WAIT_FOR_JOBS, phrase=("wait until running jobs finish",))
    until = (
        "the terminating Pods are gone" if is_any_terminating else "other jobs free what they have reserved"
    )
    return Remedy(kind=Fix.WAIT, phrase=(f"wait until {until}",))


def _wait_behind_phrase(awaited: Sequence[Ref], ahead: int, contested: str, *, is_strict: bool) -> Phrase:
    names = join_first_few((job,) for job in awaited)
    if is_strict:
        return (f"wait for its turn, as {ordinal(ahead + 1)} in line behind ", *names)
    verbs = by_count(len(awaited), "is ahead of it and needs", "are ahead of it and need")
    return ("wait for ", *names, f", which {verbs} the same {contested}")


def _describe_standing(ahead: int, earlier: int, *, is_strict: bool) -> str:
    """Return the words after the job's name. The `earlier` jobs that are not ahead may need later room."""
    if not ahead:
        return f"{IS_WAITING} first in line" if is_strict else IS_WAITING
    least = "at least " if ahead < earlier else ""
    return f"{IS_WAITING} behind {least}{count_noun(ahead, 'job')}"


def _with_time_or_rivals(case: Case, wait: Remedy) -> Remedy:
    """Add to the wait of a job with none ahead when the room is free at the latest, and who can take it."""
    ends = [latest_end_of(case, Ref.parse(each)) for each in wait.subjects] if wait.proved else []
    if ends and None not in ends:
        end = max(each or 0 for each in ends)
        within = format_duration_ceil(max(end - case.now, SECOND))
        wait = replace(
            wait,
            phrase=(*wait.phrase, f", which takes at most {within} by the time limits"),
            free_by=end,
        )
    return replace(wait, phrase=(*wait.phrase, ", but ", *wait.caveat)) if wait.caveat else wait


def _with_deadline_warning(case: Case, wait: Remedy) -> Remedy:
    """Return `wait` with a warning if the waiting job can fail by its own deadline before its turn comes."""
    end = min(
        (part.facts.deadline for part in case.job.parts if part.facts and part.facts.deadline), default=0
    )
    if end <= case.now or (wait.free_by or end) < end:
        return wait
    left = f", which runs out in {format_duration(end - case.now)}"
    warning = (", and raise the deadline of ", case.job.parts[0].ref, left)
    return replace(wait, phrase=(*wait.phrase, *warning))


def wait_history_of_case(case: Case) -> WaitSummary:
    """Return since when the job's Pod or group waits, and which jobs have overtaken it."""
    if case.record is None:
        return WaitSummary()
    return summarize_wait(case.cluster, case.state, case.record)


def with_failed_attempts(case: Case, wait: WaitSummary) -> WaitSummary:
    """Return `wait` with the number of its rejections, if the source has a history."""
    if wait.since is None or is_snapshot_without_history(case.state):
        return wait
    count = count_failed_attempts(case.cluster, case.state, case.job, parse_rfc3339(wait.since))
    return wait._replace(failed_attempts=count)


def _describe_overtakers(case: Case, main: Finding) -> str:
    """Return `3 later jobs` for the jobs that started first without a higher priority, or an empty text."""
    queued = queued_workload(case)
    if queued is not None and main.stage is Stage.QUEUE:
        count, is_cut_off = _count_overtakers_in_kueue(queued)
    else:
        wait = case.cached(wait_history_of_case)
        count = len(wait.overtaken_by) + wait.more_overtakers
        is_cut_off = wait.overtakers_cut_off
    least = "at least " if is_cut_off else ""
    return f"{least}{count_noun(count, 'later job')}" if count else ""


def _count_overtakers_in_kueue(queued: QueuedWorkload) -> tuple[int, bool]:
    """Return their number, and whether there may be more. Only the log has those that were deleted since."""
    case = queued.case
    ledger = QuotaLedger(queued, scarcest_resource(queued) or "")
    is_cut_off = False
    if case.forked_at is None and not is_snapshot_without_history(case.state):
        log = case.cluster.log
        begin = log.position_at(ledger.wait_start - 1)
        after = max(begin, case.state.position - _MAX_EVENTS_OF_WAIT, log.position_before_start())
        ledger.read_log(after, case.state.position)
        is_cut_off = after > begin
    ledger.read_state()
    return len(ledger.overtakers(preemptors_in(case.stops.stops))), is_cut_off


def _anti_overtaking_remedy(case: Case, main: Finding) -> Remedy | None:
    """Return a remedy that stops later jobs from starting first; None if none applies or for a snapshot.

    Only a log over time, from a watch or an audit log, shows that later jobs keep starting first.
    """
    state, queued = case.state, queued_workload(case)
    if state.observed is not None and {"watch", "audit"}.isdisjoint(state.observed.source.split()):
        return None
    if queued is not None and main.stage is Stage.QUEUE:
        if queued.queue is None or queued.queue.queueing_strategy == "StrictFIFO":
            return None
        strict = queue_policy_remedy(queued.queue.name, "queueingStrategy", "StrictFIFO")
        words = (*strict.phrase, ", so that no later job is admitted first")
        return replace(strict, kind=Fix.STOP_OVERTAKING, phrase=words, edits=())
    schedulers = {pod.spec.scheduler for pod in case.job.pending}
    is_own = case.unit is not None and case.unit.is_scheduled_by_ganger
    if state.policy is not None or not (
        is_own or (schedulers == {DEFAULT_SCHEDULER} and not state.schedules)
    ):
        return None
    how = "use --policy gpu" if is_own else "use ganger schedule --policy gpu"
    words = (
        f"{how}, which reserves nodes for a job after {format_duration(GpuPolicy().hold_after_us or 0)}",
    )
    return Remedy(kind=Fix.USE_POLICY_GPU, phrase=words)
