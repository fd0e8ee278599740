"""A run of a load has the waits of `simulate`, of the policy's model, and of the recorded store."""

from concurrent.futures import ThreadPoolExecutor

import msgspec
import pytest

from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.state.stored_manifests import RUN_SECONDS, parse_pod_template_spec
from ganger.history.times.moments import Moment
from ganger.plan.goal import WaitGoal, fewest_sufficient_nodes, node_counts_to_try_next
from ganger.plan.load import CannotPlan, drop_jobs_fitting_no_node, load_of_trace
from ganger.plan.node_pool import indexes_of_similar_nodes, nodes_with_resized_pool
from ganger.plan.plan import CapacityPlanner
from ganger.plan.recorded_load import read_load_from_store
from ganger.plan.run import simulate_load
from ganger.plan.waits import summarize_waits
from ganger.report.projection import build_projection
from ganger.simulate.simulate import simulate
from ganger.simulate.traces import read_trace
from ganger.testing.manifests import node, pod, priority_class
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.gpu_cluster import HIGH, job, nodes
from support.objects.job_objects import batch_job, owned
from support.reference.gpu_policy import made_up_trace, waits_of
from support.running.observed import observed, recorded
from support.suite.rounds import rounds

POLICIES = {name: default_policy_config(name) for name in ("gpu", "kube-scheduler")}


def run(load, policy="gpu", count=None, like=None):
    chosen = (
        load.nodes
        if count is None
        else nodes_with_resized_pool(load, indexes_of_similar_nodes(load, like), count)
    )
    return simulate_load(load, chosen, POLICIES[policy], policy=policy, count=len(chosen))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(1, full=3)))
def test_run_waits_exceed_reference_model_by_at_most_30_percent(tmp_path, seed):
    trace = made_up_trace(tmp_path, jobs=600, nodes=12, seed=seed)
    ran, expected = run(load_of_trace(trace)), summarize_waits([(s * SECOND, n) for s, n in waits_of(trace)])
    assert expected.max > 12 * 3600, "some gang holds nodes"
    assert ran.wait_seconds.max <= 1.3 * expected.max
    assert ran.wait_seconds.gpu_weighted <= 1.3 * expected.gpu_weighted
    assert ran.attempts <= 2 * ran.jobs


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("policy", POLICIES)
def test_rerun_of_simulated_store_or_its_trace_reproduces_recorded_waits(tmp_path, sqlite_store, policy):
    trace, clock = made_up_trace(tmp_path / "trace", jobs=100, nodes=4), VirtualClock(0)
    cluster = Cluster.open(sqlite_store, "default", clock=clock)
    simulate(cluster, clock, trace, speedup=3, config=POLICIES[policy])
    load = read_load_from_store(cluster, None, None)
    with ThreadPoolExecutor(1) as executor:
        was = CapacityPlanner(load, (), POLICIES, executor).build_plan().recorded
    assert (was.jobs, was.never_started) == (100, 0)
    assert was.wait_seconds.p95 > 0
    assert_has_the_jobs_of_the_report(load, cluster)
    assert run(load, policy).wait_seconds == was.wait_seconds
    assert run(load_of_trace(trace).with_speedup(3), policy).wait_seconds == was.wait_seconds


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("name", "jobs"),
    [
        ("jobset/no-room-for-one", [("JobSet/default/train", "", 4)]),
        ("lws/lacks-gpus", [("LeaderWorkerSet/default/serve", "default", 3)]),
        ("kueue/preempted", [("Job/default/batch", "research", 3), ("Job/default/urgent", "research", 3)]),
    ],
)
def test_load_of_real_record_has_the_same_jobs_as_its_report(tmp_path, name, jobs):
    with observed(tmp_path, recorded(name)) as cluster:
        load = read_load_from_store(cluster, None, None)
        assert_has_the_jobs_of_the_report(load, cluster)
    assert [(each.name, each.queue, each.needs) for each in load.jobs] == jobs


def assert_has_the_jobs_of_the_report(load, cluster):
    assert sorted((j.name, j.namespace, j.queue, j.created_us, j.waited_us) for j in load.jobs) == sorted(
        (
            f"{row.kind}/{row.namespace}/{row.name}",
            row.namespace,
            row.queue,
            row.created,
            row.bound - (row.created if load.queues else row.admitted),
        )
        for row in build_projection(cluster).jobs
    )


def test_simulate_and_plan_apply_time_limits_and_namespaces_of_a_trace(tmp_path, sqlite_store):
    (tmp_path / "nodes.csv").write_text("name,cpu_milli,memory_mib,gpu\nn,,,8\n")
    (tmp_path / "jobs.csv").write_text(
        "job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu,limit_s,namespace\n"
        "a,0,900,2,2,,,4,100,red\na,10,50,2,2,,,4,,blue\nb,20,50,2,2,,,4,,\n"
    )
    trace, clock = read_trace(tmp_path), VirtualClock(0)
    cluster = Cluster.open(sqlite_store, "default", clock=clock)
    summary = simulate(cluster, clock, trace, config=POLICIES["gpu"])
    assert (summary.span_us, summary.gpu_permille) == (200 * SECOND, 1000)
    for load in load_of_trace(trace), read_load_from_store(cluster, None, None):
        assert limits_of(load) == [("red", 100), ("blue", None), ("default", None)]
        assert run(load).wait_seconds.max == 130


def limits_of(load):
    templates = [load.templates[each.pods[0].template] for each in load.jobs]
    return [(each.namespace, parse_pod_template_spec(each.spec).deadline_s) for each in templates]


class LiveRun:
    def __init__(self, store, *manifests):
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.cluster = Cluster.open(store, "default", clock=self.clock)
        self.worker = Worker(self.cluster)
        self.then(0, *manifests)

    def then(self, seconds, *manifests):
        self.worker.advance(self.clock, self.clock.now() + int(seconds * SECOND))
        if manifests:
            self.cluster.apply(manifests)
        self.worker.advance(self.clock, self.clock.now())
        return self

    def delete(self, name):
        self.cluster.delete([(kind_named("Pod"), f"default/{name}")], grace=0)
        return self.then(0)

    def now(self):
        return Moment(self.cluster.position, self.clock.now())

    def load(self, since=None, until=None):
        return read_load_from_store(self.cluster, since, until)


def run_times(load):
    return {
        each.name.rpartition("/")[2]: [pods.run_us and pods.run_us / SECOND for pods in each.pods]
        for each in load.jobs
    }


def test_run_time_is_observed_or_estimated_from_similar_jobs(sqlite_store):
    story = (
        LiveRun(sqlite_store, *nodes(2), *job("ended", 8), pod("service", gpu=1)).then(100).delete("ended")
    )
    story.then(0, *job("goes-on", 8)).then(0, *job("waits", 8)).then(500, node("late"))
    assert run_times(story.load()) == {"ended": [100], "service": [None], "goes-on": [500], "waits": [100]}
    assert [each.partition(" (")[0] for each in story.load().limits] == ["the run times of unfinished jobs"]


@pytest.mark.parametrize("policy", POLICIES)
def test_named_gpu_resource_gives_the_same_figures_as_a_known_one(tmp_path, policy):
    load = load_of_trace(made_up_trace(tmp_path, jobs=40, nodes=4))
    text = msgspec.msgpack.encode(load).replace(b"nvidia.com/gpu", b"nvidia.com/l40")
    named = msgspec.structs.replace(
        msgspec.msgpack.decode(text, type=type(load)), gpu_resources=("nvidia.com/l40",)
    )
    assert run(named, policy) == run(load, policy)


def test_measured_run_time_is_not_rounded_to_whole_seconds(sqlite_store):
    story = (
        LiveRun(sqlite_store, *nodes(1)).then(0.75, *job("a", 8)).then(0, *job("b", 8)).then(1.5).delete("a")
    )
    assert run(story.load()).wait_seconds.max == 1.5


def test_jobs_running_at_window_start_occupy_nodes_but_are_not_counted(sqlite_store):
    story = LiveRun(sqlite_store, *nodes(2), *job("a", 8, 2, runs=100)).then(40)
    since = story.now()
    until = story.then(10, *job("b", 8, runs=5)).now()
    load = story.then(100, *job("after", 1, runs=5)).load(since, until)
    assert [each.is_already_running for each in load.jobs] == [True, False]
    assert (run(load).jobs, run(load).wait_seconds.max) == (1, 50)
    assert run(load, count=3).wait_seconds.max == 0


def test_gang_partly_bound_at_window_start_is_resubmitted_whole(sqlite_store):
    gang, first, second = job("g", 8, 2, runs=10)
    first["spec"]["nodeName"] = "n1"
    story = LiveRun(sqlite_store, *nodes(2), *job("a", 8, runs=100, nodeName="n0"), gang, first, second)
    ran = run(story.then(5).load(story.now()))
    assert (ran.jobs, ran.never_started, ran.wait_seconds.max) == (1, 0, 95)


def test_the_wait_before_the_window_does_not_count(sqlite_store):
    story = LiveRun(sqlite_store, *nodes(1), *job("a", 8, runs=100)).then(0, *job("b", 8, runs=5)).then(40)
    since = story.now()
    load = story.then(100).load(since)
    assert (load.jobs[1].waited_us, run(load).wait_seconds.max) == (60 * SECOND, 60)
    assert run(load, count=2).wait_seconds.max == 0


def test_replacement_pod_extends_gang_run_time_and_extra_pod_arrives_later(sqlite_store):
    story = LiveRun(sqlite_store, *nodes(3), *job("g", 8, 2)).then(10).delete("g-1")
    story.then(5, pod("g-2", gpu=8, group="g")).then(5, pod("g-3", gpu=8, group="g")).then(30)
    load = story.delete("g-0").delete("g-2").delete("g-3").load()
    assert run_times(load) == {"g": [50]}
    assert [(each.after_us, each.run_us) for each in load.jobs[0].later] == [(20 * SECOND, 30 * SECOND)]


def test_job_wait_covers_initial_pods_and_later_pods_only_use_capacity(sqlite_store):
    one, two, late = (owned(*job(f"j-{n}", 8, runs=s), batch_job("j")) for n, s in enumerate((300, 10, 40)))
    story = LiveRun(sqlite_store, *nodes(2), *job("first", 8, runs=100), one, two).then(150, late)
    load = story.then(10, *job("next", 8, runs=1)).then(500).load()
    assert_has_the_jobs_of_the_report(load, story.cluster)
    assert [each.waited_us / SECOND for each in load.jobs] == [0, 100, 30]
    assert run(load).wait_seconds == summarize_waits([(0, 8), (100 * SECOND, 16), (30 * SECOND, 8)])
    assert (run(load, count=3).jobs, run(load, count=3).wait_seconds.max) == (3, 0)


def test_gated_job_is_submitted_at_ungating_and_gated_time_counts_as_wait(sqlite_store):
    story = LiveRun(
        sqlite_store, *nodes(1), pod("a", gates=["example.com/x"]), pod("b", gates=["example.com/x"])
    )
    load = story.then(0, pod("orphan", group="none")).then(30, pod("a")).load()
    assert [(each.submitted_us, each.waited_us) for each in load.jobs] == [
        (VIRTUAL_START_US + 30 * SECOND, 30 * SECOND)
    ]
    assert run(load).wait_seconds.max == 30
    assert sorted(load.left_out.values()) == [1, 1]


def test_preempted_job_restarts_with_its_full_run_time(sqlite_store):
    story = LiveRun(sqlite_store, priority_class("high", 100), *nodes(1), *job("low", 8, runs=100))
    story.then(10, *job("vip", 8, runs=20, terminationGracePeriodSeconds=0, **HIGH)).then(
        55, *job("last", 8, runs=1)
    )
    # vip starts at 40, after the grace period, and ends at 60. Then low runs until 160.
    assert run(story.then(500).load()).wait_seconds.max == 160 - 65


def test_added_nodes_get_the_pods_of_daemon_sets(sqlite_store):
    daemon = pod("daemon", gpu=1, node="n0")
    daemon["metadata"]["ownerReferences"] = [
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "d", "uid": "d"}
    ]
    load = LiveRun(sqlite_store, *nodes(1), daemon, *job("whole", 8, runs=1), *job("most", 7, runs=1)).load()
    assert (run(load, count=3).jobs, run(load, count=3).never_started) == (2, 1)


def test_cluster_with_several_node_kinds_needs_like_to_pick_the_pool(sqlite_store):
    load = LiveRun(sqlite_store, *nodes(2, per_rack=1), node("plain"), *job("a", 8, 3, runs=1)).load()
    with pytest.raises(CannotPlan, match=r"2 kinds of node: say with --like .* n0 \(2 like it\), plain"):
        indexes_of_similar_nodes(load, None)
    assert [run(load, count=count, like="n1").never_started for count in (2, 3)] == [1, 0]


def test_a_job_that_fits_no_node_is_left_out(sqlite_store):
    story = LiveRun(sqlite_store, *nodes(1), *job("huge", 9))
    with pytest.raises(CannotPlan, match=r"no job to plan with .*; 1 fit no node, such as Pod/default/huge"):
        drop_jobs_fitting_no_node(story.load())
    assert (
        len(drop_jobs_fitting_no_node(story.then(0, pod("fine", annotations={RUN_SECONDS: "1"})).load()).jobs)
        == 1
    )


@pytest.mark.parametrize("first", [1, 17, 40, 300])
@pytest.mark.parametrize("missed", [set(), {41, 44}, set(range(1000))])
def test_node_count_search_ends_where_one_node_fewer_misses_the_goal(first, missed):
    met = {}
    wanted = [first]
    while wanted:
        met |= {nodes: nodes >= 40 and nodes not in missed for nodes in wanted}
        wanted = node_counts_to_try_next(met, most=500)
    if len(missed) == 1000:
        assert (fewest_sufficient_nodes(met), max(met)) == (None, 500)
    else:
        assert (
            met[fewest_sufficient_nodes(met)],
            met[fewest_sufficient_nodes(met) - 1],
            fewest_sufficient_nodes(met) + 1 in met,
        ) == (True, False, True)
    assert len(met) < 45


def test_a_goal_is_not_met_while_a_job_never_starts(sqlite_store):
    load = LiveRun(sqlite_store, *nodes(1), *job("a", 8, 2, runs=1), *job("b", 1, runs=1)).load()
    assert [WaitGoal("max", 60).is_met_by(run(load, count=count)) for count in (1, 3)] == [False, True]
