"""After each kind of event, each kind of open page ends up as a fresh load of it.

The pages stay open through a whole story, so that each update begins with what the earlier ones left.
"""

import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from difflib import unified_diff
from pathlib import Path

import pytest
from playwright.sync_api import Browser, BrowserContext, Page, expect

from ganger.domain.events import NotWatched
from ganger.domain.kube.kinds import kind_named
from ganger.record.writer import RecordWriter
from ganger.store.engine import open_store
from ganger.testing.manifests import Manifest, composite, group, key_of, node, pod
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.commands.serving import TIMEOUT_S, serving
from support.running.record_writing import seen
from support.running.tokens import bearer, write_tokens
from support.suite.rounds import rounds

SHOWN = """() => {
    const lines = [document.title];
    const walk = (node) => {
        if (node.nodeType === Node.TEXT_NODE) return lines.push(node.data.trim());
        if (node.nodeType !== Node.ELEMENT_NODE || node.id === "live") return;
        if (node.matches("time-slider .track, time-slider .attempts, .axis, .bars svg")) {
            return lines.push("a drawing that moves with the clock");
        }
        lines.push(`<${node.localName} ${node.classList} ${node.open ? "open" : ""}>`);
        const assigned = node.assignedNodes?.() ?? [];
        [...(assigned.length ? assigned : (node.shadowRoot ?? node).childNodes)].forEach(walk);
    };
    walk(document.body);
    return lines.filter(Boolean);
}"""
"""The elements and texts in the order in which the browser draws them: without what has no slot."""

CLOCK = re.compile(r"\b(\d\d? \w{3} )?\d\d:\d\d(:\d\d)?\b|\b(\d+m)?[\d.]+s\b|\b\d+m\b")

GANG = "/namespaces/default/podgroups/g"
POD = "/namespaces/default/pods/single"
OTHER_PAGES = [
    "/namespaces/default/pods/a",
    "/namespaces/default/compositepodgroups/tree",
    "/podgroups",
    "/pods",
    "/decisions",
    "/log",
]
NODE_PAGES = ["/nodes", "/nodes/n1"]
RECORDED_PAGES = ["/namespaces/default/jobs/train", "/namespaces/default/resourcequotas/limit", "/quota"]

RIVAL = pod("rival", cpu="2", node="n1", namespace="theirs")
MEMBERS = [pod(name, cpu="2", group="g") for name in "ab"]
SINGLE = pod("single", gpu=1)
TREE = [composite("tree"), group("leaf", min_count=1, parent="tree")]
START = [node("n1", cpu="2"), node("n2", cpu="2"), RIVAL, group("g", min_count=2), *MEMBERS, SINGLE]


def _manifest(version: str, kind: str, name: str, namespace: str = "default", **fields: object) -> Manifest:
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


JOB = _manifest("batch/v1", "Job", "train", spec={"template": {"spec": pod("t", cpu="2")["spec"]}})
QUOTA = _manifest("v1", "ResourceQuota", "limit", spec={"hard": {"pods": "9"}})
QUEUE = _manifest("kueue.x-k8s.io/v1beta1", "ClusterQueue", "shared", "", spec={})


class Simulated:
    """The test schedules, so no event comes between the update and the fresh load."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def apply(self, *manifests: Manifest) -> None:
        self.cluster.apply(manifests)

    def delete(self, *manifests: Manifest) -> None:
        self.cluster.delete([(kind_named(each["kind"]), key_of(each)) for each in manifests], grace=0)

    def schedule(self) -> None:
        with closing(Worker(self.cluster)) as worker:
            while worker.step():
                pass

    def heartbeat(self) -> None:
        """A simulation needs none."""

    def bind(self, _pod: Manifest, _node: str) -> None:
        self.schedule()

    def own_events(self) -> dict[str, Callable[[], object]]:
        configuration = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "ganger": {"policy": "gpu"},
        }
        return {
            "a Pod that does not fit": lambda: self.apply(pod("large", cpu="9")),
            "its rejection": self.schedule,
            "a new configuration": lambda: self.cluster.configure(configuration),
        }


class Recorded:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._writer = RecordWriter(cluster, "uid", "scheduling")

    def apply(self, *manifests: Manifest, change: str = "MODIFIED") -> None:
        self._writer.write([seen(_with_uid(each), change) for each in manifests], {})

    def delete(self, *manifests: Manifest) -> None:
        self.apply(*manifests, change="DELETED")

    def heartbeat(self) -> None:
        self._writer.write((), {})

    def bind(self, waiting: Manifest, name: str) -> None:
        self.apply(waiting | {"spec": waiting["spec"] | {"nodeName": name}})

    def own_events(self) -> dict[str, Callable[[], object]]:
        def write_gap(until: int | None) -> None:
            gap = NotWatched(cause="unreachable", kinds=("pods",), since=began, until=until)
            self._writer.write((), {}, [gap])

        began = self.cluster.clock.now()
        return {
            "a gap": lambda: write_gap(None),
            "the end of the gap": lambda: write_gap(self.cluster.clock.now()),
            "a lower quota": lambda: self.apply(QUOTA | {"spec": {"hard": {"pods": "1"}}}),
            "a suspended Job": lambda: self.apply(JOB | {"spec": JOB["spec"] | {"suspend": True}}),
            "a deleted Job": lambda: self.delete(JOB),
        }


def _with_uid(manifest: Manifest) -> Manifest:
    return manifest | {"metadata": manifest["metadata"] | {"uid": f"uid-{manifest['metadata']['name']}"}}


def _story(world: Simulated | Recorded) -> dict[str, Callable[[], object]]:
    def add_node_for_pod() -> None:
        world.apply(node("n3", cpu="1", gpu=1))
        world.bind(SINGLE, "n3")

    def start_gang() -> None:
        world.apply(node("n2", cpu="2"), node("n4", cpu="2"))
        for member, name in zip(MEMBERS, ("n2", "n4"), strict=True):
            world.bind(member, name)

    first = {
        "a cordoned node": lambda: world.apply(node("n2", cpu="2", unschedulable=True)),
        "a deleted rival": lambda: world.delete(RIVAL),
        "a node for the Pod": add_node_for_pod,
    }
    if isinstance(world, Recorded):
        first["the first queue"] = lambda: world.apply(QUEUE)
    further = {
        "a deleted node": lambda: world.delete(node("n1")),
        **world.own_events(),
        "a Pod in the tree": lambda: world.apply(pod("in-tree", cpu="9", group="leaf")),
        "the gang's start": start_gang,
        "a further member": lambda: world.apply(pod("c", cpu="9", group="g")),
        "a deleted Pod": lambda: world.delete(SINGLE),
        "a Pod of the same name": lambda: world.apply(pod("single", gpu=2)),
        "a deleted gang": lambda: world.delete(*MEMBERS, group("g", min_count=2)),
    }
    return rounds(first, full=first | further)


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    tokens = write_tokens(tmp_path, admin={"namespaces": ["*"]}, tenant={"namespaces": ["default"]})
    with serving(tmp_path, "--no-worker", "--auth", str(tokens)) as server:
        yield server.url


@pytest.fixture
def cluster(tmp_path: Path, url: str) -> Iterator[Cluster]:
    with closing(open_store(str(tmp_path / "ganger.db"), create=False)) as store:
        yield Cluster.open(store, "default", clock=SystemClock())


def _shown(page: Page) -> list[str]:
    """Times and ages differ between two loads."""
    return [CLOCK.sub("TIME", line) for line in page.evaluate(SHOWN)]


def _difference(page: Page, fresh: Page, world: Simulated | Recorded) -> str:
    """Wait until `page` looks like a fresh load, and return what still differs at the time limit."""
    end = time.monotonic() + TIMEOUT_S
    while True:
        world.heartbeat()
        fresh.goto(page.url)
        expected = _shown(fresh)
        is_behind = fresh.locator("[data-behind]").count()
        fresh.goto("about:blank")
        for _ in range(10):
            shown = _shown(page)
            if shown == expected and not is_behind:
                return ""
            page.wait_for_timeout(200)
        if time.monotonic() > end:
            return "\n".join(unified_diff(expected, shown, "fresh", "open", lineterm="")) or "it stays behind"


def _open(context: BrowserContext, address: str, errors: list[str]) -> Page:
    page = context.new_page()
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.goto(address)
    expect(page.locator("#live")).to_have_text("live", timeout=TIMEOUT_S * 1000)
    return page


@pytest.mark.parametrize(
    ("make_world", "user", "paths"),
    rounds(
        [
            (Simulated, "admin", [GANG, POD, ""]),
            (Recorded, "tenant", [GANG, POD, RECORDED_PAGES[0]]),
        ],
        full=[
            (Simulated, "admin", [GANG, POD, "", *OTHER_PAGES, *NODE_PAGES]),
            (Simulated, "tenant", [GANG, POD, "", *OTHER_PAGES, *NODE_PAGES]),
            (Recorded, "admin", [GANG, POD, "", *OTHER_PAGES, *NODE_PAGES, *RECORDED_PAGES]),
            (Recorded, "tenant", [GANG, POD, "", *OTHER_PAGES, *NODE_PAGES, *RECORDED_PAGES]),
        ],
    ),
)
def test_open_page_ends_up_as_a_fresh_load(
    chromium: Browser,
    url: str,
    cluster: Cluster,
    make_world: type[Simulated | Recorded],
    user: str,
    paths: Sequence[str],
) -> None:
    world = make_world(cluster)
    world.apply(*START, *TREE, *([JOB, QUOTA] if make_world is Recorded else []))
    time.sleep(1)  # a story has no length for a shorter wait
    errors: list[str] = []
    # A context has only six connections to a server, so each page gets its own.
    contexts = [chromium.new_context(extra_http_headers=bearer(user)) for _ in range(len(paths) + 1)]
    fresh = contexts[-1].new_page()
    pages = []
    for context, path in zip(contexts, paths, strict=False):
        world.heartbeat()
        pages.append(_open(context, f"{url}/ui{path}", errors))
    for event, play in _story(world).items():
        position = cluster.log.head().position
        play()
        assert cluster.log.head().position > position, event
        for page in pages:
            if difference := _difference(page, fresh, world):
                pytest.fail(f"after {event}, {page.url} differs:\n{difference}")
    assert errors == []
    for each in contexts:
        each.close()
