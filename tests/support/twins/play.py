"""Plays the runs of a job in one cluster, with some changes between them, and sees how the runs fare."""

from enum import IntEnum
from typing import NamedTuple

from support.stopped_jobs.cluster import name_of, uid_of
from support.stopped_jobs.disruptions import mark_as_evicted
from support.twins import kueue
from support.twins.cluster import TwinCluster, Unplayable
from support.twins.jobs import Run, validate_template
from support.twins.pod_admission import update_quota_status
from support.twins.samples import JOB, copy_of, kind_of, merged, runtime_in, samples_of
from support.twins.train_jobs import TrainRun

_PAUSE_S = 90
_MAX_CYCLES = 20


class Story(NamedTuple):
    """The `steps` after the first run, and the GPUs of each Pod. A job has two Pods; two nodes have 8."""

    steps: str
    gpus: int
    rival_priority: str = "normal"


STORIES = {
    "alone": Story("change submit", 8),
    "beside a rival": Story("submit_rival change submit", 4),
    "preempts a rival": Story("submit_rival change submit", 8, "low"),
    "behind a rival": Story("submit_rival change submit", 8),
    "before an urgent rival": Story("submit change submit_rival", 4, "high"),
    "before a humble rival": Story("submit change submit_rival", 8, "low"),
    "between runs": Story("run_again change", 8),
    "taken back": Story("submit change take_back evict", 8),
}


SHAPES = ("plain", "generated", "gang")
"""A Job that is deleted after each run; Jobs with generated names, which stay; a Job with a PodGroup."""


class Setting(NamedTuple):
    """All that the twins have in common."""

    story: str
    topics: tuple[str, ...] = ("nodes",)
    rival_namespace: str = "lab"
    shape: str = "plain"
    """One of `SHAPES`."""

    @property
    def keeps_runs(self):
        return self.shape == "generated"

    @property
    def job(self):
        if reference := runtime_in(self.topics):
            return {
                "apiVersion": "trainer.kubeflow.org/v1alpha1",
                "kind": "TrainJob",
                "metadata": {"namespace": "team", "name": "train"},
                "spec": {"runtimeRef": reference},
            }
        return self._job_of(self.topics, "team", "train")

    @property
    def rival(self):
        job = self._job_of({"nodes", "kueue"}.intersection(self.topics), self.rival_namespace, "rival")
        priority = STORIES[self.story].rival_priority
        job["spec"]["template"]["spec"]["priorityClassName"] = priority
        if "kueue" in self.topics:
            job["metadata"]["labels"][kueue.PRIORITY_LABEL] = priority
        return job

    def _job_of(self, topics, namespace, name):
        job = copy_of(samples_of(topics).job)
        job["metadata"] |= {"namespace": namespace, "name": name}
        template = job["spec"]["template"]
        template["metadata"]["labels"]["app"] = name
        if self.shape == "gang":
            template["spec"]["schedulingGroup"] = {"podGroupName": name}
        (container,) = template["spec"]["containers"]
        container["resources"]["limits"] = {"nvidia.com/gpu": str(STORIES[self.story].gpus)}
        return job


class Start(IntEnum):
    RUNS = 0
    WAITS = 1
    """It makes progress once the rival has ended."""
    STUCK = 2


class Fate(NamedTuple):
    """How the second run fares. In each field, more is worse."""

    start: Start = Start.RUNS
    stops: int = 0
    """In how many steps it lost a running Pod."""
    was_preempted: bool = False
    is_next_run_stuck: bool = False

    def is_worse_than(self, other):
        return any(own > theirs for own, theirs in zip(self, other, strict=True))


class Played(NamedTuple):
    """`batches` has the record up to the question. `times` has the second of each change."""

    fate: Fate
    batches: list
    job: str
    times: list[int]
    was_refused: bool
    """Whether the API server had refused a Pod of the second run before the question."""


def play(setting, changes):
    """Play one cluster. Raises Unplayable."""
    script = Script(setting, changes)
    script.play_until_question()
    batches = list(script.cluster.record().batches)
    was_refused = script.second.refusal is not None
    return Played(script.play_to_end(), batches, name_of(script.second.submitted), script.times, was_refused)


def starts_once_taken_back(setting, changes, change):
    """Whether the second run, or a new submission, starts once `change` is taken back at the question."""
    script = Script(setting, changes)
    script.play_until_question()
    return script.starts_after(change.reversed())


class Script:
    def __init__(self, setting, changes):
        self.cluster = TwinCluster(self._note_preemption)
        self.second = None
        self.times = []
        self._setting = setting
        self._changes = changes
        self._job = setting.job
        self._runs = []
        self._stops = 0

    def play_until_question(self):
        for each in samples_of(self._setting.topics).objects:
            self.cluster.apply(each)
        self._settle()
        self.cluster.wait(7200)
        first = self._submit_run()
        assert first.is_running, f"the first run does not start: {[each['status'] for each in first.pods]}"
        self.cluster.wait(600)
        self._end(first)
        for step in STORIES[self._setting.story].steps.split():
            running = self._running_pods()
            getattr(self, f"_{step}")()
            self._stops += not running <= self._running_pods()
        self.cluster.emit(self.second.job, "clock", "Tick", "A record ends at its last change.")

    def play_to_end(self):
        """End a running rival, to see whether the job only waits. Unless it is stuck, submit it again."""
        if self.second not in self._runs:
            return Fate(is_next_run_stuck=self._is_next_run_stuck())
        start = Start.RUNS if self.second.is_running else Start.WAITS
        was_preempted = self.second.was_preempted
        for rival in [each for each in self._runs if each is not self.second and each.makes_progress]:
            self._end(rival)
        if start is Start.WAITS and not self._gets_its_turn():
            return Fate(Start.STUCK, self._stops, was_preempted)
        return Fate(start, self._stops, was_preempted, self._is_next_run_stuck())

    def _is_next_run_stuck(self):
        for run in self._runs.copy():
            self._end(run)
        return not self._submit_run().makes_progress

    def _gets_its_turn(self):
        """Whether the waiting Pods have started, or would start once the job's own Pods make room."""
        if self.second.makes_progress and not self.second.is_running:
            for pod in self.second.running_pods:
                self.cluster.delete(pod)
            self._settle()
        return self.second.makes_progress

    def starts_after(self, change):
        self._make(change)
        if self.second.is_running:
            return True
        self._end(self.second)
        return self._submit_run().is_running

    def _running_pods(self):
        return set(map(uid_of, self.second.live_pods)) if self.second and self.second.is_running else set()

    def _submit(self):
        for index, change in enumerate(self._changes):
            if change.after is self._job:
                self.times[index] = self.cluster.now  # the cluster sees the edit only now
        self.second = self._submit_run()

    def _run_again(self):
        self._submit()
        self._end(self.second)

    def _submit_rival(self):
        self._start(self._setting.rival)

    def _change(self):
        for change in self._changes:
            self.times.append(self.cluster.now)
            self._make(change)

    def _take_back(self):
        for change in self._changes:
            self._make(change.reversed())

    def _evict(self):
        for pod in self.second.live_pods:
            mark_as_evicted(self.cluster, pod)
            self.cluster.delete(pod)
        self._settle()

    def _make(self, change):
        if kind_of(change.manifest) == JOB:
            validate_template(change.after)
            self._job = change.after
        else:
            self.cluster.make(change)
        self._settle()

    def _submit_run(self):
        generated = {"generateName": "train-", "name": f"train-{self.cluster.random_suffix()}"}
        return self._start(merged(self._job, {"metadata": generated if self._setting.keeps_runs else {}}))

    def _start(self, manifest):
        new_run = Run if kind_of(manifest) == JOB else TrainRun
        self._runs.append(new_run(self.cluster, manifest))
        self._settle()
        return self._runs[-1]

    def _end(self, run):
        self._runs.remove(run)
        has_run = run.is_running
        if has_run:
            run.finish()
        if not (has_run and self._setting.keeps_runs):
            run.delete()
        self._settle()

    def _settle(self):
        """Let all controllers work until they change nothing more. Then pause."""
        for _ in range(_MAX_CYCLES):
            before = len(self.cluster.record().batches)
            if "kueue" in self._setting.topics:
                kueue.reconcile(self.cluster, self._runs)
            for run in self._runs:
                run.create_pods()
            self.cluster.simulator.settle()
            update_quota_status(self.cluster, "team")
            if len(self.cluster.record().batches) == before:
                self.cluster.wait(_PAUSE_S)
                return
        raise Unplayable("the controllers do not come to rest")

    def _note_preemption(self, pod):
        for run in self._runs:
            run.was_preempted |= run.owns(pod)
