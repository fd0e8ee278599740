"""The situation `chart`: the guest runs the Pods of the Helm chart, as recorder and as scheduler.

PostgreSQL runs on this machine. The Pods reach the API server with the tokens of their ServiceAccounts.
"""

import json
import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict

from ganger.domain.scheduler_version import VERSION
from ganger.testing.manifests import Manifest
from support.api_servers.real_api_server import free_port
from support.commands.deployed import mount_certificate
from support.commands.serving import GANGER
from support.paths import REPO
from support.real_nodes import guest
from support.real_nodes.cluster import Cluster, describe_objects
from support.real_nodes.playing import STEP_TIMEOUT_S, Failure, job_manifest, placeholders
from support.stores.postgres import Postgres

NAME = "chart"
START_TIMEOUT_S = 900
"""For the guest to unpack the image, and for ganger's Pods to become ready."""

_REPOSITORY = "localhost/ganger-test"
_SCHEDULER_NAMES = {"recorder": "default-scheduler", "scheduler": "ganger"}


@dataclass(frozen=True)
class Setup:
    """`store` is the location of the Pods' database on this machine."""

    devices: guest.ChartDevices
    store: str


def missing_prerequisite() -> str | None:
    """Return what this machine lacks beyond the guest; `make image` looks for a builder itself."""
    missing = [program for program in ("helm", "socat") if not shutil.which(program)]
    return f"the situation {NAME} needs {' and '.join(missing)} in PATH" if missing else None


@contextmanager
def prepared(folder: Path, base: str | None) -> Iterator[Setup]:
    """Build the image, and start PostgreSQL."""
    archive = folder / "image.tar"
    print("Building the image", flush=True)
    options = [f"TAG={_REPOSITORY}:{VERSION}", f"ARCHIVE={archive}", *([f"BASE={base}"] if base else [])]
    subprocess.run(["make", "image", *options], cwd=REPO, capture_output=True, check=True)
    try:
        with closing(Postgres()) as postgres:
            socket = Path(conninfo_to_dict(postgres.uri)["host"], ".s.PGSQL.5432")
            yield Setup(guest.ChartDevices(archive, socket, free_port()), postgres.location("postgres"))
    finally:
        archive.unlink()


def play(cluster: Cluster, node: Manifest, setup: Setup) -> Iterator[tuple[str, str]]:
    """Yield the result as `play_all` does. After a failure, see `chart.log` and the end of `guest.log`."""
    release = _Release(cluster, setup)
    try:
        for mode in _SCHEDULER_NAMES:
            _play_mode(release, mode, placeholders(cluster, node, guest.IMAGE))
    except Failure as failure:
        cluster.shell("tail -n 40 /var/log/pods/ganger_*/*/*.log")
        (cluster.folder / "chart.log").write_text(release.own.kubectl("describe", "pods"))
        yield NAME, str(failure)
    else:
        yield NAME, ""


def _play_mode(release: _Release, mode: str, values: dict[str, str]) -> None:
    """The first gang fills the node. The second comes after ganger's Pod was deleted, and waits for it."""
    cluster, first, second = release.cluster, f"{mode}-first", f"{mode}-second"

    def create(name: str) -> None:
        gang = {"gang": 2, "pod": {"schedulerName": _SCHEDULER_NAMES[mode]}}
        cluster.kubectl("create", "-f", "-", given=json.dumps(job_manifest(cluster, name, gang, values)))

    def expect_start(name: str) -> None:
        _wait_for(r"(Pod bound Running.*\n){2}", lambda: describe_objects(cluster.objects("pods"), name))
        _wait_for(r"has started.*exit code 0$", lambda: release.why(name))

    release.install(mode)
    create(first)
    expect_start(first)
    before = release.events()
    release.check_no_restarts(mode)
    release.delete_pod(mode)
    create(second)
    _wait_for(r"ephemeral-storage.*exit code 1$", lambda: release.why(second))
    _wait_for(r"has started.*exit code 0$", lambda: release.why(first))
    cluster.kubectl("delete", "job", first)
    expect_start(second)
    if first not in "".join(before) or release.events()[: len(before)] != before:
        raise Failure(f"the new {mode} did not continue the log that has {first}")
    release.ask_store("replay")
    release.check_no_restarts(mode)
    cluster.kubectl("delete", "job", second)


class _Release:
    """The chart in the namespace `ganger`, as docs/operate.md installs it, and a user who may ask `why`."""

    def __init__(self, cluster: Cluster, setup: Setup) -> None:
        self.cluster, self.own, self._setup = cluster, replace(cluster, name="ganger"), setup
        mount_certificate(cluster.folder)
        tls = cluster.folder / "etc/ganger/tls"
        self._authority = tls / "ca.crt"
        self.own.kubectl("apply", "-f", str(REPO / "deploy/base/namespace.yaml"))
        self.own.kubectl(
            "create", "secret", "tls", "ganger-tls", f"--cert={tls}/tls.crt", f"--key={tls}/tls.key"
        )
        url = f"postgresql://postgres@{guest.DATABASE}/postgres"
        self.own.kubectl("create", "secret", "generic", "ganger-store", f"--from-literal=url={url}")
        cluster.kubectl("create", "serviceaccount", "reader")
        account = f"--serviceaccount={cluster.name}:reader"
        cluster.kubectl("create", "rolebinding", "reader", "--clusterrole=ganger-reader", account)

    def install(self, mode: str) -> None:
        """One replica of each is all that an emulated processor can start in time."""
        values = f"mode={mode},retain=,image.repository={_REPOSITORY},scheduler.replicas=1,server.replicas=1"
        where = ["--namespace=ganger", f"--kubeconfig={self.cluster.folder / 'admin.kubeconfig'}"]
        command = ["helm", "upgrade", "--install", "ganger", REPO / "deploy/chart", "--set", values, *where]
        subprocess.run(command, capture_output=True, check=True)
        self._wait_for_pods(mode)

    def delete_pod(self, mode: str) -> None:
        name = self._pods()[mode]["metadata"]["name"]
        self.own.kubectl("delete", "pod", name, f"--timeout={STEP_TIMEOUT_S}s")
        self._wait_for_pods(mode)

    def check_no_restarts(self, mode: str) -> None:
        """The server may be restarted, if it starts before the tables exist."""
        status = self._pods()[mode]["status"]
        containers = [*status["initContainerStatuses"], *status["containerStatuses"]]
        if any(each["restartCount"] for each in containers):
            raise Failure(f"a container of the {mode} was restarted: {containers}")

    def why(self, job: str) -> str:
        """Ask the server. Return the answer and its exit code in one line."""
        token = self.cluster.kubectl("create", "token", "reader", "--audience=ganger").strip()
        environment = os.environ | {"GANGER_TOKEN": token, "GANGER_CA_FILE": str(self._authority)}
        server = f"--server=https://127.0.0.1:{self._setup.devices.server_port}"
        command = [GANGER, "why", f"job/{job}", "--namespace", self.cluster.name, server]
        answer = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        report = f"{answer.stdout}{answer.stderr}from the server, exit code {answer.returncode}"
        with (self.cluster.folder / "answers.log").open("a") as file:
            print(report, file=file)
        return " ".join(report.split())

    def ask_store(self, *words: str) -> str:
        command = [GANGER, "--store", self._setup.store, *words]
        answer = subprocess.run(command, capture_output=True, text=True, check=False)
        if answer.returncode:
            raise Failure(f"ganger {' '.join(words)} failed: {answer.stdout}{answer.stderr}")
        return answer.stdout

    def events(self) -> list[str]:
        return [line for line in self.ask_store("log", "export").splitlines() if line.startswith('{"hash"')]

    def _pods(self) -> dict[str, Manifest]:
        pods = self.own.objects("pods")
        return {pod["metadata"]["labels"]["app.kubernetes.io/component"]: pod for pod in pods}

    def _wait_for_pods(self, mode: str) -> None:
        """Wait until only the Pods of `mode` are there, and ready. Then forward the port to the server."""

        def readiness() -> str:
            pods = sorted(self._pods().items())
            return " ".join(f"{name}={_is_ready(pod)}" for name, pod in pods)

        _wait_for(f"^{mode}=True server=True$", readiness, START_TIMEOUT_S)
        self.cluster.shell(f"echo {self._pods()['server']['status']['podIP']} >/run/server")


def _is_ready(pod: Manifest) -> bool:
    return any(
        (each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", ())
    )


def _wait_for(pattern: str, look: Callable[[], str], timeout_s: float = STEP_TIMEOUT_S) -> None:
    end = time.monotonic() + timeout_s
    while not re.search(pattern, text := look()):
        if time.monotonic() > end:
            raise Failure(f"expected {pattern} within {timeout_s} s; got: {text}")
        time.sleep(3)
