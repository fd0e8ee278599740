"""The GPUs and the queue of the job that has a period. They are those of the report, so that both agree."""

from bisect import bisect
from collections import defaultdict
from operator import attrgetter

from ganger.domain.kube.phrase import Ref
from ganger.report.projection import folded_rows
from ganger.report.rows import JobRow
from ganger.worker.cluster_view import ClusterView


class JobSizes:
    """Has the report's rows of the jobs that were not over before the time `since`."""

    def __init__(self, cluster: ClusterView, since: int) -> None:
        self.since = since
        self._rows: defaultdict[str, list[JobRow]] = defaultdict(list)
        jobs, _ = folded_rows(cluster, since - 1, lambda: False)
        for job in sorted(jobs, key=attrgetter("created", "id")):
            self._rows[f"{job.kind}/{job.namespace}/{job.name}"].append(job)

    def row_at(self, job: Ref, time: int) -> JobRow | None:
        """Return the row of the job that had this name at a time; None if the report has no such job."""
        if not (rows := self._rows.get(job.subject)):
            return None
        created = bisect(rows, time, key=attrgetter("created"))
        return rows[max(created - 1, 0)]
