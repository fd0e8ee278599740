"""The other jobs that wait for the ResourceQuotas of a namespace.

A ResourceQuota has no queue: the controller that retries first gets the quota.
"""

from collections.abc import Mapping
from dataclasses import replace
from itertools import islice

from ganger.domain.creation.containers import Json
from ganger.domain.creation.quotas import Demand, is_in_scope, usage_of
from ganger.domain.findings.phrase import Ref
from ganger.history.lookup.jobs import all_jobs
from ganger.history.wait import MOST_LISTED
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import is_held_before, to_create


def demands_of(case: Case, quotas: Mapping[str, Json]) -> list[Demand]:
    """What the missing Pods of a job take of `quotas`, which are by name."""
    return [
        Demand(
            pods.role.number,
            {name: usage_of(pods.spec) for name, quota in quotas.items() if is_in_scope(pods.spec, quota)},
        )
        for pods in to_create(case).pods
    ]


def quota_rivals(case: Case) -> list[Ref]:
    """Return the first other jobs of the namespace whose controllers try to create Pods now."""
    own = {part.ref for part in case.job.parts}

    def creates_pods(other: Case) -> bool:
        if not other.job.missing or not own.isdisjoint(part.ref for part in other.job.parts):
            return False
        return not is_held_before(other, next(iter(to_create(other).refusals), None))

    others = (
        replace(case, ref=ref, level=0) for ref in all_jobs(case.cluster, case.state, case.ref.namespace)
    )
    return [each.ref for each in islice(filter(creates_pods, others), MOST_LISTED)]
