"""`why --wait`, against a real control plane and against `ganger serve`."""

import math
import signal
import subprocess
from contextlib import contextmanager

import pytest

from ganger.cli import waiting
from ganger.questions.errors import CannotDo
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery
from support.api_servers.real_api_server import needs_assets, wait_until
from support.api_servers.shared_planes import shared_api_server
from support.commands.cli_world import Ganger
from support.commands.forking import BIN, Forked
from support.commands.serving import serving
from support.objects.job_objects import NODE
from support.questions.creating import spec_of

PODS = "/api/v1/namespaces/default/pods"
JOBS = "/apis/batch/v1/namespaces/default/jobs"


@pytest.fixture
def ganger(capsys, monkeypatch):
    monkeypatch.setattr(waiting, "MIN_STUCK_S", 0.1)
    monkeypatch.setattr(waiting, "POLL_INTERVAL_S", 0.1)
    return Ganger(capsys, monkeypatch)


def job(name, cpu="1", **more):
    spec = spec_of({"cpu": cpu}) | {"restartPolicy": "Never", **more}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {"template": {"spec": spec}},
    }


@contextmanager
def why_process(*words):
    """Run `why` as a process; yield it and the first line of its first answer."""
    command = [BIN / "ganger", "why", *words]
    with Forked(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process, process.stdout.readline()
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("job/a --wait -f dump.json", "--wait needs a running cluster"),
        ("job/a --wait", "--wait needs a running cluster"),
        ("job/a --wait=soon --context c", "'soon' is not a duration"),
        ("job/a --wait=-5s --context c", "'-5s' is not a duration"),
        ("--wait --server unused", "--wait needs the name of a job"),
        ("--wait job/a --at 3 --server unused", "either --wait or --at"),
    ],
)
def test_why_wait_rejects_bad_arguments_with_a_one_line_error(ganger, words, said):
    code, out, error = ganger("why", *words.split())
    assert (code, out, error.count("\n")) == (2, "", 1)
    assert said in error


@needs_assets
def test_wait_ends_on_timeout_hopeless_job_or_start_on_a_real_cluster(ganger, tmp_path):
    with shared_api_server(tmp_path, controllers="job") as server:
        source = ("--kubeconfig", str(tmp_path / "admin.kubeconfig"), "--context", "real")
        server.post("/api/v1/nodes", NODE)
        _set_status(server, "/api/v1/nodes/n", conditions=[{"type": "Ready", "status": "True"}])
        server.post(JOBS, job("train", nodeName="n"))
        wait_until(lambda: server.client.get(PODS).json()["items"], "the Job has a Pod")
        pod = f"{PODS}/{server.client.get(PODS).json()['items'][0]['metadata']['name']}"

        code, out, error = ganger("why", "job/train", "--wait=1s", *source)
        assert (code, out.count("kubelet has not reported"), "timed out" in error) == (1, 1, True)

        container = {"name": "main", "image": "a", "state": {"waiting": {"reason": "InvalidImageName"}}}
        _set_status(server, pod, containerStatuses=[container])
        code, out, error = ganger("why", "job/train", "--wait", *source)
        assert (code, "image name" in out, "waiting will not" in error) == (1, True, True)

        _set_status(server, pod, containerStatuses=None)
        with why_process("--wait", "job/train", *source) as (process, first):
            assert "has not started" in first
            _set_status(server, pod, phase="Running")
            assert "Job default/train has started" in process.stdout.read()
            assert process.wait() == 0


def _set_status(server, path, **status):
    headers = {"Content-Type": "application/merge-patch+json"}
    reply = server.client.patch(f"{path}/status", json={"status": status}, headers=headers)
    assert reply.status_code == 200, reply.text


def pod_for(name):
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec_of({"cpu": "40"})}


@pytest.mark.slow
def test_why_wait_polls_a_server_until_the_pod_starts(tmp_path):
    with serving(tmp_path) as server:
        server.post("/api/v1/nodes", NODE)
        server.post(PODS, pod_for("first"))
        wait_until(lambda: server.get(f"{PODS}/first")["status"]["phase"] == "Running", "the first runs")
        server.post(PODS, pod_for("second"))
        with why_process("pod/second", "--wait=2m", "--server", server.url) as (process, first):
            assert "is Scheduled" not in first
            server.client.delete(f"{PODS}/first", params={"gracePeriodSeconds": 0})
            assert "Pod default/second is Scheduled\n" in process.stdout.read()
            assert process.wait() == 0


@pytest.mark.slow
@pytest.mark.parametrize("stop", [signal.SIGKILL, signal.SIGSTOP])
def test_wait_fails_if_the_server_stops_answering(tmp_path, monkeypatch, stop):
    monkeypatch.setattr(waiting, "ANSWER_TIMEOUT_S", 0.3)
    monkeypatch.setattr(waiting, "_POLL_DELAY_FACTOR", 0)
    with serving(tmp_path) as server:
        server.post(PODS, pod_for("alone"))
        target = NameQuery(("pod/alone",), "default", True)
        question = waiting.WhyPoller(Settings("", "default"), server.url, target, 0, None)
        with pytest.raises(CannotDo, match="can no longer tell whether it will start"):
            waiting.wait_for_start(question, math.inf, lambda _: server.process.send_signal(stop))
