"""The Pods that a job has yet to create, and the refusals that its controllers got when they tried."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import POD
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.interpreting.admission.api_types.core import Pod
from ganger.interpreting.admission.api_types.structs import decode
from ganger.interpreting.admission.priority import default_priority_class_name
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.creation.invalid_quantities import invalid_quantity_message
from ganger.interpreting.workloads.creation.refusals import (
    CreationRefusal,
    is_duplicate_creation,
    merge_repeated_refusals,
    parse_creation_refusal,
    refusal_in_status,
)
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import JobPart, PodRole
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.interpreting.workloads.read_kinds.events import events_about
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA


class MissingPods(NamedTuple):
    """The uncreated Pods of one role of a job, with their spec before and after admission defaults."""

    role: PodRole
    asked: Mapping[str, Any]
    spec: Mapping[str, Any]


class PendingCreation(NamedTuple):
    """The Pods that a job has yet to create, and the API errors that its controllers got for them.

    `pods` has the roles with a usable Pod template, `unreadable` the other roles, each with the reason.
    `refusals` has each controller's latest error Event, unless a Pod or a run was created after it, and the
    errors in the current status of the job's objects.
    """

    pods: tuple[MissingPods, ...] = ()
    unreadable: tuple[tuple[PodRole, str], ...] = ()
    refusals: tuple[CreationRefusal, ...] = ()


def pending_creation_of(state: State, job: JobView) -> PendingCreation:
    """Return a job's uncreated Pods and Pod creation errors; empty if it has ended or has enough Pods."""
    facts = job.parts[0].facts if job.parts else None
    if facts is not None and (facts.succeeded or facts.failed):
        return PendingCreation()
    if job.wanted is not None and sum(role.number for role in job.missing) <= spare_pod_count(job):
        return PendingCreation()
    pods, unreadable = [], []
    wrong = _invalid_quota_or_limit_message(state, job.ref.namespace) if job.missing else None
    for role in job.missing:
        if role.template is None or wrong:
            unreadable.append(
                (role, wrong or "their controller builds them without a template that ganger can read")
            )
            continue
        try:
            decode_pod_spec(role.template.get("spec") or {})
            spec = template_as_created(state, job.ref.namespace, role.template)["spec"]
        except (BadRequest, ValueError) as error:
            unreadable.append((role, str(error)))
            continue
        spec["priorityClassName"] = spec.get("priorityClassName") or default_priority_class_name(
            state.priority_classes
        )
        pods.append(MissingPods(role, role.template.get("spec") or {}, spec))
    return PendingCreation(tuple(pods), tuple(unreadable), _creation_refusals(state, job))


def spare_pod_count(job: JobView) -> int:
    """Return the number of its Pods that a job can start without."""
    return 0 if job.wanted is None or job.needed is None else max(job.wanted - job.needed, 0)


def decode_pod_spec(spec: Mapping[str, Any]) -> Pod:
    """Decode `spec` as a Pod. Raise BadRequest for a value of the wrong type."""
    return decode(Pod, POD, POD.version, {"metadata": {"name": "pod"}, "spec": spec})


def _invalid_quota_or_limit_message(state: State, namespace: str) -> str | None:
    kinds = (RESOURCE_QUOTA, LIMIT_RANGE)
    faults = (
        invalid_quantity_message(kind, each)
        for kind in kinds
        for each in manifests_of_kind(state, kind, namespace)
    )
    return next(filter(None, faults), None)


def _creation_refusals(state: State, job: JobView) -> tuple[CreationRefusal, ...]:
    created = max((pod.created_us for pod in job.pods), default=0)
    in_events = []
    for part in job.parts:
        newest = next(filter(None, map(parse_creation_refusal, events_of_job(state, job, part.uid))), None)
        if newest and newest.said.last >= created and not has_run_since(job, part, newest.said.last):
            in_events.append(newest)
    in_status = (refusal_in_status(part.facts) for part in job.parts)
    in_conditions = (parse_creation_refusal(each) for part in job.parts for each in part.reported_faults)
    return (*in_events, *filter(None, in_status), *filter(None, in_conditions))


def has_run_since(job: JobView, part: JobPart, refused: int) -> bool:
    """Whether `part` repeats a job, as a CronJob does, and has created a run after the time of a refusal."""
    runs = (each.manifest["metadata"] for each in job.parts if each is not part and each.manifest)
    times = (creation_time_or(each, 0) for each in runs)
    return part.ref.kind in REPEATING_KINDS and max(times, default=0) > refused


def events_of_job(state: State, job: JobView, uid: str) -> list[Quoted]:
    """Return the Events about the object with `uid` in the namespace of `job`, the newest first."""
    every = events_about(state, job.ref.namespace, uid)
    children = [part.ref for part in job.parts[1:]] if every else []
    return merge_repeated_refusals(
        each for each in every if not is_duplicate_creation(each.message, children)
    )
