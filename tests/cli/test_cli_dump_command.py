"""`ganger dump-command`: a line for a shell, with the kinds that a cluster serves."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from ganger.domain.kube.kinds import KINDS
from ganger.interpreting.workloads.needed_kinds import BUILT_IN
from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    http_reply,
    small_cluster,
    write_kubeconfig,
)
from support.commands.cli_world import Ganger
from support.commands.serving import serving
from support.objects.build import group, node, pod
from support.suite.programs import require_kubectl

OWN = {kind.resource for kind in KINDS}
ONLY_READ = {"events", *(kind.resource for kind in BUILT_IN)}


def _kinds(line: str) -> set[str]:
    return set(line.split(" get ")[1].split()[0].split(","))


def test_dump_command_prints_kubectl_get_for_the_kinds_the_cluster_serves(
    ganger: Ganger, folder: Path
) -> None:
    with small_cluster(ScriptedApiServer()).running() as server:
        file = write_kubeconfig(folder, server.url)
        line = ganger.out("dump-command", "--kubeconfig", str(file), "--context", "prod")
    assert line.startswith(f"kubectl --kubeconfig {file} --context prod get ")
    assert line.endswith(" -A -o json\n")
    assert _kinds(line) == OWN | ONLY_READ


def test_dump_command_includes_volcano_pod_groups_if_they_are_served(ganger: Ganger, folder: Path) -> None:
    resource = {
        "resource": "podgroups",
        "responseKind": {"group": "", "version": "", "kind": "PodGroup"},
        "scope": "Namespaced",
        "verbs": ["get", "list"],
    }
    volcano = {
        "metadata": {"name": "scheduling.volcano.sh"},
        "versions": [{"version": "v1beta1", "resources": [resource]}],
    }
    with small_cluster(ScriptedApiServer()).running() as server:
        server.answer("/apis", http_reply({"kind": "APIGroupDiscoveryList", "items": [volcano]}))
        line = ganger.out("dump-command", "--kubeconfig", str(write_kubeconfig(folder, server.url)))
    assert _kinds(line) == {
        *(kind.resource for kind in BUILT_IN if not kind.group),
        "events",
        "nodes",
        "pods",
        "namespaces",
        "persistentvolumes",
        "persistentvolumeclaims",
        "podgroups.scheduling.volcano.sh",
    }


def test_dump_command_without_kubeconfig_lists_only_universal_kinds(
    ganger: Ganger, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(folder / "missing"))
    told = ganger("dump-command")
    assert told.code == 0
    assert _kinds(told.out) < OWN | ONLY_READ
    assert "podgroups" not in told.out
    assert told.err.startswith("there is no kubeconfig: ")


def test_a_context_that_does_not_exist_is_an_error(ganger: Ganger, folder: Path) -> None:
    file = write_kubeconfig(folder, "https://api.invalid")
    told = ganger.error("dump-command", "--kubeconfig", str(file), "--context", "dev")
    assert told == f"error: there is no context 'dev' in {file}: choose one with --context NAME (prod)"


@pytest.mark.slow
def test_printed_command_runs_in_kubectl_and_dumps_nodes_pods_and_groups(
    ganger: Ganger, folder: Path
) -> None:
    with serving(folder, "--no-worker") as server:
        server.post("/api/v1/nodes", node("n"))
        server.post("/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups", group("g", min_count=1))
        server.post("/api/v1/namespaces/default/pods", pod("a", group="g"))
        line = ganger.out("dump-command", "--kubeconfig", str(write_kubeconfig(folder, server.url)))
        path = f"{require_kubectl().parent}{os.pathsep}{os.environ['PATH']}"
        done = subprocess.run(
            ["sh", "-c", line], check=True, capture_output=True, env={"PATH": path, "HOME": str(folder)}
        )
    kinds = {item["kind"] for item in json.loads(done.stdout)["items"]}
    assert {"Node", "Pod", "PodGroup"} <= kinds
