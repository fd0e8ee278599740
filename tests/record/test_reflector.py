"""A reflector against what a real API server has answered."""

import json
import time
from collections.abc import Iterator
from contextlib import closing
from itertools import count
from pathlib import Path
from threading import Timer

import pytest

from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.record.arrivals import Arrival, Changed, ListEnded, ListPart, WatchBegan, WatchBroke
from ganger.record.reflector import MAX_BACKOFF_S, SILENCE_US, ClusterReplaced, Reflector
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.lists import PAGE_SIZE, Collection
from ganger.sources.api_server.opening import resolve_cluster_access
from support.api_servers.scripted_api_server import (
    Reply,
    Request,
    ScriptedApiServer,
    Silence,
    http_reply,
    recorded,
    recorded_body,
    write_kubeconfig,
)

PODS = "/api/v1/pods"
PAGES = ("list/pages-1", "list/pages-2", "list/pages-3")
AT_999 = http_reply({"metadata": {"resourceVersion": "999"}})
ENDLESS_WATCH = Reply(recorded("watch/version-too-large").content.removesuffix(b"0\r\n\r\n"))


def kube_system(uid: str) -> Reply:
    return http_reply({"items": [{"metadata": {"uid": uid}}]})


def lines_of(name: str) -> list[bytes]:
    """The whole lines of a recorded watch."""
    return recorded_body(name).split(b"\n")[:-1]


def version_in(line: bytes) -> str:
    return str(json.loads(line)["object"]["metadata"]["resourceVersion"])


class ReflectorHarness:
    """A reflector for Pods, and what it has passed on."""

    def __init__(
        self,
        server: ScriptedApiServer,
        folder: Path,
        patience_s: float = 30,
        *,
        catches_up: bool = False,
        tick_us: int = 1,
    ) -> None:
        self.server = server.answer("/api/v1/namespaces", kube_system("ours"))
        self.arrivals: list[Arrival] = []
        self.pauses: list[float] = []
        access = resolve_cluster_access(None, write_kubeconfig(folder, server.url))
        client = ApiClient(access, pause=self.pauses.append, patience_s=patience_s)
        self.reflector = Reflector(
            client,
            Collection(POD),
            self.arrivals.append,
            identity="ours",
            now=count(step=tick_us).__next__,
            catches_up=catches_up,
        )
        self.close = client.close

    def step(self, *replies: Reply | str, version: str | None = None) -> float:
        self.server.answer(PODS, *replies)
        if version is not None:
            self.reflector.version = version
        return self.reflector.run_one_list_or_watch()

    def parts(self) -> list[int]:
        return [len(each.seen) for each in self.arrivals if isinstance(each, ListPart)]

    def versions(self) -> list[str]:
        return [each.version for each in self.arrivals if isinstance(each, Changed)]

    def broke(self) -> WatchBroke:
        last = self.arrivals[-1]
        assert isinstance(last, WatchBroke)
        return last


@pytest.fixture
def following(server: ScriptedApiServer, tmp_path: Path) -> Iterator[ReflectorHarness]:
    with closing(ReflectorHarness(server, tmp_path)) as following:
        yield following


@pytest.mark.parametrize("name", ["watch/watch-list", "watch/watch-list-empty"])
def test_a_watch_list_ends_at_its_bookmark(following: ReflectorHarness, name: str) -> None:
    end = next(number for number, line in enumerate(lines_of(name)) if b"initial-events-end" in line)

    following.step(name)
    following.step("watch/server-shuts-down")

    query = following.server.asked(PODS)[1].query
    assert following.parts() == [end]
    assert query["resourceVersion"] == version_in(lines_of(name)[end])
    assert query.keys() == {"allowWatchBookmarks", "resourceVersion", "timeoutSeconds", "watch"}


@pytest.mark.parametrize(
    ("versions", "tick_us", "expected"),
    [
        pytest.param([7, 1000], 1, True, id="a change after the newest version"),
        pytest.param([7], SILENCE_US, True, id="an end after a silence"),
        pytest.param([7], 1, False, id="an end that may have cut changes off"),
    ],
)
def test_watch_counts_as_caught_up_only_after_newest_version_or_silence(
    server: ScriptedApiServer, tmp_path: Path, versions: list[int], tick_us: int, expected: bool
) -> None:
    added = lines_of("watch/watch-list")[0]
    lines = [added.replace(f'"{version_in(added)}"'.encode(), b'"%d"' % each) + b"\n" for each in versions]
    with closing(ReflectorHarness(server, tmp_path, catches_up=True, tick_us=tick_us)) as following:
        following.step(AT_999, http_reply(b"".join(lines)), version="5")

    told = [each for each in following.arrivals if isinstance(each, Changed | WatchBegan)]
    assert following.versions() == list(map(str, versions))
    assert (isinstance(told[-1], WatchBegan) and told[-1].has_caught_up) == expected


def test_failed_catch_up_watch_forces_a_relist_and_reports_no_problem(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    with closing(ReflectorHarness(server, tmp_path, catches_up=True)) as following:
        following.step(AT_999, http_reply({}, "500 Internal Server Error"), version="5")

    assert (following.reflector.version, following.broke().problem) == ("", "")


def test_large_watch_list_is_delivered_in_page_sized_parts(following: ReflectorHarness) -> None:
    added = lines_of("watch/watch-list")[0] + b"\n"

    following.step(http_reply(added * (PAGE_SIZE + 1) + recorded_body("watch/watch-list-empty")))

    assert following.parts() == [PAGE_SIZE, 1]


@pytest.mark.parametrize(
    "name",
    ["watch-list-gate-off-422", "watch-list-misused-422", "watch-list-version-too-large", "no-version"],
)
def test_reflector_falls_back_to_paged_list_if_watch_list_fails(
    following: ReflectorHarness, name: str
) -> None:
    following.step(f"watch/{name}", *PAGES)

    assert following.parts() == [2, 2, 1]
    assert isinstance(following.arrivals[-1], ListEnded)


@pytest.mark.parametrize("name", ["list/pages-expired-410", "list/cut", "refused/etcd-silent-list"])
def test_interrupted_paged_list_is_restarted_from_the_first_page(
    following: ReflectorHarness, name: str
) -> None:
    following.step("watch/watch-list-gate-off-422", PAGES[0], name)
    following.step(*PAGES)

    assert [type(each).__name__ for each in following.arrivals] == (
        "ListBegan ListPart WatchBroke ListBegan ListPart ListPart ListPart ListEnded".split()
    )


@pytest.mark.parametrize(
    "name",
    ["bookmarks-each-minute", "cut-in-a-line", "server-killed", "server-shuts-down", "version-1-replayed"],
)
def test_broken_watch_resumes_from_version_of_last_complete_event(
    following: ReflectorHarness, name: str
) -> None:
    sent = list(dict.fromkeys(map(version_in, lines_of(f"watch/{name}"))))

    following.step(AT_999, f"watch/{name}", version="1")

    assert following.versions() == sent
    assert following.reflector.version == ["1", *sent][-1]
    assert following.broke().cause == "unreachable"


def test_watch_events_older_than_the_known_version_are_dropped(following: ReflectorHarness) -> None:
    sent = list(dict.fromkeys(map(version_in, lines_of("watch/version-1-replayed"))))

    following.step(AT_999, "watch/version-1-replayed", version=sent[1])

    assert following.versions() == sent[2:]


@pytest.mark.parametrize(
    ("reply", "cause", "version"),
    [
        ("watch/version-too-old-410", "expired", ""),
        ("watch/version-1-410", "expired", ""),
        ("refused/one-kind-403-watch", "forbidden", "7"),
        ("refused/unauthorized-401", "unauthorized", "7"),
        ("refused/kind-not-created-404", "unreachable", "7"),
        pytest.param(http_reply(b"<html>\n"), "unreachable", "", id="not JSON"),
    ],
)
def test_watch_error_is_mapped_to_gap_cause_and_resume_version(
    following: ReflectorHarness, reply: Reply | str, cause: str, version: str
) -> None:
    following.step(AT_999, reply, version="7")

    assert (following.broke().cause, following.reflector.version) == (cause, version)


@pytest.mark.parametrize("name", ["just-started-403", "too-many-requests-429-watch", "kind-just-created-429"])
def test_transient_403_or_429_is_retried_after_one_pause(following: ReflectorHarness, name: str) -> None:
    following.step(f"refused/{name}", "watch/watch-list")

    assert len(following.pauses) == 1
    assert isinstance(following.arrivals[-1], ListEnded)


@pytest.mark.slow
@pytest.mark.parametrize(
    "on_a_new_connection",
    ["watch/version-too-large", "watch/watch-list", Silence()],
    ids=["a watch ends", "changes were missed", "no answer"],
)
def test_silent_watch_is_reported_as_broken_since_its_last_activity(
    server: ScriptedApiServer, tmp_path: Path, on_a_new_connection
) -> None:
    with closing(ReflectorHarness(server, tmp_path, patience_s=0.3)) as following:
        following.step(AT_999, ENDLESS_WATCH, on_a_new_connection, version="7")

    assert isinstance(began := following.arrivals[0], WatchBegan)
    assert (following.broke().cause, following.broke().since) == ("silent", began.at)


@pytest.mark.slow
def test_quiet_kind_behind_a_proxy_that_drops_the_timeout_has_no_gap(following, monkeypatch) -> None:
    def bookmark_after_a_while() -> None:
        line = b'{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"8"}}}\n'
        following.server.send_to_newest_connection(b"%x\r\n%b\r\n0\r\n\r\n" % (len(line), line))

    monkeypatch.setattr("ganger.record.reflector.MAX_SILENCE_S", 0.3)
    monkeypatch.setattr("ganger.record.reflector.CATCH_UP_READ_TIMEOUT_S", 0.3)
    following.step(AT_999, ENDLESS_WATCH, version="7")
    Timer(1, bookmark_after_a_while).start()
    following.step(AT_999, ENDLESS_WATCH)

    assert following.versions() == ["8"]
    breaks = [(each.cause, each.problem) for each in following.arrivals if isinstance(each, WatchBroke)]
    assert breaks == [("unreachable", "")] * 2, "as between any two watches"


@pytest.mark.slow
def test_silent_list_is_given_up_early_but_a_slow_one_succeeds_next(following, monkeypatch) -> None:
    def slowly(_: Request) -> Reply:
        time.sleep(0.6)
        return AT_999

    monkeypatch.setattr("ganger.record.reflector.MAX_SILENCE_S", 0.3)
    following.step(http_reply({}, "422 Unprocessable Entity"), slowly)
    assert following.broke().problem
    following.step(slowly)
    assert isinstance(following.arrivals[-1], ListEnded)


def test_server_version_below_the_known_one_is_detected_as_restore(following: ReflectorHarness) -> None:
    following.step(AT_999, "watch/version-too-large", version="999")
    following.step(http_reply({"metadata": {"resourceVersion": "998"}}))

    assert (following.broke().cause, following.reflector.version) == ("restored", "")


def test_pods_are_not_read_if_cluster_uid_differs_or_cannot_be_checked(following: ReflectorHarness) -> None:
    following.server.answer("/api/v1/namespaces", "refused/one-kind-403", kube_system("theirs"))

    following.step("watch/watch-list")
    with pytest.raises(ClusterReplaced, match="uid theirs, not ours"):
        following.step("watch/watch-list")

    assert following.server.asked(PODS) == []


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("name", ["refused/one-kind-403-watch", "watch/server-shuts-down"])
def test_reconnect_backoff_grows_and_resets_after_a_successful_watch(
    following: ReflectorHarness, name: str
) -> None:
    pauses = [following.step(AT_999, name, version="1") for _ in range(14)]

    assert pauses[0] < 0.1
    assert MAX_BACKOFF_S / 2 <= pauses[-1] <= MAX_BACKOFF_S
    assert following.step(AT_999, "watch/version-1-replayed") == 0


def test_404_for_a_kind_is_reported_as_not_served(following: ReflectorHarness) -> None:
    following.reflector.collection = groups = Collection(POD_GROUP)
    following.server.answer(groups.path, "refused/kind-not-created-404")
    following.reflector.run_one_list_or_watch()

    assert following.broke().cause == "notServed"
