"""The binding cycle: an assumed Pod is bound once its volumes and devices are ready, or is pending again.

Source: kube-scheduler 1.37, PreBind of VolumeBinding and DynamicResources.
"""

from collections.abc import Iterable

from ganger.domain.log import events as ev
from ganger.domain.state.pre_bind import binding_events
from ganger.domain.state.state import State
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller

_ALL = ("assumed Pods",)


class Binder(Controller):
    """It has one key for all Pods, so that members of a gang which are ready together are bound together."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.assumed)

    def start(self, state: State) -> Iterable[str]:
        return _ALL

    def concerned(self, state: State, payload: ev.Payload) -> Iterable[str]:
        kinds = (ev.Added, ev.Updated, ev.Deleted, ev.PodAssumed, ev.ClaimChange, ev.SchedulerConfigured)
        return _ALL if state.assumed and isinstance(payload, kinds) else ()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        batch.payloads.extend(binding_events(state, batch.now))
