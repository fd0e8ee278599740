"""A Pod and its replacement in the load of a record."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.plan.recorded_load import read_load_from_store
from tests.whatif.test_whatif_on_records import Record, _job_pod


@pytest.mark.parametrize(
    ("created", "cpu", "gets_node", "expected"),
    [
        pytest.param(120, "8", True, ([160], []), id="a retry"),
        pytest.param(120, "8", False, ([100], []), id="a retry that still waits"),
        pytest.param(120, "4", True, ([100], [50]), id="other requests"),
        pytest.param(4000, "8", True, ([100], [50]), id="after a pause"),
    ],
)
def test_run_times_of_members_and_later_pods(sqlite_store, created, cpu, gets_node, expected):
    record = Record(sqlite_store)
    failed = _job_pod("train", restartPolicy="Never")
    replacement = _job_pod("again", "second", cpu=cpu, restartPolicy="Never")
    record.at(10, failed, change="ADDED")
    record.run(failed, 10, 110, "Failed")
    record.at(created, replacement, change="ADDED")
    if gets_node:
        record.run(replacement, created, created + 50)
    (job,) = read_load_from_store(record.cluster, None, None).jobs
    assert tuple([each.run_us // SECOND for each in pods] for pods in (job.pods, job.later)) == expected
