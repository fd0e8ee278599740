"""An answer has all writes that the server has answered, although readers have a State of their own."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from ganger.api.kubernetes.answer_format import AnswerFormat
from support.objects.build import node, pod
from support.running.api_world import GANGER_V1, NODES, PODS, Api

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


@pytest.mark.parametrize("path", [GANGER_V1, f"{GANGER_V1}/log", "/ui/log/1", f"{PODS}/p?at=1"])
def test_a_route_that_does_not_refresh_gets_a_state_with_the_last_write(api: Api, path: str) -> None:
    api.post(PODS, pod("p"))
    assert api.client.get(path).status_code == 200
    assert api.served.cluster.position == api.served.log.head().position


@pytest.mark.parametrize("accept", ["application/json", TABLE])
def test_reading_an_object_asks_for_new_events_once(
    api: Api, monkeypatch: pytest.MonkeyPatch, accept: str
) -> None:
    api.post(PODS, pod("p"))
    view, calls = api.served.cluster, []
    refresh = view.refresh
    monkeypatch.setattr(view, "refresh", lambda: calls.append(refresh()))
    api.get(f"{PODS}/p", accept=accept)
    assert len(calls) == 1


def test_writes_leave_the_folding_to_the_next_reader(api: Api) -> None:
    api.post(PODS, pod("p"))
    assert api.client.delete(f"{PODS}/p").status_code == 200
    assert api.served.cluster.position == 0


def test_a_watched_table_computes_its_columns_from_a_state_that_has_the_change(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.post(PODS, pod("p"))
    begin, positions = AnswerFormat.__init__, []

    def begin_and_write(answer: AnswerFormat, *arguments, **options) -> None:
        begin(answer, *arguments, **options)
        api.served.requests.cluster.apply([node("n")])

    def note_position(_answer, objects, _view):
        positions.append(api.served.cluster.position)
        return objects

    monkeypatch.setattr(AnswerFormat, "__init__", begin_and_write)
    monkeypatch.setattr(AnswerFormat, "objects", note_position)
    api.client.get(f"{NODES}?watch=true&resourceVersion=1&timeoutSeconds=1", headers={"accept": TABLE})
    assert positions == [2]


def test_names_are_indexed_while_a_writer_has_its_lock(api: Api) -> None:
    api.post("/api/v1/namespaces/team-a/pods", pod("p") | {"metadata": {"name": "p"}})
    with ThreadPoolExecutor(1) as threads, api.served.requests.cluster.lock:
        threads.submit(api.clusters.index_names).result(timeout=30)
    assert api.clusters.names["default"].is_namespace("team-a")
