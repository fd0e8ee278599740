"""The CPU time of a real server for further readers: the first page again, and parts of a long list."""

import json
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple
from urllib.request import Request, urlopen

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.workbench import cpu_s, gang, serving
from ganger.store.engine import open_store
from ganger.testing.manifests import Manifest, node, pod
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker

RUNS: Final = sized(3, tiny=1)
REPEATS: Final = sized(10, tiny=1)
"""One quick request gives mostly noise, so a run repeats it."""

NODES: Final = sized(500, tiny=4)
GANGS: Final = sized(800, tiny=8)
LISTED_PODS: Final = sized(4000, tiny=64)
PODS: Final = "/api/v1/namespaces/default/pods"


class Server(NamedTuple):
    process: int
    port: int

    def call(self, path: str, body: Manifest | None = None) -> bytes:
        data = None if body is None else json.dumps(body).encode()
        request = Request(f"http://127.0.0.1:{self.port}{path}", data, {"Content-Type": "application/json"})
        with urlopen(request) as reply:
            return bytes(reply.read())

    def cpu_s_of(self, ask: Callable[[], object], repeats: int = REPEATS) -> float:
        before = cpu_s(self.process)
        for _ in range(repeats):
            ask()
        return (cpu_s(self.process) - before) / repeats


def measure() -> list[Row]:
    """Measure the rows of this module."""
    return [*first_page(), *lists()]


def first_page() -> list[Row]:
    """Each run has a new server. A Pod needs a whole node, so most gangs wait."""
    nodes = [node(f"n{number}", cpu="8", memory="64Gi") for number in range(NODES)]
    gangs = [each for number in range(GANGS) for each in gang(f"g{number}", 2 ** (number % 4), cpu="8")]
    with _store_of([*nodes, *gangs]) as store:
        runs = [_loads_of_first_page(store) for _ in range(RUNS)]
    first_s, again_s, changed_s = map(median, zip(*runs, strict=True))
    what = f"the first page again, {NODES} nodes and {GANGS} gangs"
    first = f"its first load ({first_s:.2f} s)"
    return [
        Row("P260", what, first, again_s / first_s, THE_COST),
        Row("P261", "the same with a new Pod before each load", first, changed_s / first_s, THE_COST),
    ]


def _loads_of_first_page(store: str) -> tuple[float, float, float]:
    with serving(store, "--no-worker") as running:
        server = Server(*running)
        load = partial(server.call, "/ui")

        def write_and_load() -> None:
            server.call(PODS, pod("new") | {"metadata": {"generateName": "new-"}})
            load()

        return server.cpu_s_of(load, repeats=1), server.cpu_s_of(load), server.cpu_s_of(write_and_load)


def lists() -> list[Row]:
    pods = [pod(f"p{number}") for number in range(LISTED_PODS)]
    for number, each in enumerate(pods):
        each["metadata"]["labels"] = {"job": f"j{number // 8}"}
    with _store_of(pods) as store, serving(store, "--read-only") as running:
        server = Server(*running)
        asks: list[Callable[[], object]] = [
            partial(server.call, PODS),
            partial(_list_in_pages, server),
            partial(server.call, f"{PODS}?labelSelector=job%3Dj7"),
        ]
        runs = [[server.cpu_s_of(ask) for ask in asks] for _ in range(RUNS)]
    whole_s, paged_s, selected_s = map(median, zip(*runs, strict=True))
    whole = f"the whole list ({whole_s:.3f} s)"
    return [
        Row("P262", f"a list of {LISTED_PODS:,} Pods in pages of 500", whole, paged_s / whole_s, THE_COST),
        Row("P263", "8 of them by label", whole, selected_s / whole_s, THE_COST),
    ]


def _list_in_pages(server: Server) -> None:
    token: str | None = ""
    while token is not None:
        token = json.loads(server.call(f"{PODS}?limit=500&continue={token}"))["metadata"].get("continue")


@contextmanager
def _store_of(manifests: Iterable[Manifest]) -> Iterator[str]:
    """The path of a new store, in which the scheduler has tried all Pods."""
    with TemporaryDirectory() as folder:
        path = f"{folder}/log.db"
        with closing(open_store(path, create=True, durable=False)) as store:
            cluster = Cluster.open(store, "default", clock=SystemClock())
            cluster.apply(list(manifests))
            with closing(Worker(cluster)) as worker:
                while worker.step():
                    pass
        yield path
