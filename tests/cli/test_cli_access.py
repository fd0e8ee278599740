"""`ganger serve` with tokens and TLS, and `--server` as its client."""

from pathlib import Path

import pytest
import trustme

from support.commands.cli_world import Ganger, MemoryCluster
from support.commands.serving import serving
from support.objects.build import node, pod
from support.running.tokens import token_of, write_tokens


@pytest.mark.parametrize(
    ("words", "said"),
    [
        *((["--host", host], "give --auth") for host in ("0.0.0.0", "0", "", "192.0.2.1")),
        (["--auth", "kubernets"], "kubernets: cannot read the file of tokens"),
        (["--token-audience", "ganger"], "only for --auth kubernetes"),
        (["--auth", ""], "cannot read the file of tokens"),
        (["--auth", "kubernetes", "--kubeconfig", "missing"], "there is no such kubeconfig"),
        (["--context", "prod"], "only for --auth kubernetes"),
        (["--tls-key", __file__], "give both"),
        (["--tls-key", __file__, "--tls-cert", __file__], "must be a certificate"),
        (["--read-only"], "ganger.db"),
    ],
)
def test_serve_refuses_to_start_with_unsafe_or_invalid_access_options(
    ganger: Ganger, folder: Path, words: list[str], said: str
) -> None:
    assert said in ganger.error("serve", "--port", "0", *words)
    assert not list(folder.iterdir())


@pytest.mark.slow
def test_tenant_cli_needs_ca_and_token_and_only_reads_its_namespace(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = trustme.CA()
    authority.cert_pem.write_to_path("ca.crt")
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path("tls.pem")
    tokens = write_tokens(folder, ada={"namespaces": ["default"], "write": True})
    before = memory_cluster.apply(pod("fits")).cluster.log.head()
    with serving(
        folder, f"--auth={tokens}", "--tls-cert=tls.pem", "--tls-key=tls.pem", "--read-only"
    ) as server:
        ask = f"--server={server.url}"
        assert "GANGER_CA_FILE" in ganger.error("get", "pods", ask)
        monkeypatch.setenv("GANGER_CA_FILE", "ca.crt")
        assert "set GANGER_TOKEN" in ganger.error("get", "pods", ask)
        monkeypatch.setenv("GANGER_TOKEN", token_of("ada"))
        for words in (
            "get pg",
            "queue",
            "why pg/big",
            "history pg/big",
            "describe pg/big",
            "timeline pg/big",
        ):
            result = ganger(*words.split(), ask)
            assert "big" in result.out, result.err
        assert "cannot list" in ganger.error("get", "pods", "-n", "team-a", ask)
        assert "--read-only" in ganger.error("delete", "pod/fits", ask)
    assert memory_cluster.cluster.log.head() == before


def test_cli_renders_redacted_server_responses_without_error(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    theirs = pod("zzruns", node="shared", namespace="zzteam"), pod("zzwaits", cpu="99", namespace="zzteam")
    memory_cluster.apply(node("shared"), *theirs)
    monkeypatch.setenv("GANGER_TOKEN", token_of("ada"))
    with serving(folder, f"--auth={write_tokens(folder, ada={'namespaces': ['default']})}") as server:
        for words in ("history no/shared", "why no/shared", "queue -o wide", "diff --from 1"):
            result = ganger(*words.split(), f"--server={server.url}")
            assert result.out, result.err
            assert "error" not in result.err
            assert "zz" not in result.out
