"""Whether waiting for another job is in vain: that job has ended, has no owner, or cannot start."""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from msgspec import structs

from ganger.domain.findings.codes import Code
from ganger.domain.findings.commands import kubectl, kubectl_delete
from ganger.domain.findings.edits import DeleteObject, Edit
from ganger.domain.findings.finding import Finding, Outlook, Remedy, Stage
from ganger.domain.findings.headline import headline_first
from ganger.domain.findings.phrase import Audience, Phrase, Private, Ref, few_of, refs_in
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import number_of
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.reader import is_active
from ganger.domain.workloads.read_kinds.kueue import KUEUE_GROUP, KUEUE_WORKLOAD
from ganger.domain.workloads.read_kinds.pod_status import trouble_of
from ganger.domain.workloads.reporters.kubelet import containers_in
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.kueue.stored import condition_of, has_finished, is_admitted, stored_workload
from ganger.why.checks.common.free_room import ends_one_by_one
from ganger.why.checks.common.program_logs import KUEUE, checking_program
from ganger.why.checks.common.scale_up import scale_up_answers
from ganger.why.checks.outlook import outlook_of
from ganger.why.checks.registry import checks_of
from ganger.why.checks.started import enough_run, runs
from ganger.worker.object_views import record_of

_JOB_UID: Final = "kueue.x-k8s.io/job-uid"
_CLEANUP_US: Final = 60 * SECOND
"""The time that controllers get to clean up after a job."""
_MOST_CHECKED: Final = 8
"""For one answer, the checks of all stages run on at most this many other jobs."""
_DEADLOCKS: Final = (Code.SCHEDULING_DEADLOCK, Code.CREATION_DEADLOCK)
_CRASHES: Final = (Code.STARTUP_CRASHED, Code.STARTUP_INIT_FAILED)
_MANY_RESTARTS: Final = 6
"""The default backoffLimit of a Job. Up to here, a job that crashes may recover, or fail and so end."""


class Standstill(NamedTuple):
    """`job` keeps what it has until someone acts, and `clause` says why.

    `deletion` frees what the job has. `inquiry` leads to a repair of the job, or of its controller.
    With `has_time_limit`, a timeout ends the standstill some day.
    """

    job: Ref
    clause: Phrase
    deletion: Remedy | None
    inquiry: Remedy | None = None
    has_time_limit: bool = False


def examines_others(case: Case) -> bool:
    """Whether the answer looks at other jobs. These are checked at level 0, so that looking ends there."""
    is_single = case.level > 0 and case.shared is None and case.forked_at is None
    return is_single and case.state.observed is not None


def standstill_of(case: Case, ref: Ref) -> Standstill | None:
    """Why it is in vain to wait for `ref`; None if that job may end by itself, or if that is not known.

    `ref` is a job, a Pod, a group or a Workload of Kueue. It is examined once for each Case.
    """
    return case.once(_Examiner).standstill_of(ref) if examines_others(case) else None


def ending(case: Case, jobs: Iterable[Ref]) -> tuple[Edit, ...]:
    """The edits that show the end of `jobs` on a copy: their Pods, groups and Workloads are gone."""
    edits: list[Edit] = []
    for other in (case.about(ref) for ref in jobs if _exists(case, ref)):
        edits += (DeleteObject(POD.name, pod.key) for pod in other.job.pods)
        own = {pod.key for pod in other.job.pods}
        for root in other.job.groups:
            if own.issuperset(pod.key for pod in case.state.bound_below(root.kind, root.key)):
                groups = reversed(list(case.state.forest.tree(root).groups()))
                edits += (DeleteObject(group.kind, group.key) for group in groups)
        if (workload := _open_workload(other)) is not None:
            edits.append(DeleteObject(KUEUE_WORKLOAD.name, workload.key))
    return tuple(edits)


def leftovers_of(case: Case) -> Standstill | None:
    """The Pods or the Workload that the job of `case` still has, although it has ended."""
    facts = case.job.parts[0].facts if case.job.parts else None
    end = None if facts is None else facts.succeeded or facts.failed
    if facts is None or end is None or case.now - end.since < _CLEANUP_US:
        return None
    has_ended = (case.ref, f" has {'succeeded' if facts.succeeded else 'failed'}, but ")
    if pods := list(filter(is_active, case.job.pods)):
        left = (*_names(pods), f" {number_of(len(pods), 'is', 'are')} left over")
        return Standstill(case.ref, (*has_ended, *left), _deleting_pods(case, pods))
    if (workload := _open_workload(case)) is not None and not case.job.bound:
        return _left_over(case, workload, (*has_ended, workload, " is left over"))
    return None


def orphan_of(case: Case) -> Standstill | None:
    """The Workload of `case`, if Kueue has made it for a job that is gone.

    A Workload that a user has made in advance has no owner either, but it lacks the label with the job's uid.
    """
    if (workload := _open_workload(case)) is None or any(map(is_active, case.job.pods)):
        return None
    metadata = (case.get(KUEUE_WORKLOAD, workload.name) or {})["metadata"]
    if not metadata.get("ownerReferences") and _JOB_UID in (metadata.get("labels") or {}):
        why: Phrase = (" is left over from an earlier job, and has no owner",)
    elif _is_deleted(case):
        why = (" is left over: its owner ", case.ref, " does not exist")
    else:
        return None
    return _left_over(case, workload, (workload, *why))


def _without_owner(case: Case) -> Standstill | None:
    """A Workload that a user has made, and that no job has taken over. Only that user knows its purpose."""
    if case.job.pods or (workload := _open_workload(case)) is None:
        return None
    is_new = any(case.now - group.created_us < _CLEANUP_US for group in case.job.groups)
    if is_new or (case.get(KUEUE_WORKLOAD, workload.name) or {})["metadata"].get("ownerReferences"):
        return None
    inquiry = Remedy(
        kind="repairOtherJob",
        phrase=("find out who has created ", workload, ", and whether it is still needed"),
        subjects=(workload.subject,),
    )
    return Standstill(case.ref, (workload, " has no owner and no Pods"), None, inquiry)


def _left_over(case: Case, workload: Ref, clause: Phrase) -> Standstill:
    """Kueue cleans up such a Workload. It also has to remove its finalizer, or a deletion does not end."""
    inquiry = checking_program(case, KUEUE)
    if "deletionTimestamp" in (case.get(KUEUE_WORKLOAD, workload.name) or {})["metadata"]:
        return Standstill(case.ref, (*clause, "; its deletion waits for a finalizer"), None, inquiry)
    return Standstill(case.ref, clause, _deleting_workload(workload), inquiry)


class _Examiner:
    def __init__(self, case: Case) -> None:
        self._case, self._checked = replace(case, level=0), 0
        self._own = {pod.key for pod in case.job.pods}
        self._known: dict[Ref, Standstill | None] = {}

    def standstill_of(self, ref: Ref) -> Standstill | None:
        if ref not in self._known:
            self._known[ref] = self._examined(replace(self._case, ref=ref))
        return self._known[ref]

    def _examined(self, other: Case) -> Standstill | None:
        if other.ref == self._case.ref or not _exists(other, other.ref):
            return None
        if not self._own.isdisjoint(pod.key for pod in other.job.pods):
            return None
        if found := leftovers_of(other) or orphan_of(other) or _without_owner(other):
            return found
        if _does_work(other) or self._checked >= _MOST_CHECKED:
            return None
        self._checked += 1
        cause = _lasting_cause(other.for_its_scheduler())
        if cause is None or any(map(self._is_own_job, refs_in([cause.summary]))):
            return None  # a deadlock has its own finding
        return _cannot_start(other, cause)

    def _is_own_job(self, ref: Ref) -> bool:
        pods = replace(self._case, ref=ref).job.pods if _exists(self._case, ref) else ()
        return ref == self._case.ref or not self._own.isdisjoint(pod.key for pod in pods)


def _exists(case: Case, ref: Ref) -> bool:
    return ref.kind not in SCHEDULED_KINDS or record_of(case.state, ref.kind, ref.key) is not None


def _is_deleted(case: Case) -> bool:
    """Only a list by ganger proves that. A user's file can have some jobs of a kind and lack others."""
    top = case.job.parts[0] if case.job.parts else None
    if top is None or top.declared is None or top.manifest is not None:
        return False
    is_listed = any((top.declared.name, place) in case.state.listed for place in ("", case.ref.namespace))
    return is_listed and all(case.now - group.created_us >= _CLEANUP_US for group in case.job.groups)


def _open_workload(case: Case) -> Ref | None:
    """The Workload of the job, unless it has finished."""
    kind = KUEUE_WORKLOAD.kind.name
    found = case.get(KUEUE_WORKLOAD, case.ref.name) if case.ref.kind == kind else stored_workload(case)
    if found is None or has_finished(found):
        return None
    return Ref(kind, case.ref.namespace, found["metadata"]["name"])


def _does_work(case: Case) -> bool:
    """Whether the job has started, or runs Pods that do not need the other Pods."""
    return enough_run(case) or (
        ends_one_by_one(case) and _has_running_pods(case) and not _is_in_deadlock(case)
    )


def _is_in_deadlock(case: Case) -> bool:
    (check,) = (each for each in checks_of(Stage.SCHEDULING) if Code.SCHEDULING_DEADLOCK in each.codes)
    return any(check.run(case))


def _has_running_pods(case: Case) -> bool:
    return any(runs(case, pod) for pod in case.job.bound)


def _lasting_cause(case: Case) -> Finding | None:
    """The job's main cause, if time cannot remove it. Absent Pods prove nothing: they may be unread."""
    checks = (each for stage in Stage for each in checks_of(stage) if not each.is_last_resort)
    findings = headline_first(found for each in checks if each.applies(case) for found in each.run(case))
    if not findings or outlook_of(case, findings) is not Outlook.STUCK:
        return None
    main = findings[0]
    match main.stage:
        case Stage.SCHEDULING:
            is_proved = main.code == Code.SCHEDULING_DEADLOCK or any(each.never for each in findings)
            lasts = is_proved and not any(answer.coming for _, answer in scale_up_answers(case))
        case Stage.STARTUP if main.code in _CRASHES:
            statuses = (trouble_of(case.state, pod) or {} for pod in case.job.bound)
            lasts = any(
                each.restarts > _MANY_RESTARTS for status in statuses for each in containers_in(status)
            )
        case Stage.STARTUP:
            lasts = any(not runs(case, pod) for pod in case.job.bound)  # a Pod that has failed is replaced
        case Stage.CREATION:
            lasts = main.said is not None or main.code == Code.CREATION_DEADLOCK
        case _:
            lasts = main.stage is Stage.QUEUE
    return main if lasts and main.is_blocking and main.agrees is not False else None


def _cannot_start(case: Case, cause: Finding) -> Standstill:
    ref = case.ref
    why = Audience.tenant(ref.namespace).text(cause.summary)
    why += ", even if all other jobs end" if cause.never else ""
    inquiry = Remedy(
        kind="repairOtherJob",
        phrase=("find out why ", ref, " cannot start, and have it corrected"),
        subjects=(ref.subject,),
        commands=(shlex.join(("ganger", "why", f"{ref.kind.lower()}/{ref.name}", "-n", ref.namespace)),),
        is_exact_repair=True,
    )
    is_deadlock = cause.code in _DEADLOCKS and ref.kind != "StatefulSet"  # it may be a service
    may_work = ref.kind == "CronJob" or (_has_running_pods(case) and not is_deadlock)
    deletion = None if may_work else _deleting_job(case, does_no_work=is_deadlock)
    if limit := _time_limit(case):
        why += f"; it stays until {limit}"
    return Standstill(
        ref, (ref, " cannot start", Private(ref, f": {why}", "")), deletion, inquiry, bool(limit)
    )


def _time_limit(case: Case) -> str:
    """What removes a job that does not start. Kueue sets PodsReady only under waitForPodsReady."""
    if is_admitted(case) and condition_of(stored_workload(case) or {}, "PodsReady").get("status") == "False":
        return "the timeout of Kueue's waitForPodsReady"
    return "its deadline" if any(part.facts and part.facts.deadline for part in case.job.parts) else ""


def _deleting_job(case: Case, *, does_no_work: bool) -> Remedy | None:
    """None if the object of the job was not read. Only a leftover or a deadlock `does_no_work`."""
    from ganger.why.case.job_edits import deleting

    remedy = deleting([case.job], ending(case, [case.ref]))
    return structs.replace(remedy, stops_no_work=does_no_work) if remedy.commands else None


def _deleting_pods(case: Case, pods: Sequence[Pod]) -> Remedy | None:
    """The job keeps its status and logs, unless a part such as a RayCluster would replace the Pods."""
    if not all(part.facts and part.facts.has_ended for part in case.job.parts) or _open_workload(case):
        return _deleting_job(case, does_no_work=True)
    return Remedy(
        kind="delete",
        phrase=("delete ", *_names(pods)),
        edits=tuple(DeleteObject(POD.name, pod.key) for pod in pods),
        subjects=(case.ref.subject,),
        commands=(kubectl("delete", "pod", *(pod.name for pod in pods), namespace=case.ref.namespace),),
        stops_no_work=True,
    )


def _deleting_workload(workload: Ref) -> Remedy:
    return Remedy(
        kind="deleteObject",
        phrase=("delete ", workload),
        edits=(DeleteObject(KUEUE_WORKLOAD.name, workload.key),),
        subjects=(workload.subject,),
        commands=(kubectl_delete(workload, group=KUEUE_GROUP),),
        stops_no_work=True,
    )


def _names(pods: Iterable[Pod]) -> Phrase:
    return few_of((Ref.of(pod.subject),) for pod in pods)
