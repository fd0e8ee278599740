"""Plays a week of a shared cluster: one random step after another, with hours between them.

Steps are at least a quarter of an hour apart, so that it is beyond doubt which ends belong to one stop.
"""

from contextlib import contextmanager
from copy import deepcopy
from itertools import cycle

from support.real_cluster.cluster import node_of
from support.stopped_jobs import disruptions
from support.stopped_jobs.jobs import create_queue
from support.week import jobs as kinds
from support.week.cluster import NODE_COUNT, NODE_GPUS, SharedCluster, subject_of
from support.week.scheduling import QUOTA_PODS, free_places, settle
from support.week.truth import NEVER, Demand, Span, TrueOperation, Truth

STEPS = 48
QUIET_S = 900
PAUSE_S = 3700
"""A pause of an hour separates two operations."""
MAX_ACTIVE_JOBS = 6
NAMES = {
    kinds.Job: "fit",
    kinds.FragileJob: "fragile",
    kinds.CoupledJob: "ring",
    kinds.JobSet: "set",
    kinds.QueuedJob: "queued",
    kinds.LabelledGang: "labelled",
    kinds.NativeGang: "native",
    kinds.Tree: "tree",
    kinds.Deployment: "web",
    kinds.StatefulSet: "shards",
}
POD_FAULTS = ("containerFailed", "containerFailed", "evicted", "evictedByKubelet", "probeFailed")


class Week:
    """Each step returns whether it found something to do."""

    def __init__(self, store, random, node_count=NODE_COUNT):
        self.random = random
        self.cluster = SharedCluster(store, random, node_count)
        self.truth = Truth(self.cluster.now, self.cluster.now)
        self.jobs = []
        self._drains_by_deletion = cycle([True, False])
        self._kinds = cycle(random.sample([*NAMES, kinds.QueuedJob], k=len(NAMES) + 1))
        create_queue(self.cluster, QUOTA_PODS * NODE_GPUS)

    def play(self):
        """Yield the truth on the first day, at a random moment, and at the end. The log then ends there."""
        yield from self._outgrow_cluster()
        weights = {
            self._submit_next: 10,
            self._finish_members: 9,
            self._delete: 2,
            self._break_pod: 4,
            self._preempt: 2,
            self._preempt_in_queue: 3,
            self._drain: 2,
            self._delete_node: 1,
            self._silence_node: 1,
            self._suspend_or_resume: 3,
            self._scale: 2,
            self._record_late: 0.5,
        }
        moment = self.random.randrange(STEPS // 4, STEPS - 1)
        gap_step = self.random.randrange(STEPS // 2, STEPS)
        for number in range(STEPS):
            self.cluster.wait(self.random.randrange(6 * 3600))
            self.cluster.late_kind = self.random.choice([None, None, "Event"])
            is_done = number == gap_step and self._lose_events()
            while not is_done:
                (step,) = self.random.choices(list(weights), list(weights.values()))
                is_done = step()
            self._settle()
            if number == moment:
                yield self._truth_now()
        yield self._truth_now()

    def _outgrow_cluster(self):
        """Run a job, and submit it twice more with too many Pods. Each run replaces a Pod if it can."""
        kind = self.random.choice([kinds.Job, kinds.LabelledGang, kinds.NativeGang])
        self.cluster.wait(QUIET_S)
        for size in (self.random.randint(2, 3), NODE_COUNT + 1, NODE_COUNT + 2):
            job = self._submit(kind, size, name="grown")
            job.truth.is_too_large = size > NODE_COUNT
            self._settle(2 * 3600)
            if size == NODE_COUNT + 2:
                yield self._truth_now()
            else:
                for cause in ("evicted", "containerFailed"):
                    self._break_pod([cause])
                    self._settle(2 * 3600)
            self.cluster.wait(60)
            job.delete()
            self._settle()

    def _settle(self, seconds=QUIET_S):
        settle(self.cluster, self._active_jobs())
        self.cluster.wait(seconds)
        if self.cluster.is_watched:
            self.truth.quiet_times.append(self.cluster.now - 60)

    def _truth_now(self):
        self.cluster.record_until_now()
        self.truth.now = self.cluster.now
        self.truth.spare_node = next(iter(self.cluster.rooms()), "")
        return deepcopy(self.truth)

    def _active_jobs(self, kind=kinds.WeekJob):
        return [each for each in self.jobs if each.truth.ended == NEVER and isinstance(each, kind)]

    def _choose(self, candidates):
        candidates = list(candidates)
        return self.random.choice(candidates) if candidates else None

    # What users do

    def _submit(self, kind, size, name=None, **options):
        """Submit a job. By default it gets the first free name, which a deleted job may have had."""
        used = {each.name for each in self.jobs if each.truth.deleted == NEVER}
        names = (f"{NAMES[kind]}{number}" for number in range(STEPS))
        job = kind(self.cluster, name or next(each for each in names if each not in used), size, **options)
        self.jobs.append(job)
        self.truth.jobs.append(job.truth)
        return job

    def _submit_next(self):
        if len(self._active_jobs()) >= MAX_ACTIVE_JOBS:
            return False
        kind = next(self._kinds)
        size = self.random.randint(2 if kind.is_gang else 1, 3)
        gpus = NODE_GPUS if kind is kinds.QueuedJob else self.random.choice([4, 8])
        spares = self.random.randint(0, 1) if kind in (kinds.LabelledGang, kinds.NativeGang) else 0
        self._submit(kind, size + spares, demand=Demand(gpus), spares=spares)
        return True

    def _finish_members(self):
        """Let one member of a job succeed, or all that are left."""
        whole = [each for each in self._active_jobs() if _runs_with_all_pods(each)]
        job = self._choose(each for each in whole if not isinstance(each, kinds.Service))
        if job:
            for member in list(job.pods)[: self.random.choice([1, None, None])]:
                self.cluster.wait(self.random.choice([0, 3, 200]))
                job.finish_member(member)
        return bool(job)

    def _delete(self):
        if job := self._choose(each for each in self.jobs if each.truth.deleted == NEVER):
            job.delete()
        return bool(job)

    def _suspend_or_resume(self):
        jobs = [each for each in self._active_jobs(kinds.Job) if not each.succeeded]
        job = self._choose(each for each in jobs if not isinstance(each, kinds.QueuedJob | kinds.JobSet))
        if job and job.is_held:
            job.resume()
            job.truth.resumptions.append(self.cluster.now)
        elif job and job.truth.started < NEVER:
            job.suspend()
        else:
            return False
        return True

    def _scale(self):
        job = self._choose(filter(_runs_with_all_pods, self._active_jobs(kinds.Service)))
        if not job:
            return False
        if job.size > 1:
            job.scale_to(job.size - 1)
        elif free_places(self.cluster, job.truth.demand):
            job.scale_to(job.size + 1)
        return True

    # What stops jobs

    def _break_pod(self, causes=POD_FAULTS):
        job = self._choose(filter(_can_be_stopped, self._active_jobs()))
        if job:
            pod = self.random.choice(job.bound_pods)
            cause = self.random.choice(causes)
            job.note_stop(cause, [pod])
            disruptions.DISRUPTIONS[cause](self.cluster, pod)
            job.recover()
        return bool(job)

    def _choose_node(self):
        """Return a used node whose jobs can all be stopped, or None."""
        jobs = self._active_jobs()
        used = {node_of(pod) for job in jobs for pod in job.bound_pods}
        spared = {node_of(pod) for job in jobs if not _can_be_stopped(job) for pod in job.bound_pods}
        return self._choose(sorted(used - spared))

    def _jobs_on(self, node):
        return [job for job in self._active_jobs() if node in map(node_of, job.bound_pods)]

    @contextmanager
    def _stopping_jobs_on(self, node, cause, preemptor=None):
        """Note a stop of each job on a node, and yield their Pods there. Afterwards the controllers react."""
        victims = {
            job: [pod for pod in job.bound_pods if node_of(pod) == node] for job in self._jobs_on(node)
        }
        for job, pods in victims.items():
            job.note_stop(cause, pods, preemptor)
            for pod in pods:
                self.cluster.note_time(pod, "down")
        yield [pod for pods in victims.values() for pod in pods]
        for job in victims:
            job.recover()

    def _terminate(self, pods):
        for pod in pods:
            self.cluster.mark_for_deletion(pod)
        self.cluster.wait(self.random.choice([1, 30]))
        for pod in pods:
            self.cluster.delete_pod(pod)

    def _preempt(self):
        node = self._choose_node()
        if (
            not node
            or free_places(self.cluster, kinds.WHOLE_NODE)
            or any(job.priority for job in self._jobs_on(node))
        ):
            return False
        urgent = self._submit(kinds.Job, 1, priority=100)
        urgent.start()
        self.cluster.wait(1)
        with self._stopping_jobs_on(node, "preemptedByScheduler", urgent) as pods:
            for pod in pods:
                disruptions.mark_as_victim(self.cluster, pod, urgent.pods[0])
            self._terminate(pods)
        return True

    def _preempt_in_queue(self):
        admitted = [each for each in self._active_jobs(kinds.QueuedJob) if not each.is_held]
        job = self._choose(each for each in admitted if _can_be_stopped(each) and not each.priority)
        if not job or job.succeeded:
            return False
        unused = QUOTA_PODS - sum(each.size for each in admitted)
        urgent = self._submit(kinds.QueuedJob, unused + 1, priority=10)
        self.cluster.wait(1)
        job.lose_quota_to(urgent)
        return True

    # What happens to nodes

    @contextmanager
    def _operation(self, name, writer=None):
        """Write down the block as one operation. It is apart from each other, by its writer or by a pause."""
        for other in self.truth.operations:
            if other.writer in (writer, None) or not writer:
                self.cluster.wait(max(other.ended + PAUSE_S - self.cluster.now, 0))
        operation = TrueOperation(name, writer, self.cluster.now)
        self.truth.operations.append(operation)
        yield operation
        operation.ended = self.cluster.now

    def _note_change(self, manifest):
        self.truth.operations[-1].changes.append((self.cluster.now, subject_of(manifest)))

    def _cordon(self, node):
        self.cluster.set_cordon(self.truth.operations[-1].writer, node)
        self._note_change(self.cluster.nodes[node])

    def _uncordon(self, node, operation):
        self.cluster.set_cordon(operation.writer, node, is_set=False)
        operation.taken_back = self.cluster.now

    def _evict_jobs_on(self, node):
        """Drain a node. Where that stops each job as well, every other drain has --disable-eviction."""
        jobs = self._jobs_on(node)
        only_deletes = bool(jobs) and all(map(_needs_each_pod, jobs)) and next(self._drains_by_deletion)
        with self._stopping_jobs_on(node, "drained") as pods:
            for pod in () if only_deletes else pods:
                disruptions.mark_as_evicted(self.cluster, pod)
            self._terminate(pods)

    def _drain(self):
        if not (node := self._choose_node()):
            return False
        self.cluster.late_kind = self.random.choice([self.cluster.late_kind, "Node"])
        with self._operation("drain", "kubectl") as operation:
            self._cordon(node)
            self._evict_jobs_on(node)
            self._settle()
            self._uncordon(node, operation)
        return True

    def _delete_node(self):
        if not (node := self._choose_node()):
            return False
        with self._operation("deleted node"):
            with self._stopping_jobs_on(node, "nodeLost") as pods:
                self._remove_node(node, pods)
            self._settle()
            self.cluster.add_node()
        return True

    def _silence_node(self):
        if not (node := self._choose_node()):
            return False
        with self._operation("silent node"):
            self._note_change(self.cluster.nodes[node])
            with self._stopping_jobs_on(node, "nodeLost") as pods:
                disruptions.silence_node(self.cluster, pods[0])
                for pod in pods:
                    self.cluster.set_condition(pod, "Ready", False)
                self.cluster.wait(300)
                for pod in pods:
                    disruptions.evict_for_taint(self.cluster, pod)
            self._settle()
            self._remove_node(node, [])
        return True

    def _remove_node(self, node, pods):
        self._note_change(self.cluster.nodes[node])
        self.cluster.remove(self.cluster.nodes[node])
        self.cluster.wait(self.random.randint(45, 80))
        for pod in (self.cluster.daemons.pop(node), *pods):
            self.cluster.collect_orphan(pod)

    # What the recorder misses

    def _lose_events(self):
        gap = self._evict_in_gap(is_lost=True)
        self.truth.lost_gaps.append(gap)
        for job in self.truth.jobs:
            for stop in job.stops:
                stop.is_hidden |= stop.at >= gap.since
        return True

    def _record_late(self):
        self._evict_in_gap(is_lost=False)
        return True

    def _evict_in_gap(self, *, is_lost):
        since = self.cluster.now
        before = list(map(repr, self.truth.jobs))
        with self.cluster.gap(is_lost=is_lost):
            self.cluster.wait(10)
            self._break_pod(["evicted"])
            self._settle(60)
        for job, old in zip(self.truth.jobs, before, strict=True):
            if repr(job) != old:
                job.lag += self.cluster.now - since
        return Span(since, self.cluster.now)


def _runs_with_all_pods(job):
    return job.bound_pods and not job.pending_pods and not job.is_pulling


def _needs_each_pod(job):
    return not job.is_gang and _runs_with_all_pods(job)


def _can_be_stopped(job):
    """A gang could not reach its minimum again after a member has succeeded, and a JobSet would repeat it."""
    ends_together = job.is_gang or isinstance(job, kinds.JobSet)
    return job.bound_pods and not job.is_pulling and not (ends_together and job.succeeded)
