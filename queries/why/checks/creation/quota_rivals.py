"""The other jobs that wait for the ResourceQuotas of a namespace.

A ResourceQuota has no queue: the controller that retries first gets the quota. So a raise is only sure to
help one job if it covers all jobs that wait.
"""

from collections.abc import Mapping
from dataclasses import replace
from itertools import islice
from typing import Final, NamedTuple

from ganger.domain.creation.containers import Json
from ganger.domain.creation.quotas import Demand, is_in_scope, usage_of
from ganger.queries.lookup.jobs import all_jobs
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.awaited.standstill import examines_others
from ganger.queries.why.checks.creation.template_check import is_held_before, to_create

MOST_RIVALS: Final = 500


class QuotaRivals(NamedTuple):
    """The `demands` of each job. With `is_cut_off`, more jobs lack Pods, and were not counted."""

    demands: list[list[Demand]]
    is_cut_off: bool = False


def demands_of(case: Case, quotas: Mapping[str, Json]) -> list[Demand]:
    """What the missing Pods of a job take of `quotas`, which are by name."""
    return [
        Demand(
            pods.role.number,
            {name: usage_of(pods.spec) for name, quota in quotas.items() if is_in_scope(pods.spec, quota)},
        )
        for pods in to_create(case).pods
    ]


def rivals_of(case: Case, quotas: Mapping[str, Json]) -> QuotaRivals:
    jobs = case.once(jobs_that_create_pods)
    return QuotaRivals([demands_of(each, quotas) for each in jobs[:MOST_RIVALS]], len(jobs) > MOST_RIVALS)


def jobs_that_create_pods(case: Case) -> list[Case]:
    """The other jobs whose controllers try to create Pods now; at most one more than MOST_RIVALS."""
    own = {part.ref for part in case.job.parts}

    def creates_pods(other: Case) -> bool:
        if not other.job.missing or not own.isdisjoint(part.ref for part in other.job.parts):
            return False
        return not is_held_before(other, next(iter(to_create(other).refusals), None))

    refs = all_jobs(case.cluster, case.state, case.ref.namespace) if examines_others(case) else ()
    others = (replace(case, ref=ref, level=0) for ref in refs)
    return list(islice(filter(creates_pods, others), MOST_RIVALS + 1))
