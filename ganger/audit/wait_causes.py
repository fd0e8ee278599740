"""The periods of some jobs, for a reader that needs only the causes of some of their waits."""

from collections.abc import Callable, Mapping

from ganger.audit.periods.periods import JobOutline, JobPeriods
from ganger.audit.periods.shared_pass import cut_waits
from ganger.audit.periods.sweep import Sweep
from ganger.audit.periods.waits import Wait
from ganger.audit.story.past_job import PastJob
from ganger.domain.kube.phrase import Ref
from ganger.history.change_ranges import ChangeRanges
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.history.times.moments import Moment
from ganger.report.job_index import JOB_CREATOR_KINDS
from ganger.worker.cluster_view import ClusterView

type WaitsOfJobs = Mapping[JobOutline, Mapping[int, Wait]]
"""Some of the `waits` of each job, by their index."""


class WaitCauses:
    """Reads periods as they are at the moment `end`. It looks for no blockers and no victims."""

    def __init__(self, cluster: ClusterView, end: Moment) -> None:
        self._cluster = cluster
        self._end = ExcerptBound(end.now, end.position)
        self._changes = ChangeRanges(cluster, end.position)
        self._sweep = Sweep(cluster)

    def jobs_named(self, name: Ref) -> list[JobOutline]:
        """Return the jobs that have had a name, the oldest first. Of a CronJob, only its Jobs count."""
        if name.kind in JOB_CREATOR_KINDS:
            return []
        past = PastJob(Excerpt(self._cluster, name, until=self._end))
        histories = past.excerpt.object_lifetimes
        return [JobOutline(past.excerpt, each, past.life_as_seen(each), self._changes) for each in histories]

    def periods_of(self, waits: WaitsOfJobs, give_way: Callable[[], None]) -> dict[JobOutline, JobPeriods]:
        """Return the periods of some jobs. Only the given ones of their `waits` are cut, and have causes."""
        every = (wait._replace(needs_blockers=False) for own in waits.values() for wait in own.values())
        parts = iter(cut_waits(self._sweep, every, give_way))
        return {job: job.with_parts({index: next(parts) for index in own}) for job, own in waits.items()}
