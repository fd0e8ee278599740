"""The records of pauses: times in which an entity may not preempt, or may not hold nodes.

A preemptor pauses if it has lost the capacity that its victims freed, or else it would evict again and again.
A hold pauses if higher priorities keep taking its nodes. `scheduling/gpu/preemption_pauses` and
`scheduling/gpu/holds` decide that, and log an event. This module folds it, and tracks the victims.

These records end with the entity. So when a preemptor starts, its job takes over its record (`job_records`),
and gives it to the job's next Pods if no proper run has followed.
"""

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.gpu.job_records import (
    has_entity_started,
    has_run_for_ten_minutes,
    is_being_bound,
    job_subject_of_entity,
)
from ganger.domain.state.gpu.policy_state import Pause
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import controller_of


def exponential_backoff(length: int, times: int) -> int:
    """Return `length`, doubled `times` times, and capped so that a time fits in 64 bits."""
    return min(length << min(times, 60), 2**52)


def preemption_pause(state: State, entity: Entity) -> Pause | None:
    """Return the entity's preemption backoff and its victims so far; None if there is no record.

    Single Pods of the same controller share the longest backoff among them.
    """
    preemptions = state.gpu.setbacks.preemptions
    pause = preemptions.get(entity.name)
    # New Pods are a new entity. If the earlier Pods had evicted and lost their nodes again, the job has the
    # pause, until a proper run pays for those evictions.
    if pause is None and state.gpu.jobs:
        record = state.gpu.jobs.get(job_subject_of_entity(state, entity))
        if record is not None and not has_run_for_ten_minutes(record.whole_us, state.at):
            pause = record.pause
    if not preemptions or (job := _single_pod_controller(state, entity)) is None:
        return pause
    # Without a shared pause, each Pod of a Job would evict in its turn.
    of_job = [other for other in preemptions.values() if other.job == job]
    if not of_job:
        return pause
    longest = max(of_job, key=lambda other: (other.until_us, other.refilled))
    if pause is None:
        pause = Pause()
    refilled = tuple(dict.fromkeys((*longest.refilled, *pause.refilled)))
    return replace(longest, victims=pause.victims, refilled=refilled)


def _single_pod_controller(state: State, entity: Entity) -> str | None:
    return controller_of(state.pods[entity.key]) if entity.is_pod else None


def apply_pause_event(state: State, pause: ev.Paused, _: int, __: int) -> None:
    if (entity := state.queue.entities.get(pause.entity)) is None:
        raise CorruptLog(f"{pause.entity} cannot be paused: it is not in the queue")
    if state.policy is None:
        return
    setbacks = state.gpu.setbacks
    if isinstance(pause, ev.HoldPaused):
        times = setbacks.holds.get(entity.name, Pause()).times
        setbacks.holds[entity.name] = Pause(times + 1, pause.until)
        return
    before = preemption_pause(state, entity)
    if before is None:
        before = Pause()
    times = before.times
    if pause.until > before.until_us:  # else a Pod only joins the pause that its job has already
        times += 1
    # The victims have caused this pause, and are dropped so that they cause no further one.
    after = Pause(times, pause.until, refilled=before.refilled, job=_single_pod_controller(state, entity))
    setbacks.preemptions[entity.name] = after
    job = job_subject_of_entity(state, entity)
    record = state.gpu.jobs.get(job)
    if record is not None and record.pause is not None:  # the record outlives the entity
        state.gpu.jobs[job] = replace(record, pause=after)


def record_victim(state: State, evicted: ev.PodEvicted) -> None:
    """Remember the victim, so that the preemptor pauses if it wants to evict again before it has started."""
    preemptions = state.gpu.setbacks.preemptions
    before = preemptions.get(evicted.preemptor)
    if before is None:
        before = _pause_inherited_from_job(state, evicted.preemptor)
    preemptions[evicted.preemptor] = replace(before, victims=(*before.victims, evicted.pod))


def _pause_inherited_from_job(state: State, name: str) -> Pause:
    """Return the record with which an entity begins, so that the pauses of its job go on doubling."""
    if (entity := state.queue.entities.get(name)) is not None:
        record = state.gpu.jobs.get(job_subject_of_entity(state, entity))
        if record is not None and record.pause is not None:
            return replace(record.pause, victims=())
    return Pause()


def forget_spared_victim(state: State, key: str) -> None:
    """Remove a Pod whose eviction was cancelled from the victim lists, so that it causes no backoff."""
    preemptions = state.gpu.setbacks.preemptions
    for name, pause in list(preemptions.items()):
        if key in pause.victims:
            others = tuple(victim for victim in pause.victims if victim != key)
            preemptions[name] = replace(pause, victims=others)


def record_refilled_node(state: State, pod: Pod, node: str) -> None:
    """Record that another scheduler put a Pod on a preemptor's nominated node, to try that node last."""
    preemptions = state.gpu.setbacks.preemptions
    if not preemptions or not state.schedules or pod.spec.scheduler in state.schedules:
        return
    nominees = {state.entity_name(nominated) for nominated in state.pods_nominated_to(node)}
    for name in nominees & preemptions.keys():
        others = (refilled for refilled in preemptions[name].refilled if refilled != node)
        preemptions[name] = replace(preemptions[name], refilled=(*others, node))


def drop_pause_if_started(state: State, pod: Pod) -> None:
    """Drop the preemption record of a gang once it has its minimum, even if further members wait."""
    if has_entity_started(state, name := state.entity_name(pod)):
        state.gpu.setbacks.preemptions.pop(name, None)


def drop_ended_pauses(state: State) -> None:
    """Drop the backoff records of entities that have left the queue."""
    setbacks = state.gpu.setbacks
    for pauses in (setbacks.preemptions, setbacks.holds):
        not_queued = [name for name in pauses if name not in state.queue.entities]
        for name in not_queued:
            if not is_being_bound(state, name):  # an entity whose binding fails comes back, to the same pause
                del pauses[name]
