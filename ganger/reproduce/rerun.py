"""What `ganger apply` and `ganger run` make of a reproduction, and what they need beyond a dump."""

from collections.abc import Collection, Iterator, Mapping
from copy import deepcopy
from itertools import count
from typing import Any, Final, NamedTuple, NoReturn

import msgspec

from ganger.domain.cycle import decide_for
from ganger.domain.errors import Refused
from ganger.domain.events import Event, PodAdded, PodUpdated
from ganger.domain.kube.kinds import POD, PRIORITY_CLASS, WORKLOAD
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import PREEMPT_LOWER, Pod, PriorityClassFacts
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.interpreting.admission.priority import NO_CLASS, SYSTEM_CLASSES
from ganger.interpreting.admission.resources import is_native_resource
from ganger.interpreting.workloads.jobs.pods_of_jobs import (
    expand_job,
    is_of_known_job_kind,
    owners_of_given_pods,
    qualified_kind,
)
from ganger.interpreting.workloads.skipped_kinds import is_skipped_kind
from ganger.trial.dry_run_scheduler import queue_entity_of
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.worker.batch import Batch

_UNKNOWN_IMAGE: Final = "unknown"
_SUCCEEDED: Final = msgspec.Raw(b'{"phase":"Succeeded"}')


class Rerun(NamedTuple):
    """`faults` has what `apply` refuses, with the index of the object. `outcome` is that of the job's attempt
    among the admitted objects, or empty if the job is not tried. `terminated` has the keys of the
    terminating Pods that end before that attempt, and `expired` those of the Pods whose time is over."""

    faults: frozenset[tuple[int, str]]
    outcome: str
    terminated: tuple[str, ...] = ()
    expired: tuple[str, ...] = ()

    @property
    def is_rejected(self) -> bool:
        return self.outcome not in ("", "scheduled")

    def is_as_good_as(self, other: Rerun) -> bool:
        keeps_rejection = not other.is_rejected or self.outcome in (other.outcome, "unschedulable")
        return keeps_rejection and self.faults <= other.faults


def rerun(objects: Mapping[int, dict[str, Any]], waiting: Ref, now: int) -> Rerun:
    """Apply `objects` to an empty simulated cluster, and try to schedule the Pod `waiting` with its gang."""
    state = State()
    batch = Batch(state, _no_manifest, now=now, new_uid=map(str, count(1)).__next__)
    faults = frozenset(_apply(batch, objects))
    # A List is run later than it was saved, when its grace periods and run times are over.
    terminated = tuple(_pods_ending_after_grace_period(batch))
    for key in terminated:
        batch.delete(POD, key, grace=0)
    fold(state, (Event(position, now, each) for position, each in enumerate(batch.payloads, 1)))
    expired = tuple(key for key, pod in state.pods.items() if _ends_at_fixed_time(pod))
    ends = (PodUpdated(key=key, status=_SUCCEEDED) for key in expired)
    fold(state, (Event(position, now, each) for position, each in enumerate(ends, state.position + 1)))
    record = state.pods.get(waiting.key) if waiting.kind == POD.name else None
    entity = None if record is None else queue_entity_of(state, record)
    if entity is None or entity.gate is not None:
        return Rerun(faults, "")
    return Rerun(faults, decide_for(state, entity, now).attempt.outcome, terminated, expired)


def _ends_at_fixed_time(pod: Pod) -> bool:
    has_limit = pod.run_us is not None or pod.spec.deadline_s is not None
    return has_limit and pod.node is not None and pod.started_us is not None and not pod.terminal


def without_start_times(
    objects: Mapping[int, dict[str, Any]], pods: Collection[str]
) -> dict[int, dict[str, Any]]:
    """Return copies in which `pods` have no `startTime`, so that they cannot have ended on arrival."""
    copies = deepcopy(dict(objects))
    for each in copies.values():
        metadata = each["metadata"]
        if each["kind"] == POD.name and f"{metadata.get('namespace', 'default')}/{metadata['name']}" in pods:
            each["status"].pop("startTime", None)
    return copies


def _pods_ending_after_grace_period(batch: Batch) -> Iterator[str]:
    for added in batch.payloads:
        if isinstance(added, PodAdded):
            metadata = msgspec.json.decode(added.object)["metadata"]
            if metadata.get("deletionTimestamp") and not metadata.get("finalizers"):
                yield added.key


def _no_manifest(position: int) -> NoReturn:
    raise LookupError(f"an empty cluster has no position {position}")


def _apply(batch: Batch, objects: Mapping[int, dict[str, Any]]) -> Iterator[tuple[int, str]]:
    """Add to `batch` what is admitted, and yield the faults of the other objects."""
    owners = owners_of_given_pods(list(objects.values()))
    workloads = {
        each["metadata"]["name"]: each
        for each in objects.values()
        if qualified_kind(each) == WORKLOAD.qualified_name
    }
    for place, (index, manifest) in enumerate(objects.items()):
        if place in owners or is_skipped_kind(manifest):
            continue
        try:
            job = expand_job(manifest, lambda: workloads) if is_of_known_job_kind(manifest) else None
            for each in [manifest] if job is None else [*job.objects, *job.pods]:
                batch.apply(each, namespace=None)
        except Refused as refusal:
            for cause in refusal.causes or [refusal.message]:
                yield index, f"{manifest['kind']} {manifest['metadata']['name']}: {cause}"


def completed_for_admission(objects: Mapping[int, dict[str, Any]]) -> dict[int, dict[str, Any]]:
    """Return copies with the images, limits and PriorityClasses that a partial or edited dump can lack.

    New objects come first, and have negative indexes.
    """
    copies = deepcopy(dict(objects))
    scheduled = [each for each in copies.values() if each["kind"] in SCHEDULED_KINDS]
    specs = [each.get("spec", {}) for each in scheduled]
    for spec in specs:
        for number, container in enumerate((*spec.get("containers", ()), *spec.get("initContainers", ()))):
            container.setdefault("name", f"container-{number}")
            container.setdefault("image", _UNKNOWN_IMAGE)
            _add_required_limits(container.get("resources", {}))
    classes = [each for each in copies.values() if each["kind"] == PRIORITY_CLASS.name]
    return dict(zip(count(-1, -1), _assign_missing_classes(specs, classes))) | copies


def _add_required_limits(resources: dict[str, Any]) -> None:
    for name, amount in resources.get("requests", {}).items():
        if not is_native_resource(name):
            resources.setdefault("limits", {}).setdefault(name, amount)


def _assign_missing_classes(
    specs: Collection[dict[str, Any]], classes: Collection[dict[str, Any]]
) -> Iterator[dict[str, Any]]:
    """Yield a new PriorityClass for each priority that its class does not give, and name it in the specs."""
    known = {"": NO_CLASS, **SYSTEM_CLASSES}
    for each in classes:
        policy = each.get("preemptionPolicy", PREEMPT_LOWER)
        known[each["metadata"]["name"]] = PriorityClassFacts(each.get("value", 0), False, policy)
    for spec in specs:
        name = spec.get("priorityClassName", "")
        given = known.get(name, NO_CLASS)
        value = spec.get("priority", given.value)
        policy = spec.get("preemptionPolicy", given.preemption_policy)
        needed = PriorityClassFacts(value, False, policy)
        if known.get(name, needed) != needed:
            alike = (other for other, facts in known.items() if facts == needed)
            name = next(alike, f"priority-{value}-{policy.lower()}")
            spec["priorityClassName"] = name
        if name not in known:
            known[name] = needed
            yield {
                "apiVersion": PRIORITY_CLASS.api_version,
                "kind": PRIORITY_CLASS.name,
                "metadata": {"name": name},
                "value": value,
                "preemptionPolicy": policy,
            }
