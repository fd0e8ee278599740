"""The outlook in the first line: the job waits its turn, later jobs overtake it, or it cannot start.

A job waits only if it fits once the jobs that can end have ended. A search for those jobs decides that.
Without a search, as in the list of all jobs, a count does.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.describing.contention import pod_start_time
from ganger.domain.findings.codes import BEHIND_CODES, Code
from ganger.domain.findings.edits import DeleteObject
from ganger.domain.findings.finding import WAIT_FOR_JOBS, Effect, Finding, Remedy, Stage
from ganger.domain.findings.harm import USE_GPU_POLICY
from ganger.domain.findings.phrase import MAX_SHOWN, Phrase, Private, Ref, join_first_few
from ganger.domain.kube.ages import for_duration_suffix, format_duration, format_duration_ceil
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.readable_amounts import format_amount
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import by_count, count_noun, ordinal
from ganger.domain.state.deadlines import latest_deadline
from ganger.domain.state.objects import Pod
from ganger.domain.state.refused_entities import Demand
from ganger.history.wait import WaitSummary, summarize_wait
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.awaited.ending_jobs import (
    WaitOutcome,
    cause_that_outlasts_other_jobs,
    fits_when_jobs_end,
    may_lack_nodes_after_admission,
    pod_will_end,
    room_when_jobs_end,
    running_job_of,
    waits_only_for_other_jobs,
)
from ganger.why.checks.common.free_room import FreeRoom
from ganger.why.checks.competing_jobs import (
    CompetingJobs,
    competing_jobs_for,
    job_of_queried_object,
    scarcest_resource,
)
from ganger.why.checks.scheduling.rollout import rollout_can_make_room
from ganger.why.counterfactuals.protected_pods import is_system_pod


def with_outlook_in_headline(
    case: Case, findings: Sequence[Finding], waiting: WaitOutcome = WaitOutcome.NOT_TESTED
) -> list[Finding]:
    """Return `findings` with a headline that states if the job waits its turn or can never start."""
    updated = [_with_never_starts_clause(case, each, findings) for each in findings]
    if waits_only_for_other_jobs(updated):
        updated = _with_wait_outlook(case, updated, waiting)
    if (
        updated
        and updated[0].is_used_by_others is False
        and _is_headline_uncertain(updated)
        and not _can_never_start(case, updated[0], updated)
    ):
        updated[0] = replace(updated[0], is_used_by_others=None)
    return updated


def _is_headline_uncertain(findings: Sequence[Finding]) -> bool:
    """Return True if the cluster contradicts the main finding, or its stage has unknowns or open waits."""
    beside = (each for each in findings if each.stage is findings[0].stage and not each.is_about_unread)
    return findings[0].agrees is False or any(
        each.status is Effect.UNKNOWN or (each.status is Effect.WAITS and not each.is_used_by_others)
        for each in beside
    )


def _with_wait_outlook(case: Case, findings: list[Finding], waiting: WaitOutcome) -> list[Finding]:
    """Return `findings` with a headline on whether the job waits its turn, or waits in vain."""
    main, is_single = findings[0], case.level > 0 and case.shared is None
    if waiting is not WaitOutcome.HELPS and (lasting := cause_that_outlasts_other_jobs(findings)) is not None:
        if _may_have_more_capacity(case, lasting, findings):
            return findings
        summary = (*main.summary, "; after that, ", *lasting.summary)
        return _mark_waiting_futile(replace(main, summary=summary), findings)
    can_wait = {WaitOutcome.HELPS: True, WaitOutcome.IN_VAIN: False}.get(waiting)
    if waiting is WaitOutcome.NOT_TESTED and (can_wait := case.cached(fits_when_jobs_end)) is not False:
        if can_wait is None and may_lack_nodes_after_admission(case):
            summary = (*main.summary, "; after that, the nodes of its flavor may never have room for it")
            return [replace(main, summary=summary, is_used_by_others=None), *findings[1:]]
        can_wait = (
            all(map(_may_clear_by_waiting, findings)) and (can_wait or _has_wait_remedy(findings))
        ) or None
    if can_wait is False and (makes_room := rollout_can_make_room(case)) is not False:
        return [_with_rollout_outlook(main, is_certain=bool(makes_room)), *findings[1:]]
    if is_single:
        main = main.with_clauses_after_first(
            _resource_users_clauses(case, main, only_lasting=can_wait is False)
        )
    if can_wait is False and not _may_have_more_capacity(case, main, findings):
        later = (each for each in findings if each.stage is Stage.SCHEDULING and each.needs_change)
        lasting = next(later, main) if waiting is WaitOutcome.IN_VAIN else main
        then = () if lasting.stage is main.stage else ("; after that, ", *lasting.summary)
        summary = (*main.summary, *then, ", even after all jobs that can end have ended")
        clauses = (*_lasting_anti_affinity_clause(case, main), *main.clauses)
        return _mark_waiting_futile(replace(main, summary=summary, clauses=clauses), findings)
    if not can_wait:
        return [main, *findings[1:]]
    if not is_single:
        return [replace(main, summary=("it waits its turn; ", *main.summary)), *findings[1:]]
    return [_with_queue_position(case, main), *findings[1:]]


def _with_rollout_outlook(main: Finding, *, is_certain: bool) -> Finding:
    """Return `main` for a new Pod that needs the room of old Pods, which its rollout may still remove."""
    if not is_certain:
        summary = (*main.summary, "; its rollout may not remove enough old Pods")
        return replace(main, summary=summary, is_used_by_others=None)
    summary = (*main.summary, " until its rollout removes an old Pod")
    wait = Remedy(kind=WAIT_FOR_JOBS, phrase=("wait: the rollout goes on when its bound Pods are ready",))
    return replace(main, summary=summary, remedies=(wait, *main.remedies))


def _lasting_anti_affinity_clause(case: Case, main: Finding) -> Iterator[Phrase]:
    """Yield a clause if a job that lacks resources now would then be barred by anti-affinity."""
    if main.code != Code.SCHEDULING_RESOURCES or not (pods := case.job.pending):
        return
    room, counts = room_when_jobs_end(case), Counter(pod.spec.shape for pod in pods)
    demand, index = Demand(tuple(counts.items()), len(pods), 0, ""), room.anti_affinity
    if room.may_fit_demand(demand) and not room.fits_pods(demand, pods):
        terms = frozenset.union(*map(index.terms_barring_pod, pods))
        barring = sorted({pod.subject for term in terms for pod in index.pods_by_term[term]})
        who = join_first_few((Ref.parse(each),) for each in barring)
        yield "the podAntiAffinity of ", *who, " bars it from nodes that it needs"


def _can_never_start(case: Case, finding: Finding, findings: Sequence[Finding]) -> bool:
    return (
        finding.never and finding.agrees is not False and not _may_have_more_capacity(case, finding, findings)
    )


def _with_never_starts_clause(case: Case, finding: Finding, findings: Sequence[Finding]) -> Finding:
    if _can_never_start(case, finding, findings):
        return replace(finding, summary=(*finding.summary, ", even if all other jobs end"))
    return finding


def _may_have_more_capacity(case: Case, finding: Finding, findings: Sequence[Finding]) -> bool:
    """Return True if there may be more room than on the nodes that were read."""
    if finding.stage is not Stage.SCHEDULING or case.state.observed is None:
        return False
    from ganger.why.checks.common.scale_up import autoscaler_replies_to_pods

    placing = (each for each in findings if each.stage is Stage.SCHEDULING and not each.is_about_unread)
    if any(each.status is Effect.UNKNOWN or each.not_judged for each in placing):
        return True
    state = case.state
    lacks_nodes = state.cached(
        find_unread_nodes, state.position, lambda: bool(find_unread_nodes(case.cluster, state))
    )
    return lacks_nodes or bool(autoscaler_replies_to_pods(case))


def _may_clear_by_waiting(finding: Finding) -> bool:
    if finding.needs_change:
        return finding.lacks_what_others_use or bool(finding.results_from)
    return finding.status is not Effect.UNKNOWN or finding.is_about_unread


def _has_wait_remedy(findings: Sequence[Finding]) -> bool:
    return any(each.kind == WAIT_FOR_JOBS for each in findings[0].remedies)


def _mark_waiting_futile(main: Finding, findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings` with `main` as the headline of a job for which waiting is in vain."""
    every = (replace(main, is_used_by_others=False), *findings[1:])
    return [each.without_wait_remedy() for each in every]


# The queue position


def _with_queue_position(case: Case, main: Finding) -> Finding:
    """Return `main` with the job's queue position, and with the remedy to wait."""
    competitors, overtakers = competing_jobs_for(case, main), _describe_overtakers(case, main)
    ahead = () if competitors is None else competitors.ahead
    if len(ahead) > (
        main.code in (*BEHIND_CODES, Code.SCHEDULING_HELD_FOR_ANOTHER)
    ):  # these name one job already
        count = f"{count_noun(len(ahead), 'job')} {by_count(len(ahead), 'is', 'are')} ahead of it: "
        main = main.with_clauses_after_first([(count, *join_first_few((job,) for job in ahead))])
    others = [each for each in main.remedies if each.kind != WAIT_FOR_JOBS]
    wait = next((each for each in main.remedies if each.kind == WAIT_FOR_JOBS), None)
    wait = _with_wait_estimate(case, wait or Remedy(kind=WAIT_FOR_JOBS, phrase=()), competitors)
    remedies = [_with_deadline_warning(case, wait), *others]
    if overtakers and (stop := _anti_overtaking_remedy(case, main)) is not None:
        remedies = [stop, *(each for each in remedies if each.kind != USE_GPU_POLICY)]
    cause = () if ahead and main.code == Code.QUEUE_BEHIND_ANOTHER else ("; ", *main.summary)
    return replace(
        main, summary=(_describe_queue_position(competitors, overtakers), *cause), remedies=tuple(remedies)
    )


def _describe_queue_position(competitors: CompetingJobs | None, overtakers: str) -> str:
    behind = (
        f"behind {count_noun(len(competitors.ahead), 'job')}" if competitors and competitors.ahead else ""
    )
    if overtakers:
        return f"it waits{behind and f' {behind}'}, and {overtakers} overtook it"
    if competitors is None or behind:
        return f"it waits its turn{behind and f', {behind}'}"
    return (
        f"it waits its turn, "
        f"first {f'of {len(competitors.behind) + 1} jobs' if competitors.behind else 'in line'}"
    )


def _with_wait_estimate(case: Case, wait: Remedy, competitors: CompetingJobs | None) -> Remedy:
    """Return the wait remedy with the job's queue position or, if first, the latest time room is free."""
    if competitors is not None and competitors.ahead:
        words = wait.phrase or ("wait for the jobs ahead",)
        return replace(wait, phrase=(*words, f"; it is {ordinal(len(competitors.ahead) + 1)} in line"))
    words = wait.phrase or ("wait until running jobs end",)
    keys = (edit.key for edit in wait.edits if isinstance(edit, DeleteObject) and edit.kind == "Pod")
    pods = [pod for key in keys if (pod := case.state.pods.get(key)) and not pod.terminal]
    if (
        (competitors is None and wait.rivals)
        or not wait.proved
        or (end := latest_deadline(case.state, pods, case.now)) is None
    ):
        return replace(wait, phrase=words)
    limit = (
        f"; by the time limits, the room is free within {format_duration_ceil(max(end - case.now, SECOND))}"
    )
    return replace(wait, phrase=(*words, limit), free_by=end)


def _with_deadline_warning(case: Case, wait: Remedy) -> Remedy:
    """Return `wait` with a warning if the waiting job can fail by its own deadline before its turn comes."""
    end = min(
        (part.facts.deadline for part in case.job.parts if part.facts and part.facts.deadline), default=0
    )
    if end <= case.now or (wait.free_by or end) < end:
        return wait
    return replace(
        wait, phrase=(*wait.phrase, f"; but its own deadline passes in {format_duration(end - case.now)}")
    )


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
            each.created_us > workload.created_us and each.priority <= workload.priority
            for each in queued.objects.workloads.values()
            if each.reservation and each.reservation.cluster_queue == queued.admission.cluster_queue
            if total_request(each.pod_sets, resource)
            if not flavors or any(pair.flavor in flavors for pair in each.reservation.usage)
        )
    else:
        wait, entity = case.cached(wait_history_of_case), None if case.unit is None else case.unit.entity
        count = sum(entity is not None and each.priority <= entity.priority for each in wait.overtaken_by)
        count += wait.more_overtakers
        least = "at least " if wait.overtakers_cut_off else ""
    return f"{least}{count_noun(count, 'later job')}" if count else ""


def _anti_overtaking_remedy(case: Case, main: Finding) -> Remedy | None:
    """Return a remedy that stops later jobs from starting first; None if none applies or for a snapshot."""
    state, queued = case.state, queued_workload(case)
    if state.observed is not None and {"watch", "audit"}.isdisjoint(state.observed.source.split()):
        return None
    if queued is not None and main.stage is Stage.QUEUE:
        from ganger.why.checks.queue.kueue.remedies import queue_policy_remedy

        if queued.queue is None or queued.queue.queueing_strategy == "StrictFIFO":
            return None
        strict = queue_policy_remedy(queued.queue.name, "queueingStrategy", "StrictFIFO")
        words = (*strict.phrase, ", so that no later job is admitted first")
        return replace(strict, phrase=words, edits=(), stops_overtaking=True)
    schedulers = {pod.spec.scheduler for pod in case.job.pending}
    is_own = case.unit is not None and case.unit.is_scheduled_by_ganger
    if (is_own and state.policy is not None) or not (is_own or schedulers == {DEFAULT_SCHEDULER}):
        return None
    how = "use --policy gpu" if is_own else "use ganger schedule --policy gpu"
    words = (
        f"{how}, which reserves nodes for a job after {format_duration(GpuPolicy().hold_after_us or 0)}",
    )
    return Remedy(kind=USE_GPU_POLICY, phrase=words, stops_overtaking=True)


# The users


def _resource_users_clauses(case: Case, main: Finding, *, only_lasting: bool) -> Iterator[Phrase]:
    """Yield a clause naming the jobs that use the resource that this job lacks, the largest first."""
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


def _lacking_resource_and_nodes(case: Case, main: Finding) -> tuple[str, set[str]]:
    """Return the resource that the job lacks and the nodes it may use; both empty for a quota shortage."""
    if main.code == Code.QUEUE_TOPOLOGY and (queued := queued_workload(case)) is not None:
        chosen = (each.flavor for each in queued.admission.grades if each.chosen)
        nodes = {node.name for flavor in chosen for node in queued.queues.nodes_of_flavor(flavor)}
        return scarcest_resource(queued) or "", nodes
    asking = (pod for pod in case.job.pending if main.resource and pod.spec.shape.requested(main.resource))
    if main.stage is not Stage.SCHEDULING or (pod := next(asking, None)) is None:
        return "", set()
    return main.resource or "", set(FreeRoom(case.state).eligible_nodes(pod))
