"""Puts the outlook into the first line: the job waits its turn, is overtaken, or cannot start."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.describing.contention import overtakes, pod_start_time
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Fix, Outlook, Remedy, Stage
from ganger.domain.findings.phrase import MAX_SHOWN, Phrase, Private, Ref, join_first_few
from ganger.domain.kube.ages import for_duration_suffix, format_duration, format_duration_ceil
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.readable_amounts import format_amount
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import by_count, count_noun, ordinal
from ganger.domain.state.objects import PREEMPT_LOWER, Pod
from ganger.domain.workloads.controllers.free_room import FreeRoom
from ganger.history.wait import WaitSummary, summarize_wait
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.awaited.ending_jobs import latest_end_of, pod_will_end, running_job_of
from ganger.why.checks.common.free_room import exceeds_empty_nodes
from ganger.why.counterfactuals.protected_pods import is_system_pod
from ganger.why.outlook.competing_jobs import (
    CompetingJobs,
    competing_jobs_for,
    job_of_queried_object,
    scarcest_resource,
)
from ganger.why.outlook.later_copies import jobs_required_by_affinity
from ganger.why.outlook.prospect import Prospect, findings_left_for_job_alone, is_certain, prospect_of
from ganger.why.remedies.judging import case_after_other_jobs

_EVEN_ALONE: Final = ", even if all other jobs end"
_IF_TOGETHER: Final = "if its Pods need each other, "


def with_outlook_in_headline(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings` with a headline that states if the job waits its turn or can never start."""
    if not findings:
        return []
    prospect, is_single = prospect_of(case, findings), case.level > 0 and case.shared is None
    main, *others = findings
    if not (prospect.is_tested and prospect.outlook is Outlook.WAITING):  # else it gets another flavor later
        main, *others = (_with_never_starts_clause(each, findings) for each in findings)
    if is_single and main.is_blocking and (prospect.is_tested or main.never):
        only_lasting = prospect.outlook is Outlook.STUCK or not prospect.is_tested
        main = main.with_clauses_after_first(_resource_users_clauses(case, main, only_lasting=only_lasting))
    if not (prospect.is_tested and main.is_blocking):
        return [main, *others]
    if prospect.outlook is Outlook.WAITING:
        if not is_single:
            return [replace(main, summary=("it waits its turn; ", *main.summary)), *others]
        main = _with_caveat_for_plain_job(case, main, findings)
        runs_in_turn = main.code == Code.SCHEDULING_NO_SCALE_UP and (
            any(one.kind == Fix.WAIT for one in main.remedies)
            or (main.said is None and case.job.pods_need_each_other is None)
        )
        return [main if runs_in_turn else _with_queue_position(case, main), *map(_as_passing, others)]
    main = _with_remaining_cause(case, main, prospect, findings)
    return [each.without_wait_remedy() if prospect.needs_repair else each for each in (main, *others)]


def _as_passing(finding: Finding) -> Finding:
    """Say that the full nodes behind a job's queue are no second obstacle."""
    is_full = (
        finding.code == Code.SCHEDULING_ROOM and finding.status is Effect.WOULD_BLOCK and not finding.never
    )
    return replace(finding, summary=(*finding.summary, ", until running jobs end")) if is_full else finding


def _with_remaining_cause(
    case: Case, main: Finding, prospect: Prospect, findings: Sequence[Finding]
) -> Finding:
    """Return `main` with what still stops the job, or is not known, once the other jobs have ended."""
    cause = prospect.remains or prospect.doubt
    if cause is not None and case.shared is None and all(each.code != cause.code for each in findings):
        first, *more = [each for each in cause.clauses[:2] if each not in main.clauses] or [cause.summary]
        main = main.with_clauses_after_first([("once other jobs have ended, ", *first), *more])
    if case.shared is None and (liked := jobs_required_by_affinity(case)):
        main = main.with_clauses_after_first(
            [("its pod affinity needs ", *join_first_few((job,) for job in liked))]
        )
    if prospect.outlook is not Outlook.STUCK:
        return replace(main, summary=(*main.summary, "; ganger cannot tell whether waiting helps"))
    if cause is None:
        also = () if main.code == Code.QUEUE_BEHIND_ANOTHER else (*main.summary, "; ")
        return replace(main, summary=(*also, "a job ahead of it cannot start"))
    then = () if cause.stage is main.stage else ("; after that, ", *cause.summary)
    if then and cause.never and case.level == 1:  # leave the lines to the cause that lasts
        main = replace(main, clauses=main.clauses[:1])
    lacks_nodes = cause.stage is Stage.SCHEDULING or cause.code == Code.QUEUE_TOPOLOGY
    if cause.never:
        then = (*then, _EVEN_ALONE)
    elif cause.is_contention and lacks_nodes and cause.code != Code.SCHEDULING_NO_SCALE_UP:
        then = (*then, ", even after all jobs that can end have ended")
    return replace(main, summary=(*main.summary, *then))


def _with_never_starts_clause(finding: Finding, findings: Sequence[Finding]) -> Finding:
    if finding.never and is_certain(finding, findings):
        return replace(finding, summary=(*finding.summary, _EVEN_ALONE))
    return finding


def _with_caveat_for_plain_job(case: Case, main: Finding, findings: Sequence[Finding]) -> Finding:
    """Add what holds for a plain Job if its Pods need each other, which ganger cannot know."""
    job = case.job
    number = job.needed or len(job.bound) + len(job.pending)
    if job.pods_need_each_other is not None or number < 2:
        return main
    from ganger.why.checks.scheduling.deadlock import NodeDeadlockCheck

    if deadlock := next(NodeDeadlockCheck().run(case, if_needing_each_other=True), None):
        return main.with_clauses_after_first([(_IF_TOGETHER, *deadlock.summary)])
    may_grow = any(each.code == Code.SCHEDULING_NODE_COMING for each in findings)
    together = job._replace(pods_need_each_other=True)
    if (not may_grow and exceeds_empty_nodes(together, case.state, job.pending, None)) or any(
        each.needs_change for each in findings_left_for_job_alone(case_after_other_jobs(case, findings), ())
    ):
        return main.with_clauses_after_first(
            [(_IF_TOGETHER, f"it cannot start: all {number} never fit at once")]
        )
    last = () if main.stage is Stage.QUEUE else ((_IF_TOGETHER, f"all {number} must fit at once"),)
    return replace(main, clauses=(*main.clauses, *last))


# The queue position


def _with_queue_position(case: Case, main: Finding) -> Finding:
    """Return `main` with the jobs ahead, and with the remedy to wait.

    A job is ahead if it is tried earlier and would take the room, or if a strict order puts it first.
    """
    queued, competitors = queued_workload(case), competing_jobs_for(case, main) or CompetingJobs()
    queue = queued.queue if queued is not None and main.stage is Stage.QUEUE else None
    is_strict = queue is not None and queue.queueing_strategy == "StrictFIFO"
    others = [each for each in main.remedies if each.kind != Fix.WAIT_FOR_JOBS]
    waits = (each for each in main.remedies if each.kind == Fix.WAIT_FOR_JOBS)
    wait = next(waits, Remedy(kind=Fix.WAIT_FOR_JOBS, phrase=("wait until running jobs end",)))
    rivals = set(wait.rivals)
    ahead = [each for each in competitors.ahead if is_strict or not wait.proved or each.subject in rivals]
    names = join_first_few((job,) for job in ahead)
    what = "quota" if main.stage is Stage.QUEUE else "nodes"
    is_gang = what == "nodes" and case.job.pods_need_each_other and len(case.job.pending) > 1
    of_other_queues = queue is not None and rivals - {each.subject for each in competitors.behind}
    if not ahead and wait.rivals and (is_gang or of_other_queues or len(wait.subjects) > 1):
        # Its room comes piece by piece, or Kueue can prefer the job of a queue that need not borrow.
        later = join_first_few((Ref.parse(each),) for each in wait.rivals)
        wait = replace(
            wait, phrase=("wait: running jobs must end, and ", *later, f" can pass it for the same {what}")
        )
    elif not ahead:
        wait = _with_time_or_rivals(case, wait)
    elif is_strict:
        wait = replace(wait, phrase=(f"wait: it is {ordinal(len(ahead) + 1)} in line, behind ", *names))
    else:
        need = f" {by_count(len(ahead), 'is ahead of it, and needs', 'are ahead of it, and need')} the same "
        wait = replace(wait, phrase=("wait: ", *names, need + what))
    least = "at least " if len(ahead) < len(competitors.ahead) else ""  # the others may need later room
    behind = f"behind {least}{count_noun(len(ahead), 'job')}" if ahead else ""
    position = (
        f"it waits its turn{behind and f', {behind}'}{', first in line' if is_strict and not ahead else ''}"
    )
    if overtakers := _describe_overtakers(case, main):
        position = f"it waits{behind and f' {behind}'}, and {overtakers} overtook it"
        others += filter(None, [_anti_overtaking_remedy(case, main)])
    cause = () if ahead and main.code == Code.QUEUE_BEHIND_ANOTHER else ("; ", *main.summary)
    return replace(main, summary=(position, *cause), remedies=(_with_deadline_warning(case, wait), *others))


def _with_time_or_rivals(case: Case, wait: Remedy) -> Remedy:
    """Add to the wait of a job with none ahead when the room is free at the latest, and who can take it."""
    ends = [latest_end_of(case, Ref.parse(each)) for each in wait.subjects] if wait.proved else []
    if ends and None not in ends:
        end = max(each or 0 for each in ends)
        within = format_duration_ceil(max(end - case.now, SECOND))
        wait = replace(
            wait,
            phrase=(*wait.phrase, f"; by the time limits, the room is free within {within}"),
            free_by=end,
        )
    return replace(wait, phrase=(*wait.phrase, "; but ", *wait.caveat)) if wait.caveat else wait


def _with_deadline_warning(case: Case, wait: Remedy) -> Remedy:
    """Return `wait` with a warning if the waiting job can fail by its own deadline before its turn comes."""
    end = min(
        (part.facts.deadline for part in case.job.parts if part.facts and part.facts.deadline), default=0
    )
    if end <= case.now or (wait.free_by or end) < end:
        return wait
    left = f" fails in {format_duration(end - case.now)}, unless its own deadline is raised"
    return replace(wait, phrase=(*wait.phrase, "; but ", case.job.parts[0].ref, left))


def wait_history_of_case(case: Case) -> WaitSummary:
    """Return since when the job's Pod or group waits, and which jobs have overtaken it."""
    return WaitSummary() if case.record is None else summarize_wait(case.cluster, case.state, case.record)


def _describe_overtakers(case: Case, main: Finding) -> str:
    """Return `3 later jobs` for the jobs that started first without a higher priority, or an empty text."""
    queued, least = queued_workload(case), ""
    if queued is not None and main.stage is Stage.QUEUE:
        from ganger.domain.quota.objects import total_request

        workload, resource = queued.workload, scarcest_resource(queued) or ""
        flavors = queued.usable_flavors(workload)
        count = sum(
            overtakes(
                each.created_us, each.priority, since=workload.created_us, own_priority=workload.priority
            )
            for each in queued.objects.workloads.values()
            if each.reservation and each.reservation.cluster_queue == queued.admission.cluster_queue
            if total_request(each.pod_sets, resource)
            if not flavors or any(pair.flavor in flavors for pair in each.reservation.usage)
        )
    else:
        wait = case.cached(wait_history_of_case)
        count = len(wait.overtaken_by) + wait.more_overtakers
        least = "at least " if wait.overtakers_cut_off else ""
    return f"{least}{count_noun(count, 'later job')}" if count else ""


def _anti_overtaking_remedy(case: Case, main: Finding) -> Remedy | None:
    """Return a remedy that stops later jobs from starting first; None if none applies or for a snapshot.

    Only a log over time, from a watch or an audit log, shows that later jobs keep starting first.
    """
    state, queued = case.state, queued_workload(case)
    if state.observed is not None and {"watch", "audit"}.isdisjoint(state.observed.source.split()):
        return None
    if queued is not None and main.stage is Stage.QUEUE:
        from ganger.why.checks.queue.kueue.remedies import queue_policy_remedy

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


# The users


def _resource_users_clauses(case: Case, main: Finding, *, only_lasting: bool) -> Iterator[Phrase]:
    """Name the jobs that use the resource that this job lacks, largest first, and what protects them."""
    resource, nodes = _lacking_resource_and_nodes(case, main)
    job_pods, used = {pod.key for pod in case.job.pods}, dict[Ref, list[Pod]]()
    for pod in case.state.pods.values() if resource else ():
        is_user = pod.node in nodes and not pod.terminal and pod.spec.shape.requested(resource)
        if (
            is_user
            and pod.key not in job_pods
            and not is_system_pod(pod)
            and not (only_lasting and pod_will_end(case, pod))
        ):
            used.setdefault(running_job_of(case, pod), []).append(pod)
    used.pop(job_of_queried_object(case), None)
    amounts = Counter(
        {job: sum(pod.spec.shape.requested(resource) for pod in pods) for job, pods in used.items()}
    )
    largest = sorted(amounts, key=lambda job: (-amounts[job], job))

    def describe_user(job: Ref) -> Phrase:
        age = "" if only_lasting else for_duration_suffix(min(map(pod_start_time, used[job])), case.now)
        return job, Private(job, f" ({format_amount(resource, amounts[job])}{age})", "")

    if largest:
        who = join_first_few(
            describe_user(job) if place < MAX_SHOWN else () for place, job in enumerate(largest)
        )
        end = by_count(len(largest), ", which does not end", ", which do not end") if only_lasting else ""
        yield f"{resource} is used by ", *who, end
    own = (pod.spec for pod in case.job.pending[:1] if pod.spec.preemption_policy != PREEMPT_LOWER)
    if any(pods[0].spec.priority < spec.priority for spec in own for pods in used.values()):
        yield ("it may not preempt jobs of lower priority: its preemptionPolicy is Never",)


def _lacking_resource_and_nodes(case: Case, main: Finding) -> tuple[str, set[str]]:
    """Return the resource that the job lacks and the nodes it may use; both empty for a quota shortage."""
    if main.code == Code.QUEUE_TOPOLOGY and (queued := queued_workload(case)) is not None:
        chosen = (each.flavor for each in queued.admission.grades if each.chosen)
        nodes = {node.name for flavor in chosen for node in queued.queues.nodes_of_flavor(flavor)}
        return scarcest_resource(queued) or "", nodes
    asking = (pod for pod in case.job.pending if main.resource and pod.spec.shape.requested(main.resource))
    if main.stage is not Stage.SCHEDULING or (pod := next(asking, None)) is None:
        return "", set()
    room = FreeRoom(case.state, is_empty=True)
    return main.resource or "", set(room.eligible_nodes(pod) if room.count_fitting_pods([pod]) else ())
