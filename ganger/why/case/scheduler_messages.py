"""The Events in which a scheduler that ganger does not model says why a job's Pods wait."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT, is_eviction_event, stored_events
from ganger.interpreting.workloads.read_kinds.other_schedulers import (
    MODELLED_SCHEDULERS,
    ROUTINE_REASONS,
    is_same_scheduler,
)
from ganger.why.case.case import Case
lazy from ganger.history.stops import OwnPodNames


class SchedulerMessage(NamedTuple):
    """An Event about a Pod. It is routine if healthy Pods get it, too."""

    pod: Ref
    said: Quoted
    is_routine: bool = False
    is_of_earlier_pod: bool = False
    is_warning: bool = False
    """Whether it is a warning about a Pod that waits."""


def unmodelled_scheduler_message(case: Case) -> SchedulerMessage | None:
    """Return the newest message that holds a cause, else the newest routine message; None without any.

    The warnings of earlier Pods count, since a scheduler that has given up a job may ignore its new Pods.
    """
    if case.state.observed is None or case.forked_at is not None:
        return None
    modelled = MODELLED_SCHEDULERS.union(case.state.schedules)
    pods = [pod for pod in case.job.pending if pod.spec.scheduler not in modelled and not pod.spec.gates]
    messages = [message for pod in pods for message in _messages_about(case.state, pod)]
    if pods and all(each.is_routine for each in messages) and not any(pod.condition for pod in pods):
        messages += _warnings_of_earlier_pods(case, pods[0].spec.scheduler)
    return max(messages, key=_message_rank, default=None)


def _message_rank(message: SchedulerMessage) -> tuple[bool, int, bool, Ref]:
    said = message.said
    return not message.is_routine, said.last, said.reason not in ROUTINE_REASONS, message.pod


def _messages_about(state: State, pod: Pod) -> Iterator[SchedulerMessage]:
    for stored in stored_events(state, pod.namespace, pod.uid):
        said = msgspec.convert(stored, Quoted)
        if said.message and is_same_scheduler(said.by, pod.spec.scheduler):
            is_routine = "isNote" in stored and said.reason in ROUTINE_REASONS
            yield SchedulerMessage(
                Ref.parse(pod.subject), said, is_routine, is_warning="isNote" not in stored
            )


def _warnings_of_earlier_pods(case: Case, scheduler: str) -> Iterator[SchedulerMessage]:
    """Yield the warnings about the job's failed or deleted Pods, unless a newer Pod has got a node."""
    job = case.job
    if not job.parts or job.parts[0].manifest is None:
        return
    created = creation_time_or(job.parts[0].manifest["metadata"], 0)
    since = max([created, *(pod.started_us or pod.created_us for pod in job.bound)])
    failed = {pod.key for pod in job.pods if pod.phase == "Failed"}
    names = OwnPodNames(case.cluster, case.state, job)
    for each in _warnings_of_ended_pods(case.state).get(case.ref.namespace, ()):
        is_current = each.said.since >= since and is_same_scheduler(each.said.by, scheduler)
        if is_current and (each.pod.key in failed or each.pod.name in names):
            yield each


@once_per_state
def _warnings_of_ended_pods(state: State) -> Mapping[str, Sequence[SchedulerMessage]]:
    """Return the warnings about failed or deleted Pods, by namespace. An eviction explains no later wait."""
    warnings = defaultdict(list)
    for key, event in state.read_objects.get(KUBE_EVENT.name, {}).items():
        stored = event.manifest
        about = stored["about"]
        ref = Ref(about["kind"], key.partition("/")[0], about["name"])
        said = msgspec.convert(stored, Quoted)
        if ref.kind != "Pod" or "isNote" in stored or is_eviction_event(said.reason, said.message):
            continue
        pod = state.pods.get(ref.key)
        if pod is None or pod.uid != about["uid"] or pod.phase == "Failed":
            warnings[ref.namespace].append(SchedulerMessage(ref, said, is_of_earlier_pod=True))
    return warnings
