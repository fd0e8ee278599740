"""How commands reach a server: kubectl's flags, and secrets that stay out of the output."""

import subprocess
import sys
from base64 import b64decode
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml

from ganger.cli.main import run
from ganger.cli.root_command import KUBECTL_PLUGIN
from support.api_servers.mock_proxy import proxy
from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    Silence,
    ca_entry,
    http_reply,
    serving_tls,
    small_cluster,
    write_kubeconfig,
)
from support.commands.cli_world import Ganger, MemoryCluster, Result
from support.objects.build import node

Plugin = Callable[[str], Result]
NAME = "cluster.invalid"
"""Only the mock proxy is asked for it, so it is never looked up."""


@pytest.fixture(autouse=True)
def _no_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@pytest.fixture
def cluster(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ScriptedApiServer]:
    """The current context. Its kubeconfig also has the user `bob`, and the cluster `bare` without a CA."""
    with small_cluster(ScriptedApiServer(serving_tls())).running() as server:
        file = write_kubeconfig(folder, server.url, cluster=ca_entry(), user={"token": "alice"})
        config = yaml.safe_load(file.read_text())
        config["users"].append({"name": "bob", "user": {"token": "bob"}})
        config["clusters"].append({"name": "bare", "cluster": {"server": server.url}})
        file.write_text(yaml.safe_dump(config))
        monkeypatch.setenv("KUBECONFIG", str(file))
        yield server


@pytest.fixture
def plugin(cluster: ScriptedApiServer, capsys: pytest.CaptureFixture[str]) -> Plugin:
    return lambda line: Result(run(line.split(), KUBECTL_PLUGIN), *capsys.readouterr())


@pytest.mark.slow(one_in=10)
@pytest.mark.parametrize(
    ("flags", "header", "value"),
    [
        ("--as jane", "impersonate-user", "jane"),
        ("--as jánoš --context prod", "impersonate-user", "jánoš"),
        ("--as jane --as-group dev", "impersonate-group", "dev"),
        ("--as jane --as-uid 7", "impersonate-uid", "7"),
        ("--token given", "authorization", "Bearer given"),
        ("--user bob", "authorization", "Bearer bob"),
        ("--cluster bare --insecure-skip-tls-verify", "authorization", "Bearer alice"),
        ("--cluster=bare --insecure-skip-tls-verify=true", "authorization", "Bearer alice"),
        ("--request-timeout 1m30s", "authorization", "Bearer alice"),
        ("--request-timeout 0", "authorization", "Bearer alice"),
    ],
)
def test_the_plugin_takes_the_flags_of_kubectl(
    plugin: Plugin, cluster: ScriptedApiServer, flags: str, header: str, value: str
) -> None:
    result = plugin(f"get {flags} nodes -o name")
    assert (result.code, result.out.count("node/")) == (0, 2), result.err
    assert {request.headers[header] for request in cluster.requests} == {value}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("line", ["why x", "queue", "diff --from a.yaml", "dump-command", "record"])
def test_every_command_that_reads_a_cluster_honours_the_as_flag(
    plugin: Plugin, cluster: ScriptedApiServer, folder: Path, line: str
) -> None:
    (folder / "a.yaml").write_text(yaml.safe_dump(node("n1")))
    cluster.answer("/api", "refused/unauthorized-401").answer(
        "/api/v1/namespaces", "refused/unauthorized-401"
    )
    assert "does not accept the credentials" in plugin(f"{line} --as jane").err
    assert {request.headers["impersonate-user"] for request in cluster.requests} == {"jane"}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("line", "told"),
    [
        ("queue --cluster bare", "that the kubeconfig does not trust"),
        ("queue --cluster bare --insecure-skip-tls-verify=false", "that the kubeconfig does not trust"),
        ("queue --cluster none", "there is no cluster 'none'"),
        ("queue --user none", "there is no user 'none'"),
        ("queue --as-group dev", "give --as, too"),
        ("queue --request-timeout soon", "'soon' is not a duration"),
        ("queue --request-timeout -1s", "'-1s' is not a duration"),
        ("queue --as jane -f a.yaml", "not for a file"),
        ("queue --token t --server {url}", "either --server or a cluster"),
        ("record --serve --as jane", "with --serve"),
        ("--cluster bare queue", "ganger.db"),
    ],
)
def test_invalid_connection_flags_exit_2_before_any_request(
    plugin: Plugin, cluster: ScriptedApiServer, line: str, told: str
) -> None:
    result = plugin(line.format(url=cluster.url))
    assert (result.code, cluster.requests) == (2, [])
    assert told in result.err


@pytest.mark.parametrize("flag", ["--as", "--token"])
def test_kubectl_flag_on_plain_ganger_suggests_the_kubectl_plugin(ganger, flag: str) -> None:
    assert "`kubectl ganger`" in ganger.error("why", "a", flag, "jane")


def test_a_refused_token_is_not_blamed_on_the_kubeconfig(plugin: Plugin, cluster: ScriptedApiServer) -> None:
    cluster.answer("/api", "refused/unauthorized-401")
    assert "does not accept the token of --token" in plugin("queue --token old").err


def test_request_timeout_flag_aborts_a_request_to_a_silent_server(
    plugin: Plugin, cluster: ScriptedApiServer
) -> None:
    cluster.answer("/api", Silence())
    assert "does not answer" in plugin("queue --request-timeout 100ms").err


def test_dump_command_repeats_connection_flags_but_hides_the_token(plugin: Plugin) -> None:
    printed = plugin("dump-command --as jane --token SECRET --request-timeout 1m").out
    assert printed.endswith(' -o json --token "$TOKEN" --as jane --request-timeout 60s\n')


@pytest.mark.slow(one_in=11, ci_one_in=3)
@pytest.mark.parametrize(
    "form",
    [
        *(f"{scheme}me:SECRET@{{at}}" for scheme in ("http://", "https://", "socks5://", "ftp://", "", "//")),
        *(f"https://me:SECRET{mark}SECRET@{{at}}" for mark in "/?#@:[ %℀"),
        "https://me:12/SECRET@{at}",
        "https://me:SECRET@{at}99999",
        "https://me:SECRET@",
        "https://me:SECRET",
        "https://SECRET@{at}",
        "http://{at}/?token=SECRET",
    ],
)
def test_a_password_in_a_url_is_never_printed(
    ganger: Ganger, folder: Path, monkeypatch: pytest.MonkeyPatch, form: str
) -> None:
    refusing = ScriptedApiServer(serving_tls()).answer("/api", "refused/unauthorized-401")
    with refusing.running():
        url = form.format(at=f"127.0.0.1:{refusing.port}")
        # TLS waits for more bytes than a greeting of SOCKS has, so that proxy is silent.
        queue = ("queue", "--request-timeout", "200ms") if url.startswith("socks5") else ("queue",)
        told = [ganger.error(*queue, "--server", url)]
        for server, entries in ((url, {}), (refusing.url, {"proxy-url": url})):
            file = write_kubeconfig(folder, server, cluster=ca_entry() | entries)
            told.append(ganger.error(*queue, "--kubeconfig", str(file)))
        monkeypatch.setenv("HTTPS_PROXY", url)
        told.append(ganger.error(*queue, "--server", f"https://{NAME}"))
        told.append(ganger.error(*queue, "--kubeconfig", str(write_kubeconfig(folder, f"https://{NAME}"))))
    assert "secret" not in "\n".join(told).lower()


@pytest.mark.parametrize(
    ("url", "token", "without_tls", "is_refused"),
    [
        (f"http://{NAME}", "t", "", True),
        (f"me:SECRET@{NAME}", "t", "", True),
        (f"http://{NAME}", "t", "false", True),
        (f"http://{NAME}", "t", "true", False),
        (f"http://{NAME}", "", "", False),
        (f"https://{NAME}", "t", "", False),
        ("http://127.0.0.1:{port}", "t", "", False),
        ("http://localhost:{port}", "t", "", False),
    ],
)
def test_a_token_goes_to_another_machine_without_tls_only_on_request(
    ganger: Ganger, monkeypatch: pytest.MonkeyPatch, url: str, token: str, without_tls: str, is_refused: bool
) -> None:
    server = ScriptedApiServer(serving_tls(NAME) if url.startswith("https") else None)
    server.answer("/api/v1/nodes", http_reply({"items": [node("n1")]}))
    Path("ca.crt").write_bytes(b64decode(ca_entry()["certificate-authority-data"]))
    with server.running(), proxy("http", server.port) as running:
        for name in ("HTTP_PROXY", "HTTPS_PROXY"):
            monkeypatch.setenv(name, f"u:p@{running.address}")
        monkeypatch.setenv("GANGER_CA_FILE", "ca.crt")
        monkeypatch.setenv("GANGER_TOKEN", token)
        monkeypatch.setenv("GANGER_TOKEN_WITHOUT_TLS", without_tls)
        result = ganger("get", "nodes", "-o", "name", "--server", url.format(port=server.port))
    assert "SECRET" not in result.err
    if is_refused:
        assert (result.out, len(server.requests)) == ("", 0)
        assert "GANGER_TOKEN_WITHOUT_TLS=true" in result.err
    else:
        assert (result.out, result.err) == ("node/n1\n", "")
        assert server.requests[0].headers.get("authorization") == (f"Bearer {token}" if token else None)


@pytest.mark.slow
def test_commands_on_files_and_stores_do_not_import_urllib3(
    memory_cluster: MemoryCluster, folder: Path
) -> None:
    (folder / "a.yaml").write_text(yaml.safe_dump(node("n1")))
    script = (
        "import sys; from ganger.cli.main import run\n"
        "codes = [run(line.split()) for line in ('get pods', 'why pg/big', 'why node/n1 -f a.yaml')]\n"
        "print(2 in codes, 'urllib3' in sys.modules)"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, check=True, text=True)
    assert done.stdout.splitlines()[-1] == "False False"


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "flags",
    [
        "-n team --as jane",
        "-nqueue --context=prod --as=jane",
        "--namespace get --cluster bare --insecure-skip-tls-verify --as jane",
    ],
)
def test_flags_before_the_command_ask_the_same_as_after_it(
    plugin: Plugin, cluster: ScriptedApiServer, flags: str
) -> None:
    before, after = plugin(f"{flags} get pods"), plugin(f"get pods {flags}")
    assert (before.code, before.out, before.err.splitlines()[-1:]) == (
        0,
        after.out,
        after.err.splitlines()[-1:],
    )
    assert {request.headers["impersonate-user"] for request in cluster.requests} == {"jane"}
    assert plugin(f"{flags} --help").out == plugin("--help").out
