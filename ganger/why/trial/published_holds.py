"""Without the store of `ganger schedule`, a Trial finds the holds anew, by the policy on its Lease."""

from typing import Final

from msgspec.structs import replace

from ganger.domain.scheduling.gpu.holds import change_of_hold
from ganger.domain.state.queue import Entity
from ganger.domain.workloads.read_kinds.published_policy import published_policy
from ganger.why.trial.trial import Trial

_OLDEST: Final = 8
"""So many jobs are tried. Holds go by priority and age, so a later job seldom has one."""


def under_published_policy(given: Trial, goal: Entity) -> Trial:
    """A fork of `given`, with the policy `gpu` and its holds if the scheduler of `goal` has it."""
    state, pod = given.state, next(given.state.pending_of(goal), None)
    published = published_policy(state, pod.spec.scheduler) if pod and state.others_decide else None
    if not (pod and state.observed and published and published.is_gpu and (policy := published.gpu)):
        return given.fork()
    config = replace(state.config, gpu=policy, retry="onChange")
    trial = given.fork().assume([*state.observed.handed_to((pod.spec.scheduler,)), config])
    if (same := trial.state.queue.entities.get(goal.name)) is None or same.gate != goal.gate:
        return given.fork()  # ganger schedule groups or gates these Pods in another way
    ready = (each for each in trial.state.queue.entities.values() if each.gate is None)
    for entity in sorted(ready, key=lambda each: (-each.priority, each.timestamp, each.arrival))[:_OLDEST]:
        attempt = trial.decide(trial.state.queue.entities[entity.name]).attempt
        if attempt.outcome == "unschedulable":
            held = change_of_hold(trial.assume([attempt]).state, trial.now, trial.decide)
            if held is not None and held.attempt.outcome == "unschedulable":
                trial.assume(held.payloads)
    return trial
