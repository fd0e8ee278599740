"""What a run sees of Kueue: jobs go in, and come out to be started or stopped. Jobs are known by number."""

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from ganger.domain.quota.objects import KueueWorkload
from ganger.plan.load import Job, Load
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.kueue import SimulatedKueue


class Admissions:
    """Admitted jobs refer to `templates`, which begin with those of the load."""

    def __init__(self, load: Load) -> None:
        self._load, self._jobs = load, QueuedJobs(load)
        self._kueue = SimulatedKueue(self._jobs.versions, load.delays)
        self._workloads: dict[int, KueueWorkload] = {}
        self.templates, self.next_due = self._jobs.templates, self._kueue.next_due

    def must_wait(self, job: Job, number: int) -> bool:
        """Hand a job that has come to Kueue. One that has Pods on nodes was admitted before."""
        if job.workload is None or not self._load.queues:
            return False
        workload = self._workloads[number] = self._jobs.workload(job, number)
        if was_admitted(job):
            self._kueue.hold(workload, self._jobs.node_labels(job, workload.pod_sets), job.submitted_us)
        else:
            own = {name: getattr(job.workload, name) for name in ("create_us", "release_us")}
            known = {name: delay for name, delay in own.items() if delay is not None}
            self._kueue.submit(workload, replace(self._load.delays, **known) if known else None)
        return not was_admitted(job)

    def shrink(self, number: int, left: Mapping[int, int], now: int) -> None:
        """Pods of the job have ended. So many of each template are `left`, also those yet to be made."""
        own = self._load.jobs[number].workload
        if own is not None and own.reclaims and (workload := self._workloads.get(number)):
            self._kueue.shrink(workload.key, self._jobs.still_needed(left, workload.pod_sets), now)

    def finish(self, number: int, now: int) -> None:
        if workload := self._workloads.pop(number, None):
            self._kueue.finish(workload.key, now)

    def act(self, now: int) -> Iterator[tuple[int, Job | None]]:
        """Each job that starts now, as it was admitted; with None, it is evicted and waits again."""
        for key, flavors in self._kueue.act(now):
            number = int(key.rpartition("/")[2])
            job, sets = self._load.jobs[number], self._workloads[number].pod_sets
            yield number, None if flavors is None else self._jobs.admitted(job, sets, flavors)


def was_admitted(job: Job) -> bool:
    """Whether the load shows it with Pods on nodes."""
    return job.is_in_place or any(each.node is not None for each in job.pods)
