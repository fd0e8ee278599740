"""The times of schedules, where Kubernetes differs from Debian's cron."""

import pytest

from ganger.domain.kube.times import parse_rfc3339
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.why.case.cron_schedules import next_run_time

SATURDAY = parse_rfc3339("2026-03-28T12:00:00Z")


@pytest.mark.parametrize(
    ("schedule", "expected"),
    [
        ("@weekly", "03-29T00:00"),
        ("@every 1h30m", "03-28T13:30"),
        ("0 3 ? * *", "03-29T03:00"),
        pytest.param("0 0 */2 * wed", "03-29T00:00", id="either day matches"),
        pytest.param("0 0 * * 1/2", "03-30T00:00", id="no Sunday with the number 7"),
        pytest.param("0 0 * * 6/1", "04-04T00:00", id="a step from Saturday"),
        pytest.param("TZ=Europe/Berlin 30 2 * * *", "03-30T00:30", id="the clock skips the hour"),
        ("0 0 31 2 *", None),
    ],
)
def test_next_run_follows_the_cron_rules_of_kubernetes(schedule, expected):
    found = next_run_time(ManifestSection({"schedule": schedule}), SATURDAY)
    assert found == (expected and parse_rfc3339(f"2026-{expected}:00Z"))


@pytest.mark.parametrize(
    "schedule", ["", 5, "* * *", "0 0 32 * *", "0 0 1 13 *", "@every day", "TZ=../x @daily"]
)
def test_next_run_raises_value_error_for_invalid_schedule(schedule):
    with pytest.raises(ValueError, match="schedule: "):
        next_run_time(ManifestSection({"schedule": schedule}), SATURDAY)
