"""The figures of an answer that are about other jobs. A reader gets their numbers, and the names it sees."""

from typing import TypeVar

from msgspec.structs import replace

from ganger.domain.describing.figures import EvictedUnit, Holder, Overtaker, Preemption
from ganger.domain.findings.phrase import Audience
from ganger.domain.kube.wording import HIDDEN
from ganger.why.answer.explanation import Explanation

_Job = TypeVar("_Job", Holder, Overtaker)


def as_seen(told: Explanation, audience: Audience) -> Explanation:
    """`told` with `Pod/(hidden)/(hidden)` for each subject that `audience` may not see."""
    line, evicted = told.line, told.evicted
    if line is not None:
        ahead = (replace(each, entity=audience.subject(each.entity)) for each in line.ahead)
        line = replace(line, ahead=tuple(ahead))
    if evicted is not None:
        by = audience.subject(evicted.by)
        evicted = replace(evicted, by=by, preemption=_preemption(evicted.preemption, audience))
    bound = told.bound
    if told.object.kind == "Node":
        bound = tuple(replace(each, pods=_keys(each.pods, audience)) for each in bound)
    return replace(
        told,
        holders=tuple(_job(each, audience) for each in told.holders),
        overtaken_by=tuple(_job(each, audience) for each in told.overtaken_by),
        preemption=_preemption(told.preemption, audience),
        line=line,
        evicted=evicted,
        bound=bound,
    )


def _job(job: _Job, audience: Audience) -> _Job:
    workload = job.workload and audience.subject(job.workload)
    return replace(job, object=audience.subject(job.object), workload=workload)


def _keys(pods: tuple[str, ...], audience: Audience) -> tuple[str, ...]:
    return tuple(audience.subject(f"Pod/{key}").removeprefix("Pod/") for key in pods)


def _preemption(found: Preemption | None, audience: Audience) -> Preemption | None:
    if found is None:
        return None
    return replace(
        found,
        victims=_keys(found.victims, audience),
        units=tuple(_unit(each, audience) for each in found.units),
        candidates=tuple(replace(each, victims=_keys(each.victims, audience)) for each in found.candidates),
    )


def _unit(unit: EvictedUnit, audience: Audience) -> EvictedUnit:
    if audience.sees(unit.unit):
        return unit
    return replace(unit, unit=audience.subject(unit.unit), pods=(HIDDEN,) * len(unit.pods))
