"""A store warns well before it is full, and can be pruned when it is."""

import os
import subprocess
import sys
from contextlib import nullcontext

import pytest

from ganger.cli import recording
from ganger.store.errors import StoreFull
from ganger.store.log import EventLog
from ganger.store.space import SpaceWatch, measure_space
from support.commands.serving import GANGER, serving
from support.objects.build import node
from support.running.api_world import NODES
from support.stores.drafts import drafts


@pytest.fixture
def volume(tmp_path):
    """A file system of 16 MiB, in a mount namespace that ends with its process."""
    if sys.platform != "linux":
        pytest.skip("only Linux has mount namespaces")
    mount = 'mount -t tmpfs -o size=16m volume "$0" && echo mounted && read line'
    words = ["unshare", "--map-root-user", "--mount", "sh", "-c", mount, tmp_path]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        if not holder.stdout.readline():
            pytest.skip("this user may not mount a file system")
        yield [
            "nsenter",
            f"--target={holder.pid}",
            "--user",
            "--mount",
            "--preserve-credentials",
            f"--wd=/proc/{holder.pid}/root{tmp_path}",
        ]


def churn(server, most, size=10_000):
    """Create and delete large Nodes until a write fails; return the last status."""
    for number in range(most):
        name = f"n{number}-{os.urandom(4).hex()}"
        manifest = node(name)
        manifest["metadata"]["annotations"] = {"filler": os.urandom(size).hex()}
        for reply in (server.client.post(NODES, json=manifest), server.client.delete(f"{NODES}/{name}")):
            if reply.is_error:
                return reply.status_code
    return 200


@pytest.mark.slow
@pytest.mark.parametrize("filler", ["the store", "another file"])
def test_a_prune_works_on_a_full_volume(volume, tmp_path, filler):
    def run(*words):
        return subprocess.run([*volume, *words], capture_output=True, text=True, check=False)

    def prune():
        head = run(GANGER, "log", "head").stdout.split()[0]
        done = run(GANGER, "log", "prune", "--before", head)
        assert done.returncode == 0, done.stderr
        (note,) = done.stderr.splitlines()
        assert "the volume is too full to overwrite deleted data" in note

    with serving(tmp_path, through=volume) as server:
        if filler == "the store":
            for _ in range(2):
                assert churn(server, 1000, size=40_000) == 503
                run("truncate", "--size=0", "ganger.db-reserve")  # as a prune does first
                assert churn(server, 1000, size=40_000) == 503
                prune()
                assert churn(server, 20) == 200
        else:
            assert churn(server, 40) == 200
    if filler == "another file":
        assert "No space left" in run("cp", "/dev/zero", "filler").stderr
        prune()
    assert run(GANGER, "log", "verify").returncode == 0


def test_a_recorder_that_starts_on_a_full_store_waits_for_the_prune(monkeypatch):
    monkeypatch.setattr(recording, "RETRY_S", 0)
    steps = []

    def begin():
        steps.append("begin")
        if len(steps) < 4:
            raise StoreFull("full")
        return "recorder"

    assert (
        recording.begin_when_store_has_room(begin, lambda: nullcontext(steps.append("prune"))) == "recorder"
    )
    assert steps == ["begin", "prune", "begin", "begin"]


def test_a_store_warns_once_when_a_fifth_of_its_capacity_is_left(store, caplog):
    used = measure_space(store).used
    watch = SpaceWatch(store, limit=2 * used)
    log = EventLog(store, "default")
    watch.check()
    while watch.latest.used <= 1.6 * used:
        assert caplog.messages == []
        log.append(drafts(100), at=1)
        watch.check()
    watch.check()
    (warning,) = caplog.messages
    assert "ganger cannot record or bind" in warning
    assert watch.latest.free > 0


@pytest.mark.slow
def test_a_server_on_a_volume_that_is_nearly_full_warns_and_shows_it_in_metrics(volume, tmp_path):
    subprocess.run([*volume, "fallocate", "--length=15MiB", "filler"], check=True)
    with serving(tmp_path, through=volume) as server:
        metrics = server.client.get("/metrics").text
    assert 'ganger_store_capacity_bytes{cluster="default"} 1.6777216e+07' in metrics
    assert any("MB left" in line for line in server.told)
