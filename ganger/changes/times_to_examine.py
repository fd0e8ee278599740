"""The times of a wait at which a job is tested. They are its turns, for a caller that has only operations."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from ganger.audit.periods.turns import JobNeeds
from ganger.domain.events.envelope import canonical_json
from ganger.domain.objects import Group, Pod
from ganger.interpreting.findings.changes import Change, Operation
from ganger.why.case.case import Case


def needs_of_job(case: Case) -> JobNeeds:
    """Return the needs of a job at any stage. They name no shapes, since other Pods may still be created."""
    job = case.job
    records: tuple[Group | Pod, ...] = (*job.groups, *{pod.spec.shape: pod for pod in job.pods}.values())
    own = [*case.manifests_at([each.manifest for each in records]).values()]
    own += (part.manifest for part in job.parts if part.manifest)
    rules = canonical_json(own), case.cached_for_all_jobs(_cluster_wide_objects)
    return JobNeeds(case.ref.namespace, rules, has_claims=case.state.has_claims(job.pods))


def _cluster_wide_objects(case: Case) -> bytes:
    kinds = case.state.read_objects.values()
    return canonical_json([each.manifest for kind in kinds for key, each in kind.items() if "/" not in key])


class TimeToExamine(NamedTuple):
    """A part of a wait. If it begins with `changes`, it is examined only if one concerns the job."""

    begin: int
    end: int
    changes: Sequence[Change] = ()


def times_to_examine(
    begin: int, end: int, own_changes: Iterable[int], operations: Iterable[Operation]
) -> Iterator[TimeToExamine]:
    """Yield the parts of a wait. `own_changes` are the times at which its shape or its reasons changed."""
    yield TimeToExamine(begin, end)
    yield from (TimeToExamine(at, end) for at in own_changes if begin < at < end)
    for operation in operations:
        by_end = defaultdict(list)
        for change in operation.changes:
            if begin < change.at < end:
                by_end[min(change.taken_back or end, end)].append(change)
        for over, changes in by_end.items():
            yield TimeToExamine(changes[-1].at, over, changes)
