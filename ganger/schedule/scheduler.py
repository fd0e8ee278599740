"""A replica of the scheduler: a standby until it is the leader. Its loop as the leader is a `LeaderTerm`."""

import logging
import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from threading import Event as Flag
from typing import Final

from msgspec.structs import replace

from ganger.domain.default_configuration import default_policy_config
from ganger.domain.errors import GangerError
from ganger.domain.events import (
    BindingCompleted,
    BindingFailed,
    Event,
    Keep,
    Payload,
    PodStuck,
    SchedulerConfigured,
)
from ganger.domain.kube.policy import GPU
from ganger.domain.kube.profile import DEFAULT_PROFILE
from ganger.domain.kube.times import SECOND
from ganger.domain.state.gpu.idle_nominations import expired_nomination_events
from ganger.domain.state.gpu.stuck_pods import new_stuck_events
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.record.arrivals import Arrival
from ganger.record.clock_check import ClockCheck
from ganger.record.handover import LEASE_POLL_S, SchedulerRole
from ganger.record.obstacles import STARTING, Obstacle, obstacle_from_error
from ganger.record.progress import RecorderProgress
from ganger.record.recorder import OUTAGES, Recorder
from ganger.record.restarting_recorder import has_store_lost_events
from ganger.record.writer import Reconciler, check_log_matches_recorder
from ganger.schedule.actuator import Actuator, TurnContext
from ganger.schedule.api_requests import RequestPool, RequestSender
from ganger.schedule.binder import Binder
from ganger.schedule.claims.claim_actuator import ClaimActuator
from ganger.schedule.evictor import Evictor
from ganger.schedule.leading import LeaderCandidate, Leadership
from ganger.schedule.name_lease import NameLease, build_lease_dry_run_probe
from ganger.schedule.probes import (
    BIND_RIGHT_PROBE,
    CONNECTION_PROBE,
    READ_RIGHT_PROBES,
    Probe,
    build_binding_dry_run_probe,
    check_rbac_permissions,
)
from ganger.schedule.reconcile import BatchReconciler, ResourceVersions
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.schedule.status_reporter import CauseFinder, StatusReporter
from ganger.schedule.watchdog import TRY_EVERY_S, Watchdog
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError
from ganger.sources.api_server.identity import fetch_cluster_uid
from ganger.store.errors import ClockWrong, StaleEpoch, StoreWentBack
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import SERVER_LIMITS, Decider
from ganger.worker.peers import new_process_name

NEW_LOG_POLICY: Final = GPU

# A replica puts its own configuration into the log once, and never over a change made since it started.
#
# So replicas with different configuration files do not overwrite each other again and again.


class ConfigApplier:
    """Puts a replica's configuration into the log once. Given None, the log's configuration stays."""

    def __init__(self, cluster: Cluster, wanted: SchedulerConfigured | None) -> None:
        self._cluster = cluster
        self._wanted = wanted
        self._at_start = cluster.state.config
        self._has_changed = False
        cluster.listen(self._note_config_change)

    def config_of_new_log(self, scheduler: str) -> list[SchedulerConfigured]:
        """Return the default configuration, unless the replica has its own.

        It belongs in the log's first batch: after a crash, a log without it would pass for an older log.
        """
        is_default = self._wanted is None
        return [default_policy_config(NEW_LOG_POLICY).for_scheduler(scheduler)] if is_default else []

    def config_to_commit(self) -> list[SchedulerConfigured]:
        """Return the configuration that a leader must commit before it decides, if any."""
        wanted, logged = self._wanted, self._cluster.state.config
        if wanted is None or _config_comparison_key(wanted) == _config_comparison_key(logged):
            self._wanted = None
        elif self._has_changed or logged != self._at_start:  # pruning can hide a change's event
            log.warning(
                "the configuration has changed since this replica started, so the replica uses the "
                "configuration in the log, with the policy %s. Restart it to apply its own",
                logged.policy,
            )
            self._wanted = None
        return [] if self._wanted is None else [self._wanted]

    def _note_config_change(self, _: State, events: Sequence[Event]) -> None:
        if self._wanted is not None and any(isinstance(each.payload, SchedulerConfigured) for each in events):
            self._has_changed = True


def _config_comparison_key(config: SchedulerConfigured) -> object:
    """Return a key that is equal for configurations that schedule alike, ignoring the scheduler names."""
    profiles = {name: config.profile_of(name) for name in config.scheduler_names}
    own = {name: profile for name, profile in profiles.items() if profile != DEFAULT_PROFILE}
    return replace(config, scheduler_names=(), profiles=()), own


log = logging.getLogger("ganger.recorder")


class Replica:
    """Schedules the cluster of `client` while this replica is the leader, and is a standby otherwise.

    Raises a GangerError if an RBAC permission is missing, or if the log records another cluster. `config` is
    applied when the replica first leads, unless the configuration in the log has changed by then. The
    callback `because` finds why a gang is unschedulable, for its Events. `steady` is a monotonic clock in
    seconds.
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
        because: CauseFinder | None = None,
        steady: Callable[[], float] = time.monotonic,
    ) -> None:
        if cluster.position:
            check_log_matches_recorder(cluster, fetch_cluster_uid(client), keep)
        check_rbac_permissions(client)
        self._clock_check = ClockCheck(cluster, client.server_time)
        self.progress = RecorderProgress()
        self.figures = SchedulerMetrics(cluster)
        self._reporter = StatusReporter(self.figures, because)
        self._declarations = declarations
        self._config = config and config.for_scheduler(role.name)
        self._configuring = ConfigApplier(cluster, self._config)
        cluster.is_recording = True
        self._cluster = cluster
        self._client = client
        self._role = role
        self._keep: Keep = keep
        self._steady = steady
        self._name = new_process_name()
        self._candidate = LeaderCandidate(cluster.log.store, cluster.log.stream, self._name, steady)
        self._watchdog = Watchdog(self.progress, self._next_watchdog_probes)
        self.figures.obstacle = self._watchdog.current_obstacle
        self._stopped = Flag()
        self._recorder: Recorder | None = None

    def run(self) -> None:
        """Run as leader or standby until stopped. Raises NameTaken, and the errors of `Recorder.run`."""
        with self._watchdog.run_in_background(self._client.link):
            while (lead := self._wait_for_leadership()) is not None:
                try:
                    self._run_as_leader(lead)
                except StaleEpoch as error:
                    log.warning("%s", error)
                except StoreWentBack:
                    continue  # it was logged when it was found
                except ClockWrong as error:
                    self.progress.obstacle = obstacle_from_error(error)
                except ClusterError as error:  # a term begins with requests to the API server
                    self.progress.obstacle = Obstacle("cluster", str(error))
                    self._stopped.wait(TRY_EVERY_S)

    def stop(self) -> None:
        """Make `run` release the lease and return. Any thread may call this."""
        self._stopped.set()
        if (recorder := self._recorder) is not None:
            recorder.stop()

    def _wait_for_leadership(self) -> Leadership | None:
        """Wait for the leader lease, reading the log meanwhile for a quick takeover; None if stopped."""
        self._watchdog.lead = None
        while not self._stopped.is_set():
            try:
                self._follow_log()
                self._clock_check.require_correct_clock()
                if (
                    lead := self._candidate.try_acquire_lease(is_fit=self._watchdog.is_fit_to_lead())
                ) is not None:
                    return lead
                self.progress.obstacle = None
            except OUTAGES as error:
                self.progress.obstacle = obstacle_from_error(error)
            except StoreWentBack as error:
                has_store_lost_events(self._cluster, error)
                self.progress.obstacle = obstacle_from_error(error)
            with self.progress.locked_stats() as figures:
                figures.reset_for_standby()
            self._stopped.wait(LEASE_POLL_S)
        return None

    def _follow_log(self) -> None:
        """Apply new log events. If the store was rolled back, first reload the State and configuration."""
        cluster = self._cluster
        if cluster.log.seen.loss is not None:
            cluster.reload_after_store_rollback()
            self._configuring = ConfigApplier(cluster, self._config)
        if cluster.refresh():
            cluster.lost_head = None  # another replica leads, and its watches continue this log

    @contextmanager
    def _drain_requests_on_store_rollback(self, requests: RequestPool) -> Iterator[None]:
        """After a store rollback, wait for API requests in flight, so that the next list includes them."""
        try:
            yield
        except GangerError as error:
            if not has_store_lost_events(self._cluster, error):
                raise
            self.progress.obstacle = STARTING
            while not requests.drain(LEASE_POLL_S) and not self._stopped.is_set():
                pass
            raise StoreWentBack(self._cluster.log.seen.loss) from error

    def _run_as_leader(self, lead: Leadership) -> None:
        """Record and schedule as the leader, until `stop` or an error. The store's lease is released last."""
        self.progress.obstacle, self._watchdog.lead = STARTING, lead
        lead.is_useless = lambda: not self._watchdog.is_fit_to_lead()
        with ExitStack() as stack:
            stack.enter_context(lead)
            client = stack.enter_context(closing(self._client.clone()))  # the recorder aborts this client
            requests = stack.enter_context(
                closing(RequestPool(client.link, leads=lead.is_leading, wake=self._wake_recorder))
            )
            name = NameLease(self._role.name, lead, requests, self._steady)
            stack.callback(name.release)
            stack.enter_context(self._drain_requests_on_store_rollback(requests))
            term = LeaderTerm(
                self._cluster, self._role, lead, requests, name, self._reporter, configuring=self._configuring
            )
            stack.callback(term.close)
            self.figures.leads = lead.is_leading
            with self.progress.locked_stats() as figures:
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

    def _next_watchdog_probes(self) -> list[Probe]:
        """Return the next health probes: of binding, and for a standby also of reading and the Lease."""
        found = self._watchdog.current_obstacle()
        if self._watchdog.lead is None or (found and found.reason == "name" and not found.is_usual):
            return [
                CONNECTION_PROBE,
                BIND_RIGHT_PROBE,
                *READ_RIGHT_PROBES,
                build_lease_dry_run_probe(self._role.name, self._name),
            ]
        trial = [build_binding_dry_run_probe(self.figures)] if self.figures.doubts_bindings else []
        return [CONNECTION_PROBE, BIND_RIGHT_PROBE, *trial]

    def _wake_recorder(self) -> None:
        if (recorder := self._recorder) is not None:
            recorder.wake()


# One term of a leader: in each turn of the recorder's loop, it makes decisions and runs the actuators.


_MIN_DELAY_US: Final = SECOND // 200


def create_actuators(reporter: StatusReporter) -> list[Actuator]:
    """Create the components that carry out decisions (evict, claim, bind, report), in running order."""
    claims = ClaimActuator()
    return [
        # Evictions and bindings come before status and Events.
        Evictor(),
        claims,
        Binder(claims.claim_readiness_of),
        reporter,
    ]


class LeaderTerm:
    """One replica's time as the leader: it makes the decisions, and runs the actuators."""

    def __init__(
        self,
        cluster: Cluster,
        role: SchedulerRole,
        lead: Leadership,
        requests: RequestSender,
        name: NameLease,
        reporter: StatusReporter,
        *,
        configuring: ConfigApplier,
    ) -> None:
        self.role = role
        self.epoch = lead.lease.epoch
        self.reconciler: Reconciler = BatchReconciler
        self.first_events: Sequence[Payload] = configuring.config_of_new_log(role.name)
        self._cluster = cluster
        self._lead = lead
        self._requests = requests
        self._name_lease = name
        self._configuring = configuring
        self._figures = reporter.figures
        self._decider = Decider(
            cluster, epoch=self.epoch, limits=SERVER_LIMITS, timed=reporter.figures.record_attempt_duration
        )
        self._versions = ResourceVersions()
        self._stuck_pods = StuckPods()
        self._actuators = create_actuators(reporter)
        self._unseen_events: dict[int, list[Event]] = {}
        """By index of the actuator: the events since its last turn; no entry before its first turn."""
        cluster.listen(self._buffer_events_for_actuators)

    def close(self) -> None:
        self._cluster.unlisten(self._buffer_events_for_actuators)
        for actuator in self._actuators:
            actuator.close()

    def on_arrivals(self, arrivals: Sequence[Arrival]) -> None:
        """Store watched objects' resourceVersions, and renew the Lease. Raises StaleEpoch or NameTaken."""
        self._lead.raise_if_lost()
        self._versions.update_from_watch(arrivals)
        if self._lead.is_leading():
            self._name_lease.acquire_or_renew(self._cluster.state.config, self.role)

    def reconcile_once(self, commit: Callable[[Sequence[Payload]], None]) -> float | Obstacle:
        """Make the decisions that are due, and give each actuator a turn.

        Returns the seconds until the next decision is due, or the Obstacle that stops this replica from
        acting.
        """
        if obstacle := self._lead.lease_obstacle() or self._name_lease.find_obstacle_to_scheduling():
            return obstacle
        cluster = self._cluster
        with cluster.lock:
            configured = self._configuring.config_to_commit()
        if configured:
            commit(configured)
        with cluster.lock:
            now = cluster.clock.now()
            stuck = self._stuck_pods.newly_stuck_events(cluster.state, now)
            timeouts: list[Payload] = [*stuck, *expired_nomination_events(cluster.state, now)]
        if timeouts:
            commit(timeouts)
        with cluster.lock:
            position_before = cluster.position
            self._decider.schedule_due_entities()
        # The lease may have expired during any step, so it is checked again before each actuator.
        for index, actuator in enumerate(self._actuators):
            if obstacle := self._lead.lease_obstacle():
                return obstacle
            with cluster.lock:
                events, is_first = self._unseen_events.get(index, []), index not in self._unseen_events
                now = cluster.clock.now()
                facts = actuator.reconcile_once(
                    TurnContext(cluster, now, events, is_first, self._versions.version_of, self._requests)
                )
                self._unseen_events[index] = []
            if facts:
                commit(facts)
        if cluster.position != position_before:  # the new events may cause more work
            return 0
        due, now = self._decider.next_decision_time(), cluster.clock.now()
        return math.inf if due is None else max(due - now, _MIN_DELAY_US) / SECOND

    def _buffer_events_for_actuators(self, _: State, events: Sequence[Event]) -> None:
        for unseen in self._unseen_events.values():
            unseen += events
        for event in events:
            if isinstance(event.payload, BindingCompleted | BindingFailed):
                self._figures.doubts_bindings = isinstance(event.payload, BindingFailed)


# Prevents the last moment of a terminating Pod from counting as stuck.
#
# A kubelet removes a Pod that has stopped by a second delete, with a grace period of 0. The watch can show
# that grace period just before the removal. A Pod that has used much of its first grace period then looks
# overdue.


REMOVED_WITHIN_US: Final = SECOND


class StuckPods:
    def __init__(self) -> None:
        self._since_us: dict[str, int] = {}
        """By uid: since when a Pod has looked stuck."""

    def newly_stuck_events(self, state: State, now: int) -> list[PodStuck]:
        """Return events for Pods newly stuck in Terminating. A zero grace period gets a second's delay."""
        stuck = new_stuck_events(state, now)
        self._since_us = {each.uid: self._since_us.get(each.uid, now) for each in stuck}
        return [each for each in stuck if not self._is_about_to_be_removed(state, each, now)]

    def _is_about_to_be_removed(self, state: State, stuck: PodStuck, now: int) -> bool:
        deletion = state.pods[stuck.pod].deletion
        has_no_grace = deletion is not None and deletion.grace == 0
        return has_no_grace and not stuck.unreachable and now < self._since_us[stuck.uid] + REMOVED_WITHIN_US
