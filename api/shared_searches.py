"""The searches of `changes`, which go on between requests.

A search runs in a thread of its own, and requests only look at it. Requests with equal parameters and rights
share a search. It ends a minute after the last look.

A search is about the log up to the position at which it began. A question needs the log up to the position
at which it was first asked. So a finished search answers a question only if it has reached that position;
otherwise a new search begins. By that rule alone, a client that does not repeat its position would never get
a whole answer from a busy cluster. So a reader who got a partial answer from a search is *owed* the whole
answer, which then says that it is behind the log.

A search is no resource with POST and 202, since a read-only server would need a new right for that. Tenants
share no search, since rights in Kubernetes cannot be listed and compared.
"""

import asyncio
import logging
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from ganger.api.access import UserAccess
from ganger.api.errors import ServiceUnavailable, TooManyRequests, internal_error
from ganger.api.search_turns import LimitedThrottle, Place, Turns
from ganger.changes.listing import ChangesSearch, Draft
from ganger.domain.errors import GangerError
from ganger.domain.kube.times import SECOND
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import steady_us

IDLE_US: Final = 60 * SECOND
"""A search ends so long after the last look at it, and its result waits so long for its readers."""
ABANDONED_US: Final = 10 * SECOND
"""After this time without a look, a search must make room for a new search."""

MAX_RUNNING: Final = 12
MAX_FINISHED: Final = 32
MAX_OF_ONE_READER: Final = 5
"""The limit for a reader's running searches, and also for its finished searches."""

log = logging.getLogger("ganger.server")


class Step(NamedTuple):
    """A search has examined `done` of `total` things, which `name` names in the plural."""

    name: str = "changes"
    done: int = 0
    total: int = 0


class Question(NamedTuple):
    """What one request asks. Only a `reader` with the same `access` may learn anything from its search."""

    log: LogReader
    parameters: Hashable
    reader: str
    access: UserAccess
    position: int
    """The position that the answer must reach."""
    is_continued: bool
    """Whether an earlier request has first asked the question, and has brought its `position`."""

    def has_parameters_of(self, other: Question) -> bool:
        return self.log is other.log and self.parameters == other.parameters


@dataclass(eq=False)
class SharedSearch:
    """One search. It runs as long as it has its `work`. Then it has an `answer` or an `error`."""

    question: Question
    """The question that has started it."""
    work: ChangesSearch | None
    place: Place
    scope: Hashable
    """Searches of equal questions with an equal scope have the same answer. None matches no new search."""
    position: int
    """It answers the questions up to this position. Damage can end its period earlier."""
    looked_at: int
    finished_at: int = 0
    step: Step = field(default_factory=Step)
    answer: Draft | None = None
    error: GangerError | None = None
    owed_readers: set[str] = field(default_factory=set)
    on_end: set[Callable[[], object]] = field(default_factory=set)

    def is_for(self, question: Question) -> bool:
        """Compare the parameters, and each right that the search has depended on so far. It can block."""
        own = self.question
        return own.has_parameters_of(question) and question.access.may_share_result_of(own.access)


class SharedSearches:
    """All searches of a server. Threads can share it."""

    def __init__(self, now_us: Callable[[], int] = steady_us) -> None:
        self.now_us = now_us
        self.page_patience_s = 3.0
        """How long a page waits for a search before it shows the progress."""
        self._turns = Turns()
        self._lock = threading.RLock()
        self._searches: list[SharedSearch] = []
        """The oldest is first."""
        self._threads: list[threading.Thread] = []
        self._is_stopped = False

    def join(self, question: Question, prepare: Callable[[], ChangesSearch]) -> SharedSearch:
        """Return the search that answers `question`, or that must end before another can begin.

        It can block. Raises TooManyRequests, ServiceUnavailable, and the errors of `prepare`.
        """
        work = None
        while True:
            known = self._all_searches()
            equal = [each for each in known if each.is_for(question)]  # checks rights, so without the lock
            with self._lock:
                if self._searches != known:
                    continue
                if found := self._choose(question, equal):
                    return found
                if work is not None:
                    return self._reuse_or_start(question, work, equal)
            work = prepare()

    def owed_search(self, question: Question) -> SharedSearch | None:
        """Return the newest search whose whole answer the reader has waited for, and has not yet got."""
        for search in reversed(self._all_searches()):
            if (
                search.answer is not None
                and question.reader in search.owed_readers
                and search.is_for(question)
            ):
                return search
        return None

    def note_delivery(self, question: Question) -> None:
        """Note that the reader has got a result. Its next question is a new question."""
        for search in self._all_searches():
            if search.work is None and search.question.has_parameters_of(question):
                search.owed_readers.discard(question.reader)

    async def wait(self, search: SharedSearch, seconds: float) -> None:
        """Wait until `search` has ended, but at most for `seconds`. This needs no thread."""
        search.looked_at = self.now_us()
        ended = asyncio.Event()
        loop = asyncio.get_running_loop()
        with (
            self._calling_at_end(search, lambda: loop.call_soon_threadsafe(ended.set)),
            suppress(TimeoutError),
        ):
            async with asyncio.timeout(seconds):
                await ended.wait()

    def end_searches_of(self, lost: LogReader) -> None:
        """End the searches of a log whose store has lost commits, and drop their answers."""
        for search in self._all_searches():
            if search.question.log is lost:
                self._drop(search, "the store has changed during the search: try again")

    def stop(self) -> None:
        """End all searches, and begin no more. Their requests get ServiceUnavailable."""
        with self._lock:
            self._is_stopped = True
            for search in self._all_searches():
                self._drop(search, "the server is shutting down: try again")

    def close(self) -> None:
        self.stop()
        for thread in self._threads:
            thread.join()

    def _all_searches(self) -> list[SharedSearch]:
        """Return a copy of the list, once the searches that nobody wants have been dropped."""
        with self._lock:
            for search in self._searches.copy():
                self._drop_if_idle(search)
                if search.error is not None and not self._is_recent(search):
                    self._searches.remove(search)  # its traceback holds the memory of the search
            return self._searches.copy()

    def _choose(self, question: Question, equal: list[SharedSearch]) -> SharedSearch | None:
        recent = [each for each in equal if each.work is None and self._is_recent(each)]
        for search in reversed(recent):
            if question.is_continued:
                is_answer = search.position >= question.position
            else:
                is_answer = question.reader in search.owed_readers
            if is_answer:
                return search
        running = next((each for each in equal if each.work is not None), None)
        if running is not None:
            running.looked_at = self.now_us()
        return running

    def _is_recent(self, finished: SharedSearch) -> bool:
        return self.now_us() - finished.finished_at < IDLE_US

    def _reuse_or_start(
        self, question: Question, work: ChangesSearch, equal: list[SharedSearch]
    ) -> SharedSearch:
        if self._is_stopped:
            raise ServiceUnavailable("the server is shutting down: try again")
        period = work.period
        scope = (
            period.since,
            period.until,
            question.log.position_before_start(),
            period.end.cluster.position,
        )
        for search in equal:
            if search.answer is not None and search.scope == scope and search.position >= question.position:
                return search
        self._make_room_for(question.reader)
        position = max(period.until.position, question.position)
        for search in equal:
            # A continued question would take an older answer of the same position, and not the new answer.
            if search.position == position or not self._is_recent(search):
                self._searches.remove(search)
        place = self._turns.enter(question.reader)
        search = SharedSearch(question, work, place, scope, position, self.now_us())
        thread = threading.Thread(target=self._run, args=(search, work), name="changes", daemon=True)
        self._searches.append(search)
        self._threads = [*(each for each in self._threads if each.is_alive()), thread]
        thread.start()
        return search

    def _make_room_for(self, reader: str) -> None:
        running = [each for each in self._searches if each.work is not None]
        own = [each for each in running if each.question.reader == reader]
        if len(own) >= MAX_OF_ONE_READER:
            rivals = own
        elif len(running) >= MAX_RUNNING:
            rivals = running
        else:
            return
        idlest = min(rivals, key=lambda each: each.looked_at)
        if self.now_us() - idlest.looked_at < ABANDONED_US:
            raise TooManyRequests("the server is busy with other searches for changes: try again later")
        self._drop(idlest, "the search was stopped in favor of another search: try again")

    def _run(self, search: SharedSearch, work: ChangesSearch) -> None:
        throttle = LimitedThrottle()
        cluster_lock = work.period.end.cluster.lock

        def is_unwanted() -> bool:
            if not cluster_lock.is_held_by_this_thread:
                throttle.sleep_if_others_busy()
            self._drop_if_idle(search)
            return search.work is None

        def on_progress(name: str, done: int, total: int) -> None:
            search.step = Step(name, done, total)
            self._turns.pass_turn_if_due(search.place)
            self._turns.wait_for_turn(search.place)

        self._turns.wait_for_turn(search.place)
        try:
            self._finish(search, answer=work.run(is_unwanted, on_progress))
        except GangerError as error:
            self._finish(search, error=error)
        except Exception as error:
            log.exception("the search for changes has failed")
            self._finish(search, error=internal_error(error))

    def _drop_if_idle(self, search: SharedSearch) -> None:
        if search.work is not None and self.now_us() - search.looked_at >= IDLE_US:
            self._drop(search, "the search was stopped, because no request came for a minute: try again")

    def _drop(self, search: SharedSearch, reason: str) -> None:
        """Forget a search. If it runs, it ends, and its requests get the `reason`."""
        with self._lock:
            if search in self._searches:
                self._searches.remove(search)
            self._finish(search, error=ServiceUnavailable(reason))

    def _finish(
        self, search: SharedSearch, *, answer: Draft | None = None, error: GangerError | None = None
    ) -> None:
        """Keep the first result. A search that was dropped still returns an answer, which is cut short."""
        with self._lock:
            if search.work is None:
                return
            if search.work.has_skipped_damage:
                search.scope = None  # a repair changes the answer, but no position
            search.answer = answer
            search.error = error
            search.finished_at = self.now_us()
            search.work = None  # last, since a request that finds no work reads the result without the lock
            self._turns.leave(search.place)
            self._forget_oldest_results(search.question.reader)
            for wake in search.on_end:
                wake()

    def _forget_oldest_results(self, reader: str) -> None:
        finished = sorted(
            (each for each in self._searches if each.work is None), key=lambda each: each.finished_at
        )
        own = [each for each in finished if each.question.reader == reader]
        if len(own) > MAX_OF_ONE_READER:
            self._searches.remove(own[0])
        elif len(finished) > MAX_FINISHED:
            self._searches.remove(finished[0])

    @contextmanager
    def _calling_at_end(self, search: SharedSearch, wake: Callable[[], object]) -> Iterator[None]:
        with self._lock:
            search.on_end.add(wake)
            if search.work is None:
                wake()
        try:
            yield
        finally:
            with self._lock:
                search.on_end.remove(wake)
