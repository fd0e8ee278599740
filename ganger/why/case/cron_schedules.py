"""Computes when the runs of a CronJob are due.

Source: the CronJob controller's mostRecentScheduleTime.
"""

from collections.abc import Mapping
from datetime import UTC, datetime, tzinfo
from typing import Any, Final, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

from ganger.domain.kube.times import SECOND
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.interpreting.workloads.validation.cron import ZONED_SCHEDULE, CronSchedule, parse_cron_schedule

_OVERDUE_GRACE_US: Final = 60 * SECOND
"""The delay until a run is overdue: a controller needs time, and a dump's lists differ in age."""
_LARGEST_OFFSET_US: Final = 14 * 3600 * SECOND


class CronRuns(NamedTuple):
    """The runs of a CronJob. Times are in microseconds.

    `missed` is the first run that is overdue, and `misses_more` is whether the run after it is overdue too.
    `coming` is the next run from now on, and None if the schedule matches no date. `deadline` is
    `startingDeadlineSeconds`, and `active` names the Jobs that the controller counts as unfinished.
    """

    missed: int | None
    misses_more: bool
    coming: int | None
    deadline: int | None
    active: tuple[str, ...]

    @property
    def are_on_time(self) -> bool:
        return self.missed is None and self.coming is not None and self.deadline != 0


def compute_cron_runs(cron_job: Mapping[str, Any], now: int, refused_at: int = 0) -> CronRuns:
    """Return the missed and next runs. Raises ValueError, with field and rule, for an invalid field.

    `refused_at` is the last time at which the controller could not create a Job. That run gets no grace.
    """
    _, spec, status = name_spec_and_status(cron_job)
    last, created = (
        status.time("lastScheduleTime"),
        ManifestSection(cron_job).at("metadata").time("creationTimestamp"),
    )
    slack = 0 if last is None else _clock_tolerance_us(spec, last)
    first = next_run_time(spec, (last or created or now) + slack)
    second = None if first is None else next_run_time(spec, first)
    overdue = max(now - _OVERDUE_GRACE_US - slack, refused_at)
    return CronRuns(
        missed=first if first is not None and first <= overdue else None,
        misses_more=second is not None and second <= overdue,
        coming=next_run_time(spec, now),
        deadline=spec.number("startingDeadlineSeconds", None),
        active=tuple(each.text("name") for each in status.items_of("active")),
    )


def _clock_tolerance_us(spec: ManifestSection, last: int) -> int:
    """Return how far the computed run times may be off; 0 if the last run matches the schedule.

    A mismatch means that the schedule was changed, or that it has no time zone and the controller's clock is
    not in UTC.
    """
    first = next_run_time(spec, last - SECOND)
    if first is None or first == last or "@every" in spec.text("schedule"):
        return 0
    return min((next_run_time(spec, first) or first) - last, _LARGEST_OFFSET_US)


def next_run_time(spec: ManifestSection, after: int) -> int | None:
    """Return the schedule's first run after the given time, or None. Raises ValueError if invalid."""
    schedule, zone = _parse_schedule_and_zone(spec)
    try:
        parsed = parse_cron_schedule(schedule)
        if parsed.every_s:
            return (after // SECOND + parsed.every_s) * SECOND
        found = _next_matching_time(parsed, datetime.fromtimestamp(after // SECOND, zone))
    except (OverflowError, ValueError) as error:
        raise spec.invalid_value_error("schedule", str(error)) from None
    return None if found is None else int(found.timestamp()) * SECOND


def _parse_schedule_and_zone(spec: ManifestSection) -> tuple[str, tzinfo]:
    schedule, name, field = spec.text("schedule"), spec.text("timeZone"), "timeZone"
    if not schedule:
        raise ValueError("spec.schedule: Required value")
    if found := ZONED_SCHEDULE.fullmatch(schedule):
        schedule, name, field = found[2], found[1], "schedule"
    try:
        return schedule, ZoneInfo(name) if name else UTC
    except OSError, ValueError, ZoneInfoNotFoundError:
        raise spec.invalid_value_error(field, "this machine does not know the time zone") from None


def _next_matching_time(schedule: CronSchedule, after: datetime) -> datetime | None:
    fields = ("*" if values is None else ",".join(map(str, values)) for values in schedule.fields)
    try:
        # The field for seconds turns off Debian's rule to make up for a run in an hour that the clock skips.
        return next(CronSim(f"0 {' '.join(fields)}", after), None)
    except CronSimError:
        return None  # each field is valid, so no month has that day
