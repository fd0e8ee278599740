"""`ganger.asgi.create_app` with arguments, under FastAPI's TestClient."""

import subprocess
import sys

import httpx2
import pytest
from fastapi.testclient import TestClient

from ganger import GangerError
from ganger.asgi import create_app
from ganger.testing import group, node, pod
from support.running.api_world import NODES, PODS
from support.running.threaded_server import listening
from support.running.tokens import bearer, write_tokens

GROUPS = "/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups"

WITHOUT_LIFESPAN = """
import sys
from fastapi.testclient import TestClient
from ganger.asgi import create_app
from e2e.test_create_app import schedule_a_gang

print(schedule_a_gang(TestClient(create_app(sys.argv[1])), "train"))
"""


def schedule_a_gang(client: TestClient, name: str) -> list[str]:
    """Create a node and a gang of two, and return the nodes of its Pods as soon as both have one."""
    client.post(NODES, json=node(name)).raise_for_status()
    client.post(GROUPS, json=group(name, 2)).raise_for_status()
    for index in range(2):
        member = pod(f"{name}-{index}", group=name, nodeSelector={"kubernetes.io/hostname": name})
        client.post(PODS, json=member).raise_for_status()
    while True:  # the time limit of the test ends this
        specs = [client.get(f"{PODS}/{name}-{index}").json()["spec"] for index in range(2)]
        if all("nodeName" in spec for spec in specs):
            return [spec["nodeName"] for spec in specs]


@pytest.fixture
def store(tmp_path):
    return tmp_path / "ganger.db"


def test_an_application_schedules_in_each_lifespan_and_closes_its_store(store):
    app = create_app(store=store)
    for name in ("first", "second"):
        with TestClient(app) as client:
            assert schedule_a_gang(client, name) == [name, name]
            history = client.get(f"/ganger/v1/namespaces/default/podgroups/{name}/history")
            assert "GroupAttempted" in history.text
        assert not store.with_suffix(".db-wal").exists(), "the store was not closed"


@pytest.mark.slow
def test_an_application_schedules_without_a_lifespan_and_closes_its_store_at_exit(store, pytestconfig):
    command = [sys.executable, "-W", "error", "-c", WITHOUT_LIFESPAN, store]
    done = subprocess.run(
        command, cwd=pytestconfig.rootpath / "tests", capture_output=True, text=True, check=False
    )

    assert (done.stdout, done.stderr) == ("['train', 'train']\n", "")
    assert not store.with_suffix(".db-wal").exists(), "the store was not closed"


def test_arguments_come_before_the_environment(store, tmp_path, monkeypatch):
    for variable, value in {"STORE": "", "AUTH": "none", "READ_ONLY": "true", "CLUSTER": "other"}.items():
        monkeypatch.setenv(f"GANGER_{variable}", value)
    tokens = write_tokens(tmp_path, ada={"namespaces": ["*"], "write": True})
    app = create_app(store, cluster="lab", auth=tokens, allowed_hosts=["a.test"], read_only=False)

    with TestClient(app, base_url="http://a.test") as client:
        assert client.get(PODS).status_code == 401
        assert client.post(PODS, json=pod("p"), headers=bearer("ada")).status_code == 201
        assert client.get(f"/clusters/lab{PODS}/p", headers=bearer("ada")).status_code == 200


@pytest.mark.parametrize(
    ("auth", "server", "address", "status"),
    [
        pytest.param(None, "localhost", "127.0.0.1", 200, id="in this process"),
        pytest.param(None, "192.0.2.1", "192.0.2.2", 403, id="another machine"),
        pytest.param(None, "192.0.2.1", "127.0.0.1", 403, id="a forwarded address"),
        pytest.param(None, "127.0.0.1", "192.0.2.2", 403, id="behind a proxy"),
        pytest.param("none", "192.0.2.1", "192.0.2.2", 200, id="everyone is allowed"),
    ],
)
def test_without_auth_only_this_machine_gets_answers(auth, server, address, status, store):
    app = create_app(store, auth=auth)
    with TestClient(app, base_url=f"http://{server}", client=(address, 50000)) as client:
        assert client.get(PODS).status_code == status


def test_the_host_name_of_the_test_client_is_refused_on_a_real_connection(store):
    app = create_app(store)
    with TestClient(app), listening(app) as url, httpx2.Client(base_url=url, trust_env=False) as client:
        assert client.get(PODS).status_code == 200
        assert client.get(PODS, headers={"Host": "testserver"}).status_code == 403


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"auth": ""}, 'auth: Invalid value: "": must not be empty'),
        ({"store": ""}, 'store: Invalid value: "": must not be empty'),
        ({"store": ":memory:"}, "give the path of a file"),
        ({"allowed_hosts": "a.test:80"}, "allowed_hosts: 'a.test:80' is not a host name"),
        ({"context": "prod"}, 'only for auth="kubernetes"'),
        ({"token_audiences": ["ganger"]}, "only for --auth kubernetes"),
    ],
)
def test_a_bad_argument_is_refused_before_a_store_is_created(arguments, message, store):
    with pytest.raises(GangerError, match=message):
        create_app(**{"store": store, **arguments})
    assert not store.exists()
