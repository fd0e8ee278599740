"""The table of `examples/follower.py` equals the lives of its jobs, through kills of servers and follower."""

import os
import sqlite3
import subprocess
import sys
from contextlib import ExitStack, closing

import pytest

from support.commands.serving import serving
from support.objects.build import group, node, pod
from support.paths import REPO
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS
from support.running.live_cluster import Live
from support.stores.empty_store import open_new_store
from support.stores.waiting import wait_for

pytestmark = pytest.mark.slow


class Portal:
    """Servers of one store, and the follower of the jobs that `submit` creates."""

    def __init__(self, stack, folder, store, servers):
        self._stack, self._folder, self._store = stack, folder, store
        self.servers = [stack.enter_context(serving(folder, store=store)) for _ in range(servers)]
        self.names_by_uid = {}
        self.start_follower()

    def start_follower(self):
        urls = [each.url for each in self.servers]
        command = [sys.executable, REPO / "examples/follower.py", "jobs.db", "portal=ours", *urls]
        self.follower = self._stack.enter_context(subprocess.Popen(command, cwd=self._folder))
        self._stack.callback(self.follower.kill)

    def kill_and_restart(self, index):
        server = self.servers[index]
        server.kill()
        again = serving(self._folder, "--port", str(server.client.base_url.port), store=self._store)
        self.servers[index] = self._stack.enter_context(again)

    def submit(self, name, *, cpu, pods=2, portal="ours", **fields):
        gang = group(name, 2)
        gang["metadata"]["labels"] = {"portal": portal}
        members = [pod(f"{name}-{number}", cpu=cpu, group=name, **fields) for number in range(pods)]
        [created] = self.servers[-1].post(GROUPS, gang)
        self.servers[-1].post(PODS, *members)
        if portal == "ours":
            self.names_by_uid[created["metadata"]["uid"]] = name

    def life(self, uid):
        path = f"{GANGER_V1}/namespaces/default/podgroups/{self.names_by_uid[uid]}/history"
        return self.servers[0].get(f"{path}?view=story&uid={uid}")["life"]

    def states(self):
        return [self.life(uid)["state"] for uid in self.names_by_uid]

    def rows(self, query):
        return rows_in(self._folder, query)


def rows_in(folder, query):
    with closing(sqlite3.connect(folder / "jobs.db")) as database:
        has_tables = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'place'").fetchone()
        return database.execute(query).fetchall() if has_tables else []


@pytest.mark.parametrize("servers", [1, 2], ids=["sqlite", "two-on-postgresql"])
def test_table_equals_the_lives_of_its_jobs(tmp_path, request, servers):
    store = request.getfixturevalue("postgres_url") if servers == 2 else "ganger.db"
    with ExitStack() as stack:
        portal = Portal(stack, tmp_path, store, servers)
        portal.servers[0].post(NODES, node("small", cpu="4"))
        portal.submit("quick", cpu="1", annotations={"ganger.dev/run-seconds": "2"})
        portal.submit("large", cpu="8")
        portal.submit("twice", cpu="1", pods=1)
        portal.submit("theirs", cpu="1", portal="theirs")
        wait_for(lambda: portal.rows("SELECT * FROM periods"))
        portal.servers[0].post(NODES, node("big", cpu="16"))
        for path in (f"{PODS}/twice-0", f"{GROUPS}/twice"):
            portal.servers[0].client.delete(path).raise_for_status()
        wait_for(lambda: portal.states() == ["succeeded", "running", "deleted"])
        portal.kill_and_restart(0)  # it has sent the first items, and not yet the start of `large`
        portal.submit("twice", cpu="1", pods=1)
        wait_for(lambda: portal.rows("SELECT * FROM jobs WHERE state = 'succeeded'"))
        portal.kill_and_restart(-1)
        portal.follower.kill()
        portal.follower.wait()
        portal.start_follower()

        expected = ["succeeded", "running", "deleted", "waiting"]
        lives = {uid: portal.life(uid) for uid in portal.names_by_uid}
        count = sum(len(life["periods"]) for life in lives.values()) + 2  # two jobs have ended
        wait_for(lambda: len(portal.rows("SELECT * FROM periods")) >= count)

    assert dict(portal.rows("SELECT uid, state FROM jobs")) == dict(zip(lives, expected, strict=True))
    assert len(portal.rows("SELECT * FROM periods")) == count
    for uid, life in lives.items():
        columns = "position, activity, since, cause"
        assert portal.rows(f"SELECT {columns} FROM periods WHERE uid = '{uid}' AND activity NOT NULL") == [
            (each["position"], each["activity"], each["since"], (each["cause"] or {}).get("code"))
            for each in life["periods"]
        ]


def test_tenant_gets_one_row_for_a_gang_whose_group_comes_late(tmp_path):
    with closing(open_new_store(tmp_path / "ganger.db")) as store:
        live = Live(store).apply(pod("g-0", group="g"), pod("other", namespace="theirs")).wait(60)
        live.apply(group("g", 2)).wait(60).delete("Pod/default/g-0", "PodGroup/default/g", grace=0)
        live.wait(60).apply(node("n"))
    token = "a" * 32
    (tmp_path / "tokens.yaml").write_text(f"tokens: [{{user: ada, token: {token}, namespaces: [default]}}]")
    with ExitStack() as stack:
        server = stack.enter_context(serving(tmp_path, "--read-only", "--auth", "tokens.yaml"))
        command = [sys.executable, REPO / "examples/follower.py", "jobs.db", "", f"{server.url}/"]
        follower = subprocess.Popen(command, cwd=tmp_path, env=os.environ | {"GANGER_TOKEN": token})
        stack.enter_context(follower)
        stack.callback(follower.kill)
        wait_for(lambda: rows_in(tmp_path, "SELECT * FROM periods WHERE state = 'deleted'"))

    assert rows_in(tmp_path, "SELECT job, state, since FROM jobs") == [
        ("PodGroup/default/g", "deleted", "2026-01-01T00:02:00.000000Z")
    ]
