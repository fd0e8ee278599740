"""The API server refuses an object that a job's controller must create before the job's Pods."""

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.errors import AlreadyExists, Forbidden
from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.kinds import POD_GROUP, PRIORITY_CLASS, WORKLOAD
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.objects import PREEMPT_LOWER, PriorityClassFacts
from ganger.interpreting.admission.priority import (
    HIGHEST_USER_DEFINABLE,
    SYSTEM_CLASSES,
    default_priority_class_name,
)
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject, Manifest, SubmitAgain
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.creation.job_controller import (
    group_request_of,
    is_new_job,
    job_of_cron_job,
    objects_for_request,
)
from ganger.interpreting.workloads.jobs.reader import GROUP_TEMPLATE, GroupRequest, JobFacts, JobPart
from ganger.interpreting.workloads.jobs.readers.batch import TEMPLATE_SUFFIX, BatchJobReader, CronJobReader
from ganger.interpreting.workloads.read_scope import is_redacted
from ganger.interpreting.workloads.validation.made_objects import RefusedObject, first_refused_object
from ganger.why.case.case import Case
from ganger.why.case.job_controller import (
    MadeForJob,
    groups_get_preemption_policy,
    jobs_get_workloads,
    objects_made_for_jobs,
)
from ganger.why.case.job_edits import delete_jobs_remedy, template_edits
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import metadata_of, unfinished_job_objects
from ganger.worker.batch import Batch

_LONGEST_NAME: Final = 63 - len(TEMPLATE_SUFFIX)
_EVENT_REASON: Final = "FailedWorkloadCreate"
_POLICY_GATE: Final = "the feature gate PodGroupPreemptionPolicy"


class _NewJob(NamedTuple):
    """A Job that needs a group. `sibling` is another Job's group from the same template."""

    part: JobPart
    manifest: Mapping[str, Any]
    facts: JobFacts
    request: GroupRequest
    sibling: MadeForJob | None


class _Cause(NamedTuple):
    summary: Phrase
    rule: Phrase
    remedies: tuple[Remedy, ...]


class RefusedObjectCheck(Check):
    """A Job gets no Pods, because the API server refuses the Workload or the PodGroup that it needs first.

    With the feature gate `WorkloadWithJob`, the Job controller of Kubernetes 1.37 creates both for every Job
    without an owner, even if the Job asks for no gang. That fails if the Job's name has a dot or more than 57
    characters, if its PriorityClass is a system class or never preempts, or if another Job has a PodGroup
    from the same template. Only a refused Workload gives an Event.

    A TrainJob gets no Pods if its JobSet is refused. That has the TrainJob's name, to which JobSet adds a
    suffix for each Job and Pod. The result must have at most 63 characters.
    """

    codes = (Code.CONTROLLER_OBJECT_REFUSED,)

    def applies(self, case: Case) -> bool:
        return bool(case.job.missing) or case.job.wanted is None

    def run(self, case: Case) -> Iterator[Finding]:
        yield from _refused_custom_resources(case)
        if not case.state.kubernetes_version.may_refuse_groups_of_jobs:
            return
        for job in _new_jobs(case):
            if (finding := _finding_for(case, job)) is not None:
                yield finding
                return


def _refused_custom_resources(case: Case) -> Iterator[Finding]:
    if case.job.pods or is_redacted(case.state):  # a pseudonym has another length than the name
        return
    for part, facts in unfinished_job_objects(case):
        if (refused := first_refused_object(facts.made_objects)) is None:
            continue
        kind, fault = refused.manifest["kind"], refused.error.causes[0]
        if fault.field == "metadata.name":
            summary = f"its name {fault.detail}"
            clause = f"its {kind} gets the same name, and the webhook of {kind} rejects that"
            remedy: Phrase = ("submit ", part.ref, " under another name")
        else:
            clause = fault.message
            summary = f"{fault.field} is invalid in the {kind} that it needs"
            remedy = ("correct ", part.ref, " or its runtime")
        yield Finding(
            code=Code.CONTROLLER_OBJECT_REFUSED,
            status=Effect.BLOCKS if case.forked_at is None else Effect.WOULD_BLOCK,
            summary=(summary,),
            clauses=((clause,),),
            remedies=(Remedy(kind=Fix.CHANGE_TEMPLATE, phrase=remedy, subjects=(part.ref.subject,)),),
        )


def _new_jobs(case: Case) -> Iterator[_NewJob]:
    for part, facts in unfinished_job_objects(case):
        manifest = _job_of(case, part, facts)
        if manifest is None or not is_new_job(manifest) or _has_pods(case, part):
            continue
        request = group_request_of(manifest, facts, case.state.kubernetes_version)
        if request is not None:
            made = objects_made_for_jobs(case) if request.workload else ()
            siblings = (each for each in made if each.source == (request.workload, request.name))
            yield _NewJob(part, manifest, facts, request, next(siblings, None))


def _job_of(case: Case, part: JobPart, facts: JobFacts) -> Mapping[str, Any] | None:
    """Return a Job itself, or the first Job of a CronJob if that gets a group."""
    if isinstance(part.reader, CronJobReader) and part.manifest is not None:
        return job_of_cron_job(part.manifest) if facts.groups and len(case.job.parts) == 1 else None
    return part.manifest if isinstance(part.reader, BatchJobReader) else None


def _has_pods(case: Case, part: JobPart) -> bool:
    if part is case.job.parts[0]:
        return bool(case.job.pods)
    return any((JOB_NAME, part.ref.name) in pod.labels for pod in case.job.pods)


def _finding_for(case: Case, job: _NewJob) -> Finding | None:
    # The gates are looked up last, since that reads many objects.
    refused = _refused_object(case, job, with_policy=True)
    if refused is None:
        return None
    events = (each for each in case.kube_events_about(job.part.uid) if each.reason == _EVENT_REASON)
    said = next(events, None)
    own = {each.ref.kind for each in objects_made_for_jobs(case) if each.job == job.part.ref}
    if POD_GROUP.name in own or not (said or jobs_get_workloads(case)):
        return None

    if (in_any_case := _refused_object(case, job, with_policy=False)) is not None:
        return replace(_refusal_finding(case, job, in_any_case), said=said)
    has_policy = groups_get_preemption_policy(case)
    if has_policy is None and WORKLOAD.name not in own:  # the controller makes both objects at once
        return _doubt_about_policy(case, job)
    return None if has_policy is False else _refusal_finding(case, job, refused)


def _refused_object(case: Case, job: _NewJob, *, with_policy: bool) -> RefusedObject | None:
    """`with_policy` says whether the API server gives a PodGroup the default `preemptionPolicy`."""
    made = objects_for_request(job.manifest, job.request, job.sibling and job.sibling.ref.name)
    group = made[-1]["spec"]
    if _class_of(case, job) is None:  # another check knows whether it is missing, or was not read
        group.pop("priorityClassName", None)
        group.pop("priority", None)
    elif with_policy and not case.state.kubernetes_version.makes_gangs_of_indexed_jobs:
        group["preemptionPolicy"] = PREEMPT_LOWER
    world = Batch(case.state, case.cluster.manifest_at, now=case.now, new_uid=str)
    return first_refused_object(made, world)


def _class_name(case: Case, job: _NewJob) -> str:
    named: str | None = job.request.terms.get("priorityClassName")
    return named or default_priority_class_name(case.state.priority_classes) or ""


def _class_of(case: Case, job: _NewJob) -> PriorityClassFacts | None:
    return (SYSTEM_CLASSES | case.state.priority_classes).get(_class_name(case, job))


def _refusal_finding(case: Case, job: _NewJob, refused: RefusedObject) -> Finding:
    cause = _cause_of(case, job, refused)
    is_deferred = case.forked_at is not None or bool(job.facts.suspended)
    rejects = "would reject" if case.forked_at is not None else "rejects"
    whose: Phrase = ("its",) if job.part is case.job.parts[0] else (job.part.ref, "'s")
    effect = f" {refused.manifest['kind']}, and the Job controller creates no Pod without it"
    return Finding(
        code=Code.CONTROLLER_OBJECT_REFUSED,
        status=Effect.WOULD_BLOCK if is_deferred else Effect.BLOCKS,
        summary=cause.summary,
        clauses=(cause.rule, (f"the API server {rejects} ", *whose, effect)),
        remedies=cause.remedies,
    )


def _doubt_about_policy(case: Case, job: _NewJob) -> Finding:
    named = Ref(PRIORITY_CLASS.name, "", _class_name(case, job))
    return Finding(
        code=Code.CONTROLLER_OBJECT_REFUSED,
        status=Effect.UNKNOWN,
        summary=(named, f" never preempts, so its PodGroup is rejected if {_POLICY_GATE} is on"),
        clauses=(("the cluster has no PodGroup that shows whether this gate is on",),),
    )


def _cause_of(case: Case, job: _NewJob, refused: RefusedObject) -> _Cause:
    """Trace a refusal back to what the Job's author can change."""
    fields = {each.field for each in refused.error.causes}
    facts = _class_of(case, job)
    if isinstance(refused.error, AlreadyExists) and job.sibling is not None:
        return _taken_template(case, job, job.sibling)
    if "spec.podGroupTemplates[0].name" in fields:
        return _unusable_name(case, job)
    if facts is not None and "spec.priority" in fields:
        return _system_priority(case, job, facts)
    if (
        facts is not None
        and isinstance(refused.error, Forbidden)
        and facts.preemption_policy != PREEMPT_LOWER
    ):
        return _never_preempts(case, job, facts)
    source = Ref(WORKLOAD.name, job.part.ref.namespace, job.request.workload)
    origin = ("the template in ", source) if job.request.workload else ("spec.scheduling of ", job.part.ref)
    correct = Remedy(kind=Fix.CHANGE_TEMPLATE, phrase=("correct ", *origin))
    return _Cause((f"its {refused.manifest['kind']} is invalid",), (str(refused.error),), (correct,))


def _unusable_name(case: Case, job: _NewJob) -> _Cause:
    ref, top = job.part.ref, case.job.parts[0].ref
    fault = "contains a dot" if "." in ref.name else f"is longer than {_LONGEST_NAME} characters"
    prefix = metadata_of(case.job.parts[0]).get("generateName") or ""
    is_generated = bool(prefix) and top.name.startswith(prefix)
    written = prefix if is_generated else top.name
    suffix_length = max(len(ref.name) - len(written), 0)
    valid = written.replace(".", "-")[: _LONGEST_NAME - suffix_length]
    other = f"generateName, such as {valid}" if is_generated else f"name, such as {valid.rstrip('-')}"
    rule = (
        "the Job controller names a template of the Workload after the Job, "
        f"which works only without dots and up to {_LONGEST_NAME} characters"
    )
    rename = Remedy(
        kind=Fix.CHANGE_TEMPLATE,
        phrase=("submit ", top, f" under another {other}"),
        subjects=(top.subject,),
    )
    name: Phrase = ("its name",) if ref == top else ("the name of ", ref)
    return _Cause((*name, f" {fault}, which makes its Workload invalid"), (rule,), (rename,))


def _system_priority(case: Case, job: _NewJob, facts: PriorityClassFacts) -> _Cause:
    named = Ref(PRIORITY_CLASS.name, "", _class_name(case, job))
    return _Cause(
        ("the priority of ", named, " is too high for its PodGroup"),
        (f"it is {facts.value:,}, and before Kubernetes 1.38 the maximum is {HIGHEST_USER_DEFINABLE:,}",),
        (_other_class_remedy(case, job, facts),),
    )


def _never_preempts(case: Case, job: _NewJob, facts: PriorityClassFacts) -> _Cause:
    named = Ref(PRIORITY_CLASS.name, "", _class_name(case, job))
    own_group = Remedy(
        kind=Fix.CREATE_BESIDE_JOB,
        phrase=(
            "create a PodGroup with this PriorityClass and preemptionPolicy: Never, and submit ",
            job.part.ref,
            " with that schedulingGroup in its Pod template and without spec.scheduling",
        ),
    )
    which = "" if job.request.terms.get("priorityClassName") else "the default "
    return _Cause(
        (which, named, " never preempts, which makes its PodGroup invalid"),
        (f"the Job controller leaves its preemptionPolicy at {PREEMPT_LOWER}, and both must agree",),
        (_other_class_remedy(case, job, facts), own_group),
    )


def _other_class_remedy(case: Case, job: _NewJob, refused: PriorityClassFacts) -> Remedy:
    """Propose the highest class that a PodGroup can have, but none above the refused class."""
    most = min(refused.value, HIGHEST_USER_DEFINABLE)
    classes = case.state.priority_classes
    usable = (
        (each.value, name)
        for name, each in classes.items()
        if each.value <= most and each.preemption_policy == PREEMPT_LOWER
    )
    _, other = max(usable, default=(0, ""))
    default = classes.get(default_priority_class_name(classes) or "")
    needs_class = default is not None and default.preemption_policy != PREEMPT_LOWER
    ref = job.part.ref
    if job.request.workload or (needs_class and not other):
        changed = Ref(WORKLOAD.name, ref.namespace, job.request.workload) if job.request.workload else ref
        wanted = f"a PriorityClass that may preempt, of at most {HIGHEST_USER_DEFINABLE:,}"
        return Remedy(kind=Fix.CHANGE_TEMPLATE, phrase=("submit ", changed, f" with {wanted}"))

    def set_class(template: Manifest) -> None:
        for field in ("priorityClassName", "priority", "preemptionPolicy"):
            template["spec"].pop(field, None)
        if other:
            template["spec"]["priorityClassName"] = other

    how = (" with ", Ref(PRIORITY_CLASS.name, "", other)) if other else (" without priorityClassName",)
    return Remedy(
        kind=Fix.CHANGE_TEMPLATE,
        phrase=("submit ", ref, *how),
        edits=template_edits(job.part, [("spec", "template")], set_class),
        subjects=(ref.subject,),
    )


def _taken_template(case: Case, job: _NewJob, sibling: MadeForJob) -> _Cause:
    ref, kind = job.part.ref, BatchJobReader.declared.name
    workload = Ref(WORKLOAD.name, ref.namespace, job.request.workload)

    def leave_workload(manifest: dict[str, Any]) -> None:
        del manifest["metadata"]["annotations"][GROUP_TEMPLATE]

    alone = Remedy(
        kind=Fix.CHANGE_TEMPLATE,
        phrase=("submit ", ref, f" without the annotation {GROUP_TEMPLATE}, so that its Pods form no gang"),
        edits=(ChangeObject(kind, ref.key, leave_workload), SubmitAgain(kind, ref.key)),
        subjects=(ref.subject,),
    )
    own_template = Remedy(
        kind=Fix.CHANGE_TEMPLATE,
        phrase=(
            "create ",
            workload,
            " anew with a template for each Job, and name it in the Job's annotation",
        ),
    )
    other = case.for_other_job(sibling.job).job
    gone = [DeleteObject("Pod", pod.key) for pod in other.pods]
    delete = delete_jobs_remedy([other], [*gone, DeleteObject(POD_GROUP.name, sibling.ref.key)])
    is_own_job = job.part is case.job.parts[0] and isinstance(job.part.reader, BatchJobReader)
    return _Cause(
        (sibling.job, f" already has the PodGroup of template {job.request.name} in ", workload),
        ("before Kubernetes 1.38, a template serves one Job, until that Job is deleted",),
        (own_template, delete, alone) if is_own_job else (own_template, delete),
    )
