"""Finds the holders of quota that have no Pods and want none.

Kueue counts an admitted Workload, and Volcano an Inqueue PodGroup, with or without Pods. KAI does not.
A job that was just admitted has no Pods either. So a missing Pod proves nothing: the job's own object has to
say that it wants none.
"""

from typing import Final

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Group
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP
from ganger.why.case.case import Case
from ganger.why.checks.common.job_parts import is_suspended_by_queue, parsed_top_level_job
lazy from ganger.interpreting.workloads.queues.volcano import VOLCANO_QUEUES

CLEANUP_US: Final = 60 * SECOND
"""The time that controllers get to clean up after a job, or to create the Pods of a new group."""


def why_job_wants_no_pods(case: Case) -> str:
    """Return words such as `is scaled to zero`; empty if the job has Pods, or may want some."""
    facts = parsed_top_level_job(case)
    if facts is None or any(map(is_active, case.job.pods)):
        return ""
    if end := facts.succeeded or facts.failed:
        return "has finished" if case.now - end.since >= CLEANUP_US else ""
    if facts.zero and not case.job.wanted:
        return "is scaled to zero"
    if facts.suspended and not is_suspended_by_queue(case, case.job.parts[0]):
        return "is suspended"
    return ""


def empty_volcano_groups(case: Case) -> list[Group]:
    """Return the job's PodGroups of Volcano that are admitted, and have no Pods of any job."""
    return [group for group in case.job.groups if _is_empty_volcano_group(case, group)]


def _is_empty_volcano_group(case: Case, group: Group) -> bool:
    manifest = case.get(VOLCANO_POD_GROUP, group.name)
    if manifest is None or manifest["metadata"]["uid"] != group.uid:
        return False
    is_admitted = manifest.get("status", {}).get("phase") in ("Inqueue", "Running")
    return is_admitted and not _has_members(case, group)


def _has_members(case: Case, group: Group) -> bool:
    members = case.state.members_of(group.key)
    return bool(members.bound or members.pending or members.foreign)


def is_abandoned(case: Case, group: Group) -> bool:
    """Whether a PodGroup of Volcano has no owner, and no Pods although those of its namespace were read."""
    gang = VOLCANO_QUEUES.read(case.state, case.manifests_at).gangs.get(group.uid)
    return gang is not None and gang.is_abandoned


def quota_holder_of(case: Case, group: Group) -> Ref:
    """Return the job of `group`, or else its idle part that owns the group, such as an old ReplicaSet."""
    job = case.job_of(group)
    if not _is_empty_volcano_group(case.for_other_job(job), group):
        return job
    owner = ownership_index_for(case.state, case.makers, job.namespace).node_of.get(group.subject)
    return owner.ref if owner and why_job_wants_no_pods(case.for_other_job(owner.ref)) else job


def is_named_in_template(case: Case, group: Group) -> bool:
    """Whether the job's own templates name `group`. No controller replaces such a group."""
    facts = parsed_top_level_job(case)
    templates = (role.template or {} for role in facts.roles) if facts else ()
    annotations = ((each.get("metadata") or {}).get("annotations") or {} for each in templates)
    return any(group.name in each.values() for each in annotations)


def is_new_gang_without_pods(case: Case) -> bool:
    """Whether the job is only a gang, and so new that its Pods may be about to be created."""
    job = case.job
    return not (job.parts or job.pods) and any(case.now - each.created_us < CLEANUP_US for each in job.groups)
