"""Jobs wait for Kueue's admission, and then for nodes."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain.default_configuration import default_policy_config
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.times import SECOND
from ganger.interpreting.gpus.cards import CARD
from ganger.interpreting.quota.objects import KueuePodSet
from ganger.plan.load import KueueChange, KueueDelays, LoadNode, LoadWorkload, load_of_trace
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.kueue import SimulatedKueue
from ganger.plan.queues.limits import inadmissible_job_reasons, unmodelled_queue_features
from ganger.plan.run import simulate_load
from ganger.plan.waits import summarize_waits
from ganger.simulate.traces import GPU, Trace, TraceJob
from ganger.testing.manifests import node
from ganger.worker.clocks import VIRTUAL_START_US
from support.suite.rounds import rounds

RECLAIM, BY_PRIORITY = {"reclaimWithinCohort": "Any"}, {"withinClusterQueue": "LowerPriority"}
JOB_SET = "jobset.sigs.k8s.io"
SPOT = {"key": "spot", "effect": "NoSchedule"}


def queue_change(kind, name, at=0, **spec):
    manifest = canonical_json({"metadata": {"name": name, "namespace": "default"}, "spec": spec})
    return KueueChange(
        VIRTUAL_START_US + at * SECOND, kind, f"default/{name}" if kind == "LocalQueue" else name, manifest
    )


def queue(name, gpus, cohort="all", *, flavors=("any",), limits=None, **spec):
    quota = [{"name": GPU, "nominalQuota": gpus, **(limits or {})}]
    groups = [{"coveredResources": [GPU], "flavors": [{"name": f, "resources": quota} for f in flavors]}]
    spec.setdefault("namespaceSelector", {})
    return queue_change("ClusterQueue", name, cohortName=cohort, resourceGroups=groups, **spec)


def job(queue, gpus, at=0, runs=100, *, pods=1, priority=0):
    return (
        queue,
        LoadWorkload(priority=priority),
        TraceJob("j", at, runs, pods, pods, {GPU: str(gpus)}, (), None),
    )


def load_of(queues, jobs, nodes=4, **fields):
    machines = tuple(node(f"n{number}", gpu=8) for number in range(nodes))
    load = load_of_trace(Trace("made-up", machines, tuple(each for *_, each in jobs)))
    queued = (replace(one, queue=name, workload=w) for one, (name, w, _) in zip(load.jobs, jobs, strict=True))
    return replace(
        load, jobs=tuple(queued), queues=(queue_change("ResourceFlavor", "any"), *queues), **fields
    )


def run(load, policy="kube-scheduler"):
    return simulate_load(load, load.nodes, default_policy_config(policy), policy=policy, count=0)


def assert_waits(load, waits, preemptions=0):
    """None: it never starts."""
    started = [
        (s * SECOND, gpus) for s, gpus in zip(waits, load.gpus_per_job(), strict=True) if s is not None
    ]
    for ran in run(load), run(load, "gpu"):
        assert (ran.wait_seconds, ran.preemptions) == (summarize_waits(started), preemptions)
        assert ran.never_started == waits.count(None)


TWO = [job("a", 8), job("a", 8, 10)]
LENT = [job("a", 8), job("a", 8, 1), job("b", 8, 10, 50), job("b", 4, 70)]
MIXED = [job("a", 4), job("a", 8, 1), job("a", 2, 2)]
CASES = {
    "quota": ([queue("a", 8)], TWO, [0, 90], 0),
    "borrowing": ([queue("a", 8), queue("b", 8)], LENT, [0, 0, 90, 31], 0),
    "borrowingLimit": ([queue("a", 8, limits={"borrowingLimit": 7}), queue("b", 8)], TWO, [0, 90], 0),
    "lendingLimit": ([queue("a", 8), queue("b", 8, limits={"lendingLimit": 7})], TWO, [0, 90], 0),
    "a tree": (
        [queue("a", 8, "x"), queue("b", 8), queue_change("Cohort", "x", parentName="all")],
        TWO,
        [0, 0],
        0,
    ),
    "priority": ([queue("a", 8)], [*TWO, job("a", 8, 20, 5, priority=1)], [0, 95, 80], 0),
    # The victim runs again from 60 on, and the last job takes its quota again.
    "reclaim": ([queue("a", 8), queue("b", 8, preemption=RECLAIM)], LENT, [0, 0, 0, 0], 2),
    "a victim runs from its start": (
        [queue("a", 8, preemption=BY_PRIORITY)],
        [job("a", 4, pods=2), job("a", 8, 30, 10, priority=1), job("a", 1, 50)],
        [0, 0, 90],
        1,
    ),
    "a victim loses its pending Pods": (
        [queue("a", 40, preemption=BY_PRIORITY)],
        [job("a", 8, pods=5), job("a", 8, 10, pods=4, priority=1)],
        [None, 0],
        1,
    ),
    "BestEffortFIFO": ([queue("a", 8)], MIXED, [0, 101, 0], 0),
    "StrictFIFO": ([queue("a", 8, queueingStrategy="StrictFIFO")], MIXED, [0, 99, 198], 0),
    "more quota later": ([queue("a", 8), queue("a", 16, at=40)], TWO, [0, 30], 0),
    "Hold": (
        [queue("a", 16, at=5, stopPolicy="Hold"), queue("a", 16), queue("a", 16, at=40)],
        TWO,
        [0, 30],
        0,
    ),
    "HoldAndDrain": (
        [queue("a", 8), queue("a", 8, at=5, stopPolicy="HoldAndDrain"), queue("a", 8, at=40)],
        TWO,
        [0, 130],
        1,
    ),
    "admission checks pass": ([queue("a", 8, admissionChecks=["budget"])], TWO, [0, 90], 0),
    "no such queue": ([queue("b", 8)], TWO, [None, None], 0),
}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("name", CASES)
def test_queue_settings_give_hand_computed_waits_and_preemptions(name):
    queues, jobs, waits, preemptions = CASES[name]
    assert_waits(load_of(queues, jobs), waits, preemptions)


def test_with_fair_sharing_borrowers_get_equal_shares():
    queues = [queue("a", 0), queue("b", 0, preemption=RECLAIM), queue("idle", 16)]
    load = load_of(queues, [*TWO, job("b", 8, 20)])
    assert_waits(load, [0, 0, 80])
    assert_waits(replace(load, fair_sharing=True), [0, 0, 0], 1)


def test_pods_get_the_labels_and_tolerations_of_their_flavor():
    flavors = [queue_change("ResourceFlavor", "spot", nodeLabels={"pool": "spot"}, tolerations=[SPOT])]
    load = load_of([*flavors, queue("a", 16, flavors=["spot", "any"])], [*TWO, job("a", 8, 20)], nodes=2)
    spot = LoadNode(
        "spot", canonical_json({**node("spot", gpu=8, labels={"pool": "spot"}), "spec": {"taints": [SPOT]}})
    )
    assert_waits(replace(load, nodes=(*load.nodes, spot)), [0, 90, 0])


def test_already_running_job_uses_quota_ahead_of_older_pending_job():
    load = load_of([queue("a", 8)], [job("a", 8, -50), job("a", 8, -30)])
    waiting, running = load.jobs
    pods = replace(running.pods[0], node="n0", started_us=VIRTUAL_START_US - 30 * SECOND)
    ran = run(replace(load, jobs=(waiting, replace(running, pods=(pods,)))))
    assert (ran.jobs, ran.wait_seconds.max) == (1, 70)


def test_preempted_job_does_not_create_its_later_pods():
    load = load_of(
        [queue("a", 8, preemption=BY_PRIORITY)], [job("a", 8), job("a", 8, 10, priority=1)], nodes=1
    )
    low, high = load.jobs
    low = replace(low, later=(replace(low.pods[0], after_us=20 * SECOND),))
    assert_waits(replace(load, jobs=(low, high)), [0, 0], 1)


def test_each_kueue_controller_delay_adds_to_the_job_waits():
    jobs = [job("a", 8), job("a", 8, 50, priority=1), job("a", 8, 60, priority=1)]
    delays = KueueDelays(*(seconds * SECOND for seconds in (1, 2, 4, 8)))
    assert_waits(load_of([queue("a", 8, preemption=BY_PRIORITY)], jobs, delays=delays), [3, 11, 107], 1)


def test_requeue_delay_applies_to_best_effort_fifo_but_not_strict_fifo():
    delays = KueueDelays(requeue_us=SECOND)
    assert_waits(load_of([queue("a", 8)], TWO, delays=delays), [0, 91])
    assert_waits(load_of([queue("a", 8, queueingStrategy="StrictFIFO")], TWO, delays=delays), [0, 90])


def test_recorded_delays_of_a_job_override_the_default_delays():
    load = load_of([queue("a", 8)], TWO, delays=KueueDelays(create_us=SECOND, release_us=SECOND))
    slow = replace(load.jobs[0], workload=LoadWorkload(create_us=2 * SECOND, release_us=4 * SECOND))
    assert_waits(replace(load, jobs=(slow, load.jobs[1])), [2, 97])


@pytest.mark.parametrize(
    ("reclaims", "children", "later", "wait"),
    [
        pytest.param(True, None, 0, 10, id="a Job"),
        pytest.param(False, None, 0, 90, id="a kind without reclaimable Pods"),
        pytest.param(True, None, 3, 21, id="a Job with further completions"),
        pytest.param(True, "0011", 0, 10, id="a JobSet with one of two children left"),
        pytest.param(True, "0000", 0, 90, id="a JobSet with one child"),
    ],
)
def test_finished_pods_release_quota_only_if_reclaimable(reclaims, children, later, wait):
    load = load_of([queue("a", 8)], [job("a", 2, pods=4), job("a", 4, 10)])
    (first, second), templates = load.jobs, list(load.templates)
    pods = [replace(first.pods[0], count=1, run_us=s * SECOND, group=None) for s in (20, 20, 20, 100)]
    for number, child in enumerate(children or ""):
        labels = (f"{JOB_SET}/job-index", child), (f"{JOB_SET}/replicatedjob-replicas", str(len({*children})))
        templates.append(replace(templates[pods[number].template], labels=labels))
        pods[number] = replace(pods[number], template=len(templates) - 1)
    more = (replace(pods[0], count=later, run_us=10 * SECOND, after_us=21 * SECOND),) if later else ()
    workload = LoadWorkload(
        pod_sets=(KueuePodSet(name="main", count=4, requests={GPU: 2}),), reclaims=reclaims
    )
    first = replace(first, pods=tuple(pods), later=more, groups=(), workload=workload)
    assert_waits(replace(load, jobs=(first, second), templates=tuple(templates)), [0, wait])


def test_preempted_job_needs_full_quota_again_despite_finished_pods():
    jobs = [job("a", 4, pods=2), job("a", 8, 30, 10, priority=1), job("a", 4, 45, 1)]
    load = load_of([queue("a", 8, preemption=BY_PRIORITY)], jobs)
    first, *others = load.jobs
    pods = tuple(replace(first.pods[0], count=1, run_us=s * SECOND) for s in (20, 100))
    assert_waits(replace(load, jobs=(replace(first, pods=pods), *others)), [0, 0, 15], 1)


@pytest.mark.parametrize(
    ("strategy", "quota", "waits"),
    [("BestEffortFIFO", 8, [0, None, 0]), ("StrictFIFO", 8, [0, None, 29]), ("StrictFIFO", 12, [0, 0, 29])],
)
def test_a_job_that_is_deleted_leaves_its_queue_or_returns_its_quota(strategy, quota, waits):
    load = load_of([queue("a", quota, queueingStrategy=strategy)], [*MIXED, job("a", 8, 200)])
    first, typo, *others = load.jobs
    jobs = (first, replace(typo, deleted_after_us=30 * SECOND), *others)
    assert_waits(replace(load, jobs=jobs), [*waits, 0])


def test_unmodelled_features_and_never_admitted_jobs_are_reported():
    other = {"matchLabels": {"kubernetes.io/metadata.name": "other"}}
    first = queue("a", 8, admissionChecks=["x"], namespaceSelector=other)
    queues = [first, queue("b", 1, stopPolicy="Hold"), queue("late", 1, at=50)]
    jobs = [job("a", 8), job("a", 8, pods=2), job("b", 1), job("c", 1), job("late", 1), job("a", 1)]
    load = load_of([*queues, queue_change("LocalQueue", "main", clusterQueue="a")], jobs)
    load = replace(load, jobs=(*load.jobs[:-1], replace(load.jobs[-1], workload=LoadWorkload("main"))))
    (always,) = unmodelled_queue_features(load_of([queue("a", 8)], jobs))
    assert "waitForPodsReady" in always
    assert unmodelled_queue_features(load) == ["admission checks (they pass at once)", always]
    assert {job: reason.text for job, reason in inadmissible_job_reasons(load).items()} == {
        1: "ClusterQueue a can give a job at most 10 nvidia.com/gpu of flavor any",
        2: "ClusterQueue b has stopPolicy Hold",
        3: "ClusterQueue c does not exist",
        5: "the namespaceSelector of ClusterQueue a does not select the job's namespace",
    }


NAMES, SMALL = st.sampled_from("abc"), st.integers(0, 2)
JOBS = st.lists(
    st.builds(
        job,
        NAMES,
        st.integers(1, 8),
        st.integers(0, 9),
        st.integers(0, 20),
        pods=st.integers(1, 3),
        priority=SMALL,
    ),
    min_size=4,
    max_size=12,
).map(lambda jobs: sorted(jobs, key=lambda each: each[-1].submit_s))


@settings(max_examples=rounds(25, full=100))
@given(JOBS)
def test_unlimited_quota_changes_no_wait(jobs):
    load = load_of([queue(name, 10**6, preemption=RECLAIM | BY_PRIORITY) for name in "abc"], jobs, nodes=3)
    assert run(load) == run(replace(load, queues=()))


@settings(max_examples=rounds(60, full=100))
@given(JOBS, st.data(), st.booleans(), SMALL)
def test_admissions_never_exceed_quota_borrowing_or_lending_limits(jobs, data, is_fair, evict_s):
    quotas = {name: data.draw(st.tuples(*[st.integers(0, 12)] * 3)) for name in "abc"}
    queues = [
        queue(
            name,
            kept + lent,
            limits={"lendingLimit": lent, "borrowingLimit": borrowed},
            preemption=data.draw(st.sampled_from([{}, RECLAIM, RECLAIM | BY_PRIORITY])),
        )
        for name, (kept, lent, borrowed) in quotas.items()
    ]
    load = load_of(queues, jobs, fair_sharing=is_fair)
    queued, gpus, ends = QueuedJobs(load), [each // CARD for each in load.gpus_per_job()], {}
    kueue = SimulatedKueue(queued.versions, KueueDelays(evict_us=evict_s * SECOND))
    for number, each in enumerate(load.jobs):
        kueue.submit(queued.workload_of(each, number))
    left = set(range(len(jobs)))
    while dues := [due for due in (kueue.next_timer_time(), *ends.values()) if due is not None]:
        for number in [number for number, end in ends.items() if end == min(dues)]:
            kueue.finish_workload(f"/{number}", ends.pop(number))
            left.remove(number)
        for key, flavors in kueue.advance_to(min(dues)):
            number = int(key[1:])
            ends[number] = min(dues) + load.jobs[number].pods[0].run_us
            if flavors is None:
                del ends[number]
            used = {name: sum(gpus[n] for n in ends if load.jobs[n].queue == name) for name in quotas}
            assert all(used[name] <= sum(quotas[name]) for name in quotas)
            assert sum(max(used[name], quotas[name][0]) for name in quotas) <= sum(
                kept + lent for kept, lent, _ in quotas.values()
            )
    assert left == inadmissible_job_reasons(load).keys(), "every other job has run"
