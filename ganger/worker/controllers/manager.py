"""Runs the simulated controllers: has a work queue for each, and starts one only when it is needed."""

import logging
from collections import OrderedDict
from collections.abc import Iterable, Sequence

from ganger.domain.errors import Refused
from ganger.domain.events import Event
from ganger.domain.state.state import State
from ganger.worker.batch import Batch
from ganger.worker.controllers.binder import SimulatedBinder
from ganger.worker.controllers.claim_release import ClaimRelease
from ganger.worker.controllers.claims_from_templates import ClaimsFromTemplates
from ganger.worker.controllers.controller import Controller
from ganger.worker.controllers.detacher import Detacher
from ganger.worker.controllers.ephemeral_volumes import EphemeralVolumeController
from ganger.worker.controllers.labelled_gangs import LabelledGangController
from ganger.worker.controllers.namespaces import NamespaceRelease
from ganger.worker.controllers.persistent_volumes import PersistentVolumeController
from ganger.worker.controllers.provisioner import Provisioner
from ganger.worker.controllers.volume_claims import VolumeClaimController

CONTROLLERS: tuple[type[Controller], ...] = (
    LabelledGangController,
    ClaimRelease,
    ClaimsFromTemplates,
    EphemeralVolumeController,
    PersistentVolumeController,
    VolumeClaimController,
    Provisioner,
    Detacher,
    SimulatedBinder,
    NamespaceRelease,
)
"""In the order in which they act."""

ACTOR = "controller-manager"

log = logging.getLogger("ganger.worker")


class ControllerManager:
    """Runs the simulated controllers that have work. It must see all events of a State."""

    def __init__(self, state: State, controllers: Sequence[type[Controller]] = CONTROLLERS) -> None:
        self._controllers = controllers
        self._started: dict[type[Controller], _StartedController] = {}
        self.enqueue_for_events(state, ())

    def enqueue_for_events(self, state: State, events: Sequence[Event]) -> None:
        for controller in self._controllers:
            if controller in self._started:
                self._started[controller].enqueue_for_events(state, events)
            elif controller.is_needed(state):
                self._started[controller] = _StartedController(controller(), state)

    @property
    def has_work(self) -> bool:
        """Return True if any controller has keys to reconcile. Such work is always due at once."""
        return any(started.keys for started in self._started.values())

    def reconcile_next(self, state: State, batch: Batch) -> None:
        """Put the next writes of one controller into the empty `batch`. It stays empty if all is done."""
        for started in filter(None, map(self._started.get, self._controllers)):
            while started.keys and not batch.payloads:
                started.reconcile_keys(state, batch)


class _StartedController:
    """A running controller with its work queue of keys, oldest first."""

    def __init__(self, controller: Controller, state: State) -> None:
        self._controller = controller
        self.keys = OrderedDict.fromkeys(controller.initial_keys(state))

    def enqueue_for_events(self, state: State, events: Iterable[Event]) -> None:
        for event in events:
            for key in self._controller.keys_for_event(state, event.payload):
                self.keys[key] = None

    def reconcile_keys(self, state: State, batch: Batch) -> None:
        for _ in range(min(len(self.keys), self._controller.keys_per_batch)):
            key, _ = self.keys.popitem(last=False)
            mark = batch.savepoint()
            try:
                self._controller.reconcile(state, batch, key)
            except Refused as error:  # it is tried again after the next event that concerns it
                batch.roll_back_to(mark)
                log.warning("%s: %s: %s", type(self._controller).__name__, key, error)
