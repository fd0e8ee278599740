"""All jobs of a State that have not started, with their findings. No remedy is searched for."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator

from msgspec import UNSET

from ganger.advising.unread_objects import NO_PODS_MESSAGE, is_pod_list_trustworthy
from ganger.domain.kube.kinds import NAMESPACE, POD
from ganger.domain.kube.phrase import Audience, Ref, always_visible
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import by_count, count_noun, plural
from ganger.domain.state.state import State
from ganger.history.gaps import asking_about_moment, describe_gaps_at
from ganger.history.group_origins import GroupOrigins
from ganger.history.lookup.jobs import all_jobs
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Outlook
from ganger.interpreting.findings.repeats import mark_repeats
from ganger.interpreting.findings.shown import JobCounts, render_finding
from ganger.interpreting.gpus.cards import to_card_count
from ganger.interpreting.workloads.jobs.ownership import namespaces_in
from ganger.interpreting.workloads.jobs.readers.batch import CronJobReader
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.objects import is_kind_read
from ganger.interpreting.workloads.read_scope import (
    describe_unreadable,
    is_listing_forbidden,
    recorded_namespaces,
    unreadable_kinds,
)
from ganger.interpreting.workloads.undeclared_kinds import job_kinds_in
from ganger.why.answer.outlook import lasting_cause_first, with_outlook
from ganger.why.answer.present_wait import may_have_run, present_wait_of
from ganger.why.case.case import Case
from ganger.why.checks.started import has_started, is_obviously_running, job_pod_counts
from ganger.why.checks.startup.running_pods import has_current_complaints
from ganger.why.outlook.prospect import prospect_of
from ganger.why.waiting.failed_checks import CheckGuard
from ganger.why.waiting.many_jobs import (
    ManyJobs,
    gpu_demand_of,
    gpu_split_of,
    is_counted_by_its_jobs,
)
from ganger.why.waiting.overview_items import UNTESTED_NEXT_RUNS, UnstartedJob, UnstartedJobs
from ganger.why.waiting.time_limit import CheckTimeLimit
from ganger.worker.cluster_view import ClusterView


def unstarted_jobs_overview(
    cluster: ClusterView,
    moment: Moment | None,
    namespace: str | None,
    sees: Callable[[str], bool] = always_visible,
    on_started: Callable[[Case], None] = lambda _: None,
    *,
    within_s: float | None = None,
    state: State | None = None,
) -> UnstartedJobs:
    """List the jobs that have not started at `moment`, or now. Raises Expired if the log lacks it.

    The oldest jobs are checked first, and no further job after `within_s` seconds of checking. A caller
    that has an unchanging `state` of `moment` can pass it.
    """
    cluster.refresh_if_empty()
    if moment is None:
        with cluster.lock:
            cluster.refresh()
            state, now = cluster.state.fork(share_pods=False), present_time(cluster)
    else:
        state = state or cluster.state_at(moment.position)
        now = moment.now
    recorded = recorded_namespaces(state)
    limit = CheckTimeLimit(within_s)
    complaining: list[str] = []

    def note_started(case: Case) -> None:
        if has_current_complaints(case):
            complaining.append(case.ref.subject)
        on_started(case)

    with asking_about_moment(cluster):
        has_pods = is_pod_list_trustworthy(cluster, state) and (
            recorded is None or namespace in (None, *recorded)
        )
        items = tuple(unstarted_jobs(cluster, state, now, namespace, sees, note_started, limit))
        gaps = describe_gaps_at(cluster, now, state)
    return UnstartedJobs(
        at=LogMoment(position=state.position, time=rfc3339_micro(now)),
        namespace=namespace,
        items=items,
        unchecked=limit.refused,
        started_with_warnings=tuple(sorted(complaining)) or UNSET,
        lacks=(
            *([_unchecked_jobs_note(limit.refused)] if limit.refused else ()),
            *_failed_checks_notes(items),
            *_incompleteness_notes(state, namespace, recorded),
            *(() if has_pods else (f"{NO_PODS_MESSAGE}. So other jobs may be waiting, too",)),
        ),
        has_read_pods=has_pods,
        is_restricted=is_listing_forbidden(state, POD),
        not_watched=gaps or UNSET,
        not_looked_at=_unread_kinds_note(state, namespace, recorded) if state.observed and has_pods else "",
    )


def unstarted_jobs(
    cluster: ClusterView,
    state: State,
    now: int,
    namespace: str | None,
    sees: Callable[[str], bool] = always_visible,
    on_started: Callable[[Case], None] = lambda _: None,
    limit: CheckTimeLimit | None = None,
) -> list[UnstartedJob]:
    """Return the visible jobs that are not known to have started, in one namespace or (None) in all.

    They are grouped by their main finding's code, largest group first. `on_started` is called for each
    started job. Jobs beyond the time `limit` are skipped. A job whose check fails has that failure as its
    finding. `state` must not change.
    """
    many = ManyJobs(cluster, state, now)
    open_cases: list[tuple[int, int, Case]] = []
    origins = GroupOrigins(cluster, sees)
    unstarted = {}
    for place, ref in enumerate(ref for ref in all_jobs(cluster, state, namespace) if sees(ref.subject)):
        case = many.case_of(ref)
        with CheckGuard(ref) as guard:
            if is_counted_by_its_jobs(case):
                continue
            if is_obviously_running(case):
                on_started(case)
            else:
                open_cases.append((_created_us(case), place, case))
        if guard.failure:
            unstarted[place] = _build_unchecked_job(case, guard.failure)
    open_cases.sort(reverse=True)
    while open_cases:  # the oldest first. A Case is dropped at once, since it caches its analysis.
        _, place, case = open_cases.pop()
        if limit is not None and not limit.allows_another():
            continue
        with CheckGuard(case.ref) as guard:
            if has_started(*(checked := many.run_checks(case))):
                on_started(case)
            else:
                unstarted[place] = _build_unstarted_job(*checked, sees, origins)
        if guard.failure:
            unstarted[place] = _build_unchecked_job(case, guard.failure)
    sizes = Counter(each.code for each in unstarted.values())
    return [
        unstarted[at]
        for at in sorted(unstarted, key=lambda at: (-sizes[unstarted[at].code], unstarted[at].code, at))
    ]


def _created_us(case: Case) -> int:
    return 0 if case.record is None else case.record.created_us


def _build_unstarted_job(
    case: Case, findings: list[Finding], sees: Callable[[str], bool], origins: GroupOrigins
) -> UnstartedJob:
    audience = Audience(case.ref.namespace, sees, origins.real_subject)
    demand = gpu_demand_of(case)
    prospect = prospect_of(case, findings)
    is_idle = prospect.outlook is Outlook.IDLE
    wait = present_wait_of(case, findings, prospect.outlook)
    findings = lasting_cause_first(case, with_outlook(case, findings), prospect)
    split = gpu_split_of(case, awaits_missing_pods=wait.awaits_missing_pods)
    return UnstartedJob(
        exact_gpus=to_card_count(demand.gpus),
        gpus_in_use=to_card_count(split.in_use),
        waiting_gpus=0 if is_idle else to_card_count(split.waiting),
        unknown_shares=demand.unknown or UNSET,
        waiting_since=rfc3339_micro(wait.since) if wait.since else None,
        job=job_pod_counts(case),
        started=has_started(case, findings),
        findings=mark_repeats(render_finding(each, audience) for each in findings),
        outlook=prospect.outlook,
        object=_object_to_ask_about(case),
        may_have_run=may_have_run(case) or UNSET,
    )


def _build_unchecked_job(case: Case, failure: Finding) -> UnstartedJob:
    """Return the row of a job whose check has failed. If even its Pods cannot be counted, they are 0."""
    kind, namespace, name = case.ref.kind, case.ref.namespace, case.ref.name
    counts = JobCounts(kind=kind, namespace=namespace, name=name, wanted=None, created=0, bound=0, running=0)
    about = ObjectRef(kind=kind, namespace=namespace, name=name, uid="")
    with CheckGuard(case.ref):
        counts = job_pod_counts(case)
        about = _object_to_ask_about(case)
    return UnstartedJob(
        job=counts,
        started=None,
        findings=(render_finding(failure, Audience(namespace)),),
        outlook=Outlook.UNKNOWN,
        object=about,
    )


def _object_to_ask_about(case: Case) -> ObjectRef:
    if case.record is not None:
        about, uid = Ref.parse(case.record.subject), case.record.uid
    else:
        about, uid = case.ref, case.job.parts[0].uid
    return ObjectRef(kind=about.kind, namespace=about.namespace, name=about.name, uid=uid)


def _failed_checks_notes(jobs: Iterable[UnstartedJob]) -> Iterator[str]:
    if failed := sum(job.code == Code.CONTROLLER_CHECK_FAILED for job in jobs):
        yield f"ganger failed to check {count_noun(failed, 'job')}, whose cause and GPUs are unknown"


def _unchecked_jobs_note(jobs: int) -> str:
    verbs = by_count(jobs, "was not checked in time, and is", "were not checked in time, and are")
    return f"{count_noun(jobs, 'job')} that may be waiting {verbs} not listed"


def _incompleteness_notes(state: State, namespace: str | None, recorded: set[str] | None) -> Iterator[str]:
    if recorded is not None and namespace not in recorded:
        unknown = "could not be read" if is_listing_forbidden(state, POD) else "are not recorded"
        yield f"the jobs of namespaces that {unknown} are not listed"
    elif namespace is not None and _is_unknown_namespace(state, namespace):
        yield f'there is no namespace "{namespace}" among those that were read'
    if unreadable := unreadable_kinds(state, namespace or ""):
        yield f"{describe_unreadable(unreadable)}, so the list may be incomplete"
    read = _job_kinds_read(state, namespace, recorded)
    if state.observed is not None and not read:
        yield "no Job or other kind of job was read, so a job without Pods is not listed"
    elif refused := [
        reader.declared.kind.resource
        for reader in readers_in(state).values()
        if is_listing_forbidden(state, reader.declared.kind)
        and not any(is_kind_read(state, reader.declared, place) for place in recorded or [namespace or ""])
    ]:
        yield f"{', '.join(refused)} could not be read, so a job without Pods is not listed"


def _is_unknown_namespace(state: State, namespace: str) -> bool:
    """Return True if a real cluster's Namespaces were read, and neither they nor any job name this one."""
    known = state.other_objects.get(NAMESPACE.name, {})
    is_absent = bool(known) and namespace not in known and namespace not in namespaces_in(state)
    return state.observed is not None and is_absent


def _unread_kinds_note(state: State, namespace: str | None, recorded: set[str] | None) -> str:
    kinds = ", ".join(dict.fromkeys(["Pods", *map(plural, _job_kinds_read(state, namespace, recorded))]))
    note = f"ganger looked at {kinds}. For a job of another kind that has no Pod, ask `ganger why KIND/NAME`."
    cron_jobs = state.read_objects.get(CronJobReader.declared.name, {})
    if any(namespace in (None, key.partition("/")[0]) for key in cron_jobs):
        note += f" {UNTESTED_NEXT_RUNS}"
    return note


def _job_kinds_read(state: State, namespace: str | None, recorded: set[str] | None) -> list[str]:
    """Return the job kinds whose objects were all read. Kinds without a reader count only if listed."""
    asked = recorded if recorded and namespace is None else {namespace or ""}
    readers, listed = readers_in(state), {name for name, _ in state.listed}
    kinds = (readers[name].declared for name in job_kinds_in(state) if name in readers or name in listed)
    return [each.kind.name for each in kinds if any(is_kind_read(state, each, place) for place in asked)]
