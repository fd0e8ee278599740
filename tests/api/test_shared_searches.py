"""A server finishes `changes`: a search goes on between the requests that share it."""

from concurrent.futures import ThreadPoolExecutor
from html import unescape
from re import search as find

import msgspec
import pytest

from ganger.api import shared_searches
from ganger.api.concurrency_limits import ConcurrencyLimit
from ganger.api.search_turns import LimitedThrottle
from ganger.changes import listing
from ganger.changes.items import Changes
from ganger.changes.listing import list_changes
from ganger.cli.source.client import Client
from ganger.domain.errors import Expired
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.testing.manifests import node, pod
from ganger.worker.cycle_worker import Worker
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1
from support.running.held_searches import HeldSearches
from support.running.tokens import bearer, require_tokens
from support.stores.restoring import backed_up

CHANGES = f"{GANGER_V1}/changes"


def change(api, *manifests):
    api.served.requests.cluster.apply(manifests)
    Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + 600 * SECOND)


@pytest.fixture
def held(api, monkeypatch):
    """A node has lost the GPU that two Pods need, and another node got a harmless label."""
    api.clusters.searches.now_us = api.clock.now
    change(api, node("n1", gpu=8), node("n2"))
    change(api, node("n1", gpu=7))
    change(api, node("n2", labels={"owner": "ops"}))
    change(api, pod("whole", gpu=8, namespace="lab"), pod("zzpod", gpu=8, namespace="zzteam"))
    return HeldSearches(monkeypatch)


def ask(api, query="", user=None, deadline=0):
    return api.get(f"{CHANGES}?deadline={deadline}&{query}", **(bearer(user) if user else {}))


def start(api, held, query="", user=None):
    """Return the partial answer of a search that has found all its victims."""
    ask(api, query, user)
    held.wait_until_held()
    return ask(api, query, user)


def hurt(answer):
    return [job["job"] for each in answer["operations"] for job in each["hurt"]]


def wait(api, seconds):
    api.clock.advance_to(api.clock.now() + seconds * SECOND)


def add_event(api):
    api.served.requests.cluster.apply(
        [node("n2", labels={"owner": f"team-{api.served.log.head().position}"})]
    )


def while_request_waits(api, monkeypatch, act):
    waiting = api.clusters.searches.wait

    async def act_and_wait(search, seconds):
        act()
        await waiting(search, seconds)

    monkeypatch.setattr(api.clusters.searches, "wait", act_and_wait)


def test_deadline_gives_a_partial_answer_and_asking_again_the_whole(api, held):
    partial = start(api, held, "since=12h")
    assert hurt(partial) == ["Pod/lab/whole", "Pod/zzteam/zzpod"]
    assert partial["isCutShort"]
    assert partial["unexamined"]
    assert partial["untestedOperations"] == partial["otherOperations"] > 0
    assert partial["progress"] == {
        "step": "last things",
        "done": 1,
        "total": 2,
        "asked": api.served.log.head().position,
    }

    wait(api, 30)
    held.finish()
    whole = ask(api, "since=12h")
    assert len(held.threads) == 1
    assert (whole["until"], hurt(whole)) == (partial["until"], hurt(partial))
    assert (whole["isCutShort"], whole["unexamined"], whole["progress"]) == (False, [], None)


def test_answer_is_that_of_the_command_and_is_reused_only_for_the_same_moment(api, held):
    held.holds = False
    first = ask(api, deadline=50)
    assert ask(api) == first
    assert len(held.threads) == 1
    assert msgspec.convert(first, Changes) == list_changes(api.served.cluster)
    wait(api, 1)
    assert ask(api, deadline=50)["until"]["time"] > first["until"]["time"]
    add_event(api)
    held.holds = True
    assert ask(api)["isCutShort"]


@pytest.mark.slow
def test_answer_that_is_older_than_its_question_says_so_or_is_searched_again(api, held):
    first = start(api, held)["progress"]["asked"]
    add_event(api)
    second = ask(api)["progress"]["asked"]
    held.finish()

    (sentence,) = ask(api)["unexamined"]
    assert "came after this search had begun" in sentence
    for position in (first, second):
        answer = ask(api, f"asked={position}", deadline=50)
        assert (answer["until"]["position"], answer["unexamined"]) == (position, [])
    assert len(held.threads) == 2


def test_reader_gets_the_older_whole_answer_while_the_next_search_runs(api, held):
    start(api, held)
    add_event(api)
    asked = ask(api)["progress"]["asked"]
    held.finish()
    held.holds = True
    answer = ask(api, f"asked={asked}")
    assert (answer["isCutShort"], len(answer["unexamined"]), answer["progress"]["asked"]) == (False, 1, asked)


def test_request_that_joins_an_older_search_waits_for_a_search_of_its_own_moment(
    api, held, tmp_path, monkeypatch
):
    require_tokens(api, tmp_path, ada={"namespaces": ["*"]}, bob={"namespaces": ["*"]})
    start(api, held, user="ada")
    add_event(api)
    while_request_waits(api, monkeypatch, held.finish)
    answer = ask(api, user="bob", deadline=50)
    assert (answer["until"]["position"], answer["unexamined"]) == (api.served.log.head().position, [])


@pytest.mark.slow
def test_waiting_requests_share_one_search_and_hold_no_slot(api, held):
    start(api, held)
    api.app.state.slots.questions = ConcurrencyLimit(made=1, waiting=100)
    with ThreadPoolExecutor(4) as threads:
        waiting = [threads.submit(api.client.get, url) for url in (CHANGES, "/ui/changes") * 2]
        api.get(f"{GANGER_V1}/namespaces/lab/pods/whole/why?deadline=0")
        held.holds = False
        assert hurt(ask(api, "position=3", deadline=50)), "a quick search gets its turn"
        assert not any(each.done() for each in waiting)
        held.finish()
    assert all("lab/whole" in each.result().text for each in waiting)
    assert len(held.threads) == 2


def test_search_ends_a_minute_after_its_last_request(api, held):
    start(api, held)
    wait(api, 59)
    assert ask(api)["progress"]["step"] == "last things"
    wait(api, 59)
    assert ask(api)["progress"]["step"] == "last things"
    wait(api, 60)
    held.wait_until_ended()
    held.holds = False
    assert not ask(api, deadline=50)["isCutShort"]


@pytest.mark.slow
def test_only_an_abandoned_search_makes_room(api, held, monkeypatch):
    monkeypatch.setattr(shared_searches, "MAX_OF_ONE_READER", 1)
    start(api, held)
    assert api.refused("GET", f"{CHANGES}?all=true")[0] == 429
    wait(api, 10)
    start(api, held, "all=true")
    held.threads[0].join(60)
    assert [each.is_alive() for each in held.threads] == [False, True]

    held.finish()
    for query in ("since=1h", "all=true&asked=0"):
        ask(api, query, deadline=50)
    assert len(held.threads) == 4, "only one answer was kept"


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("error", "code"), [(Expired("pruned"), 410), (KeyError("zzpod"), 500)])
def test_error_of_a_search_reaches_its_reader_once(api, held, error, code):
    start(api, held)
    held.error = error
    held.finish()
    refusal = api.refused("GET", CHANGES)
    assert refusal[0] == code
    assert "zzpod" not in refusal[2]
    held.error = None
    assert hurt(ask(api, deadline=50))


@pytest.mark.parametrize(("query", "code"), [("since=x", 400), ("position=999", 404), ("until=999", 410)])
def test_wrong_question_is_refused(api, held, query, code):
    held.holds = False
    assert api.refused("GET", f"{CHANGES}?{query}")[0] == code


def test_shutdown_ends_the_search_and_its_waiting_request(api, held, monkeypatch):
    start(api, held)
    while_request_waits(api, monkeypatch, api.clusters.searches.stop)
    assert api.refused("GET", CHANGES)[::2] == (503, "the server is shutting down: try again")
    held.wait_until_ended()


def test_restore_of_the_store_ends_the_search_of_the_lost_events(api, held, sqlite_path):
    position = api.served.log.head().position
    with backed_up(str(sqlite_path)) as restore:
        add_event(api)
        asked = start(api, held)["progress"]["asked"]
        restore()
    api.served.cluster.refresh()
    held.holds = False
    assert ask(api, f"asked={asked}", deadline=50)["until"]["position"] == position
    held.wait_until_ended()


def test_period_that_damage_ends_early_is_not_searched_again_and_again(api, held, monkeypatch):
    cluster = api.served.cluster
    query = f"until={cluster.log.head().position}"
    monkeypatch.setattr(cluster, "last_readable_state", lambda position: cluster.state_at(position - 1))
    asked = start(api, held, query)["progress"]["asked"]
    add_event(api)
    held.finish()
    assert ask(api, f"{query}&asked={asked}", deadline=50)["unexamined"] == []
    assert len(held.threads) == 1


def test_prune_during_a_search_is_named(api, held):
    start(api, held)
    prune(api.served.cluster, api.served.log.head().position - 1)
    held.finish()
    assert "were pruned" in " ".join(ask(api)["unexamined"])


@pytest.mark.slow
def test_tenant_joins_only_its_own_search_and_only_with_the_same_rights(api, held, tmp_path):
    users = {"root": ["*"], "ada": ["lab", "zzteam"], "bob": ["lab", "zzteam"]}
    require_tokens(api, tmp_path, **{user: {"namespaces": names} for user, names in users.items()})
    for user in users:
        assert len(hurt(start(api, held, user=user))) == 2
    require_tokens(api, tmp_path, ada={"namespaces": ["lab"]})
    partial = start(api, held, user="ada")
    held.finish()
    assert len(held.threads) == 4
    for answer in (partial, ask(api, "asked=0", user="ada")):
        assert hurt(answer) == ["Pod/lab/whole"]
        assert "zz" not in str(answer)


def test_search_gives_way_but_never_while_it_has_the_lock_of_the_cluster(api, held, monkeypatch):
    lock = api.served.cluster.lock
    had_lock = set()

    def look_with_lock(period, operations, search, past):
        with lock:
            search.is_late()
        return ()

    monkeypatch.setattr(listing, "_find_victims", look_with_lock)
    monkeypatch.setattr(
        LimitedThrottle, "sleep_if_others_busy", lambda _: had_lock.add(lock.is_held_by_this_thread)
    )
    ask(api, deadline=50)
    assert had_lock == {False}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("path", ["/ui/changes?since=2 hours ago", "/ui/changes/3"])
def test_page_shows_the_progress_and_then_the_answer_with_its_time(api, held, path):
    api.clusters.searches.page_patience_s = 0
    api.client.get(path)
    held.wait_until_held()
    html = api.client.get(path).text
    assert "it has examined 1 of 2 last things" in Page(html).text
    assert "lab/whole" in html
    assert "no harm found" not in html.lower()
    link = unescape(find(r'<noscript><meta http-equiv="refresh" content="1; url=([^"]+)"', html)[1])

    wait(api, 30)
    add_event(api)
    held.finish()
    html = api.client.get(link).text
    assert "refresh" not in html
    assert "This answer is as of" in html
    assert len(held.threads) == 1


def test_page_and_route_share_a_search_and_each_gets_its_own_hints(api, held, monkeypatch):
    find_victims = listing._find_victims

    def find_and_leave_a_wait_untested(period, operations, search, past):
        search.ended_waits["lab/whole"] = None
        return find_victims(period, operations, search, past)

    monkeypatch.setattr(listing, "_find_victims", find_and_leave_a_wait_untested)
    start(api, held)
    held.finish()
    assert "To test that, set --until to a time" in ask(api, deadline=30)["notes"][0]
    assert "To test that, set “until” to a time" in Page(api.client.get("/ui/changes").text).text
    assert len(held.threads) == 1


@pytest.mark.slow
def test_browser_follows_the_search_in_place(api, held, chromium):
    def serve(route):
        if "asked=" in route.request.url:
            held.finish()
        reply = api.client.get(route.request.url)
        route.fulfill(
            status=reply.status_code, content_type=reply.headers["content-type"], body=reply.content
        )

    api.clusters.searches.page_patience_s = 0
    start(api, held)
    with chromium.new_context() as context:
        context.route("**/*", serve)
        page = context.new_page()
        page.goto("http://localhost/ui/changes")
        page.get_by_role("slider").wait_for()
        assert page.url.endswith("/ui/changes")
        assert "no harm found" in page.inner_text("#operations")
        assert page.locator("#search").count() == 0


class ClientOf(Client):
    """A client whose requests go to a function."""

    def __init__(self, reply):
        super().__init__("http://localhost", "default")
        self.reply = reply
        self.sent = []

    def request(self, method, path, kind, query):
        self.sent.append({name: value for name, value in query.items() if value is not None})
        return self.reply(self.sent[-1])


def test_client_asks_again_until_the_answer_is_whole(api, held):
    def on_progress(progress):
        steps.append(progress.step)
        add_event(api)
        held.finish()

    steps = []
    client = ClientOf(
        lambda query: msgspec.json.decode(api.client.get(CHANGES, params=query).content, type=Changes)
    )
    start(api, held)
    assert client.changes({}, 0, on_progress).is_cut_short
    answer = client.changes({}, 100, on_progress)
    assert (steps, answer.progress, answer.unexamined) == (["last things"], None, ())
