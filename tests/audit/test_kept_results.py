"""The limits of kept results: memory, a locked store, and what the bytes in a store can do."""

import os
import pickle
import sqlite3
from collections.abc import Hashable
from contextlib import closing
from types import NoneType
from typing import Any, get_args, get_type_hints

import pytest
import zstandard

from ganger.api.tenants.read_names import ReadNames
from ganger.audit import code_digest, kept_results
from ganger.audit.kept_results import KeptResults
from ganger.audit.packed_values import pack, unpack
from ganger.audit.periods.examination import Examination
from ganger.audit.rejection_causes.waits import _Cause
from ganger.changes.earlier_waits import _Times
from ganger.changes.stuck_jobs import _Blamed, _Verdicts
from ganger.domain.kube.phrase import Ref
from ganger.history.stops import SettledStops
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.finding import Effect, Finding
from ganger.interpreting.findings.stops import JobStops
from ganger.store.engine import open_store
from ganger.testing.manifests import node
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster_view import ClusterView
from support.running.changing_cluster import ChangingCluster
from support.stores.empty_store import open_new_store


@pytest.fixture
def path(tmp_path):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        ChangingCluster(store, node("a"))
    return tmp_path / "log.db"


def cluster_in(store):
    return ClusterView.open(store, "default", clock=VirtualClock(0))


def test_reader_keeps_results_only_in_bounded_memory(path, monkeypatch):
    monkeypatch.setattr(kept_results, "MAX_BYTES", 8_000)
    with closing(open_store(str(path), create=False, read_only=True)) as store:
        with KeptResults(cluster := cluster_in(store)) as kept:
            for number in range(10):
                kept.keep(os.urandom(3_000), number, until=0)

        assert list(KeptResults(cluster).recall_all(bytes, range(10))) == [8, 9]
        assert not KeptResults(cluster_in(store)).recall_all(bytes, range(10))
        assert not cluster.notes


def test_locked_store_gets_a_note_and_does_not_fail_the_question(path):
    with closing(open_store(str(path), create=False)) as store, closing(sqlite3.connect(path)) as other:
        cluster = cluster_in(store)
        other.execute("BEGIN IMMEDIATE")
        with KeptResults(cluster) as kept:
            kept.keep("found", "question", until=0)

        assert [each.partition(":")[0] for each in cluster.notes] == ["the examinations were not saved"]
        assert KeptResults(cluster).recall(str, "question") == "found"


def test_values_come_back_with_their_types():
    value = Moment(1, 2), Finding(code="a", status=Effect.WAITS, summary=("for ", Ref("Job", "ml", "a")))
    assert repr(unpack(pack(value))) == repr(value)


@pytest.mark.parametrize(
    "name",
    [
        "builtins\nprint",
        "ganger.audit.packed_values\npack",
        "ganger.audit.packed_values\npickle.loads",
        "ganger.audit.kept_results\nKeptResults",
        "ganger.audit.code_digest\nPath",
        "ganger.store.engine\nopen_store",
    ],
)
def test_stored_bytes_can_name_nothing_but_values(name):
    with pytest.raises(pickle.UnpicklingError, match="not one of ganger's values"):
        unpack(zstandard.compress(b"\x80\x04c%s\n." % name.encode()))


def test_digest_changes_with_the_source_of_a_plugin(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    digests = {code_digest.code_digest()}
    monkeypatch.setattr(code_digest, "modules_of_plugins", lambda: {"Racks": "racks.filters"})
    (tmp_path / "racks").mkdir()
    for source in ("LIMIT = 1", "LIMIT = 2", "LIMIT = 2"):
        (tmp_path / "racks/filters.py").write_text(source)
        code_digest._digest_of_package.cache_clear()
        digests.add(code_digest.code_digest())
    assert len(digests) == 3


def classes_below(annotation, seen):
    """Collect the classes that a value of a type can contain, but for the fields that are never kept."""
    annotation = getattr(annotation, "__value__", getattr(annotation, "__supertype__", annotation))
    for each in get_args(annotation):
        classes_below(each, seen)
    if isinstance(annotation, type) and annotation not in seen:
        seen.add(annotation)
        if annotation.__module__.startswith("ganger."):
            for name, each in get_type_hints(annotation).items():
                if name not in ("remedies", "first_remedy"):
                    classes_below(each, seen)
    return seen


@pytest.mark.parametrize("kind", [Examination, _Cause, _Verdicts, _Blamed, _Times, SettledStops, JobStops])
def test_each_part_of_a_kept_result_can_be_unpacked(kind):
    plain = {str, int, bool, bytes, float, NoneType, Any, Hashable}
    for each in classes_below(kind, set()) - plain:
        assert unpack(pack(each)) is each


def test_server_with_tenants_takes_no_untyped_message_from_the_store(path):
    with closing(open_store(str(path), create=False)) as store:
        with KeptResults(cluster_in(store), has_messages=True) as kept:
            kept.keep("preempted by secret", "stop", until=0)
        command, server = cluster_in(store), cluster_in(store)
        ReadNames(server, server)

        assert KeptResults(command, has_messages=True).recall(str, "stop")
        assert KeptResults(server, has_messages=True).recall(str, "stop") is None
