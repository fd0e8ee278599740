"""An empty answer names the namespaces with results, and a misspelt namespace names the nearest."""

from pathlib import Path

import pytest

from ganger.domain.kube.kinds import POD
from support.commands.cli_world import Ganger, MemoryCluster
from support.commands.serving import serving
from support.objects.build import pod
from support.running.tokens import token_of, write_tokens

LISTS = ("get pods", "get pods -o name", "queue", "why", "report")
LOOKUPS = ("get pod/x", "describe pod/x", "why job/x", "why pod/x", "history pod/x", "timeline pod/x")
NEAREST = "namespace taem-a is unknown; did you mean team-a?"


@pytest.mark.parametrize("words", LISTS)
def test_an_empty_list_names_other_namespaces_and_the_nearest(
    ganger: Ganger, memory_cluster: MemoryCluster, words: str
) -> None:
    result = ganger(*words.split(), "-n", "taem-a")
    nearest, others = result.err.splitlines()[-2:]
    assert (result.code, nearest) == (0, NEAREST)
    assert others.startswith("found in namespace")
    assert "default" in others
    assert "found in" not in ganger(*words.split(), "-n", "default").err


@pytest.mark.parametrize("words", [*LOOKUPS, "why x", "delete pod/x", "reproduce x", "whatif --delete pod/x"])
def test_a_missing_object_names_the_nearest_namespace(
    ganger: Ganger, memory_cluster: MemoryCluster, words: str
) -> None:
    assert ganger.error(*words.split(), "-n", "taem-a").endswith(NEAREST)
    assert "is unknown" not in ganger.error(*words.split(), "-n", "team-a")


def test_a_namespace_whose_pods_are_gone_is_not_unknown(
    ganger: Ganger, memory_cluster: MemoryCluster
) -> None:
    assert "did you mean team-a" in ganger("queue", "-n", "team-b").err
    memory_cluster.apply(pod("gone", namespace="team-b")).cluster.delete([(POD, "team-b/gone")])
    assert "did you mean" not in ganger("queue", "-n", "team-b").err


def test_report_takes_all_namespaces(ganger: Ganger, memory_cluster: MemoryCluster) -> None:
    assert ganger("report", "-A") == ganger("report", "-A", "-n", "team-a") == ganger("report")


@pytest.mark.slow
def test_a_server_gives_the_same_hints(ganger: Ganger, memory_cluster: MemoryCluster, folder: Path) -> None:
    with serving(folder, "--read-only") as server:
        for words in (*LISTS, *LOOKUPS):
            assert NEAREST in ganger(*words.split(), "-n", "taem-a", "--server", server.url).err, words


@pytest.mark.slow
def test_hints_name_no_namespace_that_a_tenant_may_not_see(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    memory_cluster.apply(pod("waits", gpu=99, namespace="team-a")).wait(5)
    tokens = write_tokens(folder, ada={"namespaces": ["default", "team-b"]})
    monkeypatch.setenv("GANGER_TOKEN", token_of("ada"))
    with serving(folder, f"--auth={tokens}", "--read-only") as server:
        for words in (*LISTS, *LOOKUPS):
            result = ganger(*words.split(), "-n", "team-b", "--server", server.url)
            assert "team-a" not in result.out + result.err
            assert result.code == (0 if words in LISTS else 2), result.err
            if words in ("queue", "why", "report"):
                assert result.err.endswith("found in namespace default: use -n or -A\n")
