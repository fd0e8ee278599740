"""Which cluster is meant, and who asks: the same answers as kubectl gives."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from ganger.sources.api_server.errors import BadKubeconfig, NoKubeconfig
from ganger.sources.api_server.kubeconfig import kubeconfig_files, load_context
from ganger.sources.api_server.opening import in_cluster_access, resolve_cluster_access


def _write(path: Path, **content: Any) -> Path:
    path.parent.mkdir(exist_ok=True)
    path.write_text(yaml.safe_dump({"apiVersion": "v1", "kind": "Config", **content}))
    return path


def _cluster(name: str, server: str, **more: Any) -> dict[str, Any]:
    return {"name": name, "cluster": {"server": server, **more}}


def _context(name: str, **fields: str) -> dict[str, Any]:
    return {"name": name, "context": fields}


def test_kubeconfig_files_are_merged_and_the_first_entry_wins(tmp_path: Path) -> None:
    first = _write(tmp_path / "a", clusters=[_cluster("c", "https://first")], contexts=None, users=[])
    second = _write(
        tmp_path / "b",
        clusters=[_cluster("c", "https://second")],
        contexts=[_context("dev", cluster="c", namespace="research")],
        **{"current-context": "dev"},
    )
    files = kubeconfig_files(None, {"KUBECONFIG": f"{first}:{tmp_path / 'missing'}::{second}"})
    assert files == [first, second]
    access = load_context(files)
    assert (access.cluster.server, access.name, access.namespace) == ("https://first", "dev", "research")


def test_relative_paths_resolve_against_the_kubeconfig_directory(tmp_path: Path) -> None:
    plugin = {"apiVersion": "client.authentication.k8s.io/v1", "command": "./bin/login"}
    file = _write(
        tmp_path / "sub" / "config",
        clusters=[_cluster("c", "https://c", **{"certificate-authority": "ca.crt"})],
        contexts=[_context("dev", cluster="c", user="u")],
        users=[{"name": "u", "user": {"client-key": "/etc/key", "tokenFile": "token", "exec": plugin}}],
    )
    access = load_context([file], "dev")
    assert access.cluster.certificate_authority == str(tmp_path / "sub" / "ca.crt")
    assert (access.user.client_key, access.user.token_file) == ("/etc/key", str(tmp_path / "sub" / "token"))
    assert access.user.exec is not None
    assert Path(access.user.exec.command) == tmp_path / "sub" / "bin" / "login"


@pytest.mark.parametrize(
    ("context", "text"),
    [
        pytest.param("prod", "no context 'prod' in .*: choose one with --context NAME", id="context"),
        pytest.param(None, r"names no current context: .*\(bare, dev, lost\)", id="current context"),
        pytest.param("bare", "its cluster '' has no server", id="cluster"),
        pytest.param("lost", "there is no user 'gone'", id="user"),
    ],
)
def test_error_names_the_missing_context_cluster_or_user(
    tmp_path: Path, context: str | None, text: str
) -> None:
    contexts = [
        _context("dev", cluster="c"),
        _context("lost", cluster="c", user="gone"),
        {"name": "bare", "context": None},
    ]
    file = _write(tmp_path / "config", clusters=[_cluster("c", "https://c")], contexts=contexts)
    with pytest.raises(BadKubeconfig, match=text):
        load_context([file], context)


@pytest.mark.parametrize(
    ("content", "text"),
    [
        pytest.param("clusters: [", "cannot be read", id="no YAML"),
        pytest.param("clusters: 5", r"got `int` - at `\$.clusters`", id="a wrong type"),
        pytest.param("", "names no current context", id="empty"),
    ],
)
def test_invalid_kubeconfig_error_starts_with_its_path(tmp_path: Path, content: str, text: str) -> None:
    (tmp_path / "config").write_text(content)
    with pytest.raises(BadKubeconfig, match=text) as raised:
        load_context([tmp_path / "config"])
    assert str(raised.value).startswith(f"{tmp_path / 'config'}")


def test_missing_explicit_kubeconfig_raises_bad_kubeconfig(tmp_path: Path) -> None:
    with pytest.raises(BadKubeconfig, match="there is no such kubeconfig"):
        resolve_cluster_access(kubeconfig=tmp_path / "config")


def test_no_kubeconfig_found_raises_error_that_suggests_the_flag(tmp_path: Path) -> None:
    with pytest.raises(NoKubeconfig, match="--kubeconfig FILE"):
        resolve_cluster_access(environment={"KUBECONFIG": str(tmp_path / "missing")})


@pytest.mark.parametrize(
    ("host", "server"),
    [
        pytest.param("10.0.0.1", "https://10.0.0.1:443", id="IPv4"),
        pytest.param("fd00::1", "https://[fd00::1]:443", id="IPv6"),
    ],
)
def test_in_cluster_config_uses_service_account_token_and_namespace(
    tmp_path: Path, host: str, server: str
) -> None:
    for name, content in (("token", "t"), ("ca.crt", "c"), ("namespace", "research\n")):
        (tmp_path / name).write_text(content)
    access = in_cluster_access({"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": "443"}, tmp_path)
    assert access is not None
    assert (access.cluster.server, access.namespace) == (server, "research")
    assert access.user.token_file == str(tmp_path / "token")
    assert in_cluster_access({}, tmp_path) is None


def test_nulls_are_empty_values_as_kubectl_config_view_shows_them(tmp_path: Path) -> None:
    login = {"command": "login", "args": [None], "env": [{"name": "PROFILE", "value": None}]}
    file = _write(
        tmp_path / "config",
        clusters=[_cluster("c", "https://c"), {"name": None, "cluster": {"server": None}}],
        contexts=[None, _context("dev", cluster="c", user="u"), _context("old", cluster="c", user="old")],
        users=[
            {"name": "u", "user": {"exec": login}},
            {"name": "old", "user": {"exec": {"command": None, "env": [None]}}},
        ],
    )
    plugin = load_context([file], "dev").user.exec
    assert plugin is not None
    assert (plugin.args, [each.value for each in plugin.env or ()]) == ([""], [""])
    with pytest.raises(BadKubeconfig, match=r"user 'old' in .*: exec.command must not be empty"):
        load_context([file], "old")
