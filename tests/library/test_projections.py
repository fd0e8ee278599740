"""A program keeps a view of its own, through restarts, prunes and restores."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

import ganger
from ganger.exporting.retention import prune
from ganger.library import event_reader
from ganger.store.engine import open_store
from ganger.testing.manifests import configuration, node, pod
from support.commands.walkthrough import python_blocks
from support.paths import REPO
from support.running.live_cluster import Live
from support.stores.empty_store import open_new_store
from support.stores.restoring import backed_up

RACK = "topology.kubernetes.io/rack"


@pytest.fixture
def path(tmp_path):
    return str(tmp_path / "log.db")


@pytest.fixture
def live(path):
    with closing(open_new_store(Path(path))) as store:
        yield Live(store).apply(*(node(name, gpu=8, labels={RACK: name}) for name in "ab"))


def start(live, name, rack, gpus):
    live.apply(pod(name, gpu=gpus, nodeSelector={RACK: rack})).wait(10)


def test_program_of_the_guide_resumes_after_a_restart_a_prune_and_a_restore(live, path, tmp_path):
    program = {"__name__": "guide"}
    exec(python_blocks(REPO / "docs/python.md")[1], program)

    def gpus():
        return program["gpus_by_rack"](path, tmp_path / "view")

    start(live, "one", "a", 1)
    assert gpus() == {"a": 1, "b": 0}
    start(live, "two", "b", 2)
    assert gpus() == gpus() == {"a": 1, "b": 2}
    start(live, "three", "b", 3)
    start(live, "four", "a", 4)
    prune(live.cluster, live.position - 2)
    assert gpus() == {"a": 5, "b": 5}
    with backed_up(path) as restore:
        start(live, "lost", "a", 1)
        assert gpus() == {"a": 6, "b": 5}
        restore()
    with closing(open_store(path, create=False)) as store:
        again = Live(store)
        again.clock.advance_to(live.clock.now())
        again.cluster._new_uid = lambda: "another"
        start(again, "kept", "b", 1)
    assert gpus() == {"a": 5, "b": 6}


def test_events_come_in_pages_and_the_cursor_follows_them(live, path, monkeypatch):
    monkeypatch.setattr(event_reader, "PAGE", 3)
    for number in range(3):
        start(live, f"p{number}", "a", 1)
    with ganger.open(path) as cluster:
        events, reader = cluster.events, cluster.events_after(0)
        assert [next(reader) for _ in range(4)] == events[:4]
        start(live, "later", "a", 1)

        assert list(cluster.events_after(reader.cursor)) == cluster.events[4:]
        assert list(reader) == events[4:]
        assert cluster.state_at(4) == ganger.fold(ganger.State(), events[:4])
        assert cluster.state_at("0s") == cluster.state


def test_lost_events_raise_also_while_they_are_read(live, path, monkeypatch):
    monkeypatch.setattr(event_reader, "PAGE", 1)
    for number in range(3):
        start(live, f"p{number}", "a", 1)
    with ganger.open(path) as cluster:
        reader = cluster.events_after(0)
        next(reader)
        prune(live.cluster, live.position - 2)

        for read in (lambda: next(reader), lambda: cluster.events_after(0), lambda: cluster.state_at(0)):
            with pytest.raises(ganger.GangerError, match=r"pruned|begins"):
                read()
        with pytest.raises(ganger.GangerError, match="may have gone back"):
            cluster.events_after(live.position + 1)
        with pytest.raises(ganger.GangerError, match="If the log was pruned"):
            ganger.fold(ganger.State(), cluster.events)
        assert ganger.fold(cluster.state_at(cluster.start), cluster.events) == cluster.state


@pytest.mark.slow
def test_memory_cluster_finds_an_installed_plugin_in_a_new_process(tmp_path):
    (tmp_path / "closed.py").write_text(
        "from ganger.domain.nodes.plugins.plugin import NodeFilter\n"
        "class Closed(NodeFilter):\n"
        "    name, reason = 'Closed', 'node(s) were closed'\n"
        "    def rules_out(self, node, shape): return True\n"
    )
    (package := tmp_path / "closed-1.dist-info").mkdir()
    (package / "METADATA").write_text("Name: closed\nVersion: 1\n")
    (package / "entry_points.txt").write_text("[ganger.plugins]\nClosed = closed:Closed\n")
    settings = configuration(profiles=[{"plugins": {"filter": {"enabled": [{"name": "Closed"}]}}}])
    program = (
        "from ganger.testing import MemoryCluster, node, pod\n"
        f"cluster = MemoryCluster(node('n')); cluster.configure({settings!r}); cluster.apply([pod('p')])\n"
        "print(cluster.decide().events[-1].payload.shapes[0].message)"
    )

    assert "1 node(s) were closed" in subprocess.check_output(
        [sys.executable, "-c", program], cwd=tmp_path, text=True
    )
