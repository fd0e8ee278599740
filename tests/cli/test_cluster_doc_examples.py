"""The pages about real clusters: each output on them is what the command prints."""

import gzip
import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    http_reply,
    small_cluster,
    write_kubeconfig,
)
from support.commands.forking import search_path
from support.running.observed import RECORDINGS, as_listed, read_changes, recorded
from support.suite.golden import GoldenBlock

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs" / "your-cluster.md"
EXAMPLES = ROOT / "examples" / "clusters"
AUDITED = RECORDINGS / "clusters" / "audit" / "full"
NOW = "Thu, 17 Dec 2026 07:47:10 GMT"

COMMANDS = [
    pytest.param(page, command, id=f"{page.stem}: {command}")
    for page in (PAGE, *(ROOT / "docs" / f"{name}.md" for name in ("quota", "whatif")))
    for command in re.findall(r"^    \$ (.+)$", page.read_text(encoding="utf-8"), flags=re.MULTILINE)
]


class Waiting(NamedTuple):
    """The first `changes` of a recording, after which its gang waits."""

    recording: str
    changes: int


FILES = {
    "jobset": Waiting("jobset/no-room-for-one", 35),
    "kai": Waiting("kai/gang-lacks-gpus", 63),
    "kueue": Waiting("kueue/not-admitted-quota", 19),
    "kueue-admitted": Waiting("kueue/admitted-but-no-room", 38),
    "leaderworkerset": Waiting("lws/lacks-gpus", 61),
    "scheduler-plugins": Waiting("coscheduling/gang-lacks-gpus", 208),
    "volcano": Waiting("volcano/gang-lacks-gpus", 40),
}


def _objects(name: str) -> dict[str, Any]:
    """What `kubectl get` would have printed of the cluster of an example."""
    if name == "kueue-lent":
        text = gzip.decompress(
            (ROOT / "tests/saved_clusters/quota/named/lent-no-reclaim/after.json.gz").read_bytes()
        )
        text = re.sub(rb"n04-([ab])\b", rb"team-\1", text).replace(b"n04-", b"")
        return json.loads(text.replace(b"n04", b"research"))
    if name in ("native", "one-more-node"):
        changes = read_changes(AUDITED / "gang-lacks-gpus.jsonl")
        return as_listed(changes[:22] if name == "native" else changes[22:23])
    return as_listed(recorded(FILES[name].recording)[: FILES[name].changes])


@pytest.mark.parametrize("name", ["native", "one-more-node", "kueue-lent", *FILES])
def test_example_cluster_files_match_their_recordings(name: str, request: pytest.FixtureRequest) -> None:
    path, text = EXAMPLES / f"{name}.json", json.dumps(_objects(name), indent=1) + "\n"
    if request.config.getoption("--rewrite-golden"):
        path.write_text(text, encoding="utf-8")
    assert path.read_text(encoding="utf-8") == text


def test_example_audit_log_is_a_byte_copy_of_the_fixture(request: pytest.FixtureRequest) -> None:
    path, recording = EXAMPLES / "audit.jsonl", (AUDITED / "gang-lacks-gpus.audit.jsonl").read_bytes()
    if request.config.getoption("--rewrite-golden"):
        path.write_bytes(recording)
    assert path.read_bytes() == recording


@pytest.fixture
def prod() -> Iterator[ScriptedApiServer]:
    """An API server with the objects of the example `native`."""
    items = _objects("native")["items"]
    with small_cluster(ScriptedApiServer()).running() as server:
        for kind, path in (
            ("Node", "/api/v1/nodes"),
            ("Pod", "/api/v1/pods"),
            ("PodGroup", "/apis/scheduling.k8s.io/v1beta1/podgroups"),
        ):
            found = [item for item in items if item["kind"] == kind]
            server.answer(path, http_reply({"kind": f"{kind}List", "metadata": {}, "items": found}, Date=NOW))
        yield server


@pytest.mark.sampled(every=14)
@pytest.mark.parametrize(("page", "command"), COMMANDS)
def test_documented_output_matches_what_each_command_prints(
    page: Path, command: str, prod: ScriptedApiServer, tmp_path: Path, golden_block: GoldenBlock
) -> None:
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    environment = {
        "HOME": str(tmp_path),
        "KUBECONFIG": str(write_kubeconfig(tmp_path, prod.url)),
        "PATH": search_path(),
        "PYTHONPATH": str(ROOT),
        "TZ": "UTC",
    }
    done = subprocess.run(
        ["bash", "-c", command],
        cwd=tmp_path,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert done.returncode in (0, 1), done.stdout
    golden_block(page, f"$ {command}", done.stdout)


def test_documented_dump_command_saves_the_clusters_objects(prod: ScriptedApiServer, tmp_path: Path) -> None:
    """The one command of the page that prints nothing."""
    (command,) = re.findall(r"^    (ganger dump-command .* > cluster\.json)$", PAGE.read_text(), re.MULTILINE)
    environment = {
        "HOME": str(tmp_path),
        "KUBECONFIG": str(write_kubeconfig(tmp_path, prod.url)),
        "PATH": search_path(),
        "PYTHONPATH": str(ROOT),
    }
    subprocess.run(["bash", "-c", command], cwd=tmp_path, env=environment, check=True)
    saved = json.loads((tmp_path / "cluster.json").read_text())
    assert {item["metadata"]["name"] for item in saved["items"]} >= {"llm", "llm-0", "n1"}
