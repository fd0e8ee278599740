"""The binding cycle: an assumed Pod is bound once its volumes and devices are ready, or is pending again.

Source: kube-scheduler 1.37, PreBind of VolumeBinding and DynamicResources.
"""

from collections.abc import Iterable

from ganger.domain import events as ev
from ganger.domain.state.pre_bind import binding_outcome_events
from ganger.domain.state.state import State
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller

_SINGLE_KEY = ("assumed Pods",)


class SimulatedBinder(Controller):
    """Binds assumed Pods. All share one work queue key, so Pods that are ready together bind together."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.assumed)

    def initial_keys(self, state: State) -> Iterable[str]:
        return _SINGLE_KEY

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterable[str]:
        kinds = (ev.Added, ev.Updated, ev.Deleted, ev.PodAssumed, ev.ClaimChange, ev.SchedulerConfigured)
        return _SINGLE_KEY if state.assumed and isinstance(payload, kinds) else ()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        batch.payloads.extend(binding_outcome_events(state, batch.now))
