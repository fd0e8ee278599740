"""Paused preemptions and holds. A decision begins a pause. When the entity starts, its job remembers it."""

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
    if (
        pause is None
        and state.gpu.jobs
        and (record := state.gpu.jobs.get(job_subject_of_entity(state, entity)))
    ):
        has_paid = has_run_for_ten_minutes(record.whole_us, state.at)
        pause = None if has_paid else record.pause  # its earlier Pods had evicted, and lost their nodes again
    if not preemptions or (job := _single_pod_controller(state, entity)) is None:
        return pause
    of_job = (each for each in preemptions.values() if each.job == job)
    if (longest := max(of_job, key=lambda each: (each.until_us, each.refilled), default=None)) is None:
        return pause
    pause = pause or Pause()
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
        setbacks.holds[entity.name] = Pause(setbacks.holds.get(entity.name, Pause()).times + 1, pause.until)
        return
    before = preemption_pause(state, entity) or Pause()
    times, job = before.times + (pause.until > before.until_us), _single_pod_controller(state, entity)
    setbacks.preemptions[entity.name] = Pause(times, pause.until, refilled=before.refilled, job=job)
    if (record := state.gpu.jobs.get(name := job_subject_of_entity(state, entity))) and record.pause:
        state.gpu.jobs[name] = replace(record, pause=setbacks.preemptions[entity.name])


def record_victim(state: State, evicted: ev.PodEvicted) -> None:
    preemptions = state.gpu.setbacks.preemptions
    entity = state.queue.entities.get(evicted.preemptor)
    record = None if entity is None else state.gpu.jobs.get(job_subject_of_entity(state, entity))
    before = preemptions.get(evicted.preemptor) or replace((record and record.pause) or Pause(), victims=())
    preemptions[evicted.preemptor] = replace(before, victims=(*before.victims, evicted.pod))


def forget_spared_victim(state: State, key: str) -> None:
    """Remove a Pod whose eviction was cancelled from the victim lists, so that it causes no backoff."""
    preemptions = state.gpu.setbacks.preemptions
    for name, pause in list(preemptions.items()):
        if key in pause.victims:
            preemptions[name] = replace(pause, victims=tuple(each for each in pause.victims if each != key))


def record_refilled_node(state: State, pod: Pod, node: str) -> None:
    """Record that another scheduler put a Pod on a preemptor's nominated node, to try that node last."""
    preemptions = state.gpu.setbacks.preemptions
    if not preemptions or not state.schedules or pod.spec.scheduler in state.schedules:
        return
    for name in {state.entity_name(each) for each in state.pods_nominated_to(node)} & preemptions.keys():
        others = (each for each in preemptions[name].refilled if each != node)
        preemptions[name] = replace(preemptions[name], refilled=(*others, node))


def drop_pause_if_started(state: State, pod: Pod) -> None:
    """Drop the preemption record of a gang once it has its minimum, even if further members wait."""
    if has_entity_started(state, name := state.entity_name(pod)):
        state.gpu.setbacks.preemptions.pop(name, None)


def drop_ended_pauses(state: State) -> None:
    """Drop the backoff records of entities that have left the queue, unless a binding is pending."""
    setbacks = state.gpu.setbacks
    for pauses in (setbacks.preemptions, setbacks.holds):
        for name in [name for name in pauses if name not in state.queue.entities]:
            if not is_being_bound(state, name):
                del pauses[name]
