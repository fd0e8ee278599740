"""Who asks: tokens, files with tokens that change, and commands that print credentials."""

import json
import sys
from base64 import b64decode, b64encode
from pathlib import Path
from typing import Any

import pytest
import trustme

from ganger.sources.api_server.errors import BadKubeconfig, ClusterError, CredentialsFailed
from ganger.sources.api_server.opening import open_live_cluster_source
from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    ca_entry,
    small_cluster,
    write_kubeconfig,
)

V1 = "client.authentication.k8s.io/v1"
V1BETA1 = "client.authentication.k8s.io/v1beta1"

PLUGIN = """
import json, os, sys
info = json.loads(os.environ["KUBERNETES_EXEC_INFO"])
runs = open(sys.argv[1], "a+")
runs.write(json.dumps(info) + "\\n")
runs.seek(0)
status = {"token": f"{os.environ['WHO']}-{len(runs.readlines())}", "expirationTimestamp": sys.argv[2]}
print(json.dumps({"apiVersion": info["apiVersion"], "kind": "ExecCredential", "status": status}))
"""


VALID = "e30.eyJleHAiOjQxMDI0NDQ4MDB9.x"
"""An unsigned token that expires in 2100."""


@pytest.fixture
def server(tls_server: ScriptedApiServer) -> ScriptedApiServer:
    return tls_server


def _oidc(token: str | None) -> dict[str, Any]:
    return {"auth-provider": {"name": "oidc", "config": {"client-id": "k", "id-token": token}}}


def _plugin(
    folder: Path, version: str = V1, *, expires: str = "2999-01-01T00:00:00Z", **more: Any
) -> dict[str, Any]:
    """A user whose credentials a small script prints, which notes in `runs` what it was told."""
    (folder / "login.py").write_text(PLUGIN)
    entry = {
        "apiVersion": version,
        "command": sys.executable,
        "args": [str(folder / "login.py"), str(folder / "runs"), expires],
        "env": [{"name": "WHO", "value": "alice"}],
        "interactiveMode": "Never",
        **more,
    }
    return {"exec": entry}


def _sent_authorizations(
    folder: Path, server: ScriptedApiServer, user: dict[str, Any], **cluster: Any
) -> list[str | None]:
    """The `Authorization` of each request when a cluster is read."""
    cluster = ca_entry() | cluster
    with open_live_cluster_source(
        kubeconfig=write_kubeconfig(folder, server.url, cluster=cluster, user=user)
    ) as source:
        list(source.moments)
    return [request.headers.get("authorization") for request in server.requests]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("user", "expected"),
    [
        pytest.param({}, None, id="nobody"),
        pytest.param({"token": "abc"}, "Bearer abc", id="token"),
        pytest.param({"username": "a", "password": "b"}, "Basic YTpi", id="password"),
        pytest.param(_oidc(VALID), f"Bearer {VALID}", id="oidc"),
    ],
)
def test_kubeconfig_credentials_are_sent_as_authorization_header(
    server: ScriptedApiServer, tmp_path: Path, user: dict[str, Any], expected: str | None
) -> None:
    assert set(_sent_authorizations(tmp_path, server, user)) == {expected}


def test_as_user_groups_and_extra_are_sent_as_impersonation_headers(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    _sent_authorizations(
        tmp_path, server, {"as": "bob", "as-groups": ["dev"], "as-user-extra": {"a/b": ["c"]}}
    )
    headers = server.requests[0].headers
    assert {name: value for name, value in headers.items() if name.startswith("impersonate")} == {
        "impersonate-user": "bob",
        "impersonate-group": "dev",
        "impersonate-extra-a%2fb": "c",
    }


def test_rotated_token_file_is_reread_for_later_requests(server: ScriptedApiServer, tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("old\n")
    file = write_kubeconfig(tmp_path, server.url, cluster=ca_entry(), user={"tokenFile": "token"})
    with open_live_cluster_source(kubeconfig=file) as source:
        token.write_text("new\n")
        list(source.moments)
    assert server.requests[0].headers["authorization"] == "Bearer old"
    assert server.requests[-1].headers["authorization"] == "Bearer new"


@pytest.mark.parametrize("version", [V1, V1BETA1])
def test_exec_plugin_runs_once_and_its_token_is_reused(
    server: ScriptedApiServer, tmp_path: Path, version: str
) -> None:
    assert set(_sent_authorizations(tmp_path, server, _plugin(tmp_path, version))) == {"Bearer alice-1"}


@pytest.mark.slow
def test_exec_plugin_runs_again_when_its_credentials_have_expired(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    shown = _sent_authorizations(tmp_path, server, _plugin(tmp_path, expires="2001-01-01T00:00:00Z"))
    assert shown[:3] == ["Bearer alice-1", "Bearer alice-2", "Bearer alice-3"]


def test_exec_plugin_runs_again_after_a_401_response(server: ScriptedApiServer, tmp_path: Path) -> None:
    server.answer("/api/v1/nodes", "refused/unauthorized-401", "list/nodes")
    assert set(_sent_authorizations(tmp_path, server, _plugin(tmp_path))) == {
        "Bearer alice-1",
        "Bearer alice-2",
    }


def test_exec_plugin_receives_cluster_info_with_provide_cluster_info(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "prod"}}
    user = _plugin(tmp_path, provideClusterInfo=True)
    _sent_authorizations(tmp_path, server, user, extensions=[extension])
    assert json.loads((tmp_path / "runs").read_text()) == {
        "apiVersion": V1,
        "kind": "ExecCredential",
        "spec": {
            "cluster": {"config": {"audience": "prod"}, "server": server.url, **ca_entry()},
            "interactive": False,
        },
    }


def test_exec_plugin_receives_ca_file_as_certificate_authority_data(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    (tmp_path / "ca.crt").write_bytes(b64decode(ca_entry()["certificate-authority-data"]))
    in_file = {"certificate-authority": "ca.crt", "certificate-authority-data": None}
    _sent_authorizations(tmp_path, server, _plugin(tmp_path, provideClusterInfo=True), **in_file)
    assert json.loads((tmp_path / "runs").read_text())["spec"]["cluster"] == {
        "server": server.url,
        **ca_entry(),
    }


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("has", ["token", "tokenFile", "username", "certificate"])
def test_exec_plugin_does_not_run_if_user_has_static_credentials(
    server: ScriptedApiServer, tmp_path: Path, has: str
) -> None:
    (tmp_path / "abc").write_text("abc")
    pem = b64encode(trustme.CA().issue_cert("alice").private_key_and_cert_chain_pem.bytes()).decode()
    own = {"client-certificate-data": pem, "client-key-data": pem} if has == "certificate" else {has: "abc"}
    _sent_authorizations(tmp_path, server, _plugin(tmp_path) | own)
    assert not (tmp_path / "runs").exists()


@pytest.mark.parametrize(
    ("user", "text"),
    [
        pytest.param(_oidc("e30.eyJleHAiOjF9.x"), "has expired: kubectl renews it", id="expired"),
        pytest.param(_oidc(None), "is missing: kubectl renews it", id="missing"),
        pytest.param({"token": "a\nb"}, "must be one line", id="two lines"),
    ],
)
def test_expired_missing_or_multiline_token_fails_before_any_request(
    server: ScriptedApiServer, tmp_path: Path, user: dict[str, Any], text: str
) -> None:
    with pytest.raises(CredentialsFailed, match=text):
        _sent_authorizations(tmp_path, server, user)
    assert server.requests == []


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("scheme", ["http://", "", "http://alice:secret@"])
def test_credentials_are_never_sent_over_plain_http(tmp_path: Path, scheme: str) -> None:
    (tmp_path / "token").write_text("abc")
    users = [{"token": "abc"}, {"tokenFile": "token"}, {"username": "a"}, _oidc(VALID), _plugin(tmp_path)]
    for user in users:
        with small_cluster(ScriptedApiServer()).running() as plain:
            plain.url = f"{scheme}127.0.0.1:{plain.port}"
            assert set(_sent_authorizations(tmp_path, plain, user | {"as": "bob"})) == {None}
        assert plain.requests[0].headers["impersonate-user"] == "bob"  # as `kubectl proxy` needs it
    assert not (tmp_path / "runs").exists()


@pytest.mark.parametrize("refusal", ["refused/unauthorized-401", "refused/one-kind-403"])
def test_401_or_403_over_http_explains_that_credentials_need_tls(tmp_path: Path, refusal: str) -> None:
    plain = ScriptedApiServer().answer("/api", refusal)
    with plain.running(), pytest.raises(ClusterError, match="credentials are sent over TLS only"):
        _sent_authorizations(tmp_path, plain, {"token": "abc"})


def test_user_and_password_in_https_url_are_sent_as_basic_auth(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    server.url = server.url.replace("//", "//a:b@")
    assert set(_sent_authorizations(tmp_path, server, {})) == {"Basic YTpi"}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
def test_kubeconfig_ca_and_token_files_work_with_crlf_bom_and_utf16(
    server: ScriptedApiServer, tmp_path: Path, encoding: str
) -> None:
    authority = b64decode(ca_entry()["certificate-authority-data"]).decode()
    cluster, user = {"certificate-authority": "ca.crt"}, {"tokenFile": "token"}
    file = write_kubeconfig(tmp_path, server.url, cluster=cluster, user=user)
    bundle = f"# Főtanúsítvány\n{authority}Főtanúsítvány\n{trustme.CA().cert_pem.bytes().decode()}"
    for name, text in {file.name: file.read_text(), "ca.crt": bundle, "token": "abc\n"}.items():
        (tmp_path / name).write_text(text, encoding=encoding, newline="\r\n")
    with open_live_cluster_source(kubeconfig=file):
        assert server.requests[0].headers["authorization"] == "Bearer abc"


def test_an_authority_without_a_certificate_is_refused(server: ScriptedApiServer, tmp_path: Path) -> None:
    with pytest.raises(BadKubeconfig, match="not a certificate in PEM"):
        _sent_authorizations(
            tmp_path, server, {}, **{"certificate-authority-data": b64encode("# ő".encode()).decode()}
        )


def _printing(version: str) -> dict[str, Any]:
    """An ExecCredential without a status."""
    return {"args": ["-c", f'print(\'{{"apiVersion": "{version}"}}\')']}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("changes", "text"),
    [
        pytest.param({"command": "no-such-login"}, "'no-such-login' was not found: install it", id="missing"),
        pytest.param(
            {"command": "no-such-login", "installHint": "Get it\nfrom x"}, "found: Get it from x", id="hint"
        ),
        pytest.param({"args": ["-c", "exit('log in first')"]}, "code 1, .*: log in first", id="it fails"),
        pytest.param({"args": ["-c", "print('hello')"]}, "did not print an ExecCredential", id="no JSON"),
        pytest.param(_printing(V1BETA1), f"printed {V1BETA1}, but", id="version"),
        pytest.param(_printing(V1), "printed no token and no certificate", id="nothing"),
        pytest.param({"interactiveMode": "Always"}, "run it in a terminal", id="no terminal"),
    ],
)
def test_missing_or_failing_exec_plugin_raises_one_line_error(
    server: ScriptedApiServer, tmp_path: Path, changes: dict[str, Any], text: str
) -> None:
    with pytest.raises(CredentialsFailed, match=text) as raised:
        _sent_authorizations(tmp_path, server, _plugin(tmp_path, **changes))
    assert "\n" not in str(raised.value)


@pytest.mark.parametrize(
    ("user", "text"),
    [
        pytest.param({"auth-provider": {"name": "gcp"}}, "removed the auth-provider", id="auth-provider"),
        pytest.param(
            {"exec": {"apiVersion": "client.authentication.k8s.io/v1alpha1", "command": "aws"}},
            "v1alpha1 of its credential plugin is not supported",
            id="v1alpha1",
        ),
    ],
)
def test_removed_auth_provider_and_v1alpha1_exec_plugin_are_rejected(
    server: ScriptedApiServer, tmp_path: Path, user: dict[str, Any], text: str
) -> None:
    with pytest.raises(BadKubeconfig, match=text):
        _sent_authorizations(tmp_path, server, user)
