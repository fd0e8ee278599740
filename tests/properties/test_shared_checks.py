"""Jobs that share a check get the answer that each of them gets alone."""

from contextlib import closing
from copy import deepcopy
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.policy import MILLION, GpuPolicy
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.lookup.jobs import all_jobs
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from ganger.why.case.equal_jobs import representative_case
from ganger.why.waiting.many_jobs import ManyJobs, gpu_demand_of
from support.failing_cluster.jobs import Job, JobController
from support.failing_cluster.kubelets import Fault, Kubelets
from support.failing_cluster.objects import HOUR, MINUTE, Objects
from support.objects.busy_clusters import BusyCluster
from support.objects.saved import saved_cluster, saved_names
from support.objects.sweeps import as_sweep
from support.running.binding_world import BindingWorld
from support.running.observed import added, observed
from support.suite.rounds import rounds

SEEDS = st.integers(0, 10**6)


def assert_shared_as_alone(cluster, now):
    """Returns how many jobs took the findings of an equal job."""
    state = cluster.state.fork(share_pods=False)
    together, followers = ManyJobs(cluster, state, now), 0
    brief = ManyJobs(cluster, state, now, for_headlines=True)
    for ref in all_jobs(cluster, state, None):
        alone = ManyJobs(cluster, state, now)
        case, shared = together.run_checks(together.case_of(ref))
        single, own = alone.run_checks(alone.case_of(ref))
        assert (without_remedies(shared), gpu_demand_of(case)) == (
            without_remedies(own),
            gpu_demand_of(single),
        ), ref
        assert without_remedies(brief.run_checks(brief.case_of(ref))[1][:1]) == without_remedies(own[:1]), ref
        followers += representative_case(case) is not case
    return followers


def without_remedies(findings):
    """No list of all jobs shows remedies."""
    return [replace(each, remedies=()) for each in findings]


class RepeatedJobs:
    """`ganger schedule` on three nodes, to which few kinds of job come again and again."""

    def __init__(self, log, random):
        self.world, self._random = BindingWorld(log, {}), random
        policy = GpuPolicy(
            hold_after_us=random.choice([10 * MINUTE, HOUR]),
            hold_factor_millionths=random.choice([0, MILLION // 2, 4 * MILLION]),
        )
        gpu = random.choice([None, policy, policy, policy])
        self.world.commit([SchedulerConfigured(gpu=gpu, scheduler_names=("ganger",))])
        objects = Objects(self.world.server)
        self._kubelets = Kubelets(objects, 3)
        self._jobs = JobController(objects, self._kubelets)
        self._kinds = [self._draw_kind() for _ in range(3)]
        self._submitted = 0

    def _draw_kind(self):
        pick = self._random.choice
        size = pick([1, 1, 2, 3, 4])
        return size, pick([1, 4, 8, 8]), pick([None, 1] if size == 1 else [size, size, size - 1])

    def step(self):
        """Some jobs come, some time passes, and something may break. The scheduler may lag behind."""
        random = self._random
        for _ in range(random.randint(2, 5)):
            self._submit()
        self._settle()
        self.world.wait(random.choice([1, 600, 3600, 7200]))
        if random.random() < 0.2 and not self._kubelets.faults:
            faults = [each for each in Fault if each != Fault.REFILLED]
            self._kubelets.break_node(random.choice(self._kubelets.names), random.choice(faults))
        if random.random() < 0.6:
            self._settle()
        else:
            self._submit()
            self._let_the_cluster_act()
            self.world.watch()

    def _submit(self):
        pick = self._random.choice
        self._submitted += 1
        team, priority, work = pick(["red", "red", "blue"]), pick([0] * 5 + [10]), pick([1, 3, 9]) * HOUR
        job = Job(team, f"j{self._submitted}", *pick(self._kinds), priority, work)
        self._jobs.submit(job)
        if deadline := pick([None, None, None, 1800, 36000]):
            self.world.server.edit("Job", job.key, "spec", activeDeadlineSeconds=deadline)

    def _settle(self):
        for _ in range(2):
            self._let_the_cluster_act()
            self.world.settle()

    def _let_the_cluster_act(self):
        self._kubelets.act()
        self._jobs.act()


def followers_in_sweeps(seed):
    with (
        TemporaryDirectory() as folder,
        closing(open_store(Path(folder, "ganger.db"), create=True, durable=False)) as store,
    ):
        sweeps, followers = RepeatedJobs(LogReader(store, "sweeps"), Random(seed)), 0
        for step in range(6):
            sweeps.step()
            if step >= 4:
                followers += assert_shared_as_alone(sweeps.world.cluster, sweeps.world.clock.now())
        return followers


def with_copies(cluster, random):
    """Its objects, and copies of waiting jobs that differ only in their names, ages and deadlines."""
    objects = list(cluster.objects)
    for number in range(8):
        job, suffix = random.choice(cluster.waiting[:3]), f"-copy{number}"
        own = [each for each in cluster.objects if _belongs_to(job, each)]
        if not any(each["spec"].get("nodeName") for each in own):
            made = rfc3339(1_767_225_600 * SECOND + random.randrange(100) * SECOND)
            objects += (_copy(each, suffix, made, random.choice([None, None, 1])) for each in own)
    return objects


def _belongs_to(job, manifest):
    metadata = manifest["metadata"]
    names = [metadata["name"], *(each["name"] for each in metadata.get("ownerReferences", ()))]
    return metadata.get("namespace") == job.team and job.name in names


def _copy(manifest, suffix, made, deadline):
    copy = deepcopy(manifest)
    metadata, spec = copy["metadata"], copy["spec"]
    metadata["creationTimestamp"] = made
    for each in (metadata, *metadata.get("ownerReferences", ())):
        each["name"] += suffix
        each["uid"] += suffix
    if "schedulingGroup" in spec:
        spec["schedulingGroup"]["podGroupName"] += suffix
    if copy["kind"] == "Job" and deadline:
        spec["activeDeadlineSeconds"] = deadline
    return copy


def followers_in_dump(seed):
    """Some dumps lack a running job, as if it had just ended. Then waiting jobs compete for its quota."""
    cluster, random = BusyCluster(seed, waiting=5), Random(seed)
    objects = with_copies(cluster, random)
    running = [each for each in cluster.of_kind("Job") if not each["spec"]["suspend"]]
    for job in random.sample(running, min(random.choice([0, 0, 1, 3]), len(running))):
        ended = cluster.waiting[0]._replace(team=job["metadata"]["namespace"], name=job["metadata"]["name"])
        objects = [each for each in objects if not _belongs_to(ended, each)]
    with TemporaryDirectory() as folder, observed(Path(folder), added(*objects), listed=True) as saved:
        return assert_shared_as_alone(saved, saved.state.at)


@pytest.mark.slow
@settings(max_examples=rounds(4, full=100), deadline=None)
@given(SEEDS)
def test_shared_findings_equal_per_job_findings_under_ganger_schedule(seed):
    followers_in_sweeps(seed)


@pytest.mark.slow
@settings(max_examples=rounds(4, full=100), deadline=None)
@given(SEEDS)
def test_shared_findings_equal_per_job_findings_under_kube_scheduler_and_kueue(seed):
    followers_in_dump(seed)


@pytest.mark.slow(one_in=65, ci_one_in=65)
@pytest.mark.parametrize("name", saved_names())
def test_shared_findings_equal_per_job_findings_for_copies_of_saved_jobs(name, tmp_path):
    with observed(tmp_path, added(*as_sweep(saved_cluster(name), 2)), listed=True) as cluster:
        assert_shared_as_alone(cluster, cluster.state.at)


@pytest.mark.slow
def test_generated_clusters_contain_jobs_that_share_findings():
    assert sum(map(followers_in_sweeps, range(3))) > 10
    assert sum(map(followers_in_dump, range(4))) > 5
