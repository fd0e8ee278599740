"""Reads how a job asks for PodGroups of Kubernetes. `job_groups.py` makes these groups.

Job, JobSet, LeaderWorkerSet and Trainer's runtimes embed the same block of fields: `schedulingPolicy`,
`schedulingConstraints`, `disruptionMode` and `resourceClaims`. They differ only in which Pods a block covers,
and in its defaults. So each reader turns its blocks into `GroupRequest`s, and no other code knows the kinds.

What a Job gets also depends on the cluster: on its version, and on the Workload that the Job joins.
Sources: KEP-5547, the library workloadbuilder, and the Job controller's job_scheduling_manager.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.version_rules import ClusterVersion
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.reader import (
    GROUP_TEMPLATE,
    JOINING_ANNOTATIONS,
    WORKLOAD_NAME,
    GroupRequest,
    JobFacts,
    JoinedWorkload,
    PodRole,
)
from ganger.interpreting.workloads.jobs.unchecked_fields import (
    has_unread_gang,
    unchecked_clauses,
    unchecked_paths,
)
from ganger.interpreting.workloads.trimming.declaration import fields

BLOCK_OF_JOBS: Final = fields(
    schedulingPolicy=fields(basic=fields(), gang=fields()),
    schedulingConstraints=fields(topology=fields(names="key")),
    disruptionMode=fields(single=fields(), all=fields()),
)
"""The block above several Jobs or replicas. Its gang has no `minCount`, and needs all their Pods."""

BLOCK_OF_PODS: Final = {
    **BLOCK_OF_JOBS,
    **fields(
        schedulingPolicy=fields(basic=fields(), gang=fields("minCount")),
        resourceClaims=fields(names="name resourceClaimName resourceClaimTemplateName"),
    ),
}
"""The block for the Pods of one template."""

MIN_COUNT: Final = ("schedulingPolicy", "gang", "minCount")
"""Below a block."""

_COPIED_FIELDS: Final = ("schedulingConstraints", "disruptionMode", "resourceClaims")
_PRIORITY_FIELDS: Final = ("priorityClassName", "priority", "preemptionPolicy")


def has_own_rules(block: ManifestSection) -> bool:
    """Whether a block sets any of its own fields, apart from the blocks that it contains."""
    return any(block.fields.get(name) is not None for name in BLOCK_OF_JOBS)


def as_unread_tree(facts: JobFacts) -> JobFacts:
    """Mark a job whose blocks ask for a tree of groups. Such trees are proposed, but not released."""
    clause = "its spec.scheduling has groups on several levels, which its operator may reject"
    tree = "a spec.scheduling that has groups on several levels"
    return facts._replace(unchecked=(*facts.unchecked, clause), may_be_unread_gang=True, other_gang=tree)


def read_group_request(
    block: ManifestSection, name: str, roles: Sequence[PodRole], *, is_gang_by_default: bool = False
) -> GroupRequest:
    """Read the request for one group of the Pods of `roles`. Raises ValueError if a field is invalid."""
    policy = block.at("schedulingPolicy")
    gang = policy.at("gang")
    if gang.path_if_zero("minCount"):
        raise gang.invalid_value_error("minCount", "must be at least 1")
    names_gang = policy.fields.get("gang") is not None
    names_basic = policy.fields.get("basic") is not None

    _check_types_of_rules(block)
    terms = {each: block.fields[each] for each in _COPIED_FIELDS if block.fields.get(each)}
    if priority_class := ManifestSection(roles[0].template or {}).at("spec").text("priorityClassName"):
        terms["priorityClassName"] = priority_class
    return GroupRequest(
        name,
        roles=tuple(role.name for role in roles),
        is_gang=names_gang or (is_gang_by_default and not names_basic),
        min_count=gang.number("minCount", None),
        terms=terms,
        path=block.path,
    )


def _check_types_of_rules(block: ManifestSection) -> None:
    for constraint in block.at("schedulingConstraints").items_of("topology"):
        constraint.text("key")
    for claim in block.items_of("resourceClaims"):
        for name in ("name", "resourceClaimName", "resourceClaimTemplateName"):
            claim.text(name)
    block.at("disruptionMode")


def read_request_of_job(
    spec: ManifestSection, name: str, role: PodRole, *, is_owned: bool
) -> tuple[GroupRequest, ...]:
    """Read `scheduling` in the spec of a Job. The Job gets no group if its Pod template names one."""
    if spec.fields.get("scheduling") is None or _names_group(spec):
        return ()
    block = spec.at("scheduling")
    request = read_group_request(block, name, [role])
    parallelism = spec.number("parallelism", 1)
    if request.min_count is None and parallelism > spec.number("completions", parallelism):
        request = request._replace(min_count=parallelism)  # more than it will ever have
    return (request._replace(minimum_at=(*block.path, *MIN_COUNT), is_of_owned_job=is_owned),)


def read_joined_workload(job: ManifestSection, owner: tuple[str, str] | None) -> JoinedWorkload | None:
    """Read the annotations by which a Job, or a template of Jobs, joins a Workload; None without them."""
    annotations = job.at("metadata", "annotations")
    if annotations.fields.keys().isdisjoint(JOINING_ANNOTATIONS) or _names_group(job.at("spec")):
        return None
    return JoinedWorkload(annotations.text(WORKLOAD_NAME), annotations.text(GROUP_TEMPLATE), owner)


def _names_group(spec: ManifestSection) -> bool:
    return spec.at("template", "spec").fields.get("schedulingGroup") is not None


def members_of(request: GroupRequest, roles: Iterable[PodRole]) -> list[PodRole]:
    return [role for role in roles if role.name in request.roles]


def group_size(request: GroupRequest, roles: Iterable[PodRole]) -> int:
    """Return the number of Pods in each group of `request`."""
    members = members_of(request, roles)
    if not request.unit_label:
        return sum(role.number for role in members)
    return sum(role.naming.size for role in members if role.naming)


def group_count(request: GroupRequest, roles: Sequence[PodRole]) -> int:
    size = group_size(request, roles)
    return size and sum(role.number for role in members_of(request, roles)) // size


def minimum_with_groups(requests: Iterable[GroupRequest], roles: Sequence[PodRole]) -> int | None:
    """Return how many Pods give each gang its minimum; None if no request has a `minCount`."""
    spare = [
        max(group_size(each, roles) - each.min_count, 0) * group_count(each, roles)
        for each in requests
        if each.min_count is not None
    ]
    return sum(role.number for role in roles) - sum(spare) if spare else None


# What a job gets in a certain cluster.


def facts_in_cluster(
    facts: JobFacts,
    manifest: Mapping[str, Any],
    version: ClusterVersion,
    workloads: Callable[[], Mapping[str, Mapping[str, Any]]],
) -> JobFacts:
    """Complete the `facts` of a job with its unchecked fields, and with the groups that it really gets.

    `workloads` returns those of the job's namespace, by name.
    """
    return with_groups_in_cluster(with_unchecked_fields(facts, manifest), version, workloads)


def with_unchecked_fields(facts: JobFacts, manifest: Mapping[str, Any]) -> JobFacts:
    """Do the part of `facts_in_cluster` that needs only the job's manifest."""
    facts = facts._replace(
        unchecked=(*unchecked_clauses(manifest), *facts.unchecked),
        unchecked_paths=(*unchecked_paths(manifest), *facts.unchecked_paths),
    )
    if facts.may_be_unread_gang or has_unread_gang(manifest):
        return facts._replace(groups=(), joins=None, may_be_unread_gang=True)
    return facts


def with_groups_in_cluster(
    facts: JobFacts, version: ClusterVersion, workloads: Callable[[], Mapping[str, Mapping[str, Any]]]
) -> JobFacts:
    """Do the rest of `facts_in_cluster`, after `with_unchecked_fields`."""
    if facts.joins is not None:
        return _with_joined_group(facts, facts.joins, version, workloads())
    return _with_own_groups(facts, version)


def _with_own_groups(facts: JobFacts, version: ClusterVersion) -> JobFacts:
    if version.lacks_groups_of_owned_jobs and any(each.is_of_owned_job for each in facts.groups):
        return _without_groups(facts, "it ignores spec.scheduling of a Job that another controller owns")
    return facts


def _with_joined_group(
    facts: JobFacts,
    joined: JoinedWorkload,
    version: ClusterVersion,
    workloads: Mapping[str, Mapping[str, Any]],
) -> JobFacts:
    """From 1.38 on, a Job names its Workload and waits for it. In 1.37, it can only join its owner's."""
    is_old = version.lacks_groups_of_owned_jobs
    if is_old and not (joined.owner and joined.template):
        ignored = f"Before 1.38, Kubernetes ignores {_named_annotations(joined)} of this Job."
        return _with_own_groups(facts._replace(joins=None, assumed=(*facts.assumed, ignored)), version)
    if is_old or not (version.minor or joined.workload):
        joined = joined._replace(workload=_workload_of_owner(joined.owner, workloads))

    workload = workloads.get(joined.workload) if joined.workload else None
    templates = ManifestSection(workload or {}).at("spec").items_of("podGroupTemplates")
    template = next((each for each in templates if each.text("name") == joined.template), None)
    if template is None and is_old:
        return _without_groups(facts, f"no Workload of its owner has the template {joined.template}")
    if template is None:
        return facts._replace(groups=(), minimum=None, joins=joined._replace(exists=workload is not None))

    request = read_group_request(template, joined.template, facts.roles)
    terms = {
        each: template.fields[each] for each in _COPIED_FIELDS + _PRIORITY_FIELDS if each in template.fields
    }
    groups = (request._replace(terms=terms, path=(), workload=joined.workload),)
    return facts._replace(groups=groups, minimum=minimum_with_groups(groups, facts.roles), joins=None)


def _named_annotations(joined: JoinedWorkload) -> str:
    if joined.workload and joined.template:
        return f"the annotations {WORKLOAD_NAME} and {GROUP_TEMPLATE}"
    return f"the annotation {GROUP_TEMPLATE if joined.template else WORKLOAD_NAME}"


def _workload_of_owner(owner: tuple[str, str] | None, workloads: Mapping[str, Mapping[str, Any]]) -> str:
    for name in sorted(workloads) if owner else ():
        controller = ManifestSection(workloads[name]).at("spec", "controllerRef")
        if (controller.text("kind"), controller.text("name")) == owner:
            return name
    return ""


def _without_groups(facts: JobFacts, reason: str) -> JobFacts:
    sentence = f"Before 1.38, Kubernetes schedules its Pods one by one: {reason}."
    return facts._replace(groups=(), joins=None, minimum=None, assumed=(*facts.assumed, sentence))


def describe_failed_join(joined: JoinedWorkload) -> str:
    """Say why a Job cannot join its Workload, and so gets no Pods."""
    if not joined.workload:
        return f"it has the annotation {GROUP_TEMPLATE}, but not {WORKLOAD_NAME}"
    if not joined.template:
        return f"it has the annotation {WORKLOAD_NAME}, but not {GROUP_TEMPLATE}"
    if not joined.exists:
        return f"Workload {joined.workload} does not exist"
    return f"Workload {joined.workload} has no template {joined.template}"
