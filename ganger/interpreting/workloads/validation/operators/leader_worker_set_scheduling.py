"""Validates a LeaderWorkerSet's `spec.scheduling`, as its scheduler provider `kubernetes` does.

One level makes the groups: the whole set, each replica, or the leader and the workers of each replica.
Only a replica is a gang by default. Source: LeaderWorkerSet 1.0, phase_one.go and leaderworkerset_webhook.go.
"""

from typing import Any, Final

from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.reader import GROUP_TEMPLATE
from ganger.interpreting.workloads.jobs.readers.leader_worker_set import (
    EXCLUSIVE_GROUPS,
    SchedulingLevel,
    scheduling_level_of,
)
from ganger.interpreting.workloads.validation.operators.field_checks import (
    NOT_NEGATIVE,
    Schema,
    path_of,
    refuse_value,
    require_fields,
)
from ganger.interpreting.workloads.validation.operators.scheduling_levels import (
    LEVEL,
    POD_TEMPLATE,
    composite_faults,
    is_gang,
    leaf_faults,
    own_group_faults,
    shared_priority_faults,
    unused_claim_faults,
)

OPERATOR: Final = "LeaderWorkerSet 1.0"
SPEC: Final[Schema] = {
    "leaderWorkerTemplate": {
        "leaderTemplate": POD_TEMPLATE,
        "size": NOT_NEGATIVE,
        "workerTemplate": POD_TEMPLATE,
    },
    "startupPolicy": str,
    "scheduling": {**LEVEL, "replica": {**LEVEL, "leader": LEVEL, "worker": LEVEL}},
}
_ROLES: Final = ("leader", "worker")
_DELETE_FIRST: Final = "delete the LeaderWorkerSet first, or use another name"


def _active_levels(job: ManifestSection, mode: SchedulingLevel) -> list[ManifestSection]:
    scheduling = job.at("spec", "scheduling")
    if mode is SchedulingLevel.ROLES:
        return [scheduling.at("replica", role) for role in _ROLES]
    return [scheduling.at("replica") if mode is SchedulingLevel.REPLICA else scheduling]


def _pod_spec_of(job: ManifestSection, role: str) -> ManifestSection:
    group = job.at("spec", "leaderWorkerTemplate")
    has_own_template = f"{role}Template" in group.fields
    return group.at(f"{role}Template" if has_own_template else "workerTemplate", "spec")


def webhook_faults(job: ManifestSection) -> Faults:
    mode = scheduling_level_of(job)
    if mode is None or mode is SchedulingLevel.TREE:
        return
    yield from composite_faults(job.at("spec", "scheduling"), is_gang_by_default=False)
    yield from composite_faults(job.at("spec", "scheduling", "replica"), is_gang_by_default=True)
    if mode is SchedulingLevel.ROLES:
        yield from _role_faults(job)
    yield from _conflict_faults(job, mode)
    yield from _template_faults(job.at("spec", "leaderWorkerTemplate"))
    yield from _delegation_faults(job.at("metadata"), mode)


def _role_faults(job: ManifestSection) -> Faults:
    group = job.at("spec", "leaderWorkerTemplate")
    size = group.number("size", 1)
    if size < 2:
        yield faults.invalid(path_of(group, "size"), size, "must be at least 2 to schedule the roles apart")
    for role, pods in (("leader", 1), ("worker", size - 1)):
        level = job.at("spec", "scheduling", "replica", role)
        yield from leaf_faults(level, is_gang_by_default=False)
        yield from unused_claim_faults(level, _pod_spec_of(job, role))
        gang = level.at("schedulingPolicy", "gang")
        if gang.fields.get("minCount", pods) != pods:
            yield refuse_value(gang, "minCount", f"must be {pods}, the number of Pods in this role")


def _conflict_faults(job: ManifestSection, mode: SchedulingLevel) -> Faults:
    """Yield an error for each feature that creates the workers only after their leader has a node."""
    spec = job.at("spec")
    levels = _active_levels(job, mode)
    has_gang = any(is_gang(level, by_default=mode is SchedulingLevel.REPLICA) for level in levels)
    has_topology = any(_topology_of(level) for level in levels)
    leader_needs_workers = has_gang and mode is not SchedulingLevel.ROLES
    if leader_needs_workers and spec.text("startupPolicy") == "LeaderReady":
        rule = "cannot be used when spec.scheduling makes one gang of a leader and its workers"
        yield refuse_value(spec, "startupPolicy", rule)
    is_exclusive = bool(job.at("metadata", "annotations").text(EXCLUSIVE_GROUPS))
    if is_exclusive and (has_gang or has_topology):
        rule = f"a gang or a topology cannot be combined with the annotation {EXCLUSIVE_GROUPS}"
        yield faults.forbidden(path_of(spec, "scheduling"), rule)


def _topology_of(level: ManifestSection) -> list[ManifestSection]:
    return level.at("schedulingConstraints").items_of("topology")


def _template_faults(group: ManifestSection) -> Faults:
    templates = [name for name in ("workerTemplate", "leaderTemplate") if name in group.fields]
    pod_specs = [group.at(name, "spec") for name in templates]
    yield from shared_priority_faults(pod_specs)
    for pod_spec in pod_specs:
        yield from own_group_faults(pod_spec)


def _delegation_faults(metadata: ManifestSection, mode: SchedulingLevel) -> Faults:
    """Yield the errors of a set that takes its groups from the Workload of its owner."""
    annotations = metadata.at("annotations")
    if GROUP_TEMPLATE not in annotations.fields:
        return
    yield from require_fields(annotations, GROUP_TEMPLATE)
    if not any(owner.fields.get("controller") for owner in metadata.items_of("ownerReferences")):
        yield refuse_value(annotations, GROUP_TEMPLATE, "needs a controller in metadata.ownerReferences")
    if mode is SchedulingLevel.ROLES:
        yield refuse_value(annotations, GROUP_TEMPLATE, "cannot be used to schedule the roles apart")


def update_faults(before: ManifestSection, after: ManifestSection) -> Faults:
    mode, new_mode = scheduling_level_of(before), scheduling_level_of(after)
    if SchedulingLevel.TREE in (mode, new_mode):
        return
    if new_mode is not mode:
        rule = f"cannot be added, removed or moved to another level: {_DELETE_FIRST}"
        yield faults.forbidden("spec.scheduling", rule)
    elif mode is not None:
        old_terms = _immutable_terms(before, mode)
        for path, value in _immutable_terms(after, mode).items():
            if value != old_terms[path]:
                yield faults.forbidden(path, f"is immutable in a set with spec.scheduling: {_DELETE_FIRST}")


def _immutable_terms(job: ManifestSection, mode: SchedulingLevel) -> dict[str, Any]:
    """Return what each immutable field means, by its path. A default means the same as no value."""
    workers = _pod_spec_of(job, "worker")
    terms: dict[str, Any] = {path_of(workers, "priorityClassName"): workers.text("priorityClassName")}
    for level in _active_levels(job, mode):
        terms[path_of(level, "schedulingPolicy")] = is_gang(level, by_default=mode is SchedulingLevel.REPLICA)
        terms[path_of(level, "schedulingConstraints")] = _topology_of(level)
        terms[path_of(level, "disruptionMode")] = "all" in level.at("disruptionMode").fields
        terms[path_of(level, "resourceClaims")] = level.items_of("resourceClaims")
    return terms
