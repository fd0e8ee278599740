"""Each deadline is counted as its owner counts it: in a record, its snapshot and its redaction."""

from io import BytesIO

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.state.deadlines import deadline_of, latest_deadline, time_limits_revision
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.exporting.redact import redact_log
from ganger.plan.recorded_load import read_load_from_store
from ganger.store.files.importing import import_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US
from tests.plan.test_runs import limits_of
from tests.schedule.test_gangs_of_kueue import NO_GANG, TEMPLATE, job, owned_by, pods_of, workload
from tests.schedule.test_rules import SchedulerWorld, stored_cluster

JOB = job("Job", {})


def ago(seconds):
    return rfc3339(VIRTUAL_START_US - seconds * SECOND)


def member(limit=None, started=None, annotations=()):
    (made,) = pods_of(JOB, 1, annotations, labels={"batch.kubernetes.io/job-name": "x"})
    made["metadata"]["creationTimestamp"] = ago(40)
    made["spec"]["activeDeadlineSeconds"] = limit
    if started is not None:
        made["spec"]["nodeName"], made["status"] = "n", {"phase": "Running", "startTime": ago(started)}
    return made


def batch_job(limit, started=50, **spec):
    made = job("Job", {"activeDeadlineSeconds": limit, **TEMPLATE, **spec})
    return made | {"status": {"startTime": ago(started)} if started else {}}


def admitted_workload(limit, status="True", **more):
    made = workload(1, **owned_by(JOB))
    made["spec"]["maximumExecutionTimeSeconds"] = limit
    condition = {"type": "Admitted", "status": status, "lastTransitionTime": ago(60)}
    made["status"] |= {"conditions": [condition], **more}
    return made


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("objects", "left"),
    [
        pytest.param([member()], None, id="none"),
        pytest.param([member(100)], 100, id="a pending Pod has all its time"),
        pytest.param([member(100, started=30)], 70, id="a running Pod"),
        pytest.param([member(100, started=101)], None, id="outlived"),
        pytest.param([batch_job(100), member()], 50, id="a Job counts while its Pod waits"),
        pytest.param([batch_job(100, started=None), member()], 60, id="the status of the Job is late"),
        pytest.param([batch_job(100, suspend=True), member()], None, id="suspended"),
        pytest.param([batch_job("soon"), member(80)], 80, id="one cannot be read"),
        pytest.param([admitted_workload(100), member()], 40, id="Kueue counts from the admission"),
        pytest.param([admitted_workload(100), member(annotations=NO_GANG)], 40, id="also without a gang"),
        pytest.param(
            [admitted_workload(100, accumulatedPastExecutionTimeSeconds=25), member()], 15, id="readmitted"
        ),
        pytest.param(
            [admitted_workload(100, accumulatedPastExexcutionTimeSeconds=25), member()], 15, id="v1beta1"
        ),
        pytest.param([admitted_workload(100, "False"), member()], None, id="not admitted"),
        pytest.param(
            [admitted_workload(100), batch_job(70), member(90, started=30)], 20, id="the first counts"
        ),
    ],
)
def test_pod_deadline_is_earliest_of_pod_job_and_workload_limits(objects, left, sqlite_store):
    world, redacted = SchedulerWorld(), BytesIO()
    world.see(*objects)
    redact_log(stored_cluster(world, sqlite_store).log, redacted, codes={}, spool=BytesIO)
    import_log(sqlite_store, "shared", BytesIO(redacted.getvalue()))
    shared = Cluster.open(sqlite_store, "shared", clock=VirtualClock(0))
    for state in world.state, decode_state(encode_state(world.state)), shared.state:
        (pod,) = state.pods.values()
        assert deadline_of(state, pod, VIRTUAL_START_US) == (left and VIRTUAL_START_US + left * SECOND)


@pytest.mark.parametrize(
    ("limits", "last"), [([10, 30, 20], VIRTUAL_START_US + 30 * SECOND), ([10, None], None)]
)
def test_a_gang_has_the_deadline_of_its_last_pod(limits, last):
    world, pods = SchedulerWorld(), pods_of(JOB, len(limits))
    for each, limit in zip(pods, limits, strict=True):
        each["spec"]["activeDeadlineSeconds"] = limit
    world.see(*pods)
    assert latest_deadline(world.state, world.state.pods.values(), VIRTUAL_START_US) == last


def test_a_plan_gives_a_pod_the_deadline_of_its_job(sqlite_store):
    world = SchedulerWorld()
    world.see(admitted_workload(900), member(500, started=30), batch_job(100))
    assert limits_of(read_load_from_store(stored_cluster(world, sqlite_store), None, None)) == [
        ("default", 100)
    ]


LIMITS = st.sampled_from([None, 100, 200])
OBJECTS = st.builds(batch_job, LIMITS, st.sampled_from([None, 10, 50]), suspend=st.booleans()) | st.builds(
    admitted_workload, LIMITS, st.sampled_from(["True", "False"])
)


@given(st.lists(st.tuples(OBJECTS, st.sampled_from(["MODIFIED", "MODIFIED", "DELETED"])), max_size=6))
def test_incrementally_updated_deadline_equals_that_of_reloaded_state(changes):
    world = SchedulerWorld()
    world.see(member())
    for manifest, change in changes:
        fork, revision = world.state.fork(), time_limits_revision(world.state)
        before = deadline_of(world.state, world.pod("x-0"), VIRTUAL_START_US)
        world.see(manifest, change=change)
        after = deadline_of(world.state, world.pod("x-0"), VIRTUAL_START_US)
        anew = decode_state(encode_state(world.state))
        assert after == deadline_of(anew, anew.pods["default/x-0"], VIRTUAL_START_US)
        assert after == before or time_limits_revision(world.state) != revision
        assert deadline_of(fork, fork.pods["default/x-0"], VIRTUAL_START_US) == before


def test_job_update_with_same_deadline_leaves_limits_revision_unchanged():
    world = SchedulerWorld()
    world.see(batch_job(100))
    revision = time_limits_revision(world.state)
    world.see(batch_job(100, parallelism=3))
    assert time_limits_revision(world.state) == revision
