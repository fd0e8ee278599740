"""Reads the objects that make up a job, such as a JobSet and its Jobs, and builds remedies on them."""

from collections.abc import Iterable, Iterator
from functools import reduce
from operator import getitem
from typing import Any, Final

from ganger.domain.kube.phrase import Phrase, QuotedText, Ref
from ganger.domain.objects import Pod
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.findings.commands import kubectl_on_object, kubectl_set_field
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Quoted, Remedy
from ganger.interpreting.findings.remedy_kinds import Fix, RemedyKind
from ganger.interpreting.workloads.creation.refusals import parse_creation_refusal
from ganger.interpreting.workloads.jobs.reader import FieldPath, JobFacts, JobPart
from ganger.interpreting.workloads.read_kinds.pod_status import unready_since
from ganger.why.case.case import Case

_QUEUE_NAME: Final = "kueue.x-k8s.io/queue-name"


def parsed_top_level_job(case: Case) -> JobFacts | None:
    """Return what was parsed from the job's top-level object, such as its roles and status; else None."""
    return case.job.parts[0].facts if case.job.parts else None


def unfinished_job_objects(case: Case) -> Iterator[tuple[JobPart, JobFacts]]:
    """Yield each parsed object of the job that has not ended, with its facts; none if the job has ended."""
    top = parsed_top_level_job(case)
    for part in () if top is not None and top.has_ended else case.job.parts:
        if part.facts is not None and not part.facts.has_ended:
            yield part, part.facts


def non_routine_events(case: Case, part: JobPart) -> Iterator[Quoted]:
    """Return the Events about `part` that are not routine for its kind, the newest first."""
    return (said for said in case.kube_events_about(part.uid) if not part.is_routine(said))


def newest_warning_since_last_pod(case: Case, parts: Iterable[JobPart]) -> tuple[Quoted, JobPart] | None:
    """Return the newest non-routine Event since the job's last Pod was created, with the Event's object.

    Events about a refused Pod creation are skipped.
    """
    last_created = max((pod.created_us for pod in case.job.pods), default=0)
    warnings = (
        (said, part)
        for part in parts
        for said in non_routine_events(case, part)
        if said.last >= last_created and parse_creation_refusal(said) is None
    )
    return max(warnings, key=lambda each: each[0].last, default=None)


def newest_warning(case: Case) -> tuple[Quoted, JobPart] | None:
    """Return the newest non-routine Event about any object of the job, with that object."""
    warnings = ((said, part) for part in case.job.parts for said in non_routine_events(case, part))
    return max(warnings, key=lambda each: each[0].last, default=None)


def current_complaint_of_controller(case: Case) -> tuple[Phrase, Quoted] | None:
    """Return a clause and a quote for the job's newest warning since its last Pod, or else for a fault.

    The fault is a condition such as `ReplicaFailure`, which counts whatever its age.
    """
    job = case.job
    newest = newest_warning(case)
    if newest is not None and newest[0].last >= max((pod.created_us for pod in job.pods), default=0):
        said, part = newest
        age = " after its last Pod was created" if job.pods else ""
        return (*describe_warning(said, part.ref), age), said
    for part in job.parts:
        for said in part.reported_faults:
            return (part.ref, " reports ", QuotedText(said.reason), " in a condition"), said
    return None


def describe_warning(said: Quoted, about: Ref) -> Phrase:
    return f"{said.by} reported the warning ", QuotedText(said.reason), " for ", about


def pods_reported_unready(case: Case) -> list[Pod]:
    return [pod for pod in case.job.bound if unready_since(case.state, pod) is not None]


def last_readiness_failure(case: Case) -> tuple[Phrase, Quoted] | None:
    """Return a description and the Event of the newest failed readiness probe of a bound Pod, or None.

    The Pod may be ready by now. So if some Pods are known not to be ready, only they count.
    """
    failures = [
        (said, pod)
        for pod in pods_reported_unready(case) or case.job.bound
        for said in case.kube_events_about(pod.uid)
        if said.reason == "Unhealthy" and said.message.startswith("Readiness probe")
    ]
    if not failures:
        return None
    said, pod = max(failures, key=lambda each: each[0].last)
    others = len({each.key for _, each in failures}) - 1
    return (
        "the readiness probe of ",
        Ref.parse(pod.subject),
        f" and {others} more" if others else "",
        " has failed",
    ), said


def metadata_of(part: JobPart) -> dict[str, Any]:
    return dict((part.manifest or {}).get("metadata") or {})


def local_queue_name(*parts: JobPart) -> str:
    """Return the first Kueue queue-name label found on the given objects; empty if none has one."""
    names = ((metadata_of(part).get("labels") or {}).get(_QUEUE_NAME) for part in parts)
    return next(filter(None, names), "")


def is_suspended_by_queue(case: Case, part: JobPart) -> bool:
    """Return True if Kueue manages the suspension of this job object, and resumes it on admission."""
    if part.reader is None or not part.reader.can_be_queued:
        return False
    if local_queue_name(part, case.job.parts[0]):
        return True
    manifests = case.manifests_at([group.manifest for group in case.gangs if group.foreign]).values()
    return any(each["metadata"]["annotations"][SYSTEM_ANNOTATION] == "Kueue" for each in manifests)


def set_field_remedy(
    kind: RemedyKind, phrase: Phrase, part: JobPart, path: FieldPath, *, old: object, new: object
) -> Remedy:
    """Return a remedy that sets one field of a job object. The object must have been read."""
    assert part.declared is not None

    def rewrite(manifest: Manifest) -> None:
        parent: Any = reduce(getitem, path[:-1], manifest)  # type: ignore[arg-type]
        parent[path[-1]] = new

    named = Ref(part.declared.kind.name, part.ref.namespace, part.ref.name)
    return Remedy(
        kind=kind,
        phrase=phrase,
        edits=(ChangeObject(part.declared.name, part.ref.key, rewrite),),
        subjects=(part.ref.subject,),
        before=str(old).lower(),
        after=str(new).lower(),
        commands=(kubectl_set_field(named, path, new, group=part.declared.kind.group),),
    )


def has_generic_status(part: JobPart) -> bool:
    """Return True if ganger has no reader for the status of the kind of `part`."""
    return part.reader is None or part.reader.has_general_status


def kubectl_describe_remedy(part: JobPart, *phrase: str) -> Remedy:
    group = "" if part.declared is None else part.declared.kind.group
    return Remedy(
        kind=Fix.CHECK_CONTROLLER,
        phrase=phrase,
        commands=(kubectl_on_object("describe", part.ref, group=group),),
    )
