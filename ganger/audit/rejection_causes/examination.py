"""Finds the job of a rejected gang, and examines a rejection that no period explains, as of a spare Pod.

A rejection during a recorder's first read is examined after the rest of the cluster was read. If a recorded
gang seems to fit, it is examined again a second later, when the other changes of that moment have arrived.
"""

from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from ganger.audit.periods.bookmarks import Bookmarks
from ganger.audit.periods.examination import NO_CAUSE, Examination, RecordedLists, case_in, examine
from ganger.audit.periods.periods import JobOutline
from ganger.audit.periods.sweep import BURST_US, Sweep
from ganger.audit.periods.waits import Wait
from ganger.audit.wait_causes import WaitsOfJobs
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.lookup.jobs import top_owner_of
from ganger.history.times.decisions import end_of_decision
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.codes import Trait, codes_with
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.report.job_index import JOB_CREATOR_KINDS
from ganger.store.bounded_store import BoundedStore
from ganger.store.log_reader import LogReader
from ganger.why.case.case import Case
from ganger.worker.cluster_view import ClusterView

_MAX_CACHED: Final = 20_000
_MAX_CACHED_WAITS: Final = 5_000


class Owners(NamedTuple):
    """The `top` owner of a gang, and the `job` that has its periods. They differ for the Job of a CronJob."""

    top: Ref
    job: Ref


class ExaminationCache:
    """What was found in one log. Later events do not change it, so all readers can share it."""

    def __init__(self) -> None:
        self.owners = BoundedStore[Owners](_MAX_CACHED)
        self.outside_waits = BoundedStore[Examination](_MAX_CACHED)
        self._bookmarks = BoundedStore[Bookmarks](_MAX_CACHED_WAITS)

    @contextmanager
    def keeping_progress(self, log: LogReader, waits: WaitsOfJobs, final: Moment) -> Iterator[WaitsOfJobs]:
        """Yield waits that go on from their bookmarks. Keep the new ones, even after a deadline."""
        start = log.position_before_start()  # a wait that began before a prune is cut from the new start
        used: dict[Hashable, Bookmarks] = {}

        def with_bookmarks(job: JobOutline, wait: Wait) -> Wait:
            key = start, job.excerpt.ref, job.first_position, wait.first
            earlier = self._bookmarks.get(key)
            if earlier is None or earlier.final > final:
                earlier = Bookmarks(final)
            used[key] = earlier.before(wait.until, final)
            return wait._replace(bookmarks=used[key])

        try:
            yield {job: {at: with_bookmarks(job, own[at]) for at in own} for job, own in waits.items()}
        finally:
            for key, bookmarks in used.items():
                self._bookmarks.put(key, bookmarks)


class PastGangs:
    """Looks at gangs as they were when they were rejected. It is fastest in the order of the log."""

    def __init__(self, cluster: ClusterView, cache: ExaminationCache) -> None:
        self._cluster = cluster
        self._cache = cache
        self._sweep = Sweep(cluster)
        self._lists = RecordedLists(cluster.log)

    def owners_of(self, rejection: LoggedRejection) -> Owners:
        owners = self._cache.owners.get(rejection.position)
        if owners is None:
            state = self._sweep.state_at(self._position_to_examine(rejection))
            owners = _owners_in(self._cluster, state, Ref.parse(rejection.gang))
            self._cache.owners.put(rejection.position, owners)
        return owners

    def examine(self, rejection: LoggedRejection) -> Examination:
        """Return what `why` says about the gang."""
        first = self._examine_at(rejection.gang, self._position_to_examine(rejection))
        if rejection.attempt is not None or first.code not in codes_with(Trait.SEEMS_TO_FIT):
            return first
        settled = rejection.while_standing(
            self._cluster.log.position_at(rejection.time_of_reasons + BURST_US)
        )
        later = self._examine_at(rejection.gang, max(settled, first.position))
        return later if later.needs_change else first

    def _examine_at(self, gang: str, position: int) -> Examination:
        key = gang, position
        found = self._cache.outside_waits.get(key)
        if found is None:
            state = self._sweep.state_at(position)
            case = case_in(self._cluster, state, state.at, Ref.parse(gang))
            found = Examination.of_findings(position, state.at, [NO_CAUSE]) if case is None else examine(case)
            self._cache.outside_waits.put(key, found._replace(findings=()))
        return found

    def _position_to_examine(self, rejection: LoggedRejection) -> int:
        """Return the end of the rejection. If it was read in a list, the rest of the cluster must follow."""
        if rejection.attempt is not None:
            return end_of_decision(self._cluster.log, rejection.position)
        if is_snapshot_without_history(self._cluster.state):
            return self._cluster.position
        end = self._lists.end_at(rejection.time_of_reasons)
        if rejection.stage is not Stage.SCHEDULING:  # the object that reports it follows in the same batch
            return rejection.while_standing(end)
        if self._lists.start_at(rejection.at) is None:
            return rejection.position
        deletion = f"{Ref.parse(rejection.gang).kind}Deleted"
        later = self._cluster.log.history(rejection.gang, after=rejection.position, until=end)
        return next((each.position - 1 for each in later if each.type == deletion), end)


def _owners_in(cluster: ClusterView, state: State, gang: Ref) -> Owners:
    case = case_in(cluster, state, state.at, gang)
    if case is None:
        return Owners(gang, gang)
    top = top_owner_of(cluster, state, gang) if case.record is None else case.job_of(case.record)
    if top == case.ref:  # the Pods that name one missing group are one job
        return Owners(gang, gang)
    if top.kind in JOB_CREATOR_KINDS:
        return Owners(top, _created_job_of(case) or gang)
    return Owners(top, top)


def _created_job_of(case: Case) -> Ref | None:
    """Return the job just below the top owner."""
    ownership = ownership_index_for(case.state, OwnerLookup.for_cluster(case.cluster), case.ref.namespace)
    members: list[Group | Pod] = [*case.job.groups, *case.job.pods]
    nodes = (ownership.node_of.get(each.subject) for each in members)
    return next((node.owner_chain[-2].ref for node in nodes if node and node.parent), None)
