"""One run of a load, and its figures."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from heapq import heapify, heappop, heappush

import msgspec
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND
from ganger.domain.state.stored_manifests import parse_pod_template_spec
from ganger.interpreting.job_life import JobLifecycle
from ganger.plan.changing_nodes import ChangingNodes
from ganger.plan.load import Load, LoadJob, LoadNode, LoadPods
from ganger.plan.queues.jobs import ungroup_kueue_gangs
from ganger.plan.queues.kueue import KueueGate, has_pods_on_nodes
from ganger.plan.repeated_refusals import SkippingWorker, UnloggedCluster
from ganger.plan.run_objects import (
    RunObjects,
    manifest_of_victim,
    pod_deleted_event,
    pod_started_event,
    unique_object_name,
)
from ganger.plan.waits import (
    GroupWaits,
    PodWaits,
    PodWaitTracker,
    WaitSeconds,
    summarize_waits,
    waits_by_group,
)
from ganger.plan.withdrawals import Withdrawals, Withdrawn
from ganger.simulate.job_controller import JobController, SimulatedJob
from ganger.worker.clocks import VirtualClock
from ganger.worker.cycle_worker import earliest_time


class RunFigures(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The statistics of one simulation, for one policy, set of queues and number of nodes."""

    policy: str
    nodes: int
    """The number of nodes. With `nodes_as_recorded`, their peak number."""
    jobs: int
    never_started: int
    gpu_use: float | None
    """The fraction of GPU time in use from the first event to the last. None without GPUs."""
    wait_seconds: WaitSeconds
    attempts: int
    """How many scheduling attempts were made."""
    queues: str | None = None
    """The name of the simulated set of queues, or None."""
    preemptions: int = 0
    """How often Kueue or the scheduler evicted Pods of a job."""
    pod_waits: PodWaits = PodWaits()
    groups: tuple[GroupWaits, ...] = ()
    """The waits of each namespace, queue or size. The JSON has them only with `--by`."""
    withdrawn: Withdrawn = Withdrawn()
    nodes_as_recorded: bool = False
    """Whether nodes were added and removed as in the record."""


def simulate_load(
    load: Load,
    nodes: Sequence[LoadNode],
    config: ev.SchedulerConfigured,
    *,
    policy: str,
    count: int,
    by: str = "queue",
    on_end: Callable[[Mapping[int, int], PodWaitTracker], None] = lambda _waits, _owed: None,
) -> RunFigures:
    """Simulate `load` on `nodes`. `policy` and `count` only label the result; `by` groups its waits.

    `on_end` is called with each started job's wait (µs, by index in `load.jobs`) and the Pods' waits.
    """
    load = load if config.gpu is not None else ungroup_kueue_gangs(load)
    running = RunController(load, nodes, config)
    for number, job in sorted(
        enumerate(map(_with_submission_at_creation, load.jobs)), key=lambda each: each[1].submitted_us
    ):
        # Nothing is decided before the Pods that are in place have taken their nodes.
        if job.submitted_us > load.begin_us or (
            job.submitted_us == load.begin_us and not job.is_already_running
        ):
            running.advance_to_arrival(job.submitted_us)
        running.submit(job, number)
    allocated, allocatable = running.use.gpu_time_until(running.finish())
    waits = running.waits
    on_end(waits, running.owed)
    jobs = sum(not job.is_already_running for job in load.jobs)
    return RunFigures(
        policy=policy,
        nodes=count,
        jobs=jobs,
        never_started=jobs - len(waits),
        gpu_use=round(allocated / allocatable, 3) if allocatable else None,
        wait_seconds=summarize_waits(
            [(waits[n], gpus) for n, gpus in enumerate(load.gpus_per_job()) if n in waits]
        ),
        groups=waits_by_group(load, waits, by),
        attempts=running.attempts,
        withdrawn=running.withdrawals.result,
        preemptions=running.preemptions,
        pod_waits=running.owed.summarize_pod_waits([job.name for job in load.jobs]),
    )


def _with_submission_at_creation(job: LoadJob) -> LoadJob:
    """Return `job` with its submission time set to its creation time, if it must pass Kueue first."""
    if job.workload is None or has_pods_on_nodes(job):
        return job
    return msgspec.structs.replace(job, submitted_us=job.created_us)


# The jobs in a run: the worker, the engine and the controller of `ganger simulate`, without a store.
#
# A job leaves the State when its last Pod has ended, so memory follows the jobs that run and wait. A job with
# a Workload gets its Pods when Kueue admits it, and loses them all when Kueue evicts it.


@dataclass(eq=False, slots=True)
class _ActiveJob(SimulatedJob):
    """A job that was submitted and has not ended. `groups` are the names of its groups.

    `pods` are its Pods so far, by key. `left` counts its unfinished and future Pods by template.
    `is_gathering` is True until enough of its Pods have nodes.
    """

    job: LoadJob
    number: int
    groups: list[str] = field(default_factory=list)
    pods: dict[str, LoadPods] = field(default_factory=dict)
    left: dict[int, int] = field(default_factory=dict)
    was_in_place: bool = False
    is_gathering: bool = True
    preempted_us: int | None = None


class RunController(JobController[_ActiveJob]):
    """Drives the jobs of one simulation. `waits` maps each started job's index to its wait in µs."""

    def __init__(self, load: Load, nodes: Sequence[LoadNode], config: ev.SchedulerConfigured) -> None:
        clock = VirtualClock(load.begin_us)
        self._cluster = cluster = UnloggedCluster(clock)
        self._skipping = SkippingWorker(cluster, has_writes=self._has_pending_writes)
        super().__init__(self._skipping, clock)
        self.waits: dict[int, int] = {}
        self.preemptions = 0
        self.owed, self.withdrawals = PodWaitTracker(), Withdrawals()
        self._state, self._begin_us = cluster.state, load.begin_us
        self._admissions = KueueGate(load)
        self._objects = RunObjects(self._admissions.templates)
        self._active: dict[int, _ActiveJob] = {}
        self._chosen: set[str] = set()
        """The nodes to which this run has bound a Pod."""
        self._next: list[ev.Payload] = []
        """What follows from the last events."""
        self._shrunk: dict[int, _ActiveJob] = {}
        """The jobs of which Kueue has yet to learn that Pods have ended."""
        self._later: list[tuple[int, int, int, _ActiveJob]] = []
        """A heap of the later Pods to make: when, the number of their job, and their index in it."""
        self._all_have_come = False
        self._highest_priority = load.highest_priority()
        if config.gpu is not None and not config.gpu.gpu_resources:
            config = replace(config, gpu=replace(config.gpu, gpu_resources=load.gpu_resources))
        cluster.append([config.for_scheduler(DEFAULT_SCHEDULER)])
        self._state.gpu_resources += load.gpu_resources  # they count as GPUs under each policy
        self._nodes = ChangingNodes(load, nodes, cluster, self._objects.daemon_added_event)

    def submit(self, job: LoadJob, number: int) -> None:
        now, came = (
            self._clock.now(),
            max(job.submitted_us, self._begin_us),
        )  # no run can shorten an earlier wait
        active = self._active[number] = _ActiveJob(
            JobLifecycle(came - job.delay_us), job.needs, 0, job, number
        )
        if job.is_already_running:
            active.was_in_place = True
            self.owed.mark_job_started(number, now)
            self._end_wait_and_plan_later_pods(active)
        if job.deleted_after_us is not None:
            self.withdrawals.schedule_deletion(number, job.submitted_us + job.deleted_after_us)
        if not self._admissions.submit_job(job, number):
            self._create_job_objects(active)
            if job.workload is not None and has_pods_on_nodes(job):
                self._admissions.reclaim_quota(number, active.left, now)

    def finish(self) -> int:
        """Run the simulation to its end after the last submission. Return the time of the last event."""
        self._all_have_come = True
        self.run_until(None)
        self.attempts += self._skipping.skipped
        return max(self._state.at, self._skipping.skipped_at)

    # The steps of one moment

    def _run_due_work(self) -> int | None:
        now = self._clock.now()
        while True:
            self._nodes.apply_due_changes(now)
            for number in self.withdrawals.pop_jobs_due_for_deletion(now):
                self._delete_abandoned_job(number)
            if (due := self._admissions.next_due()) is not None and due <= now:
                self._apply_kueue_decisions()
            while self._worker.step():
                self._append_follow_up_events()
            self._nodes.delete_drained_nodes()
            if self._later and self._later[0][0] <= now:
                self._create_next_delayed_pods()
                continue
            later = self._later[0][0] if self._later else None
            due = earliest_time(
                later,
                self._nodes.next_change_time(),
                self.withdrawals.next_deletion_time(),
                self._admissions.next_due(),
            )
            if due is not None or not self._needs_removed_nodes_back():
                return earliest_time(due, self._worker.next_due())
            self._nodes.restore_all_nodes()

    def _needs_removed_nodes_back(self) -> bool:
        """Return whether the simulation has no work left, while Pods that really had a node still wait."""
        if (
            not (self._all_have_come and self._nodes.can_come_back)
            or self._skipping.next_pod_start_or_end_time() is not None
        ):
            return False
        return bool(self.owed) and self._state.queue.next_due_time() is None

    def _has_pending_writes(self) -> bool:
        return bool(self._victims or self._next or self._shrunk)

    def _append_follow_up_events(self) -> None:
        super()._append_follow_up_events()
        if self._next:
            payloads, self._next = self._next, []
            self._cluster.append(payloads)
        while self._shrunk:
            number, active = self._shrunk.popitem()
            self._admissions.reclaim_quota(number, active.left, self._clock.now())

    def _apply_kueue_decisions(self) -> None:
        self._worker.run_kubelets_and_controllers()  # a job that ends now is no victim
        self._append_follow_up_events()
        for number, admitted in self._admissions.advance_to(self._clock.now()):
            active = self._active[number]
            if admitted is None:
                self._evict_job(active)
            else:
                active.job = admitted
                self._create_job_objects(active)

    # Jobs

    def _create_job_objects(self, active: _ActiveJob) -> None:
        job, left = active.job, active.left
        for pods in (*job.pods, *job.later):  # the later ones count from now, so that their job stays
            left[pods.template] = left.get(pods.template, 0) + pods.count
        active.groups, payloads = self._objects.add_groups(job, active.number)
        for pods in job.pods:
            payloads += (self._new_pod_event(active, pods) for _ in range(pods.count))
            if pods.node is not None:  # the next Pods must see that these use capacity
                self._cluster.append(payloads)
                payloads = []
        self._cluster.append(payloads)

    def _end_wait_and_plan_later_pods(self, active: _ActiveJob) -> None:
        active.is_gathering, now = False, self._clock.now()
        self.owed.end_pod_wait(active.number, now)
        for index, pods in enumerate(active.job.later):
            heappush(self._later, (now + pods.after_us, active.number, index, active))

    def _create_next_delayed_pods(self) -> None:
        _, _, index, active = heappop(self._later)
        pods = active.job.later[index]
        self._cluster.append([self._new_pod_event(active, pods) for _ in range(pods.count)])

    def _evict_job(self, active: _ActiveJob) -> None:
        now = self._clock.now()
        self._count_preemption(active)
        for key in active.pods:
            self.owed.end_pod_wait(key, now)
        self.owed.begin_pod_wait(active.number, active.number, now)
        self._delete_job_objects(active)
        active.needs = active.job.needs or sum(each.count for each in active.job.pods)
        active.is_gathering = True
        active.add_pods_on_nodes(-active.on_nodes, now)
        self._append_follow_up_events()

    def _delete_abandoned_job(self, number: int) -> None:
        if (active := self._active.get(number)) is None:
            return
        if number not in self.waits:
            self.withdrawals.record_unstarted_deletion(sum(active.life.wait_durations(self._clock.now())))
        for key in (number, *active.pods):
            self.owed.discard_pod_wait(key)
        self._end_job(active)
        self._append_follow_up_events()

    def _end_job(self, active: _ActiveJob) -> None:
        del self._active[active.number]
        self._admissions.finish_job(active.number, self._clock.now())
        self._delete_job_objects(active)

    def _delete_job_objects(self, active: _ActiveJob) -> None:
        if active.left and active.job.later:
            self._later = [each for each in self._later if each[-1] is not active]
            heapify(self._later)
        for key in active.pods:
            self._job_of.pop(key, None)
        self._next += map(pod_deleted_event, filter(None, map(self._state.pods.get, active.pods)))
        self._next += self._objects.delete_groups(active.job, active.groups)
        self._shrunk.pop(active.number, None)
        active.groups, active.pods, active.left = [], {}, {}

    def _count_preemption(self, active: _ActiveJob) -> None:
        self.preemptions += active.preempted_us != self._clock.now()
        active.preempted_us = self._clock.now()

    # Pods

    def _new_pod_event(self, active: _ActiveJob, pods: LoadPods, name: str | None = None) -> ev.PodAdded:
        group = None if pods.group is None else f"{active.job.namespace}/{active.groups[pods.group]}"
        node = pods.node if pods.node is not None and self._can_use_recorded_node(pods.node, pods) else None
        now = self._clock.now()
        name = name or unique_object_name(
            active.job, active.number, len(active.pods), is_member=group is not None
        )
        added = self._objects.pod_added_event(name, pods, group, node, now)
        self._job_of[added.key], active.pods[added.key] = active, pods
        if node is None and (pods.had_node or pods.node is not None):
            self.owed.begin_pod_wait(added.key, active.number, now)
        return added

    def _can_use_recorded_node(self, node: str, pods: LoadPods) -> bool:
        """Return whether `node` exists in the simulation and still has capacity for one of `pods`."""
        nodes = self._state.nodes
        if node not in self._chosen or node not in nodes:
            return node in nodes
        free, spec = nodes.free(node), parse_pod_template_spec(self._admissions.templates[pods.template].spec)
        return all(int(amount) <= free.get(name, 0) for name, amount in spec.shape.requests)

    def _recreate_pods(self, keys: list[str]) -> None:
        for key in keys:
            active = self._job_of[key]
            again = replace(active.pods[key], node=None, started_us=None, had_node=True)
            self._next.append(self._new_pod_event(active, again, key.partition("/")[2]))

    def _on_pod_bound(self, job: _ActiveJob, key: str) -> None:
        pod, pods, now = self._state.pods[key], job.pods[key], self._clock.now()
        if pod.started_us is None:  # the scheduler has bound it
            self._chosen.add(str(pod.node))
            if pods.is_measured and pods.run_us is not None and pods.node is None:
                # The annotation and the start time have whole seconds, which would shorten a short job.
                self._state.writable_pod(key).run_us = pods.run_us + now % SECOND
            if job.job.workload is None or not job.job.workload.starts_together:
                self._skipping.start_pod_without_event(pod, self._highest_priority)
        self.owed.end_pod_wait(key, now)
        if not job.is_gathering:
            return
        if job.job.workload is not None and job.job.workload.starts_together:
            self._delay_run_time_until_gang_bound(job, key)
        if job.on_nodes >= job.needs:
            if job.number not in self.waits and not job.was_in_place:
                self.waits[job.number] = sum(job.life.wait_durations(now))
                self.owed.mark_job_started(job.number, now)
            self._end_wait_and_plan_later_pods(job)

    def _delay_run_time_until_gang_bound(self, active: _ActiveJob, key: str) -> None:
        """Let the run time of the bound Pod `key` begin only when its job has all needed nodes."""
        state, now = self._state, self._clock.now()
        if active.on_nodes < active.needs:
            if active.pods[key].node is None:
                state.writable_pod(key).run_us = None
            return
        for other, pods in active.pods.items():
            pod = state.pods.get(other)
            if pod and pod.node and not pod.terminal and pod.run_us is None and pods.run_us is not None:
                state.writable_pod(other).run_us = now + pods.run_us - (pod.started_us or now - now % SECOND)
                if pod.started_us is not None:  # the kubelet plans its end at the next event
                    self._next.append(pod_started_event(other, pod.started_us))

    def _on_pod_ended(self, job: _ActiveJob, key: str) -> None:
        job.left[template := job.pods[key].template] -= 1
        if not job.left[template]:
            del job.left[template]
        if not job.left:
            self._end_job(job)
        elif job.job.workload is not None:
            self._shrunk[job.number] = job

    def _on_pod_evicted(self, evicted: ev.PodEvicted) -> None:
        if evicted.pod in self._job_of and not evicted.released:
            self._count_preemption(self._job_of[evicted.pod])
        pod = self._state.pods[evicted.pod]
        self._cluster.manifests[pod.manifest] = manifest_of_victim(pod)
