"""Follows one kind: a list, then one watch after the other, each from the last version that was seen.

A dead connection and a quiet kind look the same, and bookmarks are not promised. So each watch asks to be
ended before `MAX_SILENCE_S`, which also limits the small requests between two watches. Some proxies drop that
wish. Behind them, a watch waits for the client's whole read timeout.

A server accepts a watch with the version of another or a restored cluster, and then sends nothing. So the
cluster's uid is compared before each watch. The version is compared too, unless the last watch was healthy.

A watch does not report when it has caught up, which a scheduler must know. So its first watches are short. It
has caught up at the version that the cluster had before them, or when the server ends one after a silence.
A server sends what it has at once, and the end shows that nothing is still on the way.
"""

import math
import random
from collections.abc import Callable, Iterator
from contextlib import closing
from http import HTTPStatus
from typing import Final

from ganger.domain.errors import GangerError
from ganger.domain.events import GapCause
from ganger.domain.kube.times import SECOND
from ganger.interpreting.observing.observer import Observation
from ganger.record.arrivals import (
    Arrival,
    Changed,
    ListBegan,
    ListEnded,
    ListPart,
    Scope,
    WatchBegan,
    WatchBroke,
)
from ganger.sources.api_server.client import MAX_SILENCE_S, ApiClient
from ganger.sources.api_server.errors import (
    ClusterError,
    CredentialsFailed,
    RequestRefused,
    StreamStalled,
    Unreachable,
)
from ganger.sources.api_server.identity import fetch_cluster_uid
from ganger.sources.api_server.lists import PAGE_SIZE, Collection, Page, fetch_page
from ganger.sources.api_server.watches import (
    WATCH_TIMEOUTS_S,
    WatchEvent,
    fetch_resource_version,
    parse_resource_version,
    watch,
    watch_list,
)
from ganger.sources.http_client.bursts import PAUSE_S

CATCH_UP_TIMEOUT_S: Final = 1
CATCH_UP_READ_TIMEOUT_S: Final = 5
"""Not every proxy passes the timeout on, or the end of a watch."""
SILENCE_US: Final = SECOND // 2
MIN_BACKOFF_S: Final = 0.02
MAX_BACKOFF_S: Final = 15.0


class ClusterReplaced(GangerError):
    """An error raised when another cluster answers at the address of the recorded one."""


class Reflector:
    """Lists and watches one resource, passing each change to `put`. Given a `version`, it skips the list.

    `identity` is the UID of kube-system, or empty if unknown. `now` returns the time in microseconds. With
    `catches_up` set, it signals when it is up to date: by a WatchBegan, or by a new list if a watch fails
    first. `burst_s` is the pause between two reads of a watch.
    """

    def __init__(
        self,
        client: ApiClient,
        collection: Collection,
        put: Callable[[Arrival], None],
        *,
        identity: str,
        now: Callable[[], int],
        version: str = "",
        catches_up: bool = False,
        burst_s: float = PAUSE_S,
    ) -> None:
        self.client = client
        self.collection = collection
        self.version = version
        self._scope = Scope.of(collection)
        self._put = put
        self._identity = identity
        self._now = now
        self._heard_at = now()
        self._is_version_trusted = False
        self._is_behind = catches_up
        self._burst_s = burst_s
        self._has_watch_list = True
        self._do_watches_end = True
        self._has_page_failed = False
        self._pause_s = 0.0

    def run_one_list_or_watch(self) -> float:
        """List or watch once, and return the backoff in seconds. Raises ClusterReplaced."""
        began = self._now()
        self._pause_s = min(max(2 * self._pause_s, MIN_BACKOFF_S), MAX_BACKOFF_S)
        try:
            self._require_same_cluster()
            if not self.version:
                self._list()
                return 0  # the backoff stays: a server that refuses each watch is not listed in a loop
            self._watch()
        except ClusterError as error:
            self.client.close()
            self._is_version_trusted = False
            was_catching_up, broke = self._is_behind and self.version, self._classify_watch_error(error)
            if was_catching_up:  # a kind with a problem is not waited for, so the list is tried first
                self.version, broke = "", broke._replace(problem="")
            self._put(broke)
        if self._now() - began > MAX_BACKOFF_S * SECOND:
            self._pause_s = 0
        return self._pause_s * random.uniform(0.5, 1)

    def _require_same_cluster(self) -> None:
        if not self._identity:
            return
        uid = fetch_cluster_uid(self.client)
        if not uid:
            raise ClusterError(
                f"{self.client.who} does not show the namespace kube-system, which identifies the cluster: "
                "allow `list` on `namespaces`"
            )
        if uid != self._identity:
            raise ClusterReplaced(
                f"{self.client.who} is now another cluster (kube-system has the uid {uid}, "
                f"not {self._identity}): record it under another name, with `--cluster NAME`"
            )

    def _classify_watch_error(self, error: ClusterError) -> WatchBroke:
        cause: GapCause = "unreachable"
        since, problem = self._now(), str(error)
        match error:
            case StreamStalled():
                cause, since = "silent", self._heard_at
            case CredentialsFailed():
                cause = "unauthorized"
            case RequestRefused(code=HTTPStatus.FORBIDDEN):
                cause, problem = "forbidden", describe_missing_rbac_rule(self.collection)
            case RequestRefused(code=HTTPStatus.NOT_FOUND) if self.collection.kind.group:
                cause = "notServed"  # for the core API, only a proxy answers so
            case RequestRefused(code=HTTPStatus.GONE):
                cause, self.version = "expired", ""
            case RequestRefused(code=HTTPStatus.OK):
                self.version = ""  # the next watch would have the same line that cannot be read
            case _:
                pass
        return WatchBroke(self._scope, since, cause, problem)

    # Watches

    def _watch(self) -> None:
        reached = parse_resource_version(self.version)
        is_sure = self._is_version_trusted and not self._is_behind
        current = "" if is_sure else fetch_resource_version(self.client, self.collection, MAX_SILENCE_S)
        newest = parse_resource_version(current)
        if 0 < newest < reached:  # the cluster's etcd was restored from a backup
            self.version = ""
            self._put(WatchBroke(self._scope, self._now(), "restored"))
            return
        self._report_if_caught_up(0 < newest == reached)
        if self._is_behind:
            events = self._start_watch(CATCH_UP_TIMEOUT_S, CATCH_UP_READ_TIMEOUT_S)
        else:
            patience_s = MAX_SILENCE_S if self._do_watches_end else math.inf
            timeout_s = random.choice(WATCH_TIMEOUTS_S)
            events = self._end_if_only_quiet(self._start_watch(timeout_s, patience_s))
        self._heard_at, self._is_version_trusted = self._now(), False
        self._put(WatchBegan(self._scope, self._heard_at, version=self.version))
        idle_since = self._now()
        for event in events:
            self._heard_at = self._now()
            number = parse_resource_version(event.version)
            if 0 < number <= reached:
                continue  # from a server that is behind the one which was asked before
            reached, self.version = number, event.version
            self._is_version_trusted, self._pause_s = True, 0
            self._put(Changed(self._scope, event.version, event.seen, event.size))
            self._report_if_caught_up(0 < newest <= reached)
            if event.seen is not None:
                idle_since = self._now()
        self._report_if_caught_up(self._now() - idle_since >= SILENCE_US)
        self._put(WatchBroke(self._scope, self._now(), "unreachable"))

    def _start_watch(self, timeout_s: int, patience_s: float) -> Iterator[WatchEvent]:
        return watch(self.client, self.collection, self.version, timeout_s, patience_s, self._burst_s)

    def _end_if_only_quiet(self, events: Iterator[WatchEvent]) -> Iterator[WatchEvent]:
        """Yield `events`. Their silence is no error if nothing has changed, and no watch ends on time."""
        try:
            yield from events
        except StreamStalled:
            self._do_watches_end = not self._is_short_watch_silent()
            if self._do_watches_end:
                raise

    def _is_short_watch_silent(self) -> bool:
        """Whether a watch of one second, on a new connection, is accepted but has no change and no end."""
        try:
            with closing(self.client):
                events = self._start_watch(CATCH_UP_TIMEOUT_S, CATCH_UP_READ_TIMEOUT_S)
                next((event for event in events if event.seen is not None), None)
        except ClusterError as error:  # the next watch meets any other error again, and reports it
            return isinstance(error, StreamStalled)
        return False

    def _report_if_caught_up(self, has_caught_up: bool) -> None:
        if self._is_behind and has_caught_up:
            self._is_behind = False
            self._put(WatchBegan(self._scope, self._now(), has_caught_up=True))

    # Lists

    def _list(self) -> None:
        self.version = (self._has_watch_list and self._list_by_watch()) or self._list_by_pages()
        self._heard_at, self._is_version_trusted, self._is_behind = self._now(), True, False
        self._put(ListEnded(self._scope, self.version))

    def _list_by_watch(self) -> str:
        """List by WatchList and return the resourceVersion; empty if the caller must list by pages."""
        self._has_watch_list = False
        try:
            version = self._forward_watch_list_events(watch_list(self.client, self.collection))
        except RequestRefused as error:
            if error.code == HTTPStatus.FORBIDDEN:
                self._has_watch_list = True
                raise
            return ""
        finally:
            self.client.close()
        self._has_watch_list = bool(version)
        return version

    def _forward_watch_list_events(self, events: Iterator[WatchEvent]) -> str:
        self._put(ListBegan(self._scope))
        part: list[Observation] = []
        size = 0
        for event in events:
            if event.ends_list:
                self._put(ListPart(self._scope, part, size))
                return event.version
            if event.seen is None or event.seen.change != "ADDED":
                break  # an ordinary watch: something on the way has dropped sendInitialEvents
            part.append(event.seen)
            size += event.size
            if len(part) == PAGE_SIZE:
                self._put(ListPart(self._scope, part, size))
                part, size = [], 0
        return ""

    def _list_by_pages(self) -> str:
        kind, page = self.collection.kind, self._fetch_page()
        if not page.version:
            raise ClusterError(f"{self.client.who} lists {kind.resource} without a resourceVersion")
        self._put(ListBegan(self._scope))
        while True:
            seen = [
                Observation("ADDED", kind.group, kind.name, each, version=kind.version)
                for each in page.objects
            ]
            self._put(ListPart(self._scope, seen, sum(map(len, page.objects))))
            if not page.rest:
                self._has_page_failed = False
                return page.version
            page = self._fetch_page(page.rest)

    def _fetch_page(self, rest: str = "") -> Page:
        """A silent page may be lost or slow. So the first list gives up early, and the next ones wait."""
        patience_s = math.inf if self._has_page_failed else MAX_SILENCE_S
        try:
            return fetch_page(self.client, self.collection, rest, patience_s)
        except Unreachable:
            self._has_page_failed = True
            raise


def describe_missing_rbac_rule(collection: Collection) -> str:
    kind, namespace = collection
    role = "a ClusterRole" if namespace is None else f"a Role of namespace {namespace}"
    return f'missing in {role}: `list` and `watch` on `{kind.plural}` in API group "{kind.group}"'
