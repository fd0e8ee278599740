"""The history of an object over HTTP, and in a growing log."""

import asyncio
from itertools import islice
from typing import Any, Final

import msgspec
from fastapi import FastAPI
from pydantic import BaseModel
from starlette.types import ASGIApp, Message

from benchmarks.harness import AS_FAST, THE_COST, Row, median_ratio, sized
from benchmarks.sample_logs import filled, running, sample_log
from benchmarks.workbench import scratch_store
from ganger.api.access import ACCESS_KEY, UNRESTRICTED
from ganger.api.app import create_app
from ganger.api.clusters import Clusters
from ganger.api.served_cluster import ExistingCluster
from ganger.domain.kube.kinds import NODE
from ganger.store.engine import Store
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import SystemClock

EVENTS: Final = sized(200_000, tiny=4_000)
TIMES: Final = 100
PAGE: Final = sized(1_000, tiny=20)
SUBJECT: Final = "node-0000"
OLD: Final = "Pod/default/job-000000-0"
"""A Pod from the beginning of the log, so that its history is the same in the short log."""


def measure() -> list[Row]:
    """The rows of this module."""
    with scratch_store(durable=False) as store:
        long = filled(EventLog(store, "long"), sample_log(EVENTS))
        short = filled(EventLog(store, "short"), sample_log(EVENTS // TIMES))
        filled(EventLog(store, "one-node"), running(nodes=1, gangs=PAGE // 4))
        return [_page(store), _one_object(long, short)]


def _page(store: Store) -> Row:
    """Stored bytes are sent without decoding them."""
    clusters = Clusters(store, "one-node", clock=SystemClock, work=False)
    app, modelled = create_app(clusters), _with_model(clusters)
    with asyncio.Runner() as runner:
        run = runner.get_loop().run_until_complete  # Runner.run itself costs as much as a small page

        def ours() -> Any:
            query = f"limit={PAGE}".encode()
            return run(_get(app, f"/ganger/v1/nodes/{SUBJECT}/history", query))

        def response_model() -> Any:
            return run(_get(modelled, "/history", b""))

        page = msgspec.json.decode(ours())
        assert page == msgspec.json.decode(response_model())
        assert len(page["items"]) == PAGE
        faster = median_ratio(ours, response_model, runs=21)
    clusters.close()
    what = f"history page of {PAGE:,} events over HTTP"
    return Row("P17", what, "the same page through a response model", faster, AS_FAST)


class LoggedEvent(BaseModel):
    """A line of the log as a model of pydantic."""

    actor: str
    at: int
    batch: int
    cause: int | None = None
    index: int
    payload: dict[str, Any]
    position: int
    subjects: list[str]
    type: str
    version: int


class LoggedItem(BaseModel):
    """An event and its hash."""

    hash: str
    event: LoggedEvent


class ModelledPage(BaseModel):
    """A page of a history."""

    items: list[LoggedItem]
    kind: str
    next: int | None


def _with_model(clusters: Clusters) -> FastAPI:
    """The same page, as FastAPI encodes it with a response model."""
    app = FastAPI()
    app.state.clusters = clusters

    @app.get("/history", response_model_exclude_unset=True)
    def history(served: ExistingCluster) -> ModelledPage:
        events = list(served.cluster.log.history(f"{NODE.name}/{SUBJECT}", limit=PAGE + 1))
        items = [
            {"hash": event.hash.hex(), "event": msgspec.json.decode(event.line)} for event in events[:PAGE]
        ]
        return ModelledPage.model_validate(
            {
                "items": items,
                "kind": "LogPage",
                "next": events[PAGE - 1].position if len(events) > PAGE else None,
            }
        )

    return app


async def _get(app: ASGIApp, path: str, query: bytes) -> bytes:
    """The body of a GET, without a network."""
    body = bytearray()
    scope = {
        "type": "http",
        "http_version": "1.1",
        "method": "GET",
        "scheme": "http",
        "path": path,
        "raw_path": path.encode(),
        "root_path": "",
        "query_string": query,
        "headers": [(b"host", b"localhost")],
        "client": None,
        "server": None,
        ACCESS_KEY: UNRESTRICTED,  # as the guard of ganger's own application sets it
    }

    # As with a real client, no message follows the request, so an app that listens for a disconnect waits.
    received: asyncio.Queue[Message] = asyncio.Queue()
    received.put_nowait({"type": "http.request", "body": b"", "more_body": False})

    async def send(message: Message) -> None:
        if message["type"] == "http.response.start":
            assert message["status"] == 200
        else:
            body.extend(message["body"])

    await app(scope, received.get, send)
    return bytes(body)


def _one_object(long: LogReader, short: LogReader) -> Row:
    """An index finds the events of an object, however many other events there are."""

    def in_long() -> list[Any]:
        return list(long.history(OLD))

    def in_short() -> list[Any]:
        return list(short.history(OLD, until=EVENTS // TIMES))

    assert [each.type for each in islice(in_long(), 3)] == [each.type for each in islice(in_short(), 3)]
    slower = 1 / median_ratio(in_long, in_short, runs=101)
    what = f"history of one Pod in a log of {EVENTS:,} events"
    return Row("P18", what, f"in one of {EVENTS // TIMES:,}", slower, THE_COST)
