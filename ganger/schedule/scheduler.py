"""A replica of the scheduler: a standby until it is the leader. Its loop as the leader is a `Term`."""

import logging
import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from threading import Event as Flag
from typing import Final

from msgspec.structs import replace

from ganger.domain.errors import GangerError
from ganger.domain.kube.profile import DEFAULT_PROFILE
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import (
    BindingCompleted,
    BindingFailed,
    Event,
    Keep,
    Payload,
    PodStuck,
    SchedulerConfigured,
)
from ganger.domain.state.gpu.stuck_pods import new_stuck_events
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_kind import JobKind
from ganger.record.arrivals import Arrival
from ganger.record.clock_check import ClockCheck
from ganger.record.handover import LOOK_S, SchedulerRole
from ganger.record.obstacles import STARTING, Obstacle, obstacle_of
from ganger.record.progress import RecorderProgress
from ganger.record.recorder import OUTAGES, Recorder
from ganger.record.starting_over import has_gone_back
from ganger.record.writer import Reconciler, check_same_record
from ganger.schedule.actuator import Actuator, TurnContext
from ganger.schedule.binder import Binder
from ganger.schedule.claims.claim_actuator import ClaimActuator
from ganger.schedule.evictor import Evictor
from ganger.schedule.figures import SchedulerFigures
from ganger.schedule.leading import Candidate, Lead
from ganger.schedule.name_lease import NameLease, lease_probe
from ganger.schedule.probes import MAY_BIND, MAY_READ, Probe, binding_probe, check_rights
from ganger.schedule.reconcile import Reconciling, ResourceVersions
from ganger.schedule.requests import RequestPool, Requests
from ganger.schedule.status_reporter import Because, StatusReporter
from ganger.schedule.watchdog import TRY_EVERY_S, Watchdog
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError
from ganger.sources.api_server.identity import uid_of_cluster
from ganger.store.errors import ClockWrong, StaleEpoch, StoreWentBack
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import SERVER_LIMITS, Decider
from ganger.worker.peers import new_process_name

# A replica puts its own configuration into the log once, and never over a change made since it started.
#
# So replicas with different configuration files do not keep overwriting each other.


class Configuring:
    """Applies `wanted` for a process that starts now. With None, the log's configuration stays."""

    def __init__(self, cluster: Cluster, wanted: SchedulerConfigured | None) -> None:
        self._cluster = cluster
        self._wanted = wanted
        self._at_start = cluster.state.config
        self._has_changed = False
        cluster.listen(self._on_events)

    def due(self) -> list[SchedulerConfigured]:
        """What a leader must commit before it decides."""
        wanted, found = self._wanted, self._cluster.state.config
        if wanted is None or _effect(wanted) == _effect(found):
            self._wanted = None
        elif self._has_changed or found != self._at_start:  # pruning can hide a change's event
            log.warning(
                "the configuration has changed since this replica started, so it keeps that of the log, "
                "with the policy %s; restart it to apply its own",
                found.policy,
            )
            self._wanted = None
        return [] if self._wanted is None else [self._wanted]

    def _on_events(self, _: State, events: Sequence[Event]) -> None:
        if self._wanted is not None and any(isinstance(each.payload, SchedulerConfigured) for each in events):
            self._has_changed = True


def _effect(config: SchedulerConfigured) -> object:
    """Equal for configurations that decide alike. In a real cluster, only `--name` chooses the Pods."""
    profiles = {name: config.profile_of(name) for name in config.scheduler_names}
    own = {name: profile for name, profile in profiles.items() if profile != DEFAULT_PROFILE}
    return replace(config, scheduler_names=(), profiles=()), own


log = logging.getLogger("ganger.recorder")


class Replica:
    """Schedules the cluster of `client` while this replica is the leader, and is a standby otherwise.

    Raises a GangerError if an RBAC permission is missing, or if the log records another cluster. `config` is
    applied when the replica first leads, unless the configuration in the log has changed by then. `because`
    gives the cause for the Events of an unschedulable gang. `steady` is a monotonic clock in seconds.
    """

    def __init__(
        self,
        cluster: Cluster,
        client: ApiClient,
        role: SchedulerRole,
        *,
        keep: Keep = "scheduling",
        declarations: Sequence[JobKind] | None = None,
        config: SchedulerConfigured | None = None,
        because: Because | None = None,
        steady: Callable[[], float] = time.monotonic,
    ) -> None:
        if cluster.position:
            check_same_record(cluster, uid_of_cluster(client), keep)
        check_rights(client)
        self._clock_check = ClockCheck(cluster, client.server_time)
        self.progress = RecorderProgress()
        self.figures = SchedulerFigures(cluster)
        self._reporter = StatusReporter(self.figures, because)
        self._declarations = declarations
        self._config = config and config.for_scheduler(role.name)
        self._configuring = Configuring(cluster, self._config)
        cluster.is_recording = True
        self._cluster = cluster
        self._client = client
        self._role = role
        self._keep: Keep = keep
        self._steady = steady
        self._name = new_process_name()
        self._candidate = Candidate(cluster.log.store, cluster.log.stream, self._name, steady)
        self._watchdog = Watchdog(self.progress, self._probes)
        self.figures.obstacle = self._watchdog.obstacle
        self._stopped = Flag()
        self._recorder: Recorder | None = None

    def run(self) -> None:
        """Lead or wait until `stop`. Raises as `Recorder.run`, and NameTaken."""
        with self._watchdog.watching(self._client.access):
            while (lead := self._wait_for_lead()) is not None:
                try:
                    self._serve_term(lead)
                except StaleEpoch as error:
                    log.warning("%s", error)
                except StoreWentBack:
                    continue  # it was logged when it was found
                except ClockWrong as error:
                    self.progress.obstacle = obstacle_of(error)
                except ClusterError as error:  # a term begins with requests to the API server
                    self.progress.obstacle = Obstacle("cluster", str(error))
                    self._stopped.wait(TRY_EVERY_S)

    def stop(self) -> None:
        """Make `run` release the lease and return. Any thread may call this."""
        self._stopped.set()
        if (recorder := self._recorder) is not None:
            recorder.stop()

    def _wait_for_lead(self) -> Lead | None:
        """Wait for the lease; None after `stop`. The State follows the log, so that a takeover is quick."""
        self._watchdog.lead = None
        while not self._stopped.is_set():
            try:
                self._follow_log()
                self._clock_check.require()
                if (lead := self._candidate.lead(is_fit=self._watchdog.is_fit())) is not None:
                    return lead
                self.progress.obstacle = None
            except OUTAGES as error:
                self.progress.obstacle = obstacle_of(error)
            except StoreWentBack as error:
                has_gone_back(self._cluster, error)
                self.progress.obstacle = obstacle_of(error)
            with self.progress.changing() as figures:
                figures.stand_by()
            self._stopped.wait(LOOK_S)
        return None

    def _follow_log(self) -> None:
        """Fold new events. If the store went back, start over like a new process, and configure again."""
        cluster = self._cluster
        if cluster.log.seen.loss is not None:
            cluster.start_over()
            self._configuring = Configuring(cluster, self._config)
        if cluster.refresh():
            cluster.lost_head = None  # another replica leads, and its watches continue this log

    @contextmanager
    def _draining_if_store_goes_back(self, requests: RequestPool) -> Iterator[None]:
        """If the store went back, wait for the requests in flight: the next list must show their effect."""
        try:
            yield
        except GangerError as error:
            if not has_gone_back(self._cluster, error):
                raise
            self.progress.obstacle = STARTING
            while not requests.settle(LOOK_S) and not self._stopped.is_set():
                pass
            raise StoreWentBack(self._cluster.log.seen.loss) from error

    def _serve_term(self, lead: Lead) -> None:
        """Record and schedule as the leader, until `stop` or an error. The store's lease is released last."""
        self.progress.obstacle, self._watchdog.lead = STARTING, lead
        lead.is_useless = lambda: not self._watchdog.is_fit()
        with ExitStack() as stack:
            stack.enter_context(lead)
            client = stack.enter_context(closing(self._client.another()))  # the recorder aborts this client
            requests = stack.enter_context(
                closing(RequestPool(client.access, leads=lead.holds, wake=self._wake))
            )
            name = NameLease(self._role.name, lead, requests, self._steady)
            stack.callback(name.release)
            stack.enter_context(self._draining_if_store_goes_back(requests))
            term = Term(
                self._cluster, self._role, lead, requests, name, self._reporter, configuring=self._configuring
            )
            stack.callback(term.close)
            self.figures.leads = lead.holds
            with self.progress.changing() as figures:
                figures.stands_by = False
            self._recorder = Recorder(
                self._cluster,
                client,
                keep=self._keep,
                declarations=self._declarations,
                hook=term,
                progress=self.progress,
                clock_check=self._clock_check,
            )
            if not self._stopped.is_set():
                log.warning("this replica leads")
                self._recorder.run()

    def _probes(self) -> list[Probe]:
        """The probes for the watchdog's next round. A standby also probes reading and the name's Lease."""
        found = self._watchdog.obstacle()
        if self._watchdog.lead is None or (found and found.reason == "name" and not found.is_usual):
            return [MAY_BIND, *MAY_READ, lease_probe(self._role.name, self._name)]
        return [MAY_BIND, binding_probe(self.figures)] if self.figures.doubts_bindings else [MAY_BIND]

    def _wake(self) -> None:
        if (recorder := self._recorder) is not None:
            recorder.wake()


# One term of a leader: in each turn of the recorder's loop, it makes decisions and runs the actuators.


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
        self._decider = Decider(cluster, epoch=self.epoch, limits=SERVER_LIMITS, timed=reporter.figures.timed)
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
        due, now = self._decider.next_decision_time(), cluster.clock.now()
        return math.inf if due is None else max(due - now, _SOONEST_US) / SECOND

    def _on_events(self, _: State, events: Sequence[Event]) -> None:
        for unseen in self._unseen_events.values():
            unseen += events
        for event in events:
            if isinstance(event.payload, BindingCompleted | BindingFailed):
                self._figures.doubts_bindings = isinstance(event.payload, BindingFailed)


# Keeps the last moment of a terminating Pod from counting as stuck.
#
# A kubelet removes a Pod that has stopped by a second delete, with a grace period of 0. The watch can show
# that grace period just before the removal. A Pod that has used much of its first grace period then looks
# overdue.


REMOVED_WITHIN_US: Final = SECOND


class StuckPods:
    def __init__(self) -> None:
        self._since_us: dict[str, int] = {}
        """By uid: since when a Pod has looked stuck."""

    def due(self, state: State, now: int) -> list[PodStuck]:
        """`new_stuck_events`, but a Pod without a grace period gets a moment for its removal."""
        stuck = new_stuck_events(state, now)
        self._since_us = {each.uid: self._since_us.get(each.uid, now) for each in stuck}
        return [each for each in stuck if not self._may_be_removed(state, each, now)]

    def _may_be_removed(self, state: State, stuck: PodStuck, now: int) -> bool:
        deletion = state.pods[stuck.pod].deletion
        has_no_grace = deletion is not None and deletion.grace == 0
        return has_no_grace and not stuck.unreachable and now < self._since_us[stuck.uid] + REMOVED_WITHIN_US
