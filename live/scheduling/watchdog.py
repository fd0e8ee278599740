"""Knows whether a replica can bind, or as a standby could, and says so when that changes.

Most obstacles are those at which the loop has stopped. The loop cannot see two kinds by itself: that it
hangs, and what the API server would refuse while nothing is asked of it. So a thread watches the loop, and
makes trials: requests which change nothing. A replica whose trials fail does not take or keep the lease.
"""

import logging
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import closing, contextmanager
from threading import Event, Thread
from typing import Final

from ganger.live.api_server.kubeconfig import Access
from ganger.live.recording.obstacles import Obstacle, Reason
from ganger.live.recording.progress import RecorderProgress
from ganger.live.scheduling.leading import Lead
from ganger.live.scheduling.requests import RequestPool, Requests, ServerAnswer
from ganger.live.scheduling.trials import Trial

LOOK_S: Final = 0.25
TRY_EVERY_S: Final = 5
HUNG_S: Final = 30
FAULT_TOLD_S: Final = 1
USUAL_TOLD_S: Final = 30
"""How long an obstacle lasts before the output names it, if it is a fault, and if it is usual."""

log = logging.getLogger("ganger.recorder")


class Watchdog:
    """Watches the loop that has `progress`. `trials` gives those that are due in a round."""

    def __init__(self, progress: RecorderProgress, trials: Callable[[], list[Trial]]) -> None:
        self.lead: Lead | None = None
        """That of the present term."""
        self._progress = progress
        self._trials = trials
        self._asked: list[tuple[Trial, Future[ServerAnswer]]] = []
        self._due_s = 0.0
        self._refused: Obstacle | None = None
        self._has_failed = False
        """Whether the last round ended at a trial that is certain."""
        self._first_seen_s: dict[tuple[Reason, bool], float] = {}
        self._told: set[Reason] = set()

    def obstacle(self) -> Obstacle | None:
        """Why the replica binds nothing, or as a standby could not. For any thread; it never waits."""
        if (idle_s := self._progress.idle_s()) > HUNG_S:
            return Obstacle("hung", f"the loop has been in one step for {idle_s:.0f}s")
        of_lead = None if (lead := self.lead) is None else lead.obstacle()
        found = [each for each in (self._progress.obstacle, of_lead, self._refused) if each is not None]
        return min(found, key=lambda each: each.is_usual, default=None)

    def is_fit(self) -> bool:
        """Whether this replica should have the lease, as far as it can tell without one. For any thread.

        The store shows its faults in the heartbeat itself. Another holder of the name stops every replica.
        """
        found = self._progress.obstacle
        is_blind = found is not None and found.reason == "cluster"
        return not (self._has_failed or is_blind or self._progress.idle_s() > HUNG_S)

    @contextmanager
    def watching(self, access: Access) -> Iterator[None]:
        """The thread runs in the context, and makes its trials with `access`."""
        ended = Event()
        with closing(RequestPool(access, leads=lambda: True, wake=lambda: None, connections=1)) as requests:

            def watch() -> None:
                while not ended.wait(LOOK_S):
                    self._try(requests, time.monotonic())
                    self.tell(time.monotonic())

            thread = Thread(target=watch, name="watchdog", daemon=True)
            thread.start()
            try:
                yield
            finally:
                ended.set()
                thread.join()

    def tell(self, now_s: float) -> None:
        """Name each reason once while nothing can be bound, and then the end of that time."""
        obstacle = self.obstacle()
        task = "take over" if self.lead is None else "bind"
        if obstacle is None:
            if self._told:
                log.warning("this replica can %s again", task)
            self._first_seen_s, self._told = {}, set()
            return
        since_s = self._first_seen_s.setdefault((obstacle.reason, obstacle.is_usual), now_s)
        patience_s = USUAL_TOLD_S if obstacle.is_usual else FAULT_TOLD_S
        if obstacle.reason not in self._told and now_s - since_s >= patience_s:
            self._told.add(obstacle.reason)
            log.warning("this replica cannot %s (%s): %s", task, obstacle.reason, obstacle.message)

    def _try(self, requests: Requests, now_s: float) -> None:
        if not self._asked and now_s >= self._due_s:
            self._asked = [(trial, requests.send(trial.request)) for trial in self._trials()]
            self._due_s = now_s + TRY_EVERY_S
        # A round ends at its first obstacle: a silent server would take its time for each request.
        while self._asked and self._asked[0][1].done():
            trial, answer = self._asked.pop(0)
            if (found := trial.obstacle(answer.result())) or not self._asked:
                for _, later in self._asked:
                    later.cancel()
                self._refused, self._asked = found, []
                self._has_failed = found is not None and trial.is_certain
