"""`whatif --max-delay`: which jobs a change harms so much that a check should fail."""

import enum
from collections.abc import Iterator
from typing import NamedTuple

from ganger.whatif.affected_jobs import JobDifference
from ganger.whatif.answer import WhatIf


class HarmKind(enum.Enum):
    NO_START = enum.auto()
    MORE_STOPS = enum.auto()
    DELAY = enum.auto()


class Harm(NamedTuple):
    job: str
    kind: HarmKind


def harms_beyond(result: WhatIf, max_delay_us: int) -> list[Harm]:
    """Return the jobs that would not start, be stopped more often, or start too late, each harm once."""
    harms = [Harm(job.job, kind) for job in result.jobs for kind in _harms_to(job, max_delay_us)]
    harms += (Harm(job, HarmKind.MORE_STOPS) for job in _jobs_that_end_with_a_node(result))
    return list(dict.fromkeys((*harms, *_harms_outside_the_simulation(result))))


def is_verdict_certain(result: WhatIf) -> bool:
    """Return False if a job may be harmed that `harms_beyond` does not name."""
    if not result.complete or result.next_runs_cut_off or result.cannot_tell or result.configured_until:
        return False
    if result.drain is not None and result.drain.unfinished:
        return False
    starts = (*(job.starts for job in result.submitted), *(each.reserved for each in result.admissions))
    is_unknown = any(job.effect == "unknown" for job in result.jobs)
    return (
        None not in starts
        and not is_unknown
        and not any(each.affected and each.unknown for each in result.held)
    )


def _harms_to(job: JobDifference, max_delay_us: int) -> Iterator[HarmKind]:
    if job.misses_start:
        yield HarmKind.NO_START
    if job.added_stops > 0 or job.evicted:
        yield HarmKind.MORE_STOPS
    if (job.start_shift_us or 0) > max_delay_us:
        yield HarmKind.DELAY


def _jobs_that_end_with_a_node(result: WhatIf) -> Iterator[str]:
    """Yield the jobs that lose a Pod to a node only with the change, also if a report counts no stop."""
    orphaned = {
        each.entity
        for each in result.differences
        if each.changed and each.changed.orphaned and not (each.without and each.without.orphaned)
    }
    return (job.job for job in result.jobs if job.added_stops == 0 and orphaned.intersection(job.entities))


def _harms_outside_the_simulation(result: WhatIf) -> Iterator[Harm]:
    """Yield the harms that ganger has judged by its checks, and not by running the jobs."""
    unstarted = [job.subject for job in result.submitted if job.starts is False]
    unstarted += (run.job for run in result.next_runs if not run.ran_once)
    unstarted += (
        gang.job or gang.group for gang in result.held if gang.affected and not (gang.room or gang.unknown)
    )
    yield from (Harm(job, HarmKind.NO_START) for job in unstarted)
    for admission in result.admissions:
        job = admission.job or f"Workload/{admission.workload}"
        if admission.evicted:
            yield Harm(job, HarmKind.MORE_STOPS)
        elif admission.reserved is False:
            yield Harm(job, HarmKind.NO_START)
    for eviction in result.taint_evictions:
        yield from (Harm(f"Pod/{pod}", HarmKind.MORE_STOPS) for pod in eviction.pods)
