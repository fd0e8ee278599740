"""Questions about a cluster that another scheduler runs: from files, from its API server, and as a plugin of
kubectl."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from ganger.cli.main import run
from ganger.cli.root_command import KUBECTL_PLUGIN
from support.api_servers.scripted_api_server import ScriptedApiServer, small_cluster, write_kubeconfig
from support.commands.cli_world import Ganger
from support.commands.forking import search_path
from support.commands.serving import serving
from support.objects.build import Manifest, group, node, pod
from support.running.observed import RECORDINGS, read_changes
from support.suite.programs import require_kubectl

GANG = [group("llama", 2), *(pod(f"llama-{number}", gpu=8, group="llama") for number in range(2))]
EXAMPLES = Path(__file__).resolve().parents[2] / "examples" / "clusters"
NODES = [node("n1", gpu=8)]


def dump(path: Path, *manifests: Manifest) -> str:
    """The path of a file as `kubectl get -o yaml` prints it."""
    path.write_text(yaml.safe_dump({"apiVersion": "v1", "kind": "List", "items": manifests}))
    return str(path)


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        pytest.param(["why", "llama"], 1, "PodGroup default/llama cannot start", id="why"),
        pytest.param(["queue"], 0, "PodGroup/default/llama", id="queue"),
        pytest.param(["get", "pods"], 0, "llama-0", id="get"),
        pytest.param(["describe", "pod", "llama-0"], 0, "llama-0", id="describe"),
        pytest.param(["history", "pod", "llama-0"], 0, "created", id="history"),
        pytest.param(["whatif", "--delete", "node/n1"], 0, "would not affect any job", id="whatif"),
    ],
)
def test_every_reading_command_takes_files(
    ganger: Ganger, folder: Path, words: list[str], code: int, text: str
) -> None:
    files = ["--from", dump(folder / "a.yaml", *NODES), "--from", dump(folder / "b.yaml", *GANG)]
    told = ganger(*words, *files)
    assert told.code == code, told
    assert text in told.out
    assert told.err.startswith("read 2 Pods, 1 Node, 1 PodGroup. The objects have no timestamps")
    assert sorted(path.name for path in folder.iterdir()) == ["a.yaml", "b.yaml"]


@pytest.mark.parametrize(
    ("name", "file"),
    [
        pytest.param(
            "podgroup.scheduling.volcano.sh/train-79315bb2-7ddb-41e8-bfcd-605a395afd7d",
            "volcano",
            id="Volcano",
        ),
        pytest.param("podgroups.scheduling.run.ai/train", "kai", id="KAI"),
        pytest.param("workload.kueue.x-k8s.io/job-train-ca753", "kueue", id="Kueue"),
    ],
)
def test_why_accepts_group_qualified_volcano_kai_and_kueue_names(
    ganger: Ganger, name: str, file: str
) -> None:
    told = ganger("why", name, "--level", "0", "-f", str(EXAMPLES / f"{file}.json"))
    assert told.out.startswith("Workload default/" if file == "kueue" else "PodGroup default/")


def test_why_accepts_a_job_named_with_its_api_group(ganger: Ganger) -> None:
    told = ganger("why", "job.batch/train", "--level", "0", "-f", str(EXAMPLES / "kueue.json"))
    cause = "it needs 6 nvidia.com/gpu, and ClusterQueue research allows 4"
    assert told.out == f"Job default/train cannot start: {cause}\n"


def test_why_reads_a_cluster_dump_from_standard_input(ganger: Ganger, folder: Path) -> None:
    text = Path(dump(folder / "a.yaml", *NODES, *GANG)).read_text()
    assert "llama cannot start" in ganger("why", "llama", "-f", "-", stdin=text).out


def test_diff_of_two_dumps_lists_created_and_deleted_objects(ganger: Ganger, folder: Path) -> None:
    first = dump(folder / "first.yaml", *NODES, *GANG)
    second = dump(folder / "second.yaml", *NODES, node("n2", gpu=8), *GANG[:2])
    told = ganger("diff", "--from", first, "--to", second)
    assert told.code == 1
    assert "1 object was created, 1 was deleted" in told.unwrapped
    assert "+  Node/n2" in told.out
    assert "-  Pod/default/llama-1" in told.out
    assert "Node/n1" not in told.out
    assert ganger("diff", "--from", first, "--to", first).code == 0


@pytest.mark.parametrize(
    ("words", "told"),
    [
        pytest.param(["--from", "a.yaml"], "give what to compare the file with: --to FILE or", id="one file"),
        pytest.param(["--from", "a.yaml", "--to", "b.yaml"], "there is no file 'b.yaml'", id="no file"),
        pytest.param(["--from", "-2h", "--to", "a.yaml"], "--from must be a file too", id="no past"),
        pytest.param(["--from", "a.yaml", "--server", "http://x"], "either --server or files", id="both"),
    ],
)
def test_diff_rejects_missing_files_and_mixed_sources(
    ganger: Ganger, folder: Path, words: list[str], told: str
) -> None:
    dump(folder / "a.yaml", *NODES)
    assert told in ganger.error("diff", *words)


@pytest.fixture
def kubeconfig(folder: Path) -> Iterator[Path]:
    """A kubeconfig for a server with some Pods. The namespace of its context is `research`."""
    with small_cluster(ScriptedApiServer()).running() as server:
        file = write_kubeconfig(folder, server.url)
        config = yaml.safe_load(file.read_text())
        config["contexts"][0]["context"]["namespace"] = "research"
        file.write_text(yaml.safe_dump(config))
        yield file


@pytest.mark.parametrize(
    ("options", "out", "err"),
    [
        pytest.param(
            [],
            "",
            "No resources found in research namespace.\nfound in namespace default: use -n or -A\n",
            id="of the context",
        ),
        pytest.param(["-n", "default"], "pod/web-0\n", "", id="given"),
    ],
)
def test_get_defaults_to_the_namespace_of_the_kubeconfig_context(
    ganger: Ganger, kubeconfig: Path, options: list[str], out: str, err: str
) -> None:
    told = ganger("get", "pods", "-o", "name", "--kubeconfig", str(kubeconfig), *options)
    assert out in told.out
    assert told.err.endswith(err)


def test_get_falls_back_to_the_given_namespace_if_listing_all_is_forbidden(
    ganger: Ganger, folder: Path
) -> None:
    with small_cluster(ScriptedApiServer()).running() as server:
        server.answer("/api/v1/pods", "refused/one-kind-403")
        server.answer("/api/v1/namespaces/research/pods", "list/pages-3")
        told = ganger(
            "get", "pods", "-n", "research", "--kubeconfig", str(write_kubeconfig(folder, server.url))
        )
    assert "only namespace research could be read" in told.err


def test_why_reads_the_namespace_of_the_name_if_listing_all_is_forbidden(
    ganger: Ganger, folder: Path
) -> None:
    with small_cluster(ScriptedApiServer()).running() as server:
        server.answer("/api/v1/pods", "refused/one-kind-403")
        server.answer("/api/v1/namespaces/research/pods", "list/pages-3")
        told = ganger("why", "research/web", "--kubeconfig", str(write_kubeconfig(folder, server.url)))
    assert "only namespace research could be read" in told.err


def test_diff_compares_a_dump_with_the_running_cluster(
    ganger: Ganger, folder: Path, kubeconfig: Path
) -> None:
    first = dump(folder / "first.yaml", *NODES)
    told = ganger("diff", "--from", first, "--kubeconfig", str(kubeconfig), "-o", "json")
    assert {"Node/n1", "Pod/default/web-0"} <= {each["object"] for each in json.loads(told.out)["objects"]}


def test_the_plugin_has_its_name_in_help_and_errors(
    folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert run(["why", "--help"], KUBECTL_PLUGIN) == 0
    assert capsys.readouterr().out.startswith("Usage: kubectl ganger why ")
    assert run(["why", "--level", "9"], KUBECTL_PLUGIN) == 2
    assert "(see `kubectl ganger why --help`)" in capsys.readouterr().err
    monkeypatch.setenv("KUBECONFIG", str(folder / "missing"))
    assert run(["queue"], KUBECTL_PLUGIN) == 2
    assert capsys.readouterr().err.startswith("error: there is no kubeconfig: ")
    (folder / "pod.yaml").write_text(yaml.safe_dump(GANG[1]))
    assert run(["apply", "-f", "pod.yaml"], KUBECTL_PLUGIN) == 2
    assert "this command needs a store, not your cluster" in capsys.readouterr().err
    assert not (folder / "ganger.db").exists()
    assert run(["--store", "a.db", "queue"], KUBECTL_PLUGIN) == 2
    assert "store a.db does not exist" in capsys.readouterr().err


@pytest.mark.slow
def test_kubectl_finds_the_plugin(folder: Path) -> None:
    with serving(folder, "--no-worker") as server:
        server.post("/api/v1/nodes", *NODES)
        server.post("/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups", GANG[0])
        for each in GANG[1:]:
            server.post("/api/v1/namespaces/default/pods", each)
        kubeconfig = write_kubeconfig(folder, server.url)
        path = search_path()
        done = subprocess.run(
            [require_kubectl(), "ganger", "why", "llama"],
            capture_output=True,
            text=True,
            check=False,
            cwd=folder,
            env={"PATH": path, "HOME": str(folder), "KUBECONFIG": str(kubeconfig)},
        )
    assert done.returncode == 1, done.stderr
    assert "PodGroup default/llama cannot start" in done.stdout


def test_why_at_a_past_time_uses_nodes_from_another_file(ganger: Ganger, folder: Path) -> None:
    """A recording that begins late does not describe the Nodes, but they were there."""
    changes = read_changes(RECORDINGS / "gang-lacks-gpus.jsonl")
    last = next(at for at, each in enumerate(changes) if each["object"]["metadata"]["name"] == "n4")
    nodes = [each["object"] for each in changes[:last] if each["object"]["kind"] == "Node"]
    heartbeat = {"type": "Ready", "status": "True", "lastHeartbeatTime": "2026-12-01T00:00:00Z"}
    dump(
        folder / "nodes.yaml",
        *({**each, "status": each["status"] | {"conditions": [heartbeat]}} for each in nodes),
    )
    watched = [json.dumps(each) for each in changes[:last] if each["object"]["kind"] != "Node"]
    (folder / "watch.jsonl").write_text("\n".join(watched))
    alone = ganger("why", "llm", "-f", "watch.jsonl")
    assert "no Node was read" in " ".join(alone.out.split())
    past = "2026-11-30T04:12:45Z"
    both = ganger("why", "llm", "--at", past, "-f", "watch.jsonl", "-f", "nodes.yaml")
    assert "(ganger agrees)" in both.out
    assert ganger("log", "import", "watch.jsonl", "nodes.yaml").code == 0
    assert "(ganger agrees)" in ganger("why", "llm", "--at", past).out


def test_queue_warns_about_forbidden_podgroups_and_missing_nodes(ganger: Ganger, folder: Path) -> None:
    with small_cluster(ScriptedApiServer()).running() as server:
        server.forbid("podgroups")
        told = ganger("queue", "--kubeconfig", str(write_kubeconfig(folder, server.url)))
    assert "podgroups.scheduling.k8s.io could not be read. Missing in a ClusterRole: `list` on " in told.err
    told = ganger("queue", "--from", dump(folder / "gang.yaml", *GANG))
    assert "no Node was read, so ganger cannot tell what fits: save the Nodes, too\n" in told.err
