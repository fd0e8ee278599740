"""The web page, as a browser without scripts meets it."""

import asyncio
import json
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import product
from pathlib import Path
from unittest.mock import Mock
from urllib.parse import parse_qs, urlsplit

import pytest
from starlette.types import Message

from ganger.api import concurrency_limits
from ganger.api.errors import TooManyRequests
from ganger.api.pages.formatting import format_short_time, sentence_html, shorten_gpu_amounts
from ganger.api.pages.routes import ROWS_PER_PAGE
from ganger.counterfactuals import search_budget
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.times import SECOND
from ganger.interpreting.describing.figures.references import format_subject
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.files.importing import import_log
from ganger.testing.manifests import priority_class
from ganger.why.remedies import job_search
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS, Api
from support.running.observed import recorded
from support.suite.rounds import rounds

LONG_S = 50
HOST = (b"host", b"localhost")
INCIDENTS = REPO / "examples" / "incidents"
NAMES = sorted(path.stem for path in INCIDENTS.glob("*.jsonl"))


def _page(api: Api, path: str, code: int = 200) -> Page:
    reply = api.client.get(path)
    assert reply.status_code == code, (path, reply.text)
    assert all(each.url.path == reply.url.path for each in reply.history), "only a time is made exact"
    assert reply.headers["content-type"] == "text/html; charset=utf-8"
    assert "script-src 'self';" in reply.headers["content-security-policy"]
    assert "default-src 'none'" in reply.headers["content-security-policy"]
    return Page(reply.text)


def _crawl(api: Api, start: str) -> dict[str, Page]:
    """Every page of the same moment that links lead to from `start`, but for other levels and charts."""
    pages: dict[str, Page] = {}
    left = [start]
    while left:
        path = left.pop()
        if path not in pages:
            pages[path] = _page(api, path)
            left += [link for link in pages[path].links if _same_moment(link, start)]
    return pages


def _same_moment(link: str, start: str) -> bool:
    asked, meant = parse_qs(urlsplit(link).query), parse_qs(urlsplit(start).query)
    path = urlsplit(link).path
    is_page = "/ui" in path and not path.endswith((".css", ".csv", ".svg", "/ui/clusters"))
    return (
        is_page
        and "/ui/log/" not in link  # an event has its own moment
        and asked.get("at") == meant.get("at")
        and not asked.keys() & {"level", "from", "resource", "change", "sort", "cause"}
    )


def _import_incident(api: Api, name: str) -> str:
    """Import an incident as a cluster, and return the root path of its pages."""
    with (INCIDENTS / f"{name}.jsonl").open("rb") as log:
        import_log(api.clusters.store, name, log)
    return f"/clusters/{name}/ui"


@pytest.mark.slow(ci_one_in=6)
@pytest.mark.parametrize("name", NAMES)
def test_every_object_of_an_incident_is_reached_by_links(api: Api, name: str) -> None:
    root = _import_incident(api, name)
    pages = _crawl(api, root)
    assert all(link.startswith(f"/clusters/{name}/") for page in pages.values() for link in page.links)
    state = api.clusters.open(name).cluster.state
    for plural, keys in (
        ("podgroups", state.groups),
        ("compositepodgroups", state.composites),
        ("pods", state.pods),
    ):
        for key in keys:
            namespace, _, own = key.partition("/")
            assert f"{root}/namespaces/{namespace}/{plural}/{own}" in pages
    assert {f"{root}/nodes/{key}" for key in state.node_records} <= pages.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "gang", "said"),
    [
        ("too-few-gpus", "research/podgroups/llama-pretrain", "it needs 2 nodes with 8 GPUs free"),
        (
            "full-rack",
            "vision/podgroups/allreduce",
            "it needs 1 more node with 4 GPUs free in rack rack-1",
        ),
        ("part-too-big", "agents/podgroups/ray-head", "PodGroup ray-learner requests 16 GPUs"),
        ("forgotten-gate", "speech/podgroups/finetune", "scheduling gate of Pod finetune-1"),
        ("slow-to-end", "prod/podgroups/chat-serving", "it is waiting for Pod batch/backfill-1 to end"),
    ],
)
def test_gang_page_shows_the_cause_above_the_wait_time(api: Api, name: str, gang: str, said: str) -> None:
    text = _page(api, f"{_import_incident(api, name)}/namespaces/{gang}").text
    assert text.index(said) < text.index("waiting, since")
    assert ("ray-learner the cause" in text) == (name == "part-too-big")


@pytest.mark.slow
def test_links_carry_the_at_parameter_from_page_to_page(api: Api) -> None:
    root = _import_incident(api, "part-too-big")
    pages = _crawl(api, f"{root}?at=12")
    assert len(pages) > 10
    assert all("position 12," in page.text for page in pages.values())


@pytest.mark.slow(ci_one_in=4)
@pytest.mark.parametrize("at", ["", "?at=12", "?at=-1s"])
def test_links_and_forms_of_a_page_stay_within_its_cluster(api: Api, at: str) -> None:
    root = _import_incident(api, "part-too-big")
    start = api.client.get(f"{root}{at}").url.raw_path.decode()
    pages = {each.partition("?")[0]: page for each, page in _crawl(api, start).items()}
    pages["an error"] = _page(api, f"{root}/services{at}", 404)
    for path, page in pages.items():
        assert page.forms
        assert [
            to for to in page.links + page.forms if not to.startswith(f"{root}/".removesuffix("ui/"))
        ] == []
        present = [urlsplit(to).path for to in page.links if "at" not in parse_qs(urlsplit(to).query)]
        assert not at or path == "an error" or path in present, "the same page, now"


@pytest.fixture
def rejected(api: Api) -> Api:
    """A gang of two, tried and refused since there is room for one only."""
    api.post(NODES, node("n1", cpu="1"))
    api.post(GROUPS, group("g", min_count=2))
    api.post(PODS, pod("a", cpu="1", group="g"), pod("b", cpu="1", group="g"))
    api.settle()
    api.clock.advance_to(api.clock.now() + 10_000_000)
    return api


GANG = "/namespaces/default/podgroups/g"


def test_gang_page_contains_the_why_answer_and_the_history(rejected: Api) -> None:
    told = rejected.get(f"{GANGER_V1}{GANG}/why?deadline={LONG_S}")
    page = _page(rejected, f"/ui{GANG}")
    assert told["wouldHelp"]
    (shape,) = told["shapes"]
    said = [
        told["verdict"],
        f"Cannot start: {' '.join(told['cause']['clauses'])}",
        told["summary"],
        told["note"],
        told["proofBy"],
        shape["message"],
        *(f"{each['count']} {each['reason']} {each['filter']}" for each in shape["nodes"]),
        *(each["change"] for each in told["wouldHelp"]),
        "created: gang, minCount 2",
        "Pod a created and 1 more at this time",
    ]
    for text in said:
        assert " ".join(text.split()) in page.text


LEFT_OUT = frozenset(
    {
        *("apiVersion", "uid", "namespace", "name", "kind"),  # said by the title
        *("lane", "phase", "hold", "wokenBy", "time", "nextTry"),  # said by the note, or in another form
        *("outlook", "shortage"),  # the headline, as one word for scripts
        *("action", "field"),  # of a change, whose summary says them
        *("outcome", "proof", "plugin", "preemptionMayHelp", "subjects", "from", "to", "evicts"),
        *("pods", "resource", "domain", "topologyKey", "objects"),  # of a cause, whose text says them
    }
)
"""Fields that the page says in other words, or that others say."""


def _texts_to_show(told: object) -> Iterator[str]:
    """The texts of an explanation that its page has to show."""
    if isinstance(told, str):
        yield told
    elif isinstance(told, list):
        for each in told:
            yield from _texts_to_show(each)
    elif isinstance(told, dict) and not told.get("isNewJob"):  # the cause names a new job, not the changes
        for name, each in told.items():
            if name == "remains" and told["thenWaits"]:
                continue  # the page says "then it waits"
            if name == "cause" and "ranSeconds" in told:
                continue  # the code of a stop, whose text says it
            if name == "commands" and told["kind"] == "delete" and told["loses"]:
                continue  # only the first remedy has a command that deletes running work
            if name == "headline":
                each = each.partition(": ")[2]  # the title has the name and the state
            is_in_parts = name == "text" and told.keys() >= {"summary", "clauses"}
            if name not in LEFT_OUT and not is_in_parts and not (name == "message" and "children" in told):
                yield from _texts_to_show(each)


def _missing(told: object, page: Page) -> list[str]:
    """The texts of an explanation that its page shows neither above nor below the history."""
    above, _, history = page.text.partition(" History position time what happened ")
    assert history
    shown = f"{above} {history.partition(' every node JSON ')[2]}".replace("; ", " ")
    return [text for text in dict.fromkeys(_texts_to_show(told)) if not _is_shown(shown, text)]


def _is_shown(shown: str, text: str) -> bool:
    """Whether a page shows `text`, as it is or as people write a subject, a time or an amount.

    Its clauses may have lines of their own.
    """
    forms = [
        text,
        format_subject(text),
        format_short_time(text),
        sentence_html(text).striptags(),
        shorten_gpu_amounts(text),
    ]
    forms += [text.rpartition("/")[2]] if re.fullmatch(r"\w*PodGroup/[^ /]+/[^ /]+", text) else []
    if re.fullmatch(r"\w+/[^ /]+/[^ /]+", text):  # in the namespace of the question: `Pod dear`
        forms.append(Audience("default").render((Ref.parse(text),)))
    forms += [text.replace("Node/", "node ")] if re.fullmatch(r"Node/[^ /]+", text) else []
    with suppress(ValueError):
        forms += [readable_quantity(resource, text) for resource in ("cpu", "memory")]
    return any(" ".join(form.replace("; ", " ").split()) in shown for form in forms)


def _assert_pages_match_why(api: Api, prefix: str, level: int) -> None:
    """Assert that each object's page in the cluster at `prefix` shows every text of `why`."""
    subjects = [each for each in _crawl(api, f"{prefix}/ui") if "/ui/namespaces/" in each]
    assert subjects
    for subject in subjects:
        told = api.get(
            f"{prefix}/ganger/v1{subject.removeprefix(f'{prefix}/ui')}/why?level={level}&deadline={LONG_S}"
        )
        assert _missing(told, _page(api, f"{subject}?level={level}")) == [], subject


@pytest.mark.slow(ci_one_in=28)
@pytest.mark.parametrize(
    ("name", "level"),
    list(product(NAMES, [1, 2, 3])),
)
def test_object_pages_show_every_text_of_the_why_answer_at_each_level(
    api: Api, name: str, level: int
) -> None:
    _import_incident(api, name)
    _assert_pages_match_why(api, f"/clusters/{name}", level)


@pytest.mark.slow
@pytest.mark.parametrize("level", rounds([3], full=[1, 2, 3]))
def test_page_shows_taint_obstacles_and_preemption_candidates(api: Api, level: int) -> None:
    tainted = [{"key": "dedicated", "value": "search", "effect": "NoSchedule"}]
    apply = api.served.requests.cluster.apply
    apply(
        [
            priority_class("high", 100),
            node("n0", cpu="9", taints=tainted),
            *(node(name, cpu="2") for name in "ab"),
        ]
    )
    apply([pod("cheap", cpu="2"), pod("dear", cpu="2")])
    api.settle()
    apply([pod("urgent", cpu="2", priorityClassName="high")])
    apply([group("g", min_count=5), *(pod(f"g-{number}", cpu="3", group="g") for number in range(5))])
    api.settle()
    gang = api.get(f"{GANGER_V1}{GANG}/why?level={level}")
    assert any("dedicated" in each for shape in gang["shapes"] for each in shape["obstacles"])
    urgent = "/namespaces/default/pods/urgent"
    events = [each["event"] for each in api.get(f"{GANGER_V1}{urgent}/history")["items"]]
    refused = next(each["position"] for each in events if each["type"] == "GroupAttempted")
    told = api.get(f"{GANGER_V1}{urgent}/why?level={level}&at={refused}&deadline={LONG_S}")
    assert level == 1 or len(told["preemption"]["candidates"]) == 2
    assert _missing(told, _page(api, f"/ui{urgent}?level={level}&at={refused}")) == []
    _assert_pages_match_why(api, "", level)


def test_page_of_a_succeeded_gang_reports_no_missing_pods(rejected: Api) -> None:
    rejected.post(NODES, node("n2", cpu="1"))
    rejected.settle()
    for name in "ab":
        body = rejected.get(f"{PODS}/{name}") | {"status": {"phase": "Succeeded"}}
        assert rejected.client.put(f"{PODS}/{name}/status", json=body).status_code == 200
    page = _page(rejected, f"/ui{GANG}")
    assert "2 Pods succeeded" in page.text
    assert "Missing" not in page.text


@pytest.mark.slow
def test_observed_gang_page_shows_scheduler_message_and_gangers_verdict(api: Api, tmp_path: Path) -> None:
    file = tmp_path / "observed.json"
    file.write_text("\n".join(map(json.dumps, recorded("coscheduling/gang-lacks-gpus")[:208])))
    with open_file_source(file, file.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []
    gang = "/namespaces/default/podgroups/train"
    told = api.get(f"{GANGER_V1}{gang}/why")
    page = _page(api, f"/ui{gang}")
    assert f"Said by {told['scheduler']['name']}, since " in page.text
    assert "ganger agrees" in page.text
    assert _missing(told, page) == []


async def _forever(*_: object, **__: object) -> None:
    await asyncio.Event().wait()


async def _first_part(api: Api, path: str) -> str:
    """Return the first chunk of a streamed page."""
    parts: asyncio.Queue[bytes] = asyncio.Queue()

    async def send(message: Message) -> None:
        if message["type"] == "http.response.body":
            parts.put_nowait(message["body"])

    scope = {"type": "http", "method": "GET", "path": path, "query_string": b"", "headers": [HOST]}
    answering = asyncio.ensure_future(api.app(scope, _forever, send))
    first = await parts.get()
    answering.cancel()
    return first.decode()


def test_page_streams_verdict_and_history_before_remedy_search_ends(
    rejected: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(concurrency_limits, "run_in_threadpool", _forever)
    first = asyncio.run(_first_part(rejected, f"/ui{GANG}"))
    for text in ("minCount (2) cannot be satisfied", "Looking for what would help", "Pod a created"):
        assert text in first
    assert "</html>" not in first


def test_page_still_renders_when_server_is_too_busy_for_remedy_search(
    rejected: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        concurrency_limits, "run_in_threadpool", Mock(side_effect=TooManyRequests("the server is busy"))
    )
    assert "ganger could not search for remedies: the server is busy" in _page(rejected, f"/ui{GANG}").text


def test_remedy_search_failures_are_shown_under_would_help(
    rejected: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (KeyError,))
    monkeypatch.setattr(job_search, "search_changes_on", Mock(side_effect=KeyError("a fault")))
    failures = rejected.get(f"{GANGER_V1}{GANG}/why")["wouldHelpFailures"]
    helps = _page(rejected, f"/ui{GANG}").text.partition("Would help")[2]
    assert failures
    assert all(each in helps for each in failures)


def test_home_page_shows_cannot_tell_while_the_server_is_busy(
    rejected: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        concurrency_limits, "run_in_threadpool", Mock(side_effect=TooManyRequests("the server is busy"))
    )
    assert "Cannot tell whether a job is waiting: the server is busy" in _page(rejected, "/ui").text


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("level", [2, 3])
def test_levels_2_and_3_show_node_details_and_link_to_the_json(rejected: Api, level: int) -> None:
    page = _page(rejected, f"/ui{GANG}?level={level}")
    assert "among 1 nodes" in page.text
    assert f"/ganger/v1{GANG}/why" in page.links


def test_decisions_page_lists_an_attempt_with_a_link_to_its_position(rejected: Api) -> None:
    decisions = _page(rejected, "/ui/decisions")
    assert re.search(
        r"Unschedulable PodGroup \S+ stuck: it needs 2 nodes .* reasons Insufficient", decisions.text
    )
    assert f"/ui{GANG}?at=5" in decisions.links


def test_findings_that_many_decisions_share_are_read_once(
    rejected: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = rejected.served.requests.cluster
    cluster.append([SchedulerConfigured(retry="byClock")], actor="test")
    Worker(cluster).advance(rejected.clock, rejected.clock.now() + 60 * SECOND)
    event = Mock(side_effect=rejected.served.cluster.event)
    monkeypatch.setattr(rejected.served.cluster, "event", event)

    page = _page(rejected, "/ui/decisions")

    assert page.text.count("Unschedulable PodGroup") == 1
    assert "7 rejections since" in page.text
    assert event.call_count == 1  # for `why`; the repeats got them with the first attempt


def test_pages_of_an_empty_cluster_show_empty_state_messages(api: Api) -> None:
    assert "No job is waiting to start." in _page(api, "/ui").text
    assert "There are no decisions yet." in _page(api, "/ui/decisions").text
    assert "There are none." in _page(api, "/ui/pods").text


def test_root_path_redirects_browsers_to_the_ui(api: Api) -> None:
    for root in ("", "/clusters/default"):
        reply = api.client.get(f"{root}/", follow_redirects=False)
        assert (reply.status_code, reply.headers["location"]) == (307, f"{root}/ui")
    assert (
        api.client.get("/clusters/default", follow_redirects=False).headers["location"]
        == "/clusters/default/ui"
    )


def test_search_by_kind_and_name_redirects_to_the_object_page(rejected: Api) -> None:
    reply = rejected.client.get("/ui/find?object=pg/g&at=4", follow_redirects=False)
    assert (reply.status_code, reply.headers["location"]) == (307, f"/ui{GANG}?at=4")


def test_long_pod_list_continues_on_a_next_page(api: Api) -> None:
    names = [f"p{number:03}" for number in range(ROWS_PER_PAGE + 1)]
    api.served.requests.cluster.apply([pod(name, cpu="1") for name in names])
    first = _page(api, "/ui/pods")
    (more,) = [link for link in first.links if "after=" in link]
    assert f"/ui/namespaces/default/pods/{names[-1]}" not in first.links
    second = _page(api, more)
    assert [link for link in second.links if "/namespaces/" in link] == [
        f"/ui/namespaces/default/pods/{names[-1]}"
    ]


def test_long_node_history_continues_on_a_next_page(api: Api) -> None:
    api.post(NODES, node("n1", cpu="1"))
    for number in range(ROWS_PER_PAGE):
        api.served.requests.cluster.apply([node("n1", cpu=str(number + 2))])
    (more,) = [link for link in _page(api, "/ui/nodes/n1").links if "after=" in link]
    rest = _page(api, more)
    assert f"/ui/nodes/n1?level=1&at={ROWS_PER_PAGE + 1}" in rest.links
    assert f"/ui/nodes/n1?at={ROWS_PER_PAGE}" not in rest.links


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("path", "code", "said"),
    [
        pytest.param("/ui/pods/p", 404, "pods are in namespaces", id="namespace missing"),
        pytest.param("/ui/namespaces/default/pods/p", 404, 'pods "p" not found', id="no such object"),
        pytest.param("/ui/services", 404, "there is no list of services", id="no such list"),
        pytest.param("/ui/decision", 404, "did you mean /ui/decisions?", id="a misspelt page"),
        pytest.param("/ui/nodes/n?level=9", 400, "level: Invalid value: 9", id="level"),
        pytest.param("/ui/nodes/n?level=x", 400, "level: Invalid value", id="no number"),
        pytest.param("/ui?at=soon", 400, 'at: Invalid value: "soon"', id="no moment"),
        pytest.param("/ui?sort=size", 400, 'sort: Invalid value: "size": must be one of job', id="no order"),
        pytest.param("/ui?at=9", 410, "position 9 is in the future", id="future"),
        pytest.param("/ui/find?object=g+31+Feb", 400, 'at: Invalid value: "31 Feb"', id="no such day"),
        pytest.param("/clusters/nobody/ui", 404, 'clusters "nobody" not found', id="no such cluster"),
    ],
)
def test_bad_path_or_parameter_gets_an_html_error_page_with_the_reason(
    api: Api, path: str, code: int, said: str
) -> None:
    assert said in _page(api, path, code).text


@pytest.mark.parametrize(
    "path",
    ["/ui/<script>alert(1)</script>", "/ui?at=<b>", "/ui/find?object=<img src=x>/y", '/ui/nodes/"><b>n</b>'],
)
def test_html_in_request_path_or_query_is_escaped(api: Api, path: str) -> None:
    reply = api.client.get(path)
    assert reply.status_code in ((200,) if "find" in path else (400, 404))
    assert not Page(reply.text).tags & {"b", "img"}
    assert "<script>" not in reply.text
    assert all(' src="/ui/scripts/' in tag for tag in re.findall("<script[^>]*>", reply.text, re.IGNORECASE))
