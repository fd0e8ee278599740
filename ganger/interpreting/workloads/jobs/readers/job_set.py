"""JobSet. Source: jobset.x-k8s.io/v1alpha2, and for `spec.scheduling` the controller of JobSet 0.13."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.kinds import Kind
from ganger.domain.objects import Pod
from ganger.interpreting.workloads.jobs.group_requests import (
    BLOCK_OF_JOBS,
    BLOCK_OF_PODS,
    MIN_COUNT,
    as_unread_tree,
    has_own_rules,
    members_of,
    minimum_with_groups,
    read_group_request,
    read_request_of_job,
)
from ganger.interpreting.workloads.jobs.manifests import (
    ManifestSection,
    field_value_error,
    format_path,
    name_spec_and_status,
)
from ganger.interpreting.workloads.jobs.reader import (
    JOB_OWNER,
    CreationOrder,
    ExclusivePlacement,
    GroupRequest,
    JobChild,
    JobFacts,
    JobReader,
    OperatorProgress,
    OperatorStatus,
    PodNaming,
    PodRole,
    is_active,
)
from ganger.interpreting.workloads.jobs.readers.batch import (
    BY_NODE_SELECTOR,
    EXCLUSIVE_JOBS,
    JOB_SPEC,
    job_pod_naming,
    missing_pod_count,
    parallel_pod_count,
)
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.trimming.declaration import CONDITIONS, ReadKind, fields

JOB_SET_NAME: Final = "jobset.sigs.k8s.io/jobset-name"
_REPLICATED_JOB: Final = "jobset.sigs.k8s.io/replicatedjob-name"
FOLLOWERS: Final = (
    "the other Pods of a Job are created only when its first Pod has a node (exclusive-topology)"
)
_JOB_KEY: Final = "jobset.sigs.k8s.io/job-key"
_JOB_INDEX: Final = "jobset.sigs.k8s.io/job-index"
_PRIORITY: Final = "jobset.sigs.k8s.io/priority"
PLACEMENT: Final = (EXCLUSIVE_JOBS, BY_NODE_SELECTOR)
UNCHECKED_OF_JOBS: Final = ".spec.replicatedJobs[*].template.spec.managedBy"
"""This field is stored with the spec of each Job, but is not evaluated for a JobSet."""
SCHEDULING: Final = {
    **BLOCK_OF_JOBS,
    "replicatedJobs": {**BLOCK_OF_JOBS, **fields(names="targetReplicatedJobs", job=BLOCK_OF_PODS)},
}
WAITS_FOR_ITSELF: Final = "its PodGroup needs all its Pods at once, but some are created only when others run"


class JobSetReader(JobReader):
    """Reads a JobSet. A replicated job counts no Pods until the jobs it needs Complete have finished."""

    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="JobSet", group="jobset.x-k8s.io", versions=("v1alpha2",), plural="jobsets"),
            fields(
                spec=fields(
                    "suspend",
                    "managedBy",
                    replicatedJobs=fields(
                        "replicas",
                        "name",
                        dependsOn=fields("status", "name"),
                        template=fields(
                            metadata=fields(annotations=fields("", " ".join(PLACEMENT))), spec=JOB_SPEC
                        ),
                    ),
                    scheduling=SCHEDULING,
                    startupPolicy=fields("startupPolicyOrder"),
                    failurePolicy=fields("maxRestarts"),
                ),
                status=fields(
                    "restarts", conditions=CONDITIONS, replicatedJobsStatus=fields("ready succeeded", "name")
                ),
            ),
            annotations=PLACEMENT,
            if_managed="ready",
        ),
        UNCHECKED_OF_JOBS,
    )
    controller = "jobset-controller"
    name_label = JOB_SET_NAME
    labelled_child = "Job"
    managers = ("jobset.sigs.k8s.io/jobset-controller",)
    keeps_its_size = True
    is_managed_by_kueue = True
    returns_quota_early = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, status = name_spec_and_status(manifest)
        replicated, succeeded = spec.required_items("replicatedJobs"), _succeeded_job_counts(status)
        left = {
            each.text("name"): each.number("replicas", 1) - succeeded.get(each.text("name"), 0)
            for each in replicated
        }
        roles, unchecked, postponed, begun = [], [], set(), 0
        for each in replicated:
            role, job = each.text("name"), each.at("template", "spec")
            awaited = (
                one.text("name") for one in each.items_of("dependsOn") if one.text("status") == "Complete"
            )
            jobs = 0 if any(left.get(one, 0) > 0 for one in awaited) else max(0, left[role])
            if jobs < left[role] and parallel_pod_count(job):
                postponed.add(role)
                unchecked.append(f"its replicated job {role} begins later (dependsOn), and was not checked")
            begun += jobs + succeeded.get(role, 0)
            pods = job.build_pod_role(
                role, jobs * parallel_pod_count(job), {_REPLICATED_JOB: role}, {JOB_SET_NAME: name}
            )
            pods = pods._replace(naming=_pod_naming(f"{name}-{role}-{{unit}}", job), owner=JOB_OWNER)
            if topology := _exclusive_topology(ManifestSection(manifest), each):
                domains = ExclusivePlacement(
                    topology, _JOB_KEY, "Job", parallel_pod_count(job), f"{name}-{role}", _PRIORITY
                )
                pods = pods._replace(domains=domains)
            if any(
                BY_NODE_SELECTOR in notes.fields for notes in _annotations_of(ManifestSection(manifest), each)
            ):
                unchecked.append(f"the nodes that its annotation {BY_NODE_SELECTOR} selects were not checked")
            roles.append(pods)
        manager = spec.non_default_managed_by(*self.managers)
        ready = sum(each.number("ready", 0) for each in status.items_of("replicatedJobsStatus"))
        runs = manager and 0 < begun - sum(succeeded.values()) <= ready
        facts = JobFacts(
            tuple(roles),
            suspended=spec.path_if_true("suspend"),
            succeeded=status.first_true_condition(self.controller, "Completed"),
            failed=status.first_true_condition(self.controller, "Failed"),
            manager=manager,
            operator_status=OperatorStatus(OperatorProgress.RUNS, "its status counts all its Jobs as ready")
            if runs
            else None,
            order=_creation_order(ManifestSection(manifest), replicated, postponed),
            restarts=spec.at("failurePolicy").number("maxRestarts", 0) > 0,
            makes={"Job.batch": begun},
            unchecked=tuple(unchecked),
        )
        if spec.fields.get("scheduling") is None:
            facts = _with_groups_of_jobs(facts, replicated)
        else:
            facts = with_groups_of_set(facts, spec.at("scheduling"))
        return with_doubt_about_order(facts, spec)

    def roles_for_quota(self, manifest: Mapping[str, Any], facts: JobFacts) -> Sequence[PodRole]:
        _, spec, status = name_spec_and_status(manifest)
        found = []
        for each, role in zip(spec.items_of("replicatedJobs"), facts.roles, strict=True):
            jobs = max(0, each.number("replicas", 1) - _succeeded_job_counts(status).get(role.name, 0))
            found.append(role._replace(number=jobs * parallel_pod_count(each.at("template", "spec"))))
        return found

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole]:
        """Sum the missing Pods of each role's Jobs, using a child Job's own count if it was read."""
        name, spec, status = name_spec_and_status(manifest)
        missing = []
        for each, role in zip(spec.items_of("replicatedJobs"), facts.roles, strict=True):
            job, prefix = each.at("template", "spec"), f"{name}-{role.name}"
            role_jobs = [child for child in children if child.part.ref.name.rpartition("-")[0] == prefix]
            number = sum(_missing_pods_of_job(job, child) for child in role_jobs)
            if role.number:
                unseen = max(
                    0,
                    _succeeded_job_counts(status).get(role.name, 0)
                    - sum(_is_job_done(job, child) for child in role_jobs),
                )
                number += max(0, each.number("replicas", 1) - len(role_jobs) - unseen) * parallel_pod_count(
                    job
                )
            begun = (
                tuple((_job_key_label(child), _missing_pods_of_job(job, child)) for child in role_jobs)
                if role.domains
                else ()
            )
            domains = role.domains and role.domains._replace(begun=begun)
            missing.append(role._replace(number=number, domains=domains))
        return missing


def with_groups_of_set(facts: JobFacts, scheduling: ManifestSection) -> JobFacts:
    """Add the groups that `spec.scheduling` of a JobSet, or of a runtime of Trainer, asks for.

    The top level makes one group of all Pods, or else each entry makes its own. Each is a gang by default.
    """
    if is_tree(scheduling):
        return as_unread_tree(facts)
    if entries := scheduling.items_of("replicatedJobs"):
        groups = tuple(request for entry in entries for request in _requests_of_entry(entry, facts.roles))
    else:
        groups = (read_group_request(scheduling, "all", facts.roles, is_gang_by_default=True),)
    return facts._replace(groups=groups, minimum=minimum_with_groups(groups, facts.roles))


def is_tree(scheduling: ManifestSection) -> bool:
    return has_own_rules(scheduling) and bool(scheduling.items_of("replicatedJobs"))


def _requests_of_entry(entry: ManifestSection, roles: Sequence[PodRole]) -> Iterator[GroupRequest]:
    """Yield one request for all Jobs of the entry's targets, or with `job`, one for each of these Jobs."""
    targets = entry.fields.get("targetReplicatedJobs")
    names = [role.name for role in roles]
    if not targets or not isinstance(targets, list) or any(each not in names for each in targets):
        field = format_path((*entry.path, "targetReplicatedJobs"))
        raise field_value_error(field, "Invalid value: must be a list of the names of replicated jobs")
    members = [role for role in roles if role.name in targets]
    if entry.fields.get("job") is None:
        yield read_group_request(entry, "-".join(targets), members, is_gang_by_default=True)
        return
    for role in members:
        request = read_group_request(entry.at("job"), role.name, [role], is_gang_by_default=True)
        yield request._replace(unit_label=_JOB_INDEX, minimum_at=(*request.path, *MIN_COUNT))


def _with_groups_of_jobs(facts: JobFacts, replicated: Sequence[ManifestSection]) -> JobFacts:
    """Add the groups that the Job controller makes for the Jobs whose own template has `scheduling`."""
    groups = tuple(
        request._replace(unit_label=_JOB_INDEX)
        for each, role in zip(replicated, facts.roles, strict=True)
        for request in read_request_of_job(each.at("template", "spec"), role.name, role, is_owned=True)
    )
    return facts._replace(groups=groups, minimum=minimum_with_groups(groups, facts.roles))


def with_doubt_about_order(facts: JobFacts, spec: ManifestSection) -> JobFacts:
    """Add a doubt if a gang has Pods that the JobSet with this `spec` creates only after other members."""
    is_in_order = spec.at("startupPolicy").text("startupPolicyOrder") == "InOrder"
    for gang in (each for each in facts.groups if each.is_gang):
        members = members_of(gang, facts.roles)
        has_dependents = roles_created_later(gang, spec.items_of("replicatedJobs")) != gang.later
        has_followers = any(role.domains and role.domains.size > 1 for role in members)
        if has_dependents or has_followers or (is_in_order and len(members) > 1):
            stages = "a gang whose members are created one after another"
            unchecked = (*facts.unchecked, WAITS_FOR_ITSELF)
            return facts._replace(unchecked=unchecked, may_be_unread_gang=True, other_gang=stages)
    return facts


def roles_created_later(request: GroupRequest, replicated: Sequence[ManifestSection]) -> tuple[str, ...]:
    """Return the roles of a group that depend on another role of that group."""
    return tuple(
        each.text("name")
        for each in replicated
        if each.text("name") in request.roles
        and any(awaited.text("name") in request.roles for awaited in each.items_of("dependsOn"))
    )


def is_follower_pod_refusal(message: str) -> bool:
    """Whether JobSet's webhook (0.12, pod_webhook.go) rejected a Pod only as its leader has no node yet."""
    return "follower pod node selector" in message or "leader pod not yet scheduled" in message


def _pod_naming(name: str, job: ManifestSection) -> PodNaming:
    """Return the name and label patterns for the Pods of a replicated job, which is Indexed by default."""
    naming = job_pod_naming(name, is_indexed=job.text("completionMode") != "NonIndexed")
    of_job = (JOB_NAME, name), ("job-name", name), (_JOB_INDEX, "{unit}")
    return naming._replace(labels=(*of_job, *naming.labels), size=parallel_pod_count(job))


def _creation_order(
    whole: ManifestSection, replicated: Sequence[ManifestSection], postponed: set[str]
) -> CreationOrder | None:
    """`postponed` has the replicated jobs that wait for another to complete, and want no Pods yet."""
    rule = "each replicated job is created only when those before it are ready"
    if later := tuple(each.text("name") for each in replicated if each.items_of("dependsOn")):
        awaited = {one.text("name") for each in replicated for one in each.items_of("dependsOn")}
        needs_end = not postponed.isdisjoint(awaited)
        return CreationOrder(f"{rule} (dependsOn)", later, "without dependsOn", needs_end=needs_end)
    if whole.at("spec", "startupPolicy").text("startupPolicyOrder") == "InOrder":
        later = tuple(each.text("name") for each in replicated[1:])
        return CreationOrder(rule, later, "with startupPolicyOrder: AnyOrder")
    later = tuple(each.text("name") for each in replicated if _exclusive_topology(whole, each))
    way_out = f"without the annotation {EXCLUSIVE_JOBS}"
    return CreationOrder(FOLLOWERS, later, way_out, needs_only_node=True) if later else None


def _exclusive_topology(whole: ManifestSection, replicated: ManifestSection) -> str:
    """Return the node label key for a replicated job's exclusive placement by affinity; empty if none."""
    places = _annotations_of(whole, replicated)
    if any(BY_NODE_SELECTOR in each.fields for each in places):
        return ""
    return next(filter(None, (each.text(EXCLUSIVE_JOBS) for each in places)), "")


def _annotations_of(
    whole: ManifestSection, replicated: ManifestSection
) -> tuple[ManifestSection, ManifestSection]:
    return replicated.at("template", "metadata", "annotations"), whole.at("metadata", "annotations")


def _job_key_label(job: JobChild) -> str:
    keys = (value for pod in job.pods for label, value in pod.labels if label == _JOB_KEY)
    return next(keys, job.part.ref.name)


def _succeeded_job_counts(status: ManifestSection) -> dict[str, int]:
    return {
        each.text("name"): each.number("succeeded", 0) for each in status.items_of("replicatedJobsStatus")
    }


def _missing_pods_of_job(job: ManifestSection, child: JobChild) -> int:
    """Count the Pods that a Job lacks. A failed Job is made again, unless the JobSet fails with it."""
    if child.part.facts is not None and child.part.facts.failed is not None:
        return parallel_pod_count(job)
    return (
        missing_pod_count(job, child.pods)
        if child.missing is None
        else sum(role.number for role in child.missing)
    )


def _is_job_done(job: ManifestSection, child: JobChild) -> bool:
    return not _missing_pods_of_job(job, child) and not any(map(is_active, child.pods))
