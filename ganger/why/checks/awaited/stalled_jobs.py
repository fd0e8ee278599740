"""Detects stalled jobs, for which waiting is in vain: they are idle, have no owner, or cannot start up."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import structs

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Audience, Phrase, Private, Ref, join_first_few
from ganger.domain.kube.wording import by_count
from ganger.domain.objects import Group, Pod
from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.commands import kubectl_delete, kubectl_on_objects
from ganger.interpreting.findings.edits import DeleteObject, Edit
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.findings.headline import sort_headline_first
from ganger.interpreting.workloads.jobs.job_view import JobView, unshared_root_groups
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.interpreting.workloads.jobs.readers.batch import DEFAULT_BACKOFF_LIMIT
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_GROUP, KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.reporters.kubelet import container_reports
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.kueue.stored import (
    condition_of,
    has_finished,
    is_workload_admitted,
    stored_workload_manifest,
)
from ganger.why.checks.awaited.idle_holders import (
    CLEANUP_US,
    empty_volcano_groups,
    is_abandoned,
    is_named_in_template,
    is_new_gang_without_pods,
    why_job_wants_no_pods,
)
from ganger.why.checks.common.in_the_way import ganger_why_command
from ganger.why.checks.common.job_parts import metadata_of
from ganger.why.checks.common.program_logs import KUEUE, check_program_runs_remedy
from ganger.why.checks.registry import checks_of
from ganger.why.checks.started import enough_pods_run, is_pod_running
from ganger.worker.object_views import record_of
lazy from ganger.interpreting.workloads.gang_systems.kueue import OWNER_UID
lazy from ganger.why.case.job_edits import delete_jobs_remedy
lazy from ganger.why.case.kueue.dead_workloads import DeadWorkload, dead_workloads

_PREBUILT: Final = "kueue.x-k8s.io/prebuilt-workload-name"
_IF_UNUSED: Final = "no job will use it"
_MANY_RESTARTS: Final = DEFAULT_BACKOFF_LIMIT
"""Up to here, a job that crashes may recover, or fail and so end."""


class StalledJob(NamedTuple):
    """A job that uses resources and will not end until someone acts; `clause` gives the reason.

    `deletion` is the remedy that deletes it, `inquiry` the remedy to investigate it or its controller.
    `after_deletion` says what else the deletion leads to, and `condition` when it is right.
    """

    job: Ref
    clause: Phrase
    deletion: Remedy | None
    inquiry: Remedy | None = None
    after_deletion: str = ""
    condition: str = ""


def deletion_of_all(stalled: Sequence[StalledJob]) -> Remedy | None:
    """Return one remedy that deletes all `stalled` jobs; None if one of them should not be deleted."""
    deletions = [each.deletion for each in stalled if each.deletion]
    if not deletions or len(deletions) < len(stalled):
        return None
    effects = dict.fromkeys(f" ({each.after_deletion})" for each in stalled if each.after_deletion)
    conditions = dict.fromkeys(f", if {each.condition}" for each in stalled if each.condition)
    return Remedy(
        kind=Fix.DELETE if any(each.kind == Fix.DELETE for each in deletions) else Fix.DELETE_OBJECT,
        phrase=("delete ", *join_first_few(each.target for each in deletions), *conditions, *effects),
        edits=tuple(edit for each in deletions for edit in each.edits),
        subjects=tuple(subject for each in deletions for subject in each.subjects),
        commands=tuple(command for each in deletions for command in each.commands),
        stops_no_work=all(each.stops_no_work for each in deletions),
    )


def diagnose_stalled_job(case: Case, ref: Ref) -> StalledJob | None:
    """Return why another job is stalled; None if it may end by itself, or if that is unknown.

    `ref` is a job, a Pod, a group or a Workload of Kueue. It is examined once for each State.
    """
    return case.for_other_job(ref).cached(_diagnose_stall) if job_exists(case, ref) else None


def edits_simulating_job_end(case: Case, jobs: Iterable[Ref]) -> tuple[Edit, ...]:
    """Return the edits that delete the jobs' Pods, groups and Workloads, to simulate their end."""
    edits: list[Edit] = []
    for other in (case.for_other_job(ref) for ref in jobs if job_exists(case, ref)):
        edits += (DeleteObject(POD.name, pod.key) for pod in other.job.pods)
        edits += (DeleteObject(group.kind, group.key) for group in own_groups_of(other))
        if (workload := unfinished_workload(other)) is not None:
            edits.append(DeleteObject(KUEUE_WORKLOAD.name, workload.key))
    return tuple(edits)


def own_groups_of(case: Case) -> Iterator[Group]:
    """Yield the job's groups, children first, but no group of a tree that it shares with other jobs."""
    for root in unshared_root_groups(case.state, case.job):
        yield from reversed(list(case.state.forest.tree(root).groups()))


def diagnose_ended_job_leftovers(case: Case) -> StalledJob | None:
    """Return a StalledJob if the job has ended but still has Pods or a Workload; else None."""
    facts = case.job.parts[0].facts if case.job.parts else None
    end = None if facts is None else facts.succeeded or facts.failed
    if facts is None or end is None or case.now - end.since < CLEANUP_US:
        return None
    has_ended = (case.ref, f" has {'succeeded' if facts.succeeded else 'failed'}, but ")
    if pods := list(filter(is_active, case.job.pods)):
        left = (*_list_names(pods), f" {by_count(len(pods), 'is', 'are')} left over")
        return StalledJob(case.ref, (*has_ended, *left), _delete_pods_remedy(case, pods))
    if (workload := unfinished_workload(case)) is not None and not case.job.bound:
        return _diagnose_leftover_workload(case, workload, (*has_ended, workload, " is left over"))
    return None


def diagnose_orphan_workload(case: Case) -> StalledJob | None:
    """Return a StalledJob if Kueue created the Workload for a job that no longer exists; else None.

    A Workload that a user has made in advance has no owner either, but it lacks the label with the job's uid.
    """
    if (workload := unfinished_workload(case)) is None or any(map(is_active, case.job.pods)):
        return None
    metadata = (case.get(KUEUE_WORKLOAD, workload.name) or {})["metadata"]
    if not metadata.get("ownerReferences") and OWNER_UID in (metadata.get("labels") or {}):
        why: Phrase = (" is left over from an earlier job, and has no owner",)
    elif _is_job_deleted(case):
        why = (" is left over: its owner ", case.ref, " does not exist")
    else:
        return None
    return _diagnose_leftover_workload(case, workload, (workload, *why))


def _diagnose_ownerless_workload(case: Case) -> StalledJob | None:
    """Return a StalledJob for a hand-made Workload without owner or Pods. No deletion is suggested."""
    if case.job.pods or (workload := unfinished_workload(case)) is None:
        return None
    is_new = any(case.now - group.created_us < CLEANUP_US for group in case.job.groups)
    if is_new or (case.get(KUEUE_WORKLOAD, workload.name) or {})["metadata"].get("ownerReferences"):
        return None
    inquiry = Remedy(
        kind=Fix.REPAIR_OTHER_JOB,
        phrase=("find out who created ", workload, ", and whether it is still needed"),
        subjects=(workload.subject,),
    )
    return StalledJob(case.ref, (workload, " has no owner and no Pods"), None, inquiry)


def _diagnose_idle_holder(case: Case) -> StalledJob | None:
    """Return a StalledJob if the job keeps quota, but has no Pods and wants none. The job is spared."""
    groups = empty_volcano_groups(case)
    if groups and all(is_abandoned(case, group) for group in groups):
        return _describe_abandoned_groups(case, groups)
    if not (reason := why_job_wants_no_pods(case)):
        return None
    is_idle = (case.ref, f" {reason}, but ")
    if groups:
        clause = (*is_idle, *_list_names(groups), " keeps its quota")
        is_by_hand = any(is_named_in_template(case, group) for group in groups)
        condition = _IF_UNUSED if is_by_hand else ""
        return StalledJob(case.ref, clause, _delete_groups_remedy(groups), condition=condition)
    if is_workload_admitted(case) and (workload := unfinished_workload(case)) is not None:
        stalled = _diagnose_leftover_workload(case, workload, (*is_idle, workload, " keeps its quota"))
        return stalled._replace(deletion=None) if _has_prebuilt_workload(case.job) else stalled
    return None


def _describe_abandoned_groups(case: Case, groups: Sequence[Group]) -> StalledJob:
    """Return the StalledJob for PodGroups without an owner. No command deletes one that may yet get Pods."""
    clause: Phrase = (*_list_names(groups), " has no owner and no Pods")
    deletion = _delete_groups_remedy(groups)
    if is_new_gang_without_pods(case):
        clause = (*clause, ", but is less than a minute old")
        deletion = structs.replace(deletion, edits=(), commands=())
    return StalledJob(case.ref, clause, deletion, condition=_IF_UNUSED)


def _diagnose_leftover_workload(case: Case, workload: Ref, clause: Phrase) -> StalledJob:
    """Return the StalledJob for a Workload that Kueue should have cleaned up, with remedies."""
    inquiry = check_program_runs_remedy(case, KUEUE)
    if "deletionTimestamp" in (case.get(KUEUE_WORKLOAD, workload.name) or {})["metadata"]:
        return StalledJob(case.ref, (*clause, ", and its deletion is waiting for a finalizer"), None, inquiry)
    return StalledJob(case.ref, clause, _delete_workload_remedy(workload), inquiry)


def dead_workload_of(case: Case) -> DeadWorkload | None:
    """Return the job's Workload if it keeps its quota after an eviction, or after its Pods have failed."""
    if KUEUE_WORKLOAD.name not in case.state.read_objects:
        return None
    dead = dead_workloads(case)
    workload = unfinished_workload(case) if dead else None
    return None if workload is None else dead.get(workload.key)


def describe_dead_workload(case: Case, dead: DeadWorkload) -> StalledJob:
    """Return the StalledJob for the job of `case`, whose Workload is `dead`."""
    limit = describe_job_time_limit(case)
    until = f" until {limit}" if limit else ""
    clause = (case.ref, f" keeps its quota{until}, although {dead.reason}")
    stalled = _diagnose_leftover_workload(case, dead.ref, clause)
    if not dead.is_evicted:
        stalled = stalled._replace(inquiry=_ask_why_remedy(case.ref, "has failed"))
    effect = _effect_of_workload_deletion(case, dead)
    if stalled.deletion is None or effect is None:
        return stalled._replace(deletion=None)
    return stalled._replace(after_deletion=f"Kueue then {effect}")


def _effect_of_workload_deletion(case: Case, dead: DeadWorkload) -> str | None:
    """Return what Kueue does once a dead Workload is deleted; None if that would harm, or would not last.

    A deactivated job would start again, and a job with a prebuilt Workload would never get another.
    Source: Kueue 0.19, handleJobWithNoWorkload and Pod.Stop.
    """
    job = dead.job
    if not all(pod.terminal for pod in job.pods):
        return None
    owners = (case.get(KUEUE_WORKLOAD, dead.ref.name) or {})["metadata"].get("ownerReferences") or ()
    if any(owner.get("kind") == POD.name for owner in owners):
        return "deletes the ended Pods, with their logs"
    if not (dead.is_evicted and dead.workload.active and job.parts and job.parts[0].manifest):
        return None
    return None if _has_prebuilt_workload(job) else "queues the evicted job again"


def _has_prebuilt_workload(job: JobView) -> bool:
    metadata = metadata_of(job.parts[0])
    return any(_PREBUILT in (metadata.get(field) or {}) for field in ("labels", "annotations"))


def _diagnose_stall(case: Case) -> StalledJob | None:
    if case.state.observed is None:
        return None
    found = diagnose_ended_job_leftovers(case) or diagnose_orphan_workload(case)
    if found is None and (dead := dead_workload_of(case)):
        return describe_dead_workload(case, dead)
    found = found or _diagnose_ownerless_workload(case) or _diagnose_idle_holder(case)
    if found or enough_pods_run(case):
        return found
    is_partly_running = case.job.pods_need_each_other is None and _has_running_pods(case)
    cause = None if is_partly_running or not case.job.bound else _lasting_startup_fault(case)
    return None if cause is None else describe_unstartable_job(case, cause)


def job_exists(case: Case, ref: Ref) -> bool:
    return ref.kind not in SCHEDULED_KINDS or record_of(case.state, ref.kind, ref.key) is not None


def _is_job_deleted(case: Case) -> bool:
    """Return True if the job is absent from a full API listing; a user's file may be partial."""
    top = case.job.parts[0] if case.job.parts else None
    if top is None or top.declared is None or top.manifest is not None:
        return False
    is_listed = any((top.declared.name, place) in case.state.listed for place in ("", case.ref.namespace))
    return is_listed and all(case.now - group.created_us >= CLEANUP_US for group in case.job.groups)


def unfinished_workload(case: Case) -> Ref | None:
    kind = KUEUE_WORKLOAD.kind.name
    found = (
        case.get(KUEUE_WORKLOAD, case.ref.name) if case.ref.kind == kind else stored_workload_manifest(case)
    )
    if found is None or has_finished(found):
        return None
    return Ref(kind, case.ref.namespace, found["metadata"]["name"])


def _has_running_pods(case: Case) -> bool:
    return any(is_pod_running(case, pod) for pod in case.job.bound)


def _lasting_startup_fault(case: Case) -> Finding | None:
    """Return what keeps the job's bound Pods from running, if it is known not to pass with time."""
    checks = (each for each in checks_of(Stage.STARTUP) if each.applies(case) and not each.is_last_resort)
    main = next(iter(sort_headline_first(found for each in checks for found in each.run(case))), None)
    if main is None or main.status is not Effect.BLOCKS:
        return None
    if main.has(Trait.CRASH):
        statuses = (stored_trouble_status(case.state, pod) or {} for pod in case.job.bound)
        lasts = any(each.restarts > _MANY_RESTARTS for one in statuses for each in container_reports(one))
    else:  # a Pod that has failed is replaced
        lasts = any(not is_pod_running(case, pod) for pod in case.job.bound)
    return main if lasts else None


def describe_unstartable_job(case: Case, cause: Finding) -> StalledJob:
    ref = case.ref
    why = Audience.for_tenant(ref.namespace).narrow(cause.summary)
    inquiry = _ask_why_remedy(ref, "cannot start")
    is_deadlock = cause.has(Trait.DEADLOCK) and ref.kind != "StatefulSet"  # it may be a service
    may_work = ref.kind == "CronJob" or (_has_running_pods(case) and not is_deadlock)
    deletion = None if may_work else _delete_job_remedy(case, does_no_work=is_deadlock)
    if limit := describe_job_time_limit(case):
        why += (f" (it stays until {limit})",)
    return StalledJob(ref, (ref, " cannot start", Private(ref, (": ", *why), "")), deletion, inquiry)


def _ask_why_remedy(ref: Ref, trouble: str) -> Remedy:
    return Remedy(
        kind=Fix.REPAIR_OTHER_JOB,
        phrase=("find out why ", ref, f" {trouble}, and get it fixed"),
        subjects=(ref.subject,),
        commands=(ganger_why_command(ref),),
        is_exact_repair=True,
    )


def describe_job_time_limit(case: Case) -> str:
    """Name the timeout that will end an unstarted job (waitForPodsReady or its deadline); else empty."""
    if (dead := dead_workload_of(case)) and dead.is_evicted:
        return ""  # another eviction would change nothing
    workload = case.get(KUEUE_WORKLOAD, dead.ref.name) if dead else stored_workload_manifest(case)
    is_admitted = condition_of(workload or {}, "Admitted").get("status") == "True"
    if is_admitted and condition_of(workload or {}, "PodsReady").get("status") == "False":
        return "the timeout of Kueue's waitForPodsReady"
    return "its deadline" if any(part.facts and part.facts.deadline for part in case.job.parts) else ""


def _delete_job_remedy(case: Case, *, does_no_work: bool) -> Remedy | None:
    """Return a remedy that deletes the job; None if its object was not read.

    Pass `does_no_work` for a leftover or deadlocked job, whose deletion loses no work.
    """
    remedy = delete_jobs_remedy([case.job], edits_simulating_job_end(case, [case.ref]))
    return structs.replace(remedy, stops_no_work=does_no_work) if remedy.commands else None


def _delete_pods_remedy(case: Case, pods: Sequence[Pod]) -> Remedy | None:
    """Return a remedy that deletes leftover Pods, or the whole job if a controller would recreate them."""
    if not all(part.facts and part.facts.has_ended for part in case.job.parts) or unfinished_workload(case):
        return _delete_job_remedy(case, does_no_work=True)
    return Remedy(
        kind=Fix.DELETE,
        action="delete ",
        target=_list_names(pods),
        edits=tuple(DeleteObject(POD.name, pod.key) for pod in pods),
        subjects=(case.ref.subject,),
        commands=(kubectl_on_objects("delete", [Ref.parse(pod.subject) for pod in pods]),),
        stops_no_work=True,
    )


def _delete_workload_remedy(workload: Ref) -> Remedy:
    return Remedy(
        kind=Fix.DELETE_OBJECT,
        action="delete ",
        target=(workload,),
        edits=(DeleteObject(KUEUE_WORKLOAD.name, workload.key),),
        subjects=(workload.subject,),
        commands=(kubectl_delete(workload, group=KUEUE_GROUP),),
        stops_no_work=True,
    )


def _delete_groups_remedy(groups: Sequence[Group]) -> Remedy:
    """Return the remedy that deletes PodGroups of Volcano."""
    refs = [Ref.parse(group.subject) for group in groups]
    return Remedy(
        kind=Fix.DELETE_OBJECT,
        action="delete ",
        target=_list_names(groups),
        edits=tuple(DeleteObject(group.kind, group.key) for group in groups),
        subjects=tuple(each.subject for each in refs),
        commands=tuple(kubectl_delete(each, group=VOLCANO_POD_GROUP.kind.group) for each in refs),
        stops_no_work=True,
    )


def _list_names(records: Iterable[Pod | Group]) -> Phrase:
    return join_first_few((Ref.parse(each.subject),) for each in records)
