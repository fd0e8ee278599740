"""One term of a leader: in each turn of the recorder's loop, it makes decisions and runs the actuators."""

import math
from collections.abc import Callable, Sequence
from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import BindingCompleted, BindingFailed, Event, Payload
from ganger.domain.state.state import State
from ganger.record.arrivals import Arrival
from ganger.record.handover import SchedulerRole
from ganger.record.obstacles import Obstacle
from ganger.record.writer import Reconciler
from ganger.schedule.actuator import Actuator, TurnContext
from ganger.schedule.binder import Binder
from ganger.schedule.claims.claim_actuator import ClaimActuator
from ganger.schedule.configuring import Configuring
from ganger.schedule.evictor import Evictor
from ganger.schedule.leading import Lead
from ganger.schedule.name_lease import NameLease
from ganger.schedule.reconcile import Reconciling, ResourceVersions
from ganger.schedule.requests import Requests
from ganger.schedule.status_reporter import StatusReporter
from ganger.schedule.stuck_pods import StuckPods
from ganger.worker.cluster import Cluster
from ganger.worker.loop import LIVE, Decider

_SOONEST_US: Final = SECOND // 200


def actuators(reporter: StatusReporter) -> list[Actuator]:
    """New actuators, in the order of their turns."""
    claims = ClaimActuator()
    return [
        # Evictions and bindings come before status and Events.
        Evictor(),
        claims,
        Binder(claims.prepare),
        reporter,
    ]


class Term:
    """The SchedulerHook of a replica, with its decider and actuators, for as long as it has `lead`."""

    def __init__(
        self,
        cluster: Cluster,
        role: SchedulerRole,
        lead: Lead,
        requests: Requests,
        name: NameLease,
        reporter: StatusReporter,
        *,
        configuring: Configuring,
    ) -> None:
        self.role = role
        self.epoch = lead.lease.epoch
        self.reconciler: Reconciler = Reconciling
        self._cluster = cluster
        self._lead = lead
        self._requests = requests
        self._name_lease = name
        self._configuring = configuring
        self._figures = reporter.figures
        self._decider = Decider(cluster, epoch=self.epoch, limits=LIVE, timed=reporter.figures.timed)
        self._versions = ResourceVersions()
        self._stuck_pods = StuckPods()
        self._actuators = actuators(reporter)
        self._unseen_events: dict[int, list[Event]] = {}
        """By index of the actuator: the events since its last turn; no entry before its first turn."""
        cluster.listen(self._on_events)

    def close(self) -> None:
        """Stop listening to the log, and close the actuators. No turn follows."""
        self._cluster.unlisten(self._on_events)
        for actuator in self._actuators:
            actuator.close()

    def note(self, arrivals: Sequence[Arrival]) -> None:
        """Keep the resourceVersions of `arrivals`, and renew the Lease. Raises StaleEpoch and NameTaken."""
        self._lead.check()
        self._versions.note(arrivals)
        if self._lead.holds():
            self._name_lease.keep(self._cluster.state.config)

    def turn(self, commit: Callable[[Sequence[Payload]], None]) -> float | Obstacle:
        """Make the decisions that are due, and give each actuator a turn.

        Returns the seconds until the next decision is due, or the Obstacle that keeps this replica from
        acting.
        """
        if obstacle := self._lead.obstacle() or self._name_lease.obstacle():
            return obstacle
        cluster = self._cluster
        with cluster.lock:
            configured = self._configuring.due()
        if configured:
            commit(configured)
        with cluster.lock:
            stuck = self._stuck_pods.due(cluster.state, cluster.clock.now())
        if stuck:
            commit(stuck)
        with cluster.lock:
            position_before = cluster.position
            self._decider.decide_due()
        # The lease may have expired during any step, so it is checked again before each actuator.
        for index, actuator in enumerate(self._actuators):
            if obstacle := self._lead.obstacle():
                return obstacle
            with cluster.lock:
                events, is_first = self._unseen_events.get(index, []), index not in self._unseen_events
                now = cluster.clock.now()
                facts = actuator.turn(
                    TurnContext(cluster, now, events, is_first, self._versions.of, self._requests)
                )
                self._unseen_events[index] = []
            if facts:
                commit(facts)
        if cluster.position != position_before:  # the new events may cause more work
            return 0
        due, now = self._decider.next_decision(), cluster.clock.now()
        return math.inf if due is None else max(due - now, _SOONEST_US) / SECOND

    def _on_events(self, _: State, events: Sequence[Event]) -> None:
        for unseen in self._unseen_events.values():
            unseen += events
        for event in events:
            if isinstance(event.payload, BindingCompleted | BindingFailed):
                self._figures.doubts_bindings = isinstance(event.payload, BindingFailed)
