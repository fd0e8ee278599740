"""`ganger.open` gives the answers and the errors of the command, and prints and creates nothing."""

import gc
import json
import subprocess
import sys
import tempfile
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx2
import msgspec
import pytest
import yaml

import ganger as library
from ganger.cli import console
from ganger.domain.events import GroupAttempted
from ganger.exporting.retention import prune
from ganger.questions.notes import set_display
from ganger.testing import ClusterMachine, MemoryCluster
from ganger.testing.manifests import configuration, group, node
from support.api_servers.scripted_api_server import ScriptedApiServer, small_cluster, write_kubeconfig
from support.commands.serving import serving
from support.paths import REPO

INCIDENT = REPO / "examples/incidents/too-few-gpus.jsonl"
SAVED = REPO / "examples/clusters/kueue.json"
GANG, NEW_NODE = "podgroup/llama-pretrain", node("new", cpu="200", memory="2Ti", gpu=16)


def as_json(answer):
    return json.loads(msgspec.json.encode(answer))


@pytest.fixture
def incident():
    with library.open(str(INCIDENT)) as cluster:
        yield cluster


@pytest.mark.parametrize(
    ("ask", "words"),
    [
        (lambda c: c.why(GANG, namespace="research", at=33), f"why {GANG} -n research --at 33 -f"),
        (lambda c: c.why("llama", level=2), "why llama --level 2 -f"),
        (lambda c: c.story(GANG, since=31), f"history {GANG} --story --since 31 -f"),
        (lambda c: c.report(by="job", until=35), "report --by job --until 35 -f"),
        (
            lambda c: c.whatif(add_nodes={"a100-1": 2}, cordon="a100-2", at=33, span=timedelta(minutes=9)),
            "whatif --add-nodes 2 --like a100-1 --cordon a100-2 --at 33 --for 9m --from",
        ),
        (
            lambda c: c.whatif(delete="pod/notebook-mei", namespace="research"),
            "whatif --delete pod/notebook-mei -n research --from",
        ),
        (lambda c: c.replay(), "replay"),
    ],
)
def test_library_methods_return_the_same_json_as_cli_commands(ganger, incident, ask, words):
    answer, printed = ask(incident), json.loads(ganger(*words.split(), str(INCIDENT), "-o", "json").out)
    assert as_json(answer) == answer.to_dict() == printed


def test_history_equals_http_api_history_and_has_typed_payloads(incident, ganger, folder):
    assert ganger("log", "import", str(INCIDENT)).code == 0
    with serving(folder, "--read-only") as server:
        served = httpx2.get(
            f"{server.url}/ganger/v1/namespaces/research/podgroups/llama-pretrain/history"
        ).json()
    page = incident.history(GANG)
    assert [(e["hash"], e["event"]["type"]) for e in served["items"]] == [
        (each.hash, each.event.type) for each in page.items
    ]
    assert as_json(page)["items"][0] == served["items"][0]
    first, *_ = incident.history(GANG, types="GroupAttempted").items
    assert isinstance(first.event.payload, GroupAttempted)
    assert (first.event.position, first.event.payload.outcome) == (33, "unschedulable")


@pytest.mark.parametrize("by", ["job", "namespace"])
def test_the_rows_of_a_report_have_the_columns_of_its_csv(ganger, incident, by):
    header, *lines = ganger("report", "--by", by, "-f", INCIDENT, "-o", "csv").out.splitlines()
    rows = incident.report(by=by).rows()
    assert [(list(row), row["name"]) for row in rows] == [(header.split(","), e.split(",")[0]) for e in lines]
    assert isinstance(rows[0]["gpu_hours"], float)


def test_whatif_accepts_dicts_text_or_paths_and_does_not_mutate_them(incident, tmp_path):
    (file := tmp_path / "node.yaml").write_text(yaml.safe_dump(NEW_NODE))
    given = deepcopy(NEW_NODE)
    for manifests in (given, [given], file, str(file), file.read_text(), iter([file])):
        assert incident.whatif(manifests, namespace="research").changes == ("Node/new created",)
    assert given == NEW_NODE
    assert incident.whatif(configuration=configuration(ganger={"policy": "gpu"})).changes


def test_at_argument_accepts_datetime_timedelta_or_string(incident):
    end = incident.history(GANG).items[-1].event
    moment = datetime.fromtimestamp(end.at / 10**6, UTC)
    assert incident.why(GANG, at=moment) == incident.why(GANG, at=moment.isoformat())
    assert incident.why(GANG, at=timedelta(minutes=1)) == incident.why(GANG, at="-1m")


def test_saved_cluster_answers_why_like_the_cli_but_rejects_replay(ganger):
    cluster = library.open([SAVED])
    waiting = json.loads(ganger("why", "-A", "-f", SAVED, "-o", "json").out)["items"][0]["job"]
    name = f"{waiting['kind']}/{waiting['namespace']}/{waiting['name']}"
    done = ganger("why", name, "-f", SAVED, "-o", "json")
    assert as_json(cluster.why(name)) == json.loads(done.out)
    assert list(cluster.notes) == done.err.splitlines()
    with pytest.raises(library.GangerError, match="has no decisions to replay"):
        cluster.replay()


def test_why_finds_object_of_custom_kind_in_an_opened_file(tmp_path):
    metadata = {"name": "s", "namespace": "lab", "uid": "1"}
    sweep = {"apiVersion": "example.com/v1", "kind": "Sweep", "metadata": metadata, "spec": {}}
    (file := tmp_path / "saved.json").write_text(json.dumps({"kind": "List", "items": [NEW_NODE, sweep]}))
    with library.open(file) as cluster:
        assert cluster.why("sweep/s").findings[0].code == "controller.noStatus"


def test_a_running_cluster_is_listed_once_for_several_questions(ganger, folder):
    with small_cluster(ScriptedApiServer()).running() as server:
        file = write_kubeconfig(folder, server.url)
        expected = json.loads(ganger("report", "--by", "job", "-o", "json", "--kubeconfig", str(file)).out)
        cluster = library.open(kubeconfig=file)
    first = cluster.report(by="job").groups[0]
    assert first.name == expected["groups"][0]["name"]
    assert cluster.why(f"{first.kind}/{first.name}").object.name == first.name


def test_opened_store_is_not_modified_and_shows_later_writes(ganger, tmp_path):
    store = tmp_path / "lab.db"
    ganger("--store", store, "--cluster", "lab", "apply", "-f", REPO / "examples/quickstart/train.yaml")
    before = store.read_bytes()
    with library.open(store, cluster="lab") as cluster:
        assert cluster.why("train").verdict == "Pending"
        assert (cluster.report().total.jobs, cluster.whatif(NEW_NODE).same) == (1, False)
        assert store.read_bytes() == before
        ganger("--store", store, "--cluster", "lab", "run", "--until-settled", "--virtual-time")
        assert cluster.why("train").verdict == "Unschedulable"
    with pytest.raises(library.GangerError, match=r"cluster 'default' does not exist in .*; it has: lab"):
        library.open(f"sqlite:///{store}")


def write_damaged_log(folder):
    (file := folder / "damaged.jsonl").write_text(INCIDENT.read_text().replace("a100-2", "a100-9"))
    return file


@pytest.mark.parametrize(
    ("file", "name", "at"),
    [
        (lambda folder: folder / "missing.db", GANG, None),
        (write_damaged_log, GANG, None),
        (lambda _: INCIDENT, "job/nothing", None),
        (lambda _: INCIDENT, GANG, 999),
    ],
)
def test_library_error_has_the_same_message_as_the_cli(ganger, tmp_path, file, name, at):
    done = ganger("why", name, "-f", file(tmp_path), *(("--at", str(at)) if at else ()))
    with pytest.raises(library.GangerError) as raised:
        library.open(file(tmp_path)).why(name, at=at)
    assert f"error: {raised.value}" == done.err.splitlines()[-1]
    assert not (tmp_path / "missing.db").exists()


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("ask", "message"),
    [
        (lambda c: c.why(""), "give one object"),
        (lambda c: c.why(GANG, at="soon"), "at: 'soon' must be a position"),
        (lambda c: c.why(GANG, level=7), "level: 7 must be one of 0, 1, 2, 3"),
        (lambda c: c.history(GANG, types=["Bound"]), "types: 'Bound' must be one of"),
        (lambda c: c.report(by="team"), "by: 'team' must be one of namespace"),
        (lambda c: c.whatif("missing.yaml"), "missing.yaml does not exist"),
        (lambda c: c.whatif([NEW_NODE, {"kind": {1}}]), r"manifests\[1\] must be a manifest of plain data"),
        (lambda c: c.whatif(NEW_NODE, span="long"), "span: 'long' must be a duration"),
        (lambda _: library.open(), "give either a file or a store, or context="),
        (lambda _: library.open(INCIDENT, context="prod"), "give either a file or a store, or context="),
        (lambda _: library.open(INCIDENT, cluster="prod"), "the source is not a store"),
        (lambda _: library.open(kubeconfig="missing.conf"), "missing.conf"),
        (lambda c: (c.close(), c.replay()), "the cluster is closed"),
    ],
)
def test_invalid_argument_raises_error_that_names_the_problem(incident, ask, message):
    with pytest.raises(library.GangerError, match=message):
        ask(incident)


def test_unclosed_cluster_prints_nothing_and_leaves_no_temp_files(monkeypatch, capfd, tmp_path):
    monkeypatch.setattr(console, "is_terminal", lambda _: True)
    set_display(console.StderrDisplay())
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    cluster = library.open(INCIDENT)
    answer = cluster.why("llama")
    assert "llama is podgroup/research/llama-pretrain" in cluster.notes
    assert list(tmp_path.iterdir())
    del cluster
    gc.collect()
    assert (list(tmp_path.iterdir()), tuple(capfd.readouterr()), answer.placed) == ([], ("", ""), False)


def test_events_and_state_are_those_of_the_log_and_belong_to_the_caller(incident):
    events = library.read_events(INCIDENT)
    incident.events.clear()
    incident.state.pods.clear()
    assert incident.events == events
    assert incident.state == library.fold(library.State(), events)


def test_events_and_state_follow_a_store_through_a_prune():
    machine = ClusterMachine()
    machine.apply([node("a")])
    with library.open(machine.store.where, cluster=machine.stream) as cluster:
        machine.apply([node("b")])
        prune(machine.cluster, 1)
        assert [each.payload.key for each in cluster.events] == ["b"]
        assert cluster.state == machine.state
    with pytest.raises(library.GangerError, match="closed"):
        _ = cluster.state


def test_the_events_of_a_saved_cluster_fold_to_its_state():
    with library.open(SAVED) as cluster:
        assert library.fold(library.State(), cluster.events) == cluster.state


def test_the_import_of_ganger_imports_nothing_else():
    program = "import sys; known = set(sys.modules); import ganger; print(*set(sys.modules) - known)"
    done = subprocess.run([sys.executable, "-S", "-c", program], cwd=REPO, capture_output=True, check=True)
    assert done.stdout.split() == [b"ganger"]


def test_each_public_name_is_importable_typed_and_in_stability_docs():
    promised = (
        (REPO / "docs/reference/stability.md").read_text().partition("| `ganger` |")[2].partition("\n")[0]
    )
    typed = Path(library.__file__).read_text()
    for name in (*library.__all__, "open"):
        assert getattr(library, name).__name__ == name
        assert f"`{name}`" in promised
        assert f" import {name} as {name}" in typed
    assert not hasattr(library, "anything")


def test_the_uid_of_a_row_selects_the_story_of_its_job():
    cluster = MemoryCluster()
    for minimum in (2, 3):
        cluster.apply(group("again", minimum))
        cluster.wait(60)
        cluster.delete("PodGroup", "default/again")
        cluster.wait(60)

    rows = cluster.periods().rows()

    assert len({each["uid"] for each in rows}) == 2
    for row in rows:
        (period,) = cluster.story("podgroup/again", uid=row["uid"]).life.periods
        assert (period.since, period.until) == (row["since"], row["until"])
