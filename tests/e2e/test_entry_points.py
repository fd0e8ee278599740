"""`python -m ganger`, and the factory for `uvicorn --factory`."""

import re
import subprocess
import sys

import httpx2
import pytest
from fastapi.testclient import TestClient

from ganger.asgi import create_app
from ganger.domain.errors import GangerError
from support.commands.serving import TIMEOUT_S, Server
from support.objects.build import node, pod
from support.running.api_world import NODES, PODS
from support.running.tokens import bearer, write_tokens
from support.stores.empty_store import empty_store


@pytest.fixture
def store_path(tmp_path, monkeypatch):
    path = tmp_path / "factory.db"
    monkeypatch.setenv("GANGER_STORE", str(path))
    monkeypatch.setenv("GANGER_AUTH", "none")
    return path


def test_python_runs_the_package_as_the_command(tmp_path):
    command = [sys.executable, "-m", "ganger", "--no-such-option"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert "see `ganger --help`" in done.stderr


@pytest.mark.slow
def test_uvicorn_serves_the_factorys_application_which_checks_tokens_and_schedules(
    store_path, tmp_path, monkeypatch
):
    monkeypatch.setenv("GANGER_AUTH", str(write_tokens(tmp_path, ada={"namespaces": ["*"], "write": True})))
    command = [sys.executable, "-m", "uvicorn", "--factory", "ganger.asgi:create_app", "--port=0"]
    with subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.PIPE, text=True) as process:
        try:
            announcement = next(line for line in process.stderr if "running on" in line)
            server = Server(process, re.search(r"http://\S+", announcement)[0], [])
            assert httpx2.get(f"{server.url}{PODS}").status_code == 401
            with server.client:
                server.client.headers.update(bearer("ada"))
                server.post(NODES, node("n", cpu="1"))
                server.post(PODS, pod("p", cpu="1"))
                server.follow_until("PodBound")
            process.terminate()
            _, logged = process.communicate(timeout=TIMEOUT_S)
        finally:
            process.kill()
    assert "Application shutdown complete" in logged
    assert not store_path.with_suffix(".db-wal").exists(), "the store was not closed"


@pytest.mark.slow
def test_the_factory_can_serve_read_only_under_a_host_name(store_path, monkeypatch):
    store_path.write_bytes(empty_store())
    monkeypatch.setenv("GANGER_READ_ONLY", "true")
    monkeypatch.setenv("GANGER_ALLOWED_HOSTS", "a.test, b.test")
    with TestClient(create_app(), base_url="http://b.test") as client:
        assert client.get(PODS).status_code == 200
        assert client.get(PODS, headers={"Host": "c.test"}).status_code == 403
        assert client.post(PODS, json=pod("p")).status_code == 403


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("GANGER_AUTH", "", "GANGER_AUTH: Required value: .* kubernetes, to a file of tokens, or to none"),
        ("GANGER_AUTH", "missing.yaml", "missing.yaml"),
        ("GANGER_READ_ONLY", "maybe", 'GANGER_READ_ONLY: Invalid value: "maybe": must be true or false'),
        ("GANGER_ALLOWED_HOSTS", "a.test:80", "GANGER_ALLOWED_HOSTS: 'a.test:80' is not a host name"),
        ("GANGER_TOKEN_AUDIENCES", "ganger", "only for --auth kubernetes"),
    ],
)
def test_the_factory_refuses_a_bad_setting_before_it_creates_a_store(
    store_path, monkeypatch, variable, value, message
):
    monkeypatch.setenv(variable, value)
    with pytest.raises(GangerError, match=message):
        create_app()
    assert not store_path.exists()
