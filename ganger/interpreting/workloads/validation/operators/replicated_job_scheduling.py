"""The rules that a JobSet and a runtime of Kubeflow Trainer share in `spec.scheduling`.

Either the top level makes one group of all Pods, or each entry of `replicatedJobs` makes a group of its
targets. An entry with `job` makes a group of each Job instead. Every level is a gang by default.
Sources: JobSet 0.13, jobset_types.go and jobset_webhook.go; Trainer 2.4, its runtimes' types and webhook.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from ganger.domain.errors import FieldError
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.validation.operators.field_checks import (
    NOT_NEGATIVE,
    Schema,
    path_of,
    refuse_value,
)
from ganger.interpreting.workloads.validation.operators.scheduling_levels import (
    COMPOSITE_BLOCKS,
    LEVEL,
    POD_TEMPLATE,
    composite_faults,
    forbid_present,
    leaf_faults,
    own_group_faults,
    shared_priority_faults,
)

_TARGETS: Final = "targetReplicatedJobs"
_MAX_GROUPS: Final = 8
"""The most PodGroup templates that a Workload can have."""

SCHEDULING: Final[Schema] = {**LEVEL, "replicatedJobs": [{**LEVEL, _TARGETS: [str], "job": LEVEL}]}
_JOB_SPEC: Final[Schema] = {
    "parallelism": NOT_NEGATIVE,
    "completions": NOT_NEGATIVE,
    "template": POD_TEMPLATE,
}
JOB_SET_SPEC: Final[Schema] = {
    "replicatedJobs": [
        {"name": str, "replicas": NOT_NEGATIVE, "dependsOn": list, "template": {"spec": _JOB_SPEC}}
    ],
    "scheduling": SCHEDULING,
    "startupPolicy": {"startupPolicyOrder": str},
    "suspend": bool,
}


def pod_spec_of(replicated: ManifestSection) -> ManifestSection:
    return replicated.at("template", "spec", "template", "spec")


def grouping_faults(scheduling: ManifestSection, job_set: ManifestSection) -> Faults:
    """Yield the errors in a `scheduling` that is no tree. `job_set` is the spec with the replicated jobs."""
    jobs = _jobs_by_name(job_set)
    for replicated in jobs.values():
        rule = f"cannot be set together with {path_of(scheduling)}"
        yield from forbid_present(replicated.at("template", "spec"), "scheduling", rule=rule)
        yield from own_group_faults(pod_spec_of(replicated))
    yield from composite_faults(scheduling, is_gang_by_default=True)
    entries = scheduling.items_of("replicatedJobs")
    if not entries:
        yield from shared_priority_faults([pod_spec_of(replicated) for replicated in jobs.values()])
        return
    for entry in entries:
        yield from _entry_faults(entry, jobs)
    yield from _target_faults(entries, jobs)
    yield from _group_count_faults(scheduling, job_set)


def _jobs_by_name(job_set: ManifestSection) -> dict[str, ManifestSection]:
    return {replicated.text("name"): replicated for replicated in job_set.items_of("replicatedJobs")}


def _entry_faults(entry: ManifestSection, jobs: Mapping[str, ManifestSection]) -> Faults:
    targets = entry.fields.get(_TARGETS, [])
    if not targets:
        yield faults.required(path_of(entry, _TARGETS))
    yield from composite_faults(entry, is_gang_by_default=True)
    yield from shared_priority_faults([pod_spec_of(jobs[name]) for name in targets if name in jobs])
    if "job" not in entry.fields:
        return
    if len(targets) > 1:
        yield refuse_value(entry, _TARGETS, "must have exactly one name when job is set")
    yield from forbid_present(entry, *COMPOSITE_BLOCKS, rule="cannot be set beside job: move it into job")
    yield from leaf_faults(entry.at("job"), is_gang_by_default=True)


def _target_faults(entries: list[ManifestSection], jobs: Mapping[str, ManifestSection]) -> Faults:
    """Yield the errors unless the entries name each replicated job exactly once, and nothing else."""
    targeted: set[str] = set()
    for entry in entries:
        for index, name in enumerate(entry.fields.get(_TARGETS, [])):
            path = f"{path_of(entry, _TARGETS)}[{index}]"
            if name not in jobs:
                yield faults.invalid(path, name, "must be the name of a replicated job")
            elif name in targeted:
                yield faults.duplicate(path, name)
            targeted.add(name)
    for name, replicated in jobs.items():
        if name not in targeted:
            yield refuse_value(replicated, "name", f"must be among the {_TARGETS} of an entry")


def _group_count_faults(scheduling: ManifestSection, job_set: ManifestSection) -> Faults:
    shared = sum("job" not in entry.fields for entry in scheduling.items_of("replicatedJobs"))
    of_jobs = sum(replicated.number("replicas", 1) for _, replicated in job_levels(scheduling, job_set))
    count = shared + of_jobs
    if count > _MAX_GROUPS:
        rule = f"makes {count} PodGroups, and may make at most {_MAX_GROUPS}"
        yield faults.forbidden(path_of(scheduling, "replicatedJobs"), rule)


def job_levels(
    scheduling: ManifestSection, job_set: ManifestSection
) -> Iterator[tuple[ManifestSection, ManifestSection]]:
    """Yield each section `job`, with the replicated job that it targets."""
    jobs = _jobs_by_name(job_set)
    for entry in scheduling.items_of("replicatedJobs"):
        if "job" in entry.fields:
            targets = entry.fields.get(_TARGETS, [])
            yield from ((entry.at("job"), jobs[name]) for name in targets if name in jobs)


def startup_order_faults(scheduling: ManifestSection, job_set: ManifestSection) -> list[FieldError]:
    """Return an error if one group covers all Jobs, although they are created one after another."""
    is_in_order = job_set.at("startupPolicy").text("startupPolicyOrder") == "InOrder"
    has_dependency = any(each.fields.get("dependsOn") for each in job_set.items_of("replicatedJobs"))
    is_sequenced = is_in_order or has_dependency
    if scheduling.items_of("replicatedJobs") or not is_sequenced:
        return []
    rule = (
        "one group cannot cover Jobs that start one after another (dependsOn or InOrder): "
        f"give them separate entries in {path_of(scheduling, 'replicatedJobs')}"
    )
    return [faults.forbidden(path_of(scheduling), rule)]
