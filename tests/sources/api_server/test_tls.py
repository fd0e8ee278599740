"""How an API server and its client prove who they are, with certificates made for the test."""

import socket
import ssl
import threading
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import trustme

from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import BadKubeconfig, ClusterError, CredentialsFailed
from ganger.sources.api_server.opening import open_live_cluster_source, resolve_cluster_access
from ganger.sources.api_server.tls import tls_context
from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    http_reply,
    small_cluster,
    write_kubeconfig,
)

ALL = 8
"""The objects of the small cluster."""


@pytest.fixture(scope="module")
def authority() -> trustme.CA:
    return trustme.CA()


def _serving(certificate: trustme.LeafCert, clients_of: trustme.CA | None = None) -> ScriptedApiServer:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    certificate.configure_cert(context)
    if clients_of is not None:
        clients_of.configure_trust(context)
        context.verify_mode = ssl.CERT_REQUIRED
    return small_cluster(ScriptedApiServer(context))


def _data(*blobs: trustme.Blob) -> str:
    return b64encode(b"".join(blob.bytes() for blob in blobs)).decode()


@pytest.fixture
def secured(authority: trustme.CA) -> Iterator[ScriptedApiServer]:
    """A server that has a certificate for 127.0.0.1."""
    with _serving(authority.issue_cert("127.0.0.1")).running() as server:
        yield server


def _count_objects(
    folder: Path, server: ScriptedApiServer, user: dict[str, Any] | None = None, **cluster: Any
) -> int:
    entries = {name.replace("_", "-"): value for name, value in cluster.items()}
    with open_live_cluster_source(
        kubeconfig=write_kubeconfig(folder, server.url, cluster=entries, user=user)
    ) as source:
        return len(list(source.moments))


def test_tls_context_with_system_cas_is_cached(secured: ScriptedApiServer, tmp_path: Path) -> None:
    cluster = resolve_cluster_access(None, write_kubeconfig(tmp_path, secured.url)).cluster

    assert tls_context(cluster, None) is tls_context(cluster, None)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("says", ["certificate_authority", "certificate_authority_data", "insecure"])
def test_ca_file_ca_data_or_insecure_skip_verify_each_allow_connecting(
    secured: ScriptedApiServer, authority: trustme.CA, tmp_path: Path, says: str
) -> None:
    authority.cert_pem.write_to_path(tmp_path / "ca.crt")
    entries = {
        "certificate_authority": {"certificate_authority": "ca.crt"},
        "certificate_authority_data": {"certificate_authority_data": _data(authority.cert_pem)},
        "insecure": {"insecure_skip_tls_verify": True},
    }
    assert _count_objects(tmp_path, secured, **entries[says]) == ALL


def test_an_intermediate_authority_can_be_trusted_alone(authority: trustme.CA, tmp_path: Path) -> None:
    intermediate = authority.create_child_ca()
    with _serving(intermediate.issue_cert("127.0.0.1")).running() as server:
        assert (
            _count_objects(tmp_path, server, certificate_authority_data=_data(intermediate.cert_pem)) == ALL
        )


def test_tls_server_name_overrides_the_host_name_that_is_verified(
    authority: trustme.CA, tmp_path: Path
) -> None:
    trusted = {"certificate_authority_data": _data(authority.cert_pem)}
    with _serving(authority.issue_cert("kube.example.com")).running() as server:
        assert _count_objects(tmp_path, server, tls_server_name="kube.example.com", **trusted) == ALL
        with pytest.raises(ClusterError, match="other addresses: set tls-server-name"):
            _count_objects(tmp_path, server, **trusted)
        with pytest.raises(ClusterError, match="other names: set tls-server-name"):
            _count_objects(tmp_path, server, tls_server_name="other.example.com", **trusted)


def test_server_certificate_of_an_untrusted_ca_is_rejected(
    secured: ScriptedApiServer, tmp_path: Path
) -> None:
    other = _data(trustme.CA().cert_pem)
    with pytest.raises(ClusterError, match="of an authority that the kubeconfig does not trust"):
        _count_objects(tmp_path, secured, certificate_authority_data=other)


def test_client_certificate_is_presented_for_mutual_tls(authority: trustme.CA, tmp_path: Path) -> None:
    alice = authority.issue_cert("alice.example.com")
    user = {
        "client-certificate-data": _data(*alice.cert_chain_pems),
        "client-key-data": _data(alice.private_key_pem),
    }
    trusted = {"certificate_authority_data": _data(authority.cert_pem)}
    with _serving(authority.issue_cert("127.0.0.1"), clients_of=authority).running() as server:
        assert _count_objects(tmp_path, server, user, **trusted) == ALL
        with pytest.raises(ClusterError):
            _count_objects(tmp_path, server, **trusted)


@pytest.mark.parametrize(
    ("user", "text"),
    [
        pytest.param({"client-certificate-data": "eA==", "client-key-data": "eA=="}, "not in PEM", id="PEM"),
        pytest.param(
            {"client-certificate-data": "x", "client-key-data": "x"}, "not valid base64", id="base64"
        ),
    ],
)
def test_malformed_client_certificate_raises_bad_kubeconfig(
    secured: ScriptedApiServer, tmp_path: Path, user: dict[str, str], text: str
) -> None:
    with pytest.raises(BadKubeconfig, match=text):
        _count_objects(tmp_path, secured, user)


def test_error_names_the_missing_ca_file(secured: ScriptedApiServer, tmp_path: Path) -> None:
    with pytest.raises(CredentialsFailed, match=r"gone\.crt, which the kubeconfig names: No such file"):
        _count_objects(tmp_path, secured, certificate_authority="gone.crt")


def test_https_url_of_a_plain_http_port_raises_a_tls_error(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        answering = threading.Thread(target=_answer_in_plain_text, args=(listener,))
        answering.start()
        opened = open_live_cluster_source(
            kubeconfig=write_kubeconfig(tmp_path, f"https://127.0.0.1:{listener.getsockname()[1]}")
        )
        with pytest.raises(ClusterError, match="cannot be asked by TLS"), opened:
            pass
        answering.join()


def _answer_in_plain_text(listener: socket.socket) -> None:
    connection, _ = listener.accept()
    with connection:
        connection.recv(10_000)
        connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")


def test_a_review_is_sent_again_if_the_server_has_closed_the_idle_connection(
    secured: ScriptedApiServer, authority: trustme.CA, tmp_path: Path
) -> None:
    secured.answer("/review", http_reply(True)._replace(ends=True))
    trust = {"certificate-authority-data": _data(authority.cert_pem)}
    access = resolve_cluster_access(kubeconfig=write_kubeconfig(tmp_path, secured.url, cluster=trust))
    with closing(ApiClient(access)) as client:
        assert all(client.post_auth_review("/review", b"{}", bool) for _ in range(5))
