"""The rows of jobs, from records of real clusters, from simulated ones, and from lists."""

import csv
import lzma
from contextlib import closing
from copy import deepcopy
from functools import cache
from pathlib import Path

import msgspec
import pytest
import zstandard
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json, decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.state.state import State
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.gpus.cards import CARD
from ganger.report.rows import capacity_periods
from ganger.report.tracker import JobTracker
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects import devices
from support.objects.build import node
from support.objects.gpu_cluster import GpuCluster, job, nodes
from support.objects.job_objects import batch_job, new_job, owned
from support.paths import DATA
from support.questions.creating import CREATED, spec_of, thing
from support.running.observed import FOREIGN, RECORDINGS, added, observed, read_changes
from support.suite.rounds import rounds

DAY = RECORDINGS / "clusters" / "kueue-day"
BEGIN = parse_rfc3339(CREATED)
TEMPLATE = {"spec": spec_of({"nvidia.com/gpu": "2"}, {"nvidia.com/gpu": "2"})}
READ = {"Job": "Job.batch", "CronJob": "CronJob.batch", "Deployment": "Deployment.apps"}


@cache
def day():
    lines = zstandard.decompress((DAY / "reclaim.events.zst").read_bytes()).splitlines()
    return [EVENT_READER.decode_event(decode_line(line).kind, line) for line in lines]


def events_of(cluster):
    return [EVENT_READER.decode_event(each.type, each.line) for each in cluster.log.read()]


def track_jobs(events, cuts=()):
    """The rows and the capacity, of a tracker that is saved and restored at each of `cuts`."""
    tracker, rows, capacity = JobTracker(None, State()), [], []
    for begin, end in zip((0, *cuts), (*cuts, len(events)), strict=True):
        tracker = JobTracker(None, tracker.state, tracker.serialize_checkpoint())
        tracker.fold_events(events[begin:end])
        closed, steps = tracker.pop_closed_rows()
        rows, capacity, still_open = rows + closed, capacity + steps, tracker.rows_of_open_jobs()
    return sorted(rows + still_open, key=lambda row: (row.created, row.name)), capacity


def steps(row, begin=BEGIN):
    """In seconds: created, admitted, bound, started, ended."""
    times = row.created, row.admitted, row.bound, row.started, row.ended
    return tuple(None if each is None else (each - begin) // SECOND for each in times)


def gpu_seconds(periods, end=None):
    return sum(((each.end or end) - each.begin) * each.gpus for each in periods) // SECOND // CARD


def allocatable(capacity):
    return sum(each.gpus for each in capacity_periods(capacity) if each.end is None) / CARD


def pod(name, by, created, started=None, phase="Running"):
    spec = TEMPLATE["spec"] | ({} if started is None else {"nodeName": "n"})
    status = {"phase": "Pending"} if started is None else {"phase": phase, "startTime": time(started)}
    found = owned(thing("Pod", name, spec=spec, status=status), by)
    found["metadata"]["creationTimestamp"] = time(created)
    return found


def time(seconds):
    return rfc3339(BEGIN + seconds * SECOND)


def complete(manifest, seconds):
    ended = {"type": "Complete", "status": "True", "lastTransitionTime": time(seconds)}
    return manifest | {"status": {"startTime": CREATED, "succeeded": 4, "conditions": [ended]}}


def rows_of_changes(*changes):
    """The rows of a record. A change is a time, a manifest, and "gone" if that is deleted.

    A payload can take the place of the manifest.
    """
    events, pods = [ev.Event(1, BEGIN, ev.ClusterObserved(source="watch"))], set()
    for seconds, manifest, *gone in changes:
        if not isinstance(manifest, dict):
            events.append(ev.Event(len(events) + 1, BEGIN + seconds * SECOND, manifest))
            continue
        key, uid, body = (
            f"team/{manifest['metadata']['name']}",
            manifest["metadata"]["uid"],
            canonical_json(manifest),
        )
        if kind := READ.get(manifest["kind"]):
            seen = ev.ObjectObserved(key=key, kind=kind, uid=uid, object=msgspec.Raw(body))
            payload = ev.ObjectGone(key=key, kind=kind, uid=uid) if gone else seen
        else:
            change = ev.PodUpdated if uid in pods else ev.PodAdded
            seen = change(key=key, node=manifest["spec"].get("nodeName"), object=msgspec.Raw(body))
            payload = ev.PodDeleted(key=key, uid=uid) if gone else seen
            pods.add(uid)
        events.append(ev.Event(len(events) + 1, BEGIN + seconds * SECOND, payload))
    assert track_jobs(events, range(len(events))) == track_jobs(events)
    return track_jobs(events)[0]


def test_job_rows_from_kueue_record_match_measured_waits_and_gpu_time():
    rows, capacity = track_jobs(day())
    noted = list(csv.DictReader((DAY / "reclaim.csv").read_text().splitlines()))
    assert [(row.name, row.queue, row.gpus / CARD) for row in rows] == [
        (each["job"], each["team"], int(each["pods"]) * int(each["gpus"])) for each in noted
    ]
    for row, each in zip(rows, noted, strict=True):
        for step in ("admitted", "started"):
            waited = float(each[step]) - float(each["submitted"])
            assert (getattr(row, step) - row.created) / SECOND == pytest.approx(waited, abs=0.5)
        useful = gpu_seconds(row.allocated) - gpu_seconds(row.lost)
        assert useful == pytest.approx(int(each["runs"]) * row.gpus / CARD, abs=row.gpus / CARD)
    # Kueue's own counts. It evicted j090 and j097 before they started.
    assert [len(row.preempted) for row in rows] == [0, 1, 1, 1, 2]
    assert allocatable(capacity) == 64


@settings(max_examples=rounds(15, full=100))
@given(st.data())
def test_saving_and_restoring_tracker_at_any_event_gives_the_same_rows(data):
    cuts = data.draw(st.lists(st.integers(0, len(day())), max_size=12))
    assert track_jobs(day(), sorted(cuts)) == track_jobs(day())


def test_saved_tracker_retains_nothing_of_finished_jobs():
    tracker = JobTracker(None, State())
    tracker.fold_events(day())
    assert (len(tracker.pop_closed_rows()[0]), tracker.rows_of_open_jobs()) == (5, [])
    assert b"team" not in tracker.serialize_checkpoint()


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("volcano/preempted.jsonl", [("batch", "default", 1), ("urgent", "default", 0)]),
        ("coscheduling/preempted.jsonl", [("batch", "", 1), ("urgent", "", 0)]),
        ("kueue/preempted.jsonl.zst", [("batch", "research", 1), ("urgent", "research", 0)]),
        ("kueue/pod-group-incomplete.jsonl", [("ring", "research", 0)]),
        ("kai/job-by-podgrouper.jsonl", [("sweep", "team-a", 0)]),
        ("lws/lacks-gpus.jsonl", [("serve", "default", 0)]),
    ],
)
def test_tracker_finds_the_same_jobs_as_why_in_other_gang_systems(tmp_path, name, expected):
    with observed(tmp_path, read_changes(FOREIGN / name)) as cluster:
        events = events_of(cluster)
        rows, _ = track_jobs(events)
        assert [(row.name, row.queue, len(row.preempted)) for row in rows] == expected
        assert track_jobs(events, range(0, len(events), 3))[0] == rows
        jobs = sorted((ref.kind, ref.name) for ref in all_jobs(cluster, cluster.state, None))
        # The second is as after pruning.
        for found in (rows, JobTracker(cluster, cluster.state).rows_of_open_jobs()):
            assert sorted((row.kind, row.name) for row in found) == jobs


def test_preempted_gang_counts_one_preemption_and_its_lost_gpu_time():
    cluster = GpuCluster(*nodes(2))
    begin = cluster.now
    cluster.submit(job("low", 8, 2, terminationGracePeriodSeconds=0)).run(100)
    cluster.submit(job("high", 8, 2, runs=50, priorityClassName="high"), job("huge", 9)).run(100)
    (low, high, huge), capacity = track_jobs(cluster.events)
    assert (low.preempted, gpu_seconds(low.lost)) == ((begin + 100 * SECOND,), 1600)
    assert (high.ended - high.started, gpu_seconds(high.allocated)) == (50 * SECOND, 800)
    assert steps(huge, begin) == (100, 100, None, None, None)
    assert (gpu_seconds(huge.waiting, cluster.now), allocatable(capacity)) == (900, 16)


def test_gpus_of_a_dra_driver_count_under_any_policy():
    claim = devices.claim("c", devices.request(count=3))
    objects = devices.resource("DeviceClass", "gpu"), devices.pool(devices.gpus(4)), claim
    cluster = GpuCluster(
        node("n1"),
        *objects,
        policy="kube-scheduler",
    )
    cluster.submit(job("p", 0, resourceClaims=[{"name": "c", "resourceClaimName": "c"}]))
    (row,), capacity = track_jobs(cluster.events)
    assert (row.gpus / CARD, [each.gpus / CARD for each in row.allocated], allocatable(capacity)) == (
        3,
        [3],
        4,
    )


@pytest.mark.slow(one_in=4, ci_one_in=4)
@pytest.mark.parametrize("path", sorted(DATA.glob("releases/*/*.db.xz")), ids=lambda path: path.name)
def test_tracked_gpus_in_use_match_state_after_each_event_of_release_stores(tmp_path: Path, path: Path):
    (tmp_path / "log.db").write_bytes(lzma.decompress(path.read_bytes()))
    with closing(open_store(str(tmp_path / "log.db"), create=False)) as store:
        events = events_of(Cluster.open(store, "default", clock=VirtualClock(0)))
    tracker = JobTracker(None, State())
    for event in events:
        tracker.fold_events([event])
        held = sum(
            each.gpus for row in tracker.rows_of_open_jobs() for each in row.allocated if each.end is None
        )
        assert held / CARD == sum(tracker.state.gpu.in_use.values())


def test_time_suspended_by_user_does_not_count_as_waiting_for_gpus():
    train = batch_job(template=TEMPLATE, suspend=True)
    resumed = batch_job(template=TEMPLATE, suspend=False)
    (row,) = rows_of_changes(
        (0, train), (100, resumed), (100, pod("a", train, 100)), (130, pod("a", train, 100, 130))
    )
    assert (steps(row), gpu_seconds(row.waiting)) == ((0, 100, 130, 130, None), 60)


@pytest.mark.parametrize(
    ("resources", "gpus"),
    [
        pytest.param({"limits": {"nvidia.com/gpu": 4}}, 12, id="only limits"),
        pytest.param({"limits": {"nvidia.com/gpu": "many"}}, 0, id="no quantity"),
        pytest.param(["limits"], 0, id="no object"),
    ],
)
def test_gpu_demand_of_job_without_pods_comes_from_its_template(resources, gpus):
    template = {"spec": {"containers": [{"name": "main", "resources": resources}]}}
    (row,) = rows_of_changes((0, batch_job(template=template, parallelism=3)))
    assert (steps(row), row.gpus / CARD) == ((0, 0, None, None, None), gpus)


def test_job_starts_only_at_full_parallelism_even_if_pod_is_seen_before_job():
    train = batch_job(template=TEMPLATE, parallelism=2, completions=10)
    (row,) = rows_of_changes((1, pod("a", train, 1, 1)), (5, train), (20, pod("b", train, 20, 20)))
    assert (steps(row), row.gpus / CARD) == ((0, 0, 20, 20, None), 4)


def test_recreated_job_with_the_same_name_gets_its_own_row():
    first = batch_job(template=TEMPLATE)
    second = deepcopy(first)
    second["metadata"] |= {"uid": "second", "creationTimestamp": time(31)}
    waits = pod("a", first, 0)
    changes = (0, first), (0, waits), (30, first, "gone"), (31, second), (32, waits, "gone")
    rows = rows_of_changes(*changes, (40, pod("b", second, 40, 40)))
    assert [steps(row) for row in rows] == [(0, 0, None, None, 32), (31, 31, 40, 40, None)]
    assert [gpu_seconds(row.waiting) for row in rows] == [60, 18]


def test_pod_that_goes_from_pending_to_succeeded_counts_as_started():
    train = batch_job(template=TEMPLATE)
    starts, ends = pod("a", train, 0, 10, "Pending"), pod("a", train, 0, 10, "Succeeded")
    (row,) = rows_of_changes((0, train), (10, starts), (15, ends), (16, complete(train, 16)))
    assert (steps(row), gpu_seconds(row.allocated)) == ((0, 0, 10, 10, 16), 10)


def test_a_job_of_a_cron_job_waits_from_its_own_creation():
    nightly = new_job("CronJob", "nightly", schedule="@daily", jobTemplate={"spec": {"template": TEMPLATE}})
    run = batch_job("nightly-1", by=nightly, template=TEMPLATE)
    run["metadata"]["creationTimestamp"] = time(900)
    (row,) = rows_of_changes((0, nightly), (900, run), (905, pod("a", run, 905, 905)))
    assert (row.kind, steps(row), gpu_seconds(row.waiting)) == ("Job", (900, 900, 905, 905, None), 10)


@pytest.mark.parametrize(("pod_seen", "job_seen"), [(900, 900), (900, 901), (901, 900)])
def test_pod_that_ends_in_record_gap_counts_gpus_only_until_job_completion(pod_seen, job_seen):
    train = batch_job(template=TEMPLATE, parallelism=2)
    runs = [(10, pod(name, train, 10, 10)) for name in "ab"]
    ends = [(pod_seen, pod(name, train, 10, 10, "Succeeded")) for name in "ab"]
    late = sorted([*ends, (job_seen, complete(train, 60))], key=lambda change: change[0])
    (row,) = rows_of_changes((0, train), *runs, *late)
    assert (steps(row), gpu_seconds(row.allocated)) == ((0, 0, 10, 10, 60), 4 * 50)


@pytest.mark.parametrize(
    ("gap", "marked", "gone", "held_until"),
    [
        pytest.param((50, 900), 900, 900, 130, id="deleted in the gap"),
        pytest.param((110, 900), 100, 901, 130, id="terminating when the gap began"),
        pytest.param((200, 900), 100, 900, 200, id="past its deadline when the gap began"),
        pytest.param((50, 120), 120, 120, 120, id="gone before its deadline"),
        pytest.param((50, 900), 900, 2000, 2000, id="still there after the gap"),
        pytest.param((20, 30), 100, 900, 900, id="stuck while it was watched"),
    ],
)
@pytest.mark.parametrize("last_phase", ["Running", "Failed"])
def test_deleted_pod_counts_until_its_deadline_or_while_it_was_seen(
    gap, marked, gone, held_until, last_phase
):
    train = batch_job(template=TEMPLATE)
    running, terminating = pod("a", train, 10, 10), pod("a", train, 10, 10)
    terminating["metadata"] |= {"deletionTimestamp": time(130), "deletionGracePeriodSeconds": 30}
    last = terminating | {"status": terminating["status"] | {"phase": last_phase}}
    began = ev.NotWatched(cause="stopped", kinds=("pods",), since=BEGIN + gap[0] * SECOND)
    ended = msgspec.structs.replace(began, until=BEGIN + gap[1] * SECOND)
    changes = [(0, train), (10, running), (gap[0], began), (gap[1] + 1, ended), (marked, terminating)]
    changes += [(gone, last), (gone, last, "gone")]
    (row,) = rows_of_changes(*sorted(changes, key=lambda change: change[0]))
    assert gpu_seconds(row.allocated) == 2 * (held_until - 10)


def test_listed_cron_job_counts_no_gpu_time_between_its_runs(tmp_path):
    nightly = new_job("CronJob", "nightly", schedule="@daily", jobTemplate={"spec": {"template": TEMPLATE}})
    objects = [nightly]
    for at in (0, 86_400):
        run = complete(batch_job(f"nightly-{at}", by=nightly, template=TEMPLATE), at + 60)
        objects += [run, pod(f"pod-{at}", run, at, at + 10, "Succeeded")]
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        rows, _ = track_jobs(events_of(cluster))
    assert [gpu_seconds(row.allocated) for row in rows] == [2 * 50, 2 * 50]


def test_job_times_in_a_listed_cluster_come_from_object_timestamps(tmp_path):
    done = complete(batch_job("done", template=TEMPLATE, parallelism=2, completions=4), 300)
    lives = (0, 10), (0, 20), (100, 101), (150, 151)
    pods = [pod(f"done-{made_at}-{ran}", done, made_at, ran, "Succeeded") for made_at, ran in lives]
    emptied = complete(batch_job("emptied", template=TEMPLATE), 50)
    serve = new_job("StatefulSet", "serve", replicas=2, template=TEMPLATE)
    replicas = pod("serve-0", serve, 9000, 9005), pod("serve-1", serve, 90000, 90001)
    with observed(tmp_path, added(done, *pods, emptied, serve, *replicas), listed=True) as cluster:
        rows, _ = track_jobs(events_of(cluster))
    assert {row.name: steps(row) for row in rows} == {
        "done": (0, 0, 20, 20, 300),
        "emptied": (0, 0, 0, 0, 50),
        "serve": (9000, 9000, 9005, 9005, None),
    }
    assert (rows[0].gpus / CARD, gpu_seconds(rows[0].allocated)) == (4, 2 * (90 + 130 + 199 + 149))


def test_waiting_pod_is_recounted_when_the_configuration_names_its_resource_as_a_gpu():
    waiting = thing("Pod", "waits", spec=spec_of({"nvidia.com/h100": "4"}, {"nvidia.com/h100": "4"}))
    created = ev.PodAdded(key="team/waits", object=msgspec.Raw(canonical_json(waiting)))
    named = ev.SchedulerConfigured(gpu=GpuPolicy(gpu_resources=("nvidia.com/h100",)))
    (row,), _ = track_jobs([ev.Event(1, BEGIN, created), ev.Event(2, BEGIN + SECOND, named)])
    assert gpu_seconds(row.waiting, BEGIN + 11 * SECOND) == 40


def test_rows_that_a_tracker_remembers_are_those_of_a_restored_tracker():
    tracker, earlier, remembered = JobTracker(None, State()), [], 0
    for event in day():
        tracker.fold_events([event])
        rows = tracker.rows_of_open_jobs()
        assert rows == JobTracker(None, tracker.state, tracker.serialize_checkpoint()).rows_of_open_jobs()
        remembered += len(set(map(id, rows)) & set(map(id, earlier)))
        earlier = rows
    assert remembered
