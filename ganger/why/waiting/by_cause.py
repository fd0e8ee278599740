"""The jobs of `why -A` for a cluster that moves on, without checking all of them each time.

The events since the last time say what is checked again:

- a Pod, a group, a job or a Kubernetes Event: the job that it belongs to;
- another object of a namespace, such as a quota: the jobs there that do not plainly run;
- an object of no namespace, such as a Node: all jobs that do not plainly run.

The Pods of other jobs come and go all the time, and some findings change with time alone. For both, a job
that has not started is also checked once a minute.
"""

from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from ganger.domain.events import CLUSTER, Advised, subjects_of_event
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.gpus.cards import Gpus
from ganger.interpreting.workloads.jobs.ownership import namespaces_in
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.store.log_reader import LogReader
from ganger.why.answer.outlook import lasting_cause_first
from ganger.why.answer.present_wait import wait_start_of
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.checks.started import has_started, is_obviously_running
from ganger.why.outlook.prospect import prospect_of
from ganger.why.waiting.failed_checks import CheckGuard
from ganger.why.waiting.many_jobs import ManyJobs, gpu_demand_of, is_counted_by_its_jobs
from ganger.worker.cluster_view import ClusterView

RECHECK_INTERVAL_US: Final = 60 * SECOND

_JOB_SCOPED_KINDS: Final = frozenset(
    (*SCHEDULED_KINDS, POD_STATUS.name, KUBE_EVENT.name, *(kind.partition(".")[0] for kind in READER_OF))
)
_MAX_EVENTS: Final = 50_000
"""To read more takes longer than to check all jobs."""


class JobWithCause(NamedTuple):
    """A job that has not started, with the code of its main finding. `since` is in microseconds."""

    ref: Ref
    code: str
    outlook: Outlook
    gpus: Gpus
    since: int


class _CheckedJob(NamedTuple):
    """The cached result of a job's last check, with the names of its objects at that time.

    `at` is None if it was not checked yet. `cause` is None if the job has started.
    """

    at: int | None
    uid: str
    names: frozenset[str]
    cause: JobWithCause | None


@dataclass
class _ChangesSince:
    """The objects that have changed since the last check.

    `names` has the changed objects of jobs, by namespace. `shared` has the namespaces with other changes (""
    for cluster-scoped objects). `everything` means that the changes are unknown.
    """

    everything: bool = False
    names: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    shared: set[str] = field(default_factory=set)

    def affect_namespace(self, namespace: str) -> bool:
        """Whether any job of `namespace` may have another cause now."""
        return self.everything or not self.shared.isdisjoint(("", namespace))


class KnownJobs(NamedTuple):
    """The jobs known not to have started, and the number of jobs that were not checked yet."""

    jobs: list[JobWithCause]
    unchecked: int


class JobsByCause:
    """Tracks why each job of `cluster` has not started, and rechecks only those that may have changed.

    One thread at a time may call `refresh_jobs`, and any thread `cached_jobs`.
    """

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._position = 0
        self._checked: dict[str, dict[Ref, _CheckedJob]] = {}
        """The jobs that do not plainly run, by namespace. For `cached_jobs`, no key changes in place."""

    def refresh_jobs(self, between_jobs: Callable[[], None] = lambda: None) -> list[JobWithCause]:
        """Recheck outdated jobs, and return all that have not started. Raises StoreError, Expired."""
        cluster = self._cluster
        now = cluster.clock.now()
        due = {
            place
            for place, jobs in self._checked.items()
            if any(_needs_recheck(j, now) for j in jobs.values())
        }
        with cluster.lock:
            now = cluster.clock.now()
            is_same = cluster.state.position == self._position and not due
            state = None if is_same else cluster.state.fork(share_pods=False)
        if state is not None:
            self._recheck_jobs(state, now, due, between_jobs)
        return self.cached_jobs().jobs

    def cached_jobs(self) -> KnownJobs:
        """Return each waiting job with its last known cause. Safe to call during `refresh_jobs`."""
        every = [job for jobs in self._checked.values() for job in jobs.values()]
        return KnownJobs([job.cause for job in every if job.cause], sum(job.at is None for job in every))

    def _recheck_jobs(self, state: State, now: int, due: set[str], between_jobs: Callable[[], None]) -> None:
        changes = _changed_objects_between(self._cluster.log, self._position, state.position)
        places = {*due, *changes.names, *changes.shared, *filter(changes.affect_namespace, self._checked)} - {
            ""
        }
        if changes.everything:
            places.update(namespaces_in(state))
        # 1. Find the jobs, and those of them that need a check.
        many = ManyJobs(self._cluster, state, now, for_headlines=True)
        checked, outdated = dict(self._checked), deque[Case]()
        for place in sorted(places):
            earlier = checked.get(place, {})
            jobs = checked[place] = {}
            for case in map(many.case_of, all_jobs(self._cluster, state, place)):
                between_jobs()
                with CheckGuard(case.ref) as guard:
                    if not (is_obviously_running(case) or is_counted_by_its_jobs(case)):
                        job = jobs[case.ref] = _earlier_check_if_same_uid(case, earlier.get(case.ref))
                        if _needs_recheck(job, now) or _is_job_affected(case, job, changes):
                            outdated.append(case)
                if guard.failure:
                    jobs[case.ref] = _failed_check(case, earlier.get(case.ref))
        self._checked = {place: jobs for place, jobs in checked.items() if jobs}
        # 2. Check them. A Case is dropped at once, since it caches its analysis.
        while outdated:
            between_jobs()
            jobs = checked[(case := outdated.popleft()).ref.namespace]
            with CheckGuard(case.ref) as guard:
                cause = _find_job_cause(many, case, jobs[case.ref].cause)
                jobs[case.ref] = _CheckedJob(now, _uid_of(case), _object_names_in(case), cause)
            if guard.failure:
                jobs[case.ref] = _failed_check(case, jobs[case.ref])
        self._position = state.position


def _earlier_check_if_same_uid(case: Case, earlier: _CheckedJob | None) -> _CheckedJob:
    uid = _uid_of(case)
    return (
        earlier if earlier is not None and earlier.uid == uid else _CheckedJob(None, uid, frozenset(), None)
    )


def _failed_check(case: Case, earlier: _CheckedJob | None) -> _CheckedJob:
    """Return the entry of a job whose check has failed. A known start of its wait is retained."""
    job = earlier or _CheckedJob(None, "", frozenset(), None)
    since = job.cause.since if job.cause else case.now
    cause = JobWithCause(case.ref, Code.CONTROLLER_CHECK_FAILED, Outlook.UNKNOWN, 0, since)
    return job._replace(at=case.now, cause=cause)


def _is_job_affected(case: Case, job: _CheckedJob, changes: _ChangesSince) -> bool:
    place, names = case.ref.namespace, _object_names_in(case)
    return (
        job.names != names
        or not names.isdisjoint(changes.names.get(place, ()))
        or changes.affect_namespace(place)
    )


def _needs_recheck(job: _CheckedJob, now: int) -> bool:
    return job.at is None or (job.cause is not None and now - job.at >= RECHECK_INTERVAL_US)


def _uid_of(case: Case) -> str:
    job = case.job
    return (job.parts or job.groups or job.pods)[0].uid


def _object_names_in(case: Case) -> frozenset[str]:
    job = case.job
    leaves = (leaf for root in job.groups for leaf in case.state.leaf_group_keys(root.kind, root.key))
    keys = (*(part.ref.key for part in job.parts), *(each.key for each in (*job.pods, *job.groups)), *leaves)
    return frozenset(key.partition("/")[2] for key in keys)


def _find_job_cause(many: ManyJobs, case: Case, before: JobWithCause | None) -> JobWithCause | None:
    """Return the job with its cause; None if it has started.

    The earliest known start of the wait is retained, even if the job's Pods and Events are replaced.
    """
    case, findings = many.run_checks(case)
    if has_started(case, findings):
        return None
    since = wait_start_of(case, findings[0]) or case.now
    if before is not None:
        since = min(since, before.since)
    prospect = prospect_of(case, findings)
    cause = lasting_cause_first(case, findings, prospect)[0]
    return JobWithCause(case.ref, cause.code, prospect.outlook, gpu_demand_of(case).gpus, since)


def _changed_objects_between(log: LogReader, after: int, until: int) -> _ChangesSince:
    if after <= log.position_before_start() or not 0 <= until - after <= _MAX_EVENTS:
        return _ChangesSince(everything=True)
    changes = _ChangesSince()
    for stored in log.read(after, until):
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        refs = [] if isinstance(payload, Advised) else list(map(Ref.parse, subjects_of_event(payload)))
        for ref in [each for each in refs if each.namespace] or refs:  # a Pod does not change its node
            changes.everything |= ref.kind == CLUSTER
            if ref.kind in _JOB_SCOPED_KINDS:
                changes.names[ref.namespace].add(ref.name)
            else:
                changes.shared.add(ref.namespace)
    return changes
