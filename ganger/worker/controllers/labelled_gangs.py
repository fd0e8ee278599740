"""Catches up on the Pods that no request has brought to their gang or to the scheduler `ganger`.

A request forms gangs in its own batch. But evictions and bindings are no requests, and older releases have
ignored the two gang labels and `schedulerName: ganger`. Controllers act before the scheduler, so no such gang
starts in part.
"""

from collections.abc import Iterable

from ganger.domain.events import (
    Payload,
    PodAdded,
    PodBound,
    PodEvicted,
    SchedulerConfigured,
)
from ganger.domain.kube.profile import GANGER_SCHEDULER
from ganger.domain.objects import Pod, PodStage
from ganger.domain.state.gating import gang_label_of
from ganger.domain.state.state import State
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller


class LabelledGangController(Controller):
    """Its keys are those of Pods."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return state.observed is None

    def initial_keys(self, state: State) -> Iterable[str]:
        return [
            pod.key
            for pod in state.pods.values()
            if _is_overlooked(state, pod) or _decision_may_change_gang(state, pod)
        ]

    def keys_for_event(self, state: State, payload: Payload) -> Iterable[str]:
        match payload:
            case PodAdded(key=key) if key in state.pods and _is_overlooked(state, state.pods[key]):
                return (key,)
            case PodBound(pod=key) | PodEvicted(pod=key) if key in state.pods:
                return (key,) if _decision_may_change_gang(state, state.pods[key]) else ()
            case SchedulerConfigured():
                return self.initial_keys(state)
            case _:
                return ()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        if key in state.pods:
            batch.catch_up_on_pod(key)


def _decision_may_change_gang(state: State, pod: Pod) -> bool:
    """Return whether a member of a labelled gang is evicted, or is bound while other members wait."""
    if pod.group is None or pod.node is None:
        return False
    matters = pod.key in state.evicted or state.members_of(pod.group).pending
    return bool(matters and gang_label_of(pod))


def _is_overlooked(state: State, pod: Pod) -> bool:
    """Return whether a pending Pod lacks the group of its labels, or the scheduler `ganger`."""
    if pod.node is not None or pod.terminal:
        return False
    if pod.group is None and gang_label_of(pod):
        return True
    return pod.spec.scheduler == GANGER_SCHEDULER and state.stage_of(pod) is PodStage.FOREIGN
