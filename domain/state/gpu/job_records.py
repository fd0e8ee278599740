"""The record of each job that has started, which outlives its Pods: its wait, its losses, and its pause.

A job is a gang, or else the Job or the service of single Pods. It has a record only while the log shows an
owner that wants Pods. So each run of a CronJob is a new job, and a suspension ends the record.

A job that loses a Pod *returns* for an hour: its new Pods keep its wait, and so its place in the queue. A
gang that is evicted keeps its wait even after that hour, since that idles no node.

A *proper run* is a run of ten minutes, or a Pod that succeeds. Only after a proper run does a loss begin
another hour. A proper run also *pays* for the evictions by which the job got its nodes: if it loses a Pod
sooner, it has evicted in vain, and its next preemption pauses (`pauses`). So a job that always crashes gets
one hour, and its pauses grow.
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
"""The length of a proper run. It equals the Job controller's longest backoff, during which nodes are kept."""

# Source: Kubernetes 1.34, DefaultJobPodFailureBackOff and MaxJobPodFailureBackOff of the Job controller.
_FIRST_BACKOFF_US: Final = 10 * SECOND
LONGEST_JOB_BACKOFF_US: Final = 600 * SECOND

_REVISIONS: Final = ("controller-revision-hash", "pod-template-hash")


def job_subject_of(state: State, pod: Pod) -> str:
    """Return the ID (`Kind/namespace/name`) of the Pod's job: its gang, its controller, or the Pod."""
    if pod.group is None and (controller := controller_of(pod)):
        return controller  # the single Pods of one controller are one job
    return state.entity_name(pod)


def job_subject_of_entity(state: State, entity: Entity) -> str:
    return job_subject_of(state, state.pods[entity.key]) if entity.is_pod else entity.name


def job_record_of(state: State, pod: Pod) -> JobRecord | None:
    """Return the history of the Pod's job; None if it has none for this Pod template revision."""
    if not state.gpu.jobs:
        return None
    record = state.gpu.jobs.get(job_subject_of(state, pod))
    if record is None or record.revision != _template_revision_of(pod):  # a rollout begins a new job
        return None
    return record


def return_window_end(record: JobRecord | None) -> int | None:
    if record is None or record.lost_us is None:
        return None
    return record.lost_us + RETURN_US


def is_in_return_window(record: JobRecord | None, now: int) -> bool:
    return (end := return_window_end(record)) is not None and now < end


def has_run_for_ten_minutes(since: int | None, now: int) -> bool:
    return since is not None and now - since >= PROPER_RUN_US


def job_controller_backoff_us(record: JobRecord) -> int:
    """Return the Job controller's delay after the last failure; 0 for Pods of another controller."""
    if not record.failures:
        return 0
    doublings = min(record.failures - 1, 16)  # more would be over the limit anyway
    return min(_FIRST_BACKOFF_US << doublings, LONGEST_JOB_BACKOFF_US)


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
    waiting_since = None
    # The entity ends when its Pods have nodes, so this is the last moment to read how long it has waited.
    if type(payload) in (ev.PodAssumed, ev.PodBound) and (entity := state.entity_of(pod)) is not None:
        root = None if entity.is_pod else state.group_of(entity.name)
        if root is None or not state.has_minimum(root):  # a member above the minimum starts nothing
            waiting_since = entity.timestamp
    return PodBeforeEvent(pod, job_subject_of(state, pod), pod.node, _is_active(state, pod), waiting_since)


def update_job_record(
    state: State, key: str, before: PodBeforeEvent | None, payload: ev.Payload, at: int
) -> None:
    """Update the record of a job after an event about its Pod `key`. `before` is None for a new Pod."""
    pod, jobs = state.pods.get(key), state.gpu.jobs
    if before is None:
        # The new members of a gang need no match: they are one entity, which asks `carried_over_wait`.
        if pod is not None and pod.group is None and pod.node is None:
            _match_new_pod_to_lost_pod(state, pod, at)
        return
    # 1. The job is about to start. Its bindings can still fail, so its wait is only noted.
    if before.waiting_since is not None and (record := _get_or_create_record(state, before)) is not None:
        jobs[before.job] = replace(record, starting_wait_us=max(at - before.waiting_since, 0))
    # 2. It starts with the last answer to its bindings. That can be the refusal of a spare member.
    is_refused_member = before.pod.group is not None and type(payload) is ev.BindingFailed
    if isinstance(payload, ev.PodBound) or is_refused_member:
        record = jobs.get(before.job)
        if record is not None and has_entity_started(state, state.entity_name(before.pod)):
            jobs[before.job] = _job_record_after_start(state, record, before.pod, at, is_whole=True)
    # 3. Its Pod is evicted.
    elif isinstance(payload, ev.PodEvicted) and (record := _get_or_create_record(state, before)) is not None:
        if payload.released:  # it must not return: it would take back the nodes that it was released from
            jobs[before.job] = replace(record, lost_us=None, is_released=True)
        else:  # a hold on its nodes ends before its deletion shows
            jobs[before.job] = _with_nodes_held_by_others(state, record, before)
    # 4. Its Pod ends, or is being deleted.
    if before.is_active:
        if pod is None:
            _record_pod_end(state, before, before.pod, at)
        elif not _is_active(state, pod):
            _record_pod_end(state, before, pod, at)


def has_entity_started(state: State, name: str) -> bool:
    """Whether a just-bound Pod has started its job: a gang needs its minimum, with no binding pending."""
    root = state.group_of(name)
    return root is None or (state.has_minimum(root) and not is_being_bound(state, name))


def is_being_bound(state: State, name: str) -> bool:
    """Whether a Pod of the entity `name` has a node, but its binding is neither confirmed nor refused."""
    if not state.assumed:
        return False
    kind, _, key = name.partition("/")
    leaves = [] if kind == "Pod" else state.leaf_group_keys(kind, key)
    if not leaves:
        return key in state.assumed
    # This is asked after each confirmed binding of a gang, and the last members are the likeliest to be open.
    return any(pod in state.assumed for leaf in leaves for pod in reversed(state.members_of(leaf).bound))


def is_preemption_victim(pod: Pod) -> bool:
    """Whether the scheduler has evicted the Pod to free capacity for a preemptor."""
    return pod.disruption is not None and pod.disruption.reason == PREEMPTED


def _is_active(state: State, pod: Pod) -> bool:
    return not (pod.terminal or is_being_deleted(state, pod))


def _template_revision_of(pod: Pod) -> str:
    if not pod.service:
        return ""  # only services have rollouts
    return next((value for label, value in pod.labels if label in _REVISIONS), "")


def _get_or_create_record(state: State, before: PodBeforeEvent) -> JobRecord | None:
    """Return the history record of the Pod's job, or a new record if there is none.

    Return None for an old Pod of a rollout, or if a new record is needed but no owner wants Pods.
    """
    record, revision = state.gpu.jobs.get(before.job), _template_revision_of(before.pod)
    if record is not None:
        if record.revision == revision:
            return record
        # Only a start begins the record of another revision. An old Pod of a rollout is no loss.
        if before.waiting_since is None:
            return None
    objects, pod = state.read_objects, before.pod
    owner = None
    if pod.group is not None:
        owner = operator_job_of(objects, pod)  # an operator can make the whole gang again, Jobs included
    if owner is None:
        owner = controller_of(pod)
    if not owner or not wanted_pod_count(objects, owner):
        return None  # no Pod is known to come back
    return JobRecord(owner, revision, whole_us=pod.started_us)


def _job_record_after_start(
    state: State, record: JobRecord, pod: Pod, at: int, *, is_whole: bool
) -> JobRecord:
    """Return the job's record, updated for a start. `is_whole` says whether the gang got its minimum."""
    pause = state.gpu.setbacks.preemptions.get(state.entity_name(pod))
    if pause is not None and pause.victims:
        # A start does not pay for these evictions, only a proper run does.
        record = replace(record, unpaid=pause, pause=None)
    elif pause is not None:  # it has evicted nothing for this start, so its pause applies to its further Pods
        record = replace(record, pause=pause)
    if record.starting_wait_us is None:  # no wait ends here, as when a gang gets a member above its minimum
        if record.whole_us is None:
            return replace(record, whole_us=at)
        return record
    # A gang has started as a whole. Single Pods are counted off as their replacements are created.
    lacking = record.lacking if pod.group is None else 0
    return replace(
        record,
        waited_us=record.starting_wait_us,
        starting_wait_us=None,
        started_us=at,
        whole_us=at if is_whole else None,
        lacking=lacking,
        is_disrupted=False,
        held_by_others=(),
        is_released=False,
    )


def _record_pod_end(state: State, before: PodBeforeEvent, pod: Pod, at: int) -> None:
    jobs = state.gpu.jobs
    if pod.phase == "Succeeded":  # a success is a proper run, and it resets the Job controller's backoff
        if before.job in jobs:
            jobs[before.job] = replace(jobs[before.job], lost_us=None, failures=0, pause=None, unpaid=None)
        return
    if not is_scheduled_by_ganger(state, pod):
        return
    if before.node is None and before.job not in jobs:
        return  # a job that has never started has no place to keep
    if (record := _get_or_create_record(state, before)) is None:
        return
    if (name := dict(pod.labels).get(JOB_NAME)) is not None:  # a Job counts a deleted Pod as failed, too
        earlier_failures = _take_earlier_failures(state, record, f"Job/{pod.namespace}/{name}")
        record = replace(record, failures=earlier_failures + 1)
    # A pending Pod had no place, and a released gang begins as a new job.
    if before.node is not None and not record.is_released:
        if pod.group is not None and record.starting_wait_us is not None:
            # The gang was bound only in part. That counts as a start, or it would lose its wait.
            record = _job_record_after_start(state, record, pod, at, is_whole=False)
        record = _job_record_after_loss(state, record, before, pod, at)
    jobs[before.job] = record


def is_scheduled_by_ganger(state: State, pod: Pod) -> bool:
    """Whether ganger would place the Pod's replacement. Another scheduler ignores what ganger keeps."""
    if state.schedules:
        return pod.spec.scheduler in state.schedules
    return pod.spec.scheduler in state.config.scheduler_names


def _take_earlier_failures(state: State, record: JobRecord, job: str) -> int:
    """Return how many Pods of a Job have failed so far, and remove a count saved at its suspension.

    The Job's status is the last resort, since it lacks the failures that a `podFailurePolicy` ignores.
    """
    if record.failures:
        return record.failures
    if saved := state.gpu.failures.pop(job, 0):
        return saved
    return failed_pod_count(state.read_objects, job)


def _job_record_after_loss(
    state: State, record: JobRecord, before: PodBeforeEvent, pod: Pod, at: int
) -> JobRecord:
    """Return the job's record, updated for the loss of a Pod that was on a node."""
    # A gang works only while it has its minimum, so the run of one member is not enough.
    has_run_properly = has_run_for_ten_minutes(pod.started_us, at) and (
        pod.group is None or has_run_for_ten_minutes(record.whole_us, at)
    )
    if has_run_properly:  # that earns a new hour, and pays for its evictions
        record = replace(record, lost_us=at, pause=None)
    else:
        if record.lost_us is None:  # else its hour goes on, so a job that keeps crashing gets only one
            record = replace(record, lost_us=at)
        if record.unpaid is not None:  # it has evicted Pods in vain
            record = replace(record, pause=record.unpaid)
    record = replace(record, lacking=record.lacking + 1, unpaid=None)
    if record.whole_us is not None and not _still_has_minimum(state, before.job):
        record = replace(record, whole_us=None)
    if not is_preemption_victim(pod):  # for a victim, the holds were noted at its eviction
        record = _with_nodes_held_by_others(state, record, before)
    if pod.group is not None and pod.disruption is not None:
        record = replace(record, is_disrupted=True)
    return record


def _with_nodes_held_by_others(state: State, record: JobRecord, lost: PodBeforeEvent) -> JobRecord:
    """Return the record with the nodes that a returning gang must leave to those who held them first.

    They are noted at the loss, since later holds depend on the capacity that is kept for this gang.
    """
    nodes = set(record.held_by_others)
    if lost.pod.group is not None:
        for name, held in state.gpu.holds.items():
            holder = state.queue.entities.get(name)
            if name != lost.job and holder is not None and holder.priority >= lost.pod.spec.priority:
                nodes.update(room.node for room in held.room)
    return replace(record, held_by_others=tuple(sorted(nodes)))


def _still_has_minimum(state: State, gang: str) -> bool:
    """Whether a gang has its minimum without its terminating members."""
    if (root := state.group_of(gang)) is None:
        return False
    leaving = Counter(str(pod.group) for pod in state.bound_pods_below(root.kind, root.key) if pod.deletion)
    return state.has_minimum(root, {group: -count for group, count in leaving.items()})


def _match_new_pod_to_lost_pod(state: State, pod: Pod, at: int) -> None:
    """Let a new Pod inherit the queue position of a Pod that its job has recently lost."""
    record = job_record_of(state, pod)
    if record is None or not record.lacking:
        return
    end = return_window_end(record)
    if end is not None and at < end:
        state.gpu.ahead[pod.subject] = end, record.waited_us
        lacking = record.lacking - 1  # only as many Pods go ahead as were lost
    else:
        lacking = 0  # the hour is over for all of its losses
    state.gpu.jobs[job_subject_of(state, pod)] = replace(record, lacking=lacking)


def carried_over_wait(state: State, entity: Entity, newest: Pod) -> int:
    """Return the waiting time that replacement Pods inherit from their job's last start; else 0."""
    if entity.is_pod:
        _, waited_us = state.gpu.ahead.get(entity.name, (0, 0))
        return waited_us
    record = job_record_of(state, newest)
    if record is None or not record.lacking:
        return 0
    # It is the Pod's creation that must be in the hour, so that a binding which fails later keeps the wait.
    if not (record.is_disrupted or is_in_return_window(record, newest.created_us)):
        return 0
    # A Pod that was pending at that start has its own wait, which must not count twice.
    own_wait_before_start = max(record.started_us - newest.created_us, 0)
    return max(record.waited_us - own_wait_before_start, 0)


def goes_first_in_namespace(state: State, entity: Entity) -> bool:
    """Whether the entity is a replacement for a lost Pod, and so leads its namespace's queue.

    Only under the queue order `fair`: in other orders it would overtake other teams.
    """
    return entity.name in state.gpu.ahead and state.policy is not None and state.policy.order == FAIR


def drop_records_of_ended_jobs(state: State, changed: ev.ObjectObserved | ev.ObjectGone) -> None:
    """Drop the records of the jobs whose owner has ended, is suspended, or is gone."""
    gpu, objects = state.gpu, state.read_objects
    # An owner is named with its API group if it is a custom resource, and else without.
    bare_kind, _, _ = changed.kind.partition(".")
    full_name, bare_name = f"{changed.kind}/{changed.key}", f"{bare_kind}/{changed.key}"
    if wanted_pod_count(objects, full_name) == 0:
        owned = [(job, record) for job, record in gpu.jobs.items() if record.owner in (full_name, bare_name)]
        for job, record in owned:
            if wanted_pod_count(objects, record.owner):
                continue  # its owner has the same kind and name as `changed`, but another API group
            del gpu.jobs[job]
            # A resumed Job still backs off for the failures that its status ignores.
            if bare_kind == "Job" and record.failures > failed_pod_count(objects, record.owner):
                gpu.failures[record.owner] = record.failures
    if isinstance(changed, ev.ObjectGone):
        gpu.failures.pop(bare_name, None)
