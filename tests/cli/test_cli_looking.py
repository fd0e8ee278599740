"""Looking changes nothing: `serve -f`, the documented recipes, and the warning of `serve`."""

import json
import re
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from ganger.api.clusters import Clusters
from ganger.domain.kube.times import SECOND
from ganger.store.engine import open_store
from ganger.store.leases import UNSETTLED, acquire, release
from ganger.testing.manifests import node
from ganger.worker.clocks import SystemClock, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from ganger.worker.pool import Pool
from support.commands.serving import serving
from support.commands.ui_process import client_of, running_ui, stop
from support.paths import REPO
from support.running.api_world import GANGER_V1, NODES

INCIDENTS = REPO / "examples/incidents"
SLOW_TO_END = INCIDENTS / "slow-to-end.jsonl"
DUMP = REPO / "examples/clusters/native.json"
GANGS = {
    "forgotten-gate": "speech/finetune",
    "full-rack": "vision/allreduce",
    "part-too-big": "agents/ray-head",
    "ran-yesterday": "lab/nightly",
    "scattered": "research/pretrain",
    "slow-to-end": "prod/chat-serving",
    "too-few-gpus": "research/llama-pretrain",
}
PAGES_THAT_LOOK = ("docs/audit.md", "examples/incidents/README.md", "examples/demo.py")


def server_recipes():
    """Return the distinct flags with which the pages start a server, without its port and its store."""
    recipes = set()
    for page in PAGES_THAT_LOOK:
        text = (REPO / page).read_text()
        commands = re.findall(r'(?:    |[Rr]un `|bin/)ganger (?:--store \S+ )?serve([^`"&\n]*)', text)
        assert commands, page
        for command in commands:
            flags = re.sub(r"--(port|store) \S+", "", command)
            recipes.add(re.sub(r"\S+\.jsonl", "incident.jsonl", flags).strip())
    return sorted(recipes)


def head_hash_of(export):
    return json.loads(export.read_text().partition("\n")[0])["headHash"]


@pytest.fixture(params=sorted(INCIDENTS.glob("*.jsonl")), ids=lambda path: path.stem)
def incident(request, ganger, folder):
    """Put an example into `incident.jsonl` and into the store, and return the path of the original."""
    shutil.copy(request.param, folder / "incident.jsonl")
    assert ganger("log", "import", "incident.jsonl").code == 0
    return request.param


@pytest.mark.slow(one_in=9, ci_one_in=9)
@pytest.mark.parametrize("recipe", server_recipes())
def test_server_of_each_recipe_leaves_the_head_hash_unchanged(ganger, folder, incident, recipe):
    namespace, name = GANGS[incident.stem].split("/")
    gang = f"namespaces/{namespace}/podgroups/{name}"
    with serving(folder, *recipe.split()) as server:
        for route in (f"{gang}/history?view=story", f"{gang}/why", "attempts", "rejections?by=reason"):
            server.get(f"{GANGER_V1}/{route}")
        assert server.client.post(NODES, json=node("new")).status_code == 403
        assert server.get(f"{GANGER_V1}/log/head")["hash"] == head_hash_of(incident)
        assert server.stop() == 0
    assert head_hash_of(incident) in ganger.out("log", "head")
    assert (folder / "incident.jsonl").read_bytes() == incident.read_bytes()


@pytest.mark.slow(one_in=9, ci_one_in=9)
@pytest.mark.parametrize(("flag", "file"), [("-f", "incident.jsonl"), ("--store", "ganger.db")])
def test_ui_leaves_the_head_hash_unchanged(ganger, folder, incident, flag, file):
    words = ("--no-browser", flag, str(folder / file))
    with running_ui(folder, *words) as process, client_of(process) as client:
        for page in ("/ui", "/ui/decisions"):
            assert client.get(page).status_code == 200
        assert client.post(NODES, json=node("new")).status_code == 403
        assert client.get(f"{GANGER_V1}/log/head").json()["hash"] == head_hash_of(incident)
        assert stop(process) == 0
    assert head_hash_of(incident) in ganger.out("log", "head")
    assert (folder / "incident.jsonl").read_bytes() == incident.read_bytes()


@pytest.mark.slow(one_in=5, ci_one_in=5)
def test_commands_that_look_leave_the_head_hash_unchanged(ganger, incident):
    gang = f"podgroup/{GANGS[incident.stem]}"
    for command in (
        f"why {gang}",
        f"history {gang} --story",
        "rejections -A -o json",
        "get pods -A",
        "queue",
        "replay",
        "log verify",
    ):
        assert ganger(*command.split()).out, command
        assert head_hash_of(incident) in ganger.out("log", "head"), command


@pytest.mark.slow
def test_served_export_keeps_its_clock_and_creates_no_store(folder):
    with serving(folder, "-f", str(SLOW_TO_END)) as server:
        story = server.get(f"{GANGER_V1}/namespaces/prod/podgroups/chat-serving/history?view=story")
        assert server.stop() == 0
    assert story["summary"].endswith("has waited at least 4m")
    assert not (folder / "ganger.db").exists()


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("file", [str(DUMP), "other.db"], ids=["dump", "store"])
def test_dump_or_store_is_served_read_only(ganger, folder, file):
    assert ganger("log", "import", str(DUMP), "--store", "other.db").code == 0
    with serving(folder, "-f", file) as server:
        assert server.get(f"{NODES}/n1")["kind"] == "Node"
        assert server.client.delete(f"{NODES}/n1").status_code == 403
        assert server.stop() == 0


def test_serve_refuses_both_a_file_and_a_store(ganger):
    code, _, error = ganger("serve", "--port", "0", "-f", str(SLOW_TO_END), "--store", "other.db")
    assert code == 2
    assert "give only one of --store" in error


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("file", "rest_s", "schedules", "warnings"),
    [
        pytest.param(SLOW_TO_END, 86_401, True, 1, id="more than a day"),
        pytest.param(SLOW_TO_END, 86_400, True, 0, id="a day"),
        pytest.param(SLOW_TO_END, 86_401, False, 0, id="no worker"),
        pytest.param(DUMP, 86_401, True, 0, id="a real cluster"),
    ],
)
def test_server_warns_before_it_continues_an_old_simulation(
    ganger, caplog, file, rest_s, schedules, warnings
):
    assert ganger("log", "import", str(file)).code == 0
    with closing(open_store("ganger.db", create=False)) as store:
        release(store, {acquire(store, "default", "run"): UNSETTLED})  # as `ganger run` leaves it
        state = Cluster.open(store, "default", clock=VirtualClock(0)).state
        clock = VirtualClock(state.at + rest_s * SECOND)
        Clusters(store, "default", clock=lambda: clock, work=schedules).close()
    assert caplog.text.count(f"at position {state.position}, is 24h old. This server continues") == warnings


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_server_schedules_an_imported_log_only_after_a_change(ganger, is_restored):
    assert ganger("log", "import", str(SLOW_TO_END)).code == 0
    if is_restored:
        ganger.out("db", "backup", "saved")
        Path("ganger.db").unlink()
        ganger.out("db", "restore", "saved")

    def events_added_by_workers():
        with closing(open_store("ganger.db", create=False)) as store:
            cluster = Cluster.open(store, "default", clock=SystemClock())
            before = cluster.position
            pool = Pool(store, lambda _: Worker(cluster))
            while pool.process_next_item():
                pass
            pool.stop()
            return cluster.log.head().position - before

    assert events_added_by_workers() == 0
    assert ganger("apply", "-f", "-", stdin=json.dumps(node("new"))).code == 0
    assert events_added_by_workers() > 0
