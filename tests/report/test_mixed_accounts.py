"""The report of a record of a mixed cluster matches an independent tally."""

from collections import Counter
from copy import deepcopy

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.report.summary import summary_sentences
from ganger.store.engine import open_store
from support.objects.job_objects import batch_job, new_job, owned
from support.objects.mixed_gpus import GPU, WAYS, job_with, node_objects
from support.questions.creating import CREATED, spec_of, thing
from support.running.advising import Advising
from support.running.observed import added, observed
from support.suite.rounds import rounds

HOUR = 3600 * SECOND
TEMPLATE = {"spec": spec_of({"cpu": "1"}, {GPU: "2"})}


class Record(Advising):
    """Objects are as old as the moment at which it first sees them."""

    def __init__(self, store, *objects):
        super().__init__(store)
        self.begin, self._created = self.clock.now(), {}
        self.put(*objects)

    def put(self, *objects, gone=False):
        for each in map(deepcopy, objects):
            metadata, key = each["metadata"], (each["kind"], each["metadata"]["name"])
            metadata["creationTimestamp"] = self._created.setdefault(key, rfc3339(self.clock.now()))
            if each.get("status", {}).get("startTime") == CREATED:
                each["status"]["startTime"] = metadata["creationTimestamp"]
            self.write([{"type": "DELETED" if gone else "ADDED", "object": each}])
            if gone:
                del self._created[key]
        return self

    def after(self, hours):
        self.clock.advance_to(self.clock.now() + int(hours * HOUR))
        return self

    def time(self, hours):
        return rfc3339(self.begin + int(hours * HOUR))

    def report(self, by="job"):
        self.put(
            thing("Namespace", f"at-{self.clock.now()}", namespace="")
        )  # a record ends with its last event
        return build_report(build_projection(self.cluster), by=by)


def _node(way="whole", ready=None, labels=(), **spec):
    node = node_objects(way)[0] | {"spec": spec}
    node["metadata"]["labels"] |= dict(labels)
    node["status"]["conditions"] = [] if ready is None else [{"type": "Ready", **ready}]
    return node


def _pod(name, by, phase="Running", **status):
    spec = TEMPLATE["spec"] | ({"nodeName": "whole"} if phase else {})
    status = {"phase": phase, "startTime": CREATED, **status} if phase else {"phase": "Pending"}
    return owned(thing("Pod", name, spec=spec, status=status), by)


@settings(max_examples=rounds(15, full=100), deadline=None)
@given(st.lists(st.tuples(st.sampled_from(sorted(WAYS)), st.integers(0, 4)), min_size=1, max_size=10))
def test_gpu_hours_match_an_independent_tally_and_never_exceed_allocatable(tmp_path_factory, turns):
    """In each hour a Job starts on a node, if its Pods fit, or else the oldest Pod of that node goes."""
    store = open_store(str(tmp_path_factory.mktemp("record") / "a.db"), create=True, durable=False)
    ways = sorted({way for way, _ in turns})
    record = Record(store, *(each for way in ways for each in node_objects(way)))
    running, tally = {way: {} for way in ways}, Counter[str]()
    for number, (way, count) in enumerate(turns):
        jobs, how = running[way], WAYS[way]
        if count and sum(how.of(len(pods)) for pods in jobs.values()) + how.of(count) <= how.cards:
            objects = job_with(way, f"j{number}", count, *["Running"] * count)
            record.put(*objects)
            jobs[f"j{number}"] = objects[-count:]
        elif pods := next(filter(None, jobs.values()), None):
            record.put(pods.pop(), gone=True)
        record.after(1)
        tally.update({name: WAYS[on].of(len(pods)) for on in ways for name, pods in running[on].items()})
    report = record.report()
    store.close()
    assert {each.name: each.gpu_hours for each in report.groups} == pytest.approx(dict(tally), abs=1e-5)
    assert report.gpu_hours.allocatable == pytest.approx(len(turns) * sum(WAYS[way].cards for way in ways))
    assert report.gpu_hours.allocated <= report.gpu_hours.allocatable
    assert not report.notes


def test_gpu_hours_of_a_shared_claim_are_split_among_its_jobs(sqlite_store):
    first, second = (job_with("shared-claim", name, 1, "Running") for name in ("a", "b"))
    second[-1]["spec"]["resourceClaims"] = first[-1]["spec"]["resourceClaims"]
    record = Record(sqlite_store, *node_objects("shared-claim"), *first).after(1).put(*second).after(1)
    assert [(each.name, each.gpu_hours) for each in record.report().groups] == [("a", 3), ("b", 1)]


@pytest.mark.parametrize("labels", [{"runai-gpu-group": "g"}, {"app": "kai-resource-reservation"}])
def test_kai_reservation_pod_counts_no_gpu_hours_only_in_kai_namespace(sqlite_store, labels):
    def reserving(namespace):
        pod = thing(
            "Pod", "gpu-reservation-x", namespace=namespace, spec=TEMPLATE["spec"] | {"nodeName": "whole"}
        )
        pod["metadata"] |= {"labels": labels, "uid": namespace}
        return pod

    record = Record(sqlite_store, _node(), reserving("kai-resource-reservation"), reserving("team")).after(1)
    assert {each.name: each.gpu_hours for each in record.report("namespace").groups} == {
        "kai-resource-reservation": 0,
        "team": 2,
    }


@pytest.mark.parametrize(
    ("scheduler", "limits", "hours", "is_guess"),
    [
        pytest.param("hami-scheduler", {"mem-percentage": 100}, 1, False, id="all memory"),
        pytest.param("renamed", {"mem-percentage": 30, "cores": 60}, 0.3, False, id="a percentage"),
        pytest.param("hami-scheduler", {"mem": 4000, "mem-percentage": 90}, 0.25, False, id="MiB come first"),
        pytest.param("hami-scheduler", {"mem": 4000, "cores": 100}, 1, False, id="all cores"),
        pytest.param("hami-scheduler", {"": 2}, 2, False, id="all memory by default"),
        pytest.param("hami-scheduler", {"": 2, "mem": 4000}, 0.5, True, id="perhaps several containers"),
        pytest.param("default-scheduler", {}, 0.1, False, id="a time slice"),
    ],
)
def test_pod_of_hami_counts_its_share_of_gpu_memory(sqlite_store, scheduler, limits, hours, is_guess):
    node = _node(labels={f"{GPU}.count": "2", f"{GPU}.replicas": "1", f"{GPU}.memory": "16000"})
    node["status"]["allocatable"][GPU] = "20"
    limits = {GPU + suffix: str(amount) for suffix, amount in ({"": 1} | limits).items()}
    pod = thing("Pod", "p", spec=spec_of(limits=limits, nodeName="whole", schedulerName=scheduler))
    report = Record(sqlite_store, node, pod).after(1).report()
    assert (report.gpu_hours.allocated, report.gpu_hours.allocatable) == pytest.approx((hours, 2))
    assert bool(report.notes) == is_guess


def test_gpus_count_as_time_slices_once_node_gets_the_replicas_label(sqlite_store):
    record = Record(sqlite_store, _node(), *job_with("whole", "a", 4, *["Running"] * 4)).after(1)
    hours = record.put(_node(labels={f"{GPU}.replicas": "4"})).after(1).report().gpu_hours
    assert (hours.allocated, hours.allocatable) == (8 + 2, 8 + 2)


def test_report_notes_a_gpu_resource_whose_share_of_a_card_is_unknown(sqlite_store):
    node = _node()
    node["status"]["allocatable"]["volcano.sh/vgpu-number"] = "10"
    (note,) = Record(sqlite_store, node).after(1).report().notes
    assert "cannot tell what share of a card is behind volcano.sh/vgpu-number" in note


def test_gpus_of_cordoned_or_not_ready_nodes_do_not_count_as_idle(sqlite_store):
    record = Record(sqlite_store, _node(), *node_objects("mig"), *job_with("whole", "a", 1, "Unbound")).after(
        1
    )
    record.put(_node(unschedulable=True)).after(2).put(_node(ready={"status": "Unknown"})).after(4)
    report = record.report()
    hours = report.gpu_hours
    assert (hours.idle_while_jobs_waited, hours.on_cordoned_nodes, hours.on_nodes_not_ready) == (2, 16, 32)
    assert summary_sentences(report)[-1] == (
        "32.0 GPU-hours were on nodes that were not ready, and 16.0 GPU-hours were on cordoned nodes."
    )


def test_listed_node_counts_as_ready_until_its_last_transition_time(tmp_path):
    at = [rfc3339(parse_rfc3339(CREATED) + hours * HOUR) for hours in (1, 3)]
    late = thing("Namespace", "late", namespace="")
    late["metadata"]["creationTimestamp"] = at[1]
    node = _node(ready={"status": "False", "lastTransitionTime": at[0]})
    with observed(tmp_path, added(*job_with("whole", "a", 1, "Unbound"), late, node), listed=True) as cluster:
        hours = build_report(build_projection(cluster)).gpu_hours
    assert (hours.idle_while_jobs_waited, hours.on_nodes_not_ready) == pytest.approx((2, 16), abs=0.01)


def test_node_that_joined_in_a_gap_does_not_count_for_the_whole_record(sqlite_store):
    record, joined = Record(sqlite_store, _node()), _node()
    joined["metadata"].update(name="joined", uid="joined", creationTimestamp=record.time(9))
    record.after(10).write([{"type": "ADDED", "object": joined}])
    assert record.after(1).report().gpu_hours.allocatable == 8 * 11 + 8 * 1


def test_report_by_gpu_model_splits_hours_and_gives_wait_to_first_model(sqlite_store):
    (job, first), (_, second) = (job_with(way, "a", 1, "Running") for way in ("time-slices", "mig-single"))
    record = Record(
        sqlite_store, *node_objects("time-slices"), *node_objects("mig-single"), _node(), job
    ).after(1)
    record.put(first).after(4).put(first, gone=True).put(second).after(7)
    found = [
        (each.name, each.gpu_hours, each.allocatable_gpu_hours, each.wait_seconds.max)
        for each in record.report("model").groups
    ]
    assert found == [("A100-SXM4-80GB", 3, 36, 0), ("T4", 1, 24, 3600), ("(unknown)", 0, 96, 0)]


def test_report_by_label_takes_label_from_job_then_pods_then_namespace(sqlite_store):
    def labelled(manifest, **labels):
        manifest["metadata"]["labels"] = manifest["metadata"].get("labels", {}) | labels
        return manifest

    (a, of_a), (b, of_b), plain = (job_with("whole", name, 1, "Running") for name in "abc")
    objects = labelled(a, team="job"), labelled(of_a, team="lost"), b, labelled(of_b, team="pod"), *plain
    space = labelled(thing("Namespace", "team", namespace=""), team="space")
    record = Record(sqlite_store, _node(), space, *objects).after(1)
    assert [(each.name, each.gpu_hours) for each in record.report("label=team").groups] == [
        (name, 2) for name in ("job", "pod", "space")
    ]
    assert [(each.name, each.jobs) for each in record.report("label=other").groups] == [("(none)", 3)]


def test_a_changed_label_does_not_move_the_hours_of_a_job_that_has_run(sqlite_store):
    def with_team(manifest, team):
        return manifest | {"metadata": manifest["metadata"] | {"labels": {"team": team}}}

    (a, of_a), plain, (c,) = (
        *(job_with("whole", name, 1, "Running") for name in "ab"),
        job_with("whole", "c", 1),
    )
    space = thing("Namespace", "team", namespace="")
    record = Record(sqlite_store, _node(), *(with_team(each, "old") for each in (space, a, c)), of_a, *plain)
    record.after(1).put(*(with_team(each, "new") for each in (space, a, c))).after(1)
    groups = record.report("label=team").groups
    assert {each.name: (each.jobs, each.gpu_hours) for each in groups} == {"old": (2, 8), "new": (1, 0)}


def test_report_notes_missing_gpu_hours_of_finished_job_without_pods(tmp_path):
    (job,) = job_with("whole", "a", 1)
    complete = {"type": "Complete", "status": "True", "lastTransitionTime": CREATED}
    job["status"] = {
        "startTime": CREATED,
        "completionTime": CREATED,
        "succeeded": 1,
        "conditions": [complete],
    }
    with observed(tmp_path, added(_node(), job)) as cluster:
        assert "The GPU-hours of 1 job are missing" in build_report(build_projection(cluster)).notes[-1]


def test_wait_of_a_listed_stateful_set_begins_with_its_oldest_pod(sqlite_store):
    record, service = (
        Record(sqlite_store, _node()),
        new_job("StatefulSet", "nb", replicas=1, template=TEMPLATE),
    )
    service["metadata"]["creationTimestamp"] = record.time(0)
    record.after(0.25).write([{"type": "ADDED", "object": service}])
    (row,) = record.put(_pod("nb-0", service)).after(1).report().groups
    assert (row.created, row.wait_seconds.max) == (record.time(0.25), 0)


def test_each_scale_up_of_stateful_set_from_zero_gets_its_own_report_row(sqlite_store):
    def scaled(replicas):
        return new_job("StatefulSet", "notebook", replicas=replicas, template=TEMPLATE)

    runs, waits = _pod("notebook-0", scaled(1)), _pod("notebook-0", scaled(1), None)
    record = Record(sqlite_store, _node(), scaled(0)).after(1)
    assert record.report().groups == ()
    record.put(scaled(1), runs).after(2).put(scaled(0)).after(1).put(runs, gone=True).after(5)
    groups = record.put(scaled(1), waits).after(3).report().groups
    assert [
        (each.created, each.ended, each.gpu_hours, each.wait_seconds.max, each.stage) for each in groups
    ] == [
        (record.time(1), record.time(4), 6, 0, "ended"),
        (record.time(9), None, 0, 3 * 3600, "scheduling"),
    ]


def test_partly_running_stateful_set_hours_do_not_count_as_before_start(sqlite_store):
    serve = new_job("StatefulSet", "serve", replicas=2, template=TEMPLATE)
    record = Record(sqlite_store, _node(), serve, _pod("a", serve, "Pending"), _pod("b", serve, None)).after(
        1
    )
    report = record.put(_pod("a", serve)).after(9).report()
    assert (report.gpu_hours.allocated, report.gpu_hours.allocated_before_start) == (20, 2)
    assert report.total.not_started == 1


def _terminated_statuses(at, **state):
    return [{"name": "main", "state": {"terminated": {"exitCode": 0, "finishedAt": at, **state}}}]


def test_pod_observed_late_is_accounted_by_its_status_timestamps(sqlite_store):
    job = batch_job(template=TEMPLATE, completions=5)
    record = Record(sqlite_store, _node(), job, _pod("a", job, None)).after(9)
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": record.time(1)}
    status = {
        "startTime": record.time(2),
        "conditions": [scheduled],
        "containerStatuses": _terminated_statuses(record.time(4)),
    }
    (row,) = record.put(_pod("a", job, "Succeeded", **status)).report().groups
    assert (row.gpu_hours, row.wait_hours.scheduling, row.wait_hours.startup) == (6, 1, 1)


@pytest.mark.parametrize("time", [None, "soon", 7])
def test_pod_without_valid_finish_time_ends_at_its_observation_time(sqlite_store, time):
    job = batch_job(template=TEMPLATE, completions=5)
    record = Record(sqlite_store, _node(), job, _pod("a", job)).after(3)
    record.put(_pod("a", job, "Succeeded", containerStatuses=_terminated_statuses(time))).after(1)
    assert record.report().gpu_hours.allocated == 6


@pytest.mark.parametrize(
    ("status", "has_started"),
    [
        ({"reason": "UnexpectedAdmissionError"}, False),
        (
            {"containerStatuses": [{"name": "main", "state": {"waiting": {"reason": "PodInitializing"}}}]},
            False,
        ),
        ({"containerStatuses": _terminated_statuses(CREATED, startedAt=CREATED)}, True),
    ],
)
def test_failed_pod_counts_as_started_only_if_a_main_container_ran(sqlite_store, status, has_started):
    job = batch_job(template=TEMPLATE)
    record = Record(sqlite_store, _node(), job, _pod("a", job, "Failed", **status)).after(1)
    (row,) = record.report().groups
    assert (row.started is not None, row.stage) == (has_started, "scheduling")
