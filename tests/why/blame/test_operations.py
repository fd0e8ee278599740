"""The operations of a log, and that `why` names the same."""

from unittest.mock import Mock

import pytest

from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.manifests import GPU, node, pod
from ganger.why.answer.shown_changes import change_lines, render_operation
from ganger.why.blame.operations import lasting_changes, operations_since
from ganger.why.case.case import NO_JOB, Case
from ganger.why.question import search_budget, why_job
from support.questions.creating import thing
from support.running.changing_cluster import DAY_US, ChangingCluster

HOUR_US = 3600 * SECOND
LOST_GPU = f"node n0 went from 8 to 7 allocatable {GPU}"


def machine(number=0, *, gpu=8, ready="True", cordoned=False, **labels):
    taint = {"False": "not-ready", "Unknown": "unreachable"}.get(ready)
    taints = [{"key": f"node.kubernetes.io/{taint}", "effect": "NoSchedule"}] if taint else []
    labels = {key: value for key, value in {"pool": "a", "team": "x", **labels}.items() if value}
    made = node(f"n{number}", gpu=gpu, labels=labels, unschedulable=cordoned, taints=taints)
    made["status"]["conditions"] = [{"type": "Ready", "status": ready}]
    return made


def quota(pods):
    return thing("ResourceQuota", "limit", spec={"hard": {"pods": str(pods)}})


def case_of(record):
    return Case(record.cluster, record.cluster.state, record.clock.now(), NO_JOB)


def operations(record, since=0):
    return operations_since(case_of(record), since, lambda: None)


def summaries(record, since=0):
    return [render_operation(each, Audience()).summary for each in operations(record, since)]


def changed_lines(record):
    """Return the lines `Changed` for a Pod that needs a whole node, and compare them with the operations."""
    record.put(pod("job", gpu=8, nodeSelector={"team": "x"}))
    answer = why_job(record.cluster, Ref("Pod", "default", "job"), budget=search_budget(None))
    lasting = (render_operation(each, Audience()) for each in operations(record) if not each.taken_back)
    listed = {(each.position, each.summary) for each in lasting}
    for change in answer.changes or ():
        assert (change.operation.position, change.summary.partition(", and in particular")[0]) in listed
    return change_lines(answer.changes or ())


@pytest.mark.parametrize(
    ("field", "values", "blamed", "words"),
    [
        pytest.param("gpu", [7, 0, 7], 0, LOST_GPU, id="dip"),
        pytest.param("gpu", [0, 7, 0, 7], 1, LOST_GPU, id="lost in a restart"),
        pytest.param("gpu", [0, 8, 7, 0, 7, 0, 7], 2, LOST_GPU, id="dips before and after"),
        pytest.param("gpu", [7, 8, 7], 2, LOST_GPU, id="recovery"),
        pytest.param("ready", ["False", "Unknown", "False"], 0, "node n0 became NotReady", id="stays down"),
        pytest.param("ready", ["False", "True", "False"], 2, "node n0 became NotReady", id="fails again"),
        pytest.param(
            "ready", ["Unknown", "True", "False", "Unknown"], 2, "node n0 became NotReady", id="falls silent"
        ),
        pytest.param("team", ["", "x", "y", "", "y"], 2, "node n0 went from team=x to team=y", id="label"),
    ],
)
def test_only_a_recovery_dates_a_change_anew(sqlite_store, field, values, blamed, words):
    record = ChangingCluster(sqlite_store, machine())
    positions = [record.put(machine(**{field: value})) for value in values]

    assert [(line.positions[0], line.summary) for line in changed_lines(record)] == [
        (positions[blamed], words)
    ]


@pytest.mark.parametrize("verb", ["drained", "cordoned"])
def test_job_hears_of_the_whole_pool_and_of_a_drain_only_with_an_eviction(sqlite_store, verb):
    running = pod("running", node="n1") | {"status": {"phase": "Running"}}
    record = ChangingCluster(sqlite_store, *map(machine, range(3)), machine(9, gpu=1, pool="b"), running)
    cordoned = [machine(number, cordoned=True) for number in range(3)]
    first = record.put(*cordoned)
    condition = {"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}
    if verb == "drained":
        running["status"]["conditions"] = [condition | {"lastTransitionTime": rfc3339(record.clock.now())}]
        record.put(running)
    record.delete(running)
    *_, last = map(record.delete, cordoned)

    (line,) = changed_lines(record)

    assert line.describe(lambda _: "today") == (
        f"today: 3 nodes with pool=a were {verb} and deleted: n[0-2] "
        f"(from position {first}; undoing the part at positions {first + 2}, {last} is enough)"
    )


def test_blamed_label_is_named_among_many(sqlite_store):
    record = ChangingCluster(sqlite_store, machine(a="1", b="1", c="1"))
    record.put(machine(a="2", b="2", c="2", team="y"))

    (line,) = changed_lines(record)

    assert line.summary.endswith("changed 1 more field, and in particular node n0 went from team=x to team=y")


def test_rolling_restart_is_one_operation_that_ends_with_the_last_uncordon(sqlite_store):
    record = ChangingCluster(sqlite_store, *map(machine, range(3)))
    for number in range(3):
        for ready in ("True", "False", "True"):
            record.put(machine(number, cordoned=True, ready=ready))
        record.put(machine(number, cordoned=number == 1))

    assert summaries(record) == ["3 nodes with pool=a were cordoned: n[0-2]; still in effect for n1"]
    assert operations(record)[0].taken_back is None
    record.wait(HOUR_US)
    record.put(machine(1))
    assert summaries(record) == ["3 nodes with pool=a were cordoned: n[0-2]", "node n1 was uncordoned"]
    assert operations(record)[0].taken_back == record.clock.now()


def test_labels_of_one_write_are_one_operation_for_each_pool_and_times_are_apart(sqlite_store):
    pools = list(enumerate("aabb"))
    record = ChangingCluster(sqlite_store, *(machine(number, pool=pool) for number, pool in pools))
    for number, pool in pools:
        record.put(machine(number, pool=pool, major="550", minor="54", seen=f"179878475{number}"))

    assert summaries(record) == [
        "2 nodes with pool=a got the label major=550 and the label minor=54: n[0-1]",
        "2 nodes with pool=a got new values of the label seen: n[0-1]",
        "2 nodes with pool=b got the label major=550 and the label minor=54: n[2-3]",
        "2 nodes with pool=b got new values of the label seen: n[2-3]",
    ]


@pytest.mark.parametrize(("racks", "count"), [("1122", 2), ("1233", 1)])
def test_many_values_of_one_label_are_one_operation(sqlite_store, racks, count):
    record = ChangingCluster(sqlite_store, *map(machine, range(4)))
    record.put(*(machine(number, rack=rack) for number, rack in enumerate(racks)))

    assert len(operations(record)) == count


def test_start_of_a_node_is_part_of_its_creation(sqlite_store):
    record = ChangingCluster(sqlite_store)
    record.put(machine(ready="False", gpu=None), machine(gpu=None), machine())

    assert summaries(record) == ["node n0 was created"]


def test_failed_node_is_one_operation_with_its_cordon_once_it_is_deleted(sqlite_store):
    record = ChangingCluster(sqlite_store, machine(0), machine(1))
    record.put(machine(0, ready="False"), machine(0, ready="False", cordoned=True))
    assert summaries(record) == ["node n0 became NotReady", "node n0 was cordoned"]
    record.put(machine(1, ready="False"))
    record.delete(machine(0, ready="False", cordoned=True))
    assert summaries(record) == [
        "2 nodes with pool=a became NotReady (1 of them was cordoned and deleted): n[0-1]"
    ]


@pytest.mark.parametrize(("limit", "is_taken_back"), [(4, False), (16, False), (32, True), (64, True)])
def test_lowered_quota_is_taken_back_by_at_least_its_old_value(sqlite_store, limit, is_taken_back):
    record = ChangingCluster(sqlite_store, quota(32))
    record.put(quota(8))
    record.put(quota(limit))

    assert operations(record)[0].taken_back == (record.clock.now() if is_taken_back else None)


def test_restriction_ends_with_its_deletion_and_is_new_when_it_returns(sqlite_store):
    record = ChangingCluster(sqlite_store)
    record.put(quota(1))
    record.delete(quota(1))
    deleted = record.clock.now()
    record.wait(DAY_US)
    again = record.put(quota(1))

    assert [each.taken_back for each in operations(record)] == [deleted, record.clock.now(), None]
    assert [each.position for each in lasting_changes(case_of(record), lambda: None).changes] == [again]


@pytest.mark.parametrize("days", [0, 30])
def test_operation_that_began_before_the_period_is_whole(sqlite_store, days):
    record = ChangingCluster(sqlite_store, machine(0), machine(1), quota(2))
    record.put(machine(0, cordoned=True), quota(1))
    since = record.clock.now()
    record.put(machine(1, cordoned=True))
    record.wait(days * DAY_US)

    assert summaries(record, since) == ["2 nodes with pool=a were cordoned: n[0-1]"]


def test_week_is_read_once_for_all_jobs(sqlite_store):
    record = ChangingCluster(sqlite_store, machine(), quota(2))
    record.put(machine(gpu=7), quota(1))
    case = case_of(record)
    operations_since(case, record.clock.now() - DAY_US, lambda: None)
    on_event = Mock()

    logged = lasting_changes(case.for_other_job(Ref("Job", "team", "train")), on_event)

    assert len(logged.changes) == 2
    on_event.assert_not_called()
