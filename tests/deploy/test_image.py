"""The commands of the Containerfile and the containers, run in a folder. `make test-nodes` runs the image.

So that no network is needed, the new environment sees our packages. pip then finds the lock satisfied.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from importlib.util import cache_from_source
from pathlib import Path
from typing import Any

import httpx2
import pytest

from ganger.domain.kube.kinds import KINDS, POD
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.deployed import REPO, SQLITE, VARIANTS, arguments, containers, grants, mount_certificate
from support.commands.serving import TIMEOUT_S
from support.running.tokens import bearer, write_tokens
from support.stores.waiting import wait_for

INSTRUCTIONS = re.findall(
    r"^([A-Z]+) (.*)", (REPO / "deploy/Containerfile").read_text().replace("\\\n", ""), re.MULTILINE
)
LAST = dict(INSTRUCTIONS)
CONTEXT = re.findall(r"^!(.*)", (REPO / ".dockerignore").read_text(), re.MULTILINE)


def test_docker_build_context_includes_every_symlinked_source_folder() -> None:
    assert {path.name for path in (REPO / "ganger").iterdir() if path.is_symlink()} <= set(CONTEXT)


@pytest.fixture(scope="module")
def unprivileged() -> list[str]:
    """What goes before a command. Root becomes the image's user, without capabilities."""
    user, group = map(int, LAST["USER"].split(":"))
    assert user > 0
    words = ["unshare", f"--map-user={user}", f"--map-group={group}"] if os.geteuid() == 0 else []
    if subprocess.run(["env", *words, "true"], check=False).returncode:
        pytest.skip("root cannot make a user namespace here")
    return words


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The root of the image, read-only. It has only what the last stage copies."""
    root, source = tmp_path_factory.mktemp("image"), tmp_path_factory.mktemp("source")
    _, built, copied = LAST["COPY"].split()
    assert built == copied, "an environment cannot be moved"
    environment = {"PATH": f"{Path(sys.executable).parent}:{os.defpath}", "PIP_NO_INDEX": "1"}
    for instruction, text in INSTRUCTIONS:
        if instruction == "COPY" and not text.startswith("--from"):
            name, target = text.split()
            (source / target).mkdir(exist_ok=True)
            subprocess.run(
                ["cp", "-RP", *(CONTEXT if name == "." else [name]), source / target], cwd=REPO, check=True
            )
        elif instruction == "RUN":
            subprocess.run(
                text.replace(built, f"{root}{built}"), shell=True, cwd=source, env=environment, check=True
            )
            (site,) = Path(f"{root}{built}").glob("lib/python*/site-packages")
            (site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    shutil.rmtree(source)
    subprocess.run(["chmod", "-R", "a-w", root], check=True)
    yield root
    subprocess.run(["chmod", "-R", "u+w", root], check=True)


@pytest.mark.slow
def test_bytecode_stays_valid_when_the_builder_changes_the_times_of_files(image: Path) -> None:
    sources = list(image.glob("**/site-packages/**/*.py"))
    flags = {Path(cache_from_source(str(source))).read_bytes()[4] for source in sources}
    assert flags == {1}, "each module needs bytecode with an unchecked hash (PEP 552)"


def _command(container: Any, volumes: Path) -> list[str]:
    """The command on free ports of the loopback address, with a file of tokens in place of the reviews."""
    tokens = write_tokens(volumes, ada={"namespaces": ["*"]})
    words = [*json.loads(LAST["ENTRYPOINT"]), *arguments(container, volumes)]
    for old, new in ((r"=0\.0\.0\.0", "=127.0.0.1"), (r"port=\d+", "port=0"), ("=kubernetes", f"={tokens}")):
        words = [re.sub(old, new, word) for word in words]
    return [word for word in words if not word.startswith("--token-audience=")]  # only a review has one


@contextmanager
def _running(command: list[str], image: Path, container: Any, notes: Path) -> Iterator[dict[str, str]]:
    """The URLs of a container by the names of its ports. It must end well at SIGTERM."""

    def urls() -> dict[str, str]:
        assert process.poll() is None, notes.read_text()
        found = re.findall(r"(?:metrics|serving .*) at (https?://[\d.:]+)", notes.read_text())
        return {"https" if url.startswith("https") else "metrics": url for url in found}

    with notes.open("w") as out, subprocess.Popen(command, cwd=image, stderr=out) as process:
        try:
            wait_for(lambda: len(urls()) == len(container["ports"]))
            yield urls()
            process.terminate()
            assert process.wait(TIMEOUT_S) == 0, notes.read_text()
        finally:
            process.kill()


def _wait_for_ok(client: httpx2.Client, url: str, user: str | None = None) -> None:
    wait_for(lambda: client.get(url, headers=bearer(user) if user else {}).is_success)


def _grant_for(path: str, query: dict[str, str]) -> tuple[str, str, str]:
    *_, group, _, resource = re.sub(r"/namespaces/[^/]+/", "/", path).split("/")
    return "watch" if "watch" in query else "list", "" if group == "api" else group, resource


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("folder", VARIANTS, ids=lambda folder: folder.name)
def test_container_commands_record_a_cluster_and_serve_why_and_metrics(
    folder: Path, unprivileged: list[str], image: Path, tmp_path: Path
) -> None:
    """Both get an SQLite store: the socket of our PostgreSQL is closed to this user."""
    with ExitStack() as stack:
        cluster = stack.enter_context(ChangingApiServer().running())
        cluster.kinds = list(KINDS)
        spec = {"containers": [{"name": "main", "image": "trainer"}]}
        cluster.put(POD, {"metadata": {"namespace": "tenant", "name": "tenant-0"}, "spec": spec})
        client = stack.enter_context(
            httpx2.Client(
                verify=mount_certificate(tmp_path), timeout=TIMEOUT_S, headers={"Connection": "close"}
            )
        )
        variables = [
            *LAST["ENV"].replace("=/", f"={image}/").replace("$PATH", os.defpath).split(),
            f"GANGER_STORE={tmp_path / 'ganger.db'}",
            f"KUBECONFIG={write_kubeconfig(tmp_path, cluster.url)}",
        ]
        urls: dict[str, str] = {}
        for _, container in containers(folder):
            command = [*unprivileged, "env", "-i", *variables, *_command(container, tmp_path)]
            if "ports" not in container:
                subprocess.run(command, cwd=image, check=True)
                continue
            urls |= stack.enter_context(_running(command, image, container, tmp_path / container["name"]))
            for probe in (value["httpGet"] for key, value in container.items() if key.endswith("Probe")):
                _wait_for_ok(client, urls[probe["port"]] + probe["path"])
        _wait_for_ok(client, f"{urls['metrics']}/readyz")
        _wait_for_ok(client, f"{urls['https']}/ganger/v1/namespaces/tenant/pods/tenant-0/why", "ada")
        _wait_for_ok(client, f"{urls['https']}/metrics", "ada")
        for port in ["metrics", "https"] if folder == SQLITE else ["metrics"]:
            metrics = client.get(f"{urls[port]}/metrics", headers=bearer("ada")).text
            assert 'ganger_recorder_objects{cluster="default",resource="pods"} 1.0' in metrics
            assert ("tenant" if port == "metrics" else "tenant-0") not in metrics  # ada sees the namespace
    asked = {
        _grant_for(path, query)
        for path, query in cluster.requests
        if path not in ("/api", "/apis", "/version")
    }
    assert {("watch", kind.group, kind.plural) for kind in KINDS} <= asked <= grants("ganger-recorder")
