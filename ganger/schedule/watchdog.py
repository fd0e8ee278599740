"""Knows whether the leader can bind Pods, or a standby could take over, and logs when that changes.

The loop reports most obstacles itself. It cannot see that it hangs, or that the API server would refuse a
request which it is not sending. So a thread watches the loop and sends probes: requests that change
nothing. A replica whose probes fail does not take or renew the lease.
"""

import logging
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import closing, contextmanager
from threading import Event, Thread
from typing import Final

from ganger.record.obstacles import Obstacle, ObstacleReason
from ganger.record.progress import RecorderProgress
from ganger.schedule.api_requests import RequestPool, RequestSender, ServerAnswer
from ganger.schedule.leading import Leadership
from ganger.schedule.probes import Probe
from ganger.sources.api_server.link import ServerLink

POLL_INTERVAL_S: Final = 0.25
TRY_EVERY_S: Final = 5
HUNG_TIMEOUT_S: Final = 30
FAULT_TOLD_S: Final = 1
USUAL_TOLD_S: Final = 30
"""The delays before an obstacle is logged: a fault, and an obstacle that is usual during a start."""

log = logging.getLogger("ganger.recorder")


class Watchdog:
    """Checks that the scheduler's loop is not hung, and that the API server accepts its probes."""

    def __init__(self, progress: RecorderProgress, probes: Callable[[], list[Probe]]) -> None:
        self.lead: Leadership | None = None
        """The leadership of the current term; None for a standby."""
        self._progress = progress
        self._probes = probes
        self._asked: list[tuple[Probe, Future[ServerAnswer]]] = []
        self._due_s = 0.0
        self._refused: Obstacle | None = None
        self._has_failed = False
        """Whether the last round ended at a failed probe that `is_certain`."""
        self._first_seen_s: dict[tuple[ObstacleReason, bool], float] = {}
        self._logged_reasons: set[ObstacleReason] = set()

    def current_obstacle(self) -> Obstacle | None:
        """Return why the leader cannot bind, or a standby could not take over. Any thread; never blocks."""
        if (idle_s := self._progress.idle_s()) > HUNG_TIMEOUT_S:
            return Obstacle("hung", f"the loop has been in one step for {idle_s:.0f}s")
        of_lead = None if (lead := self.lead) is None else lead.lease_obstacle()
        found = [each for each in (self._progress.obstacle, of_lead, self._refused) if each is not None]
        return min(found, key=lambda each: each.is_usual, default=None)

    def is_fit_to_lead(self) -> bool:
        """Whether this replica is healthy enough to lead: no failed probe, cluster error or hung loop.

        Thread-safe. Store faults are left to the heartbeat. A conflict over the scheduler name is ignored,
        since it affects all replicas alike.
        """
        found = self._progress.obstacle
        is_blind = found is not None and found.reason == "cluster"
        return not (self._has_failed or is_blind or self._progress.idle_s() > HUNG_TIMEOUT_S)

    @contextmanager
    def run_in_background(self, link: ServerLink) -> Iterator[None]:
        ended = Event()
        with closing(RequestPool(link, leads=lambda: True, wake=lambda: None, connections=1)) as requests:

            def watch() -> None:
                while not ended.wait(POLL_INTERVAL_S):
                    self._run_probes(requests, time.monotonic())
                    self.log_obstacle(time.monotonic())

            thread = Thread(target=watch, name="watchdog", daemon=True)
            thread.start()
            try:
                yield
            finally:
                ended.set()
                thread.join()

    def log_obstacle(self, now_s: float) -> None:
        """Log once each reason why this replica cannot bind or take over, and log its recovery."""
        obstacle = self.current_obstacle()
        task = "take over" if self.lead is None else "bind"
        if obstacle is None:
            if self._logged_reasons:
                log.warning("this replica can %s again", task)
            self._first_seen_s, self._logged_reasons = {}, set()
            return
        since_s = self._first_seen_s.setdefault((obstacle.reason, obstacle.is_usual), now_s)
        delay_s = USUAL_TOLD_S if obstacle.is_usual else FAULT_TOLD_S
        if obstacle.reason not in self._logged_reasons and now_s - since_s >= delay_s:
            self._logged_reasons.add(obstacle.reason)
            log.warning("this replica cannot %s (%s): %s", task, obstacle.reason, obstacle.message)

    def _run_probes(self, requests: RequestSender, now_s: float) -> None:
        if not self._asked and now_s >= self._due_s:
            self._asked = [(probe, requests.send(probe.request)) for probe in self._probes()]
            self._due_s = now_s + TRY_EVERY_S
        # A round ends at its first obstacle: a silent server would take its time for each request.
        while self._asked and self._asked[0][1].done():
            probe, answer = self._asked.pop(0)
            if (found := probe.obstacle(answer.result())) or not self._asked:
                for _, later in self._asked:
                    later.cancel()
                self._refused, self._asked = found, []
                self._has_failed = found is not None and probe.is_certain
