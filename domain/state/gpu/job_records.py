"""The record of each job that has started, which outlives its Pods: its wait, its losses, and its pause.

A job is a gang, or else the Job or the service of single Pods. It has a record only while the log shows an
owner that wants Pods. So each run of a CronJob is a new job, and a suspension ends the record.

A job that loses a Pod *returns* for an hour: its new Pods keep its wait and its place. Only a proper run
earns another hour, or pays for an eviction. So a job that always crashes gets one hour, and its pauses grow.
A job that is evicted keeps its wait in any case, since that idles no node.
"""

from collections import Counter
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.kube.policy import FAIR
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.gpu.policy_state import JobRecord
from ganger.domain.state.gpu.stuck_pods import is_being_deleted
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import controller_of, failed_pod_count, operator_job_of, wanted_pod_count

RETURN_US: Final = 3600 * SECOND
PROPER_RUN_US: Final = 600 * SECOND
"""The run time after which a start counts as successful: as long as nodes are kept in a backoff."""

# Source: Kubernetes 1.34, DefaultJobPodFailureBackOff and MaxJobPodFailureBackOff of the Job controller.
_FIRST_BACKOFF_US: Final = 10 * SECOND
LONGEST_JOB_BACKOFF_US: Final = 600 * SECOND

_REVISIONS: Final = ("controller-revision-hash", "pod-template-hash")


def job_subject_of(state: State, pod: Pod) -> str:
    """Return the ID (`Kind/namespace/name`) of the Pod's job: its gang, its controller, or the Pod."""
    return (pod.group is None and controller_of(pod)) or state.entity_name(pod)


def job_subject_of_entity(state: State, entity: Entity) -> str:
    return job_subject_of(state, state.pods[entity.key]) if entity.is_pod else entity.name


def job_record_of(state: State, pod: Pod) -> JobRecord | None:
    """Return the history of the Pod's job; None if it has none for this Pod template revision."""
    record = state.gpu.jobs.get(job_subject_of(state, pod)) if state.gpu.jobs else None
    return record if record is not None and record.revision == _template_revision_of(pod) else None


def return_window_end(record: JobRecord | None) -> int | None:
    return None if record is None or record.lost_us is None else record.lost_us + RETURN_US


def is_in_return_window(record: JobRecord | None, now: int) -> bool:
    return (end := return_window_end(record)) is not None and now < end


def has_run_for_ten_minutes(since: int | None, now: int) -> bool:
    return since is not None and now - since >= PROPER_RUN_US


def job_controller_backoff_us(record: JobRecord) -> int:
    """Return the Job controller's delay after the last failure; 0 for Pods of another controller."""
    return record.failures and min(_FIRST_BACKOFF_US << min(record.failures - 1, 16), LONGEST_JOB_BACKOFF_US)


class PodBeforeEvent(NamedTuple):
    """A Pod as it was before an event. `waiting_since` is None unless its job was about to start."""

    pod: Pod
    job: str
    node: str | None
    is_active: bool
    waiting_since: int | None


def capture_pod_before_event(state: State, key: str, payload: ev.Payload) -> PodBeforeEvent | None:
    if (pod := state.pods.get(key)) is None:
        return None
    entity = state.entity_of(pod) if type(payload) in (ev.PodAssumed, ev.PodBound) else None
    root = None if entity is None or entity.is_pod else state.group_of(entity.name)
    since = None if entity is None or (root is not None and state.has_minimum(root)) else entity.timestamp
    return PodBeforeEvent(pod, job_subject_of(state, pod), pod.node, _is_active(state, pod), since)


def update_job_record(
    state: State, key: str, before: PodBeforeEvent | None, payload: ev.Payload, at: int
) -> None:
    pod, jobs = state.pods.get(key), state.gpu.jobs
    if before is None:
        if pod is not None and pod.group is None and pod.node is None:
            _match_new_pod_to_lost_pod(state, pod, at)
        return
    if before.waiting_since is not None and (record := _get_or_create_record(state, before)) is not None:
        jobs[before.job] = replace(record, starting_wait_us=max(at - before.waiting_since, 0))
    # The last answer to the bindings of a gang can be the refusal of a member above its minimum.
    is_answer = isinstance(payload, ev.PodBound) or (before.pod.group and type(payload) is ev.BindingFailed)
    if is_answer and (record := jobs.get(before.job)):
        if has_entity_started(state, state.entity_name(before.pod)):
            jobs[before.job] = _job_record_after_start(state, record, before.pod, at, is_whole=True)
    elif isinstance(payload, ev.PodEvicted) and (record := _get_or_create_record(state, before)):
        if payload.released:
            jobs[before.job] = replace(record, lost_us=None, is_released=True)
        else:  # a hold on its nodes ends before its deletion shows
            jobs[before.job] = _with_nodes_held_by_others(state, record, before)
    if before.is_active and not (pod is not None and _is_active(state, pod)):
        _record_pod_end(state, before, pod or before.pod, at)


def has_entity_started(state: State, name: str) -> bool:
    """Whether a just-bound Pod has started its job: a gang needs its minimum, with no binding pending."""
    root = state.group_of(name)
    return root is None or (state.has_minimum(root) and not is_being_bound(state, name))


def is_being_bound(state: State, name: str) -> bool:
    kind, _, key = name.partition("/")
    leaves = () if kind == "Pod" else state.leaf_group_keys(kind, key)
    bound = (pod for leaf in leaves for pod in reversed(state.members_of(leaf).bound))
    return bool(state.assumed) and any(pod in state.assumed for pod in (bound if leaves else [key]))


def is_preemption_victim(pod: Pod) -> bool:
    """Whether the scheduler has evicted the Pod to free capacity for a preemptor."""
    return pod.disruption is not None and pod.disruption.reason == PREEMPTED


def _is_active(state: State, pod: Pod) -> bool:
    return not (pod.terminal or is_being_deleted(state, pod))


def _template_revision_of(pod: Pod) -> str:
    return next((value for label, value in pod.labels if label in _REVISIONS), "") if pod.service else ""


def _get_or_create_record(state: State, before: PodBeforeEvent) -> JobRecord | None:
    """Return the history record of the Pod's job, or a new record if there is none.

    Return None for an old Pod of a rollout, or if a new record is needed but no owner wants Pods.
    """
    record, revision = state.gpu.jobs.get(before.job), _template_revision_of(before.pod)
    if record is not None and (record.revision == revision or before.waiting_since is None):
        return record if record.revision == revision else None  # an old Pod of a rollout is no loss
    objects, pod = state.read_objects, before.pod
    owner = (pod.group and operator_job_of(objects, pod)) or controller_of(pod)
    return (
        JobRecord(owner, revision, whole_us=pod.started_us)
        if owner and wanted_pod_count(objects, owner)
        else None
    )


def _job_record_after_start(
    state: State, record: JobRecord, pod: Pod, at: int, *, is_whole: bool
) -> JobRecord:
    """Return the job's record, updated for a start. `is_whole` says whether the gang got its minimum."""
    pause = state.gpu.setbacks.preemptions.get(state.entity_name(pod))
    if pause is not None and pause.victims:
        record = replace(record, unpaid=pause, pause=None)
    else:  # it has evicted nothing for this start, so its pause applies to its further Pods
        record = replace(record, pause=pause or record.pause)
    if record.starting_wait_us is None:
        return record if record.whole_us is not None else replace(record, whole_us=at)
    return replace(
        record,
        waited_us=record.starting_wait_us,
        starting_wait_us=None,
        started_us=at,
        whole_us=at if is_whole else None,
        lacking=record.lacking if pod.group is None else 0,
        is_disrupted=False,
        held_by_others=(),
        is_released=False,
    )


def _record_pod_end(state: State, before: PodBeforeEvent, pod: Pod, at: int) -> None:
    jobs = state.gpu.jobs
    if pod.phase == "Succeeded":
        if before.job in jobs:
            jobs[before.job] = replace(jobs[before.job], lost_us=None, failures=0, pause=None, unpaid=None)
        return
    is_ours = pod.spec.scheduler in (state.schedules or state.config.scheduler_names)
    if not is_ours or (before.node is None and before.job not in jobs):
        return
    if (record := _get_or_create_record(state, before)) is None:
        return
    if (name := dict(pod.labels).get(JOB_NAME)) is not None:  # it counts a deleted Pod as failed, too
        job = f"Job/{pod.namespace}/{name}"
        earlier = (
            record.failures or state.gpu.failures.pop(job, 0) or failed_pod_count(state.read_objects, job)
        )
        record = replace(record, failures=earlier + 1)
    if before.node is not None and pod.group is not None and record.starting_wait_us is not None:
        record = (
            record if record.is_released else _job_record_after_start(state, record, pod, at, is_whole=False)
        )
    if before.node is not None and not record.is_released:
        begins = pod.started_us, pod.started_us if pod.group is None else record.whole_us
        if all(has_run_for_ten_minutes(each, at) for each in begins):
            record = replace(record, lost_us=at, pause=None, unpaid=None)
        if record.whole_us is not None and not _still_has_minimum(state, before.job):
            record = replace(record, whole_us=None)
        lost_us = at if record.lost_us is None else record.lost_us
        pause = record.unpaid or record.pause
        record = replace(record, lost_us=lost_us, lacking=record.lacking + 1, pause=pause, unpaid=None)
        if not is_preemption_victim(pod):
            record = _with_nodes_held_by_others(state, record, before)
        if pod.group is not None and pod.disruption is not None:
            record = replace(record, is_disrupted=True)
    jobs[before.job] = record


def _with_nodes_held_by_others(state: State, record: JobRecord, lost: PodBeforeEvent) -> JobRecord:
    nodes = set(record.held_by_others)
    for name, held in state.gpu.holds.items() if lost.pod.group is not None else ():
        holder = state.queue.entities.get(name)
        if name != lost.job and holder is not None and holder.priority >= lost.pod.spec.priority:
            nodes.update(each.node for each in held.room)
    return replace(record, held_by_others=tuple(sorted(nodes)))


def _still_has_minimum(state: State, gang: str) -> bool:
    if (root := state.group_of(gang)) is None:
        return False
    leaving = Counter(str(pod.group) for pod in state.bound_pods_below(root.kind, root.key) if pod.deletion)
    return state.has_minimum(root, {group: -count for group, count in leaving.items()})


def _match_new_pod_to_lost_pod(state: State, pod: Pod, at: int) -> None:
    """Let a new Pod inherit the queue position of a Pod that its job has recently lost."""
    record, part = job_record_of(state, pod), state.gpu
    if record is not None and record.lacking:
        end = return_window_end(record)
        if end is not None and at < end:
            part.ahead[pod.subject] = end, record.waited_us
        part.jobs[job_subject_of(state, pod)] = replace(
            record, lacking=record.lacking - 1 if end and at < end else 0
        )


def carried_over_wait(state: State, entity: Entity, newest: Pod) -> int:
    """Return the waiting time that replacement Pods inherit from their job's last start; else 0."""
    if entity.is_pod:
        return state.gpu.ahead.get(entity.name, (0, 0))[1]
    record = job_record_of(state, newest)
    if record is None or not record.lacking:
        return 0
    if not (record.is_disrupted or is_in_return_window(record, newest.created_us)):
        return 0
    counted = max(record.started_us - newest.created_us, 0)  # a Pod that was pending then has its own wait
    return max(record.waited_us - counted, 0)


def goes_first_in_namespace(state: State, entity: Entity) -> bool:
    """Whether the entity is a replacement for a lost Pod, and so leads its namespace's queue.

    Only under the queue order `fair`: in other orders it would overtake other teams.
    """
    return entity.name in state.gpu.ahead and state.policy is not None and state.policy.order == FAIR


def drop_records_of_ended_jobs(state: State, changed: ev.ObjectObserved | ev.ObjectGone) -> None:
    """Drop the records of the jobs whose owner has ended, is suspended, or is gone."""
    names = f"{changed.kind}/{changed.key}", f"{changed.kind.partition('.')[0]}/{changed.key}"
    if wanted_pod_count(state.read_objects, names[0]) == 0:
        for job in [job for job, record in state.gpu.jobs.items() if record.owner in names]:
            if not wanted_pod_count(state.read_objects, state.gpu.jobs[job].owner):
                record = state.gpu.jobs.pop(job)
                if names[1].startswith("Job/") and record.failures > failed_pod_count(
                    state.read_objects, record.owner
                ):
                    state.gpu.failures[record.owner] = record.failures
    if isinstance(changed, ev.ObjectGone):
        state.gpu.failures.pop(names[1], None)
