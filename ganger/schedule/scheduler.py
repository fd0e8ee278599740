"""A replica of the scheduler: it waits as a standby until it is the leader, and then schedules."""

import logging
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from threading import Event as Flag

from ganger.domain.errors import GangerError
from ganger.domain.log.events import Keep, SchedulerConfigured
from ganger.record.clock_check import ClockCheck
from ganger.record.handover import LOOK_S, SchedulerRole
from ganger.record.obstacles import STARTING, Obstacle, obstacle_of
from ganger.record.progress import RecorderProgress
from ganger.record.recorder import OUTAGES, Recorder
from ganger.record.starting_over import has_gone_back
from ganger.record.writer import check_same_record
from ganger.schedule.configuring import Configuring
from ganger.schedule.figures import SchedulerFigures
from ganger.schedule.leading import Candidate, Lead
from ganger.schedule.name_lease import NameLease, lease_probe
from ganger.schedule.probes import MAY_BIND, MAY_READ, Probe, binding_probe
from ganger.schedule.requests import RequestPool
from ganger.schedule.rights import check_rights
from ganger.schedule.status_reporter import Because, StatusReporter
from ganger.schedule.term import Term
from ganger.schedule.watchdog import TRY_EVERY_S, Watchdog
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError
from ganger.sources.api_server.identity import uid_of_cluster
from ganger.store.errors import ClockWrong, StaleEpoch, StoreWentBack
from ganger.worker.cluster import Cluster
from ganger.worker.peers import own_name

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
        self._config = config and config.for_scheduler(role.name)
        self._configuring = Configuring(cluster, self._config)
        cluster.is_recording = True
        self._cluster = cluster
        self._client = client
        self._role = role
        self._keep: Keep = keep
        self._steady = steady
        self._name = own_name()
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
