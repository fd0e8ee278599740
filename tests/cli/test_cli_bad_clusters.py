"""Clusters and files that cannot be read: one line says what is wrong and what to do."""

import json
import socket
import ssl
from pathlib import Path
from typing import Any

import pytest
import trustme
import yaml

from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    ca_entry,
    http_reply,
    serving_tls,
    small_cluster,
    write_kubeconfig,
)
from support.commands.cli_world import Ganger
from support.objects.build import Manifest, node, pod

OBJECTS: list[Manifest] = [node("n1"), pod("a", node="n1"), pod("b")]
CUT = "ends in the middle of an object: save it again"
KUBECTL = "run `ganger dump-command` for the kubectl command that saves what is needed"


def listed(*items: Manifest) -> str:
    """`items` as `kubectl get -o yaml` prints them."""
    return yaml.safe_dump({"apiVersion": "v1", "items": list(items), "kind": "List", "metadata": {}})


WHOLE = listed(*OBJECTS)
WATCHED = '{"type":"ADDED","object":{"apiVersion":"v1","kind":"Node","metadata":{"name":"n1"}}}\n'


@pytest.mark.parametrize(
    ("content", "told"),
    [
        pytest.param("", f"is empty, so the command that wrote it has failed: {KUBECTL}", id="empty"),
        pytest.param(WHOLE[: WHOLE.index("kind: List")], CUT, id="cut"),
        pytest.param(WHOLE[: len(WHOLE) // 2], CUT, id="cut in a line"),
        pytest.param('{"kind": "List", "items": [{', CUT, id="JSON"),
        pytest.param(
            WATCHED + WATCHED[:50],
            ", line 2: it ends in the middle of an object: remove this line",
            id="a recorded watch",
        ),
        pytest.param(
            "<!DOCTYPE html>\n<html><title>Sign in</title></html>",
            "is a web page, such as the login page of a proxy: log in, then save the objects again",
            id="HTML",
        ),
        pytest.param(
            "NAME   READY\na      0/1\n",
            "begins with 'NAME   READY', which is not an object: save objects with `kubectl get -o yaml`",
            id="a table",
        ),
        pytest.param(
            yaml.safe_dump({"apiVersion": "v1", "kind": "Config", "clusters": []}),
            "is a kubeconfig: give it with --kubeconfig",
            id="a kubeconfig",
        ),
        pytest.param(
            listed({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}}),
            f"has no Node, Pod or PodGroup (skipped: 1 Secret): {KUBECTL}",
            id="other kinds",
        ),
    ],
)
def test_empty_truncated_or_unrelated_dump_file_gets_a_specific_error(
    ganger: Ganger, folder: Path, content: str, told: str
) -> None:
    (folder / "cluster.yaml").write_text(content)
    space = "" if told.startswith(",") else " "
    assert ganger.error("queue", "--from", "cluster.yaml") == f"error: cluster.yaml{space}{told}"


def test_empty_folder_as_source_fails_with_a_hint_to_dump_command(ganger: Ganger, folder: Path) -> None:
    told = ganger.error("queue", "--from", str(folder))
    assert told == f"error: {folder} has no Node, Pod or PodGroup: {KUBECTL}"


def test_utf_16_dump_written_by_powershell_is_read(ganger: Ganger, folder: Path) -> None:
    (folder / "cluster.yaml").write_text(WHOLE, encoding="utf-16")
    assert "pod/b" in ganger("get", "pods", "-o", "name", "--from", "cluster.yaml").out


def system_class(uid: str) -> Manifest:
    """A PriorityClass that every cluster has."""
    name = {"name": "system-node-critical", "uid": uid}
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": name,
        "value": 2000001000,
    }


@pytest.mark.parametrize(
    ("first", "second", "told"),
    [
        pytest.param(
            [node("n1"), system_class("a")],
            [pod("a"), system_class("b")],
            "a.yaml and b.yaml come from different clusters: give files of one cluster",
            id="different uids",
        ),
        pytest.param(
            [node("n1")],
            [pod("a", node="n2")],
            "no Pod in b.yaml runs on a Node in a.yaml: give files of one cluster",
            id="other Nodes",
        ),
    ],
)
def test_dump_files_from_different_clusters_are_rejected(
    ganger: Ganger, folder: Path, first: list[Manifest], second: list[Manifest], told: str
) -> None:
    (folder / "a.yaml").write_text(listed(*first))
    (folder / "b.yaml").write_text(listed(*second))
    assert ganger.error("queue", "--from", "a.yaml", "--from", "b.yaml") == f"error: {told}"


def why_error(ganger: Ganger, folder: Path, url: str, *options: str, **user: Any) -> str:
    """Return the error of `ganger why` for the cluster at `url`."""
    file = write_kubeconfig(folder, url, cluster=ca_entry(), user=user or None)
    return ganger.error("why", "llama", "--kubeconfig", str(file), *options)


def test_unknown_context_error_lists_the_available_contexts(ganger: Ganger, folder: Path) -> None:
    told = why_error(ganger, folder, "https://api.invalid", "--context", "dev")
    assert told.endswith("kubeconfig: choose one with --context NAME (prod)")


def test_401_from_the_api_server_advises_logging_in_again(ganger: Ganger, folder: Path) -> None:
    with small_cluster(ScriptedApiServer(serving_tls())).running() as server:
        server.answer("/api", http_reply({"kind": "Status", "code": 401}, "401 Unauthorized"))
        told = why_error(ganger, folder, server.url, token="old")
    assert told.endswith("are of another cluster; log in again, or get a new kubeconfig")


def test_connection_refused_error_advises_checking_url_and_vpn(ganger: Ganger, folder: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as closed:
        port = closed.getsockname()[1]
    told = why_error(ganger, folder, f"http://127.0.0.1:{port}")
    assert told.endswith("cannot be reached: Connection refused; check the URL, the network and the VPN")


def test_connect_timeout_error_advises_checking_network_and_proxy(
    ganger: Ganger, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.sources.http_client.transport.CONNECT_TIMEOUT_S", 0.2)
    with socket.create_server(("127.0.0.1", 0), backlog=0) as deaf:
        waiting = [socket.socket() for _ in range(4)]  # fill the queue of connections that nothing accepts
        for each in waiting:
            each.setblocking(False)
            each.connect_ex(deaf.getsockname())
        told = why_error(ganger, folder, f"http://127.0.0.1:{deaf.getsockname()[1]}")
        for each in waiting:
            each.close()
    assert told.endswith("does not answer: check the network, the VPN and the proxy")


def test_untrusted_server_certificate_error_advises_a_new_kubeconfig(ganger: Ganger, folder: Path) -> None:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    trustme.CA().issue_cert("127.0.0.1").configure_cert(context)
    with small_cluster(ScriptedApiServer(context)).running() as server:
        told = why_error(ganger, folder, server.url)
    assert told.endswith("of an authority that the kubeconfig does not trust: get a new kubeconfig")


def test_a_file_with_a_comma_in_its_name_is_named_in_full(ganger: Ganger, folder: Path) -> None:
    (folder / "nodes, old.json").write_text(json.dumps(node("n1")))
    (folder / "pods, new.json").write_text(json.dumps(pod("a", node="n2")))

    result = ganger("why", "-f", "nodes, old.json", "-f", "pods, new.json")

    assert "no Pod in pods, new.json runs on a Node in nodes, old.json" in result.err
