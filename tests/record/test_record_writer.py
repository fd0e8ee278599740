"""The writer of a recorded log: restarts, lists, failures, and what it remembers."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain import reducer
from ganger.domain.errors import Forbidden
from ganger.domain.events import Keep, PodAdded
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.state.snapshots.codec import encode_state
from ganger.domain.state.state import State
from ganger.exporting.retention import prune
from ganger.interpreting.observing import journal
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.interpreting.workloads.trimming.observed_manifests import best_effort_object_key
from ganger.record.writer import RecordWriter
from ganger.store.engine import Store
from ganger.store.errors import StoreFull
from ganger.store.log_reader import LogReader
from ganger.store.recorder_pages import RecorderResumeState
from support.running.observed import FOREIGN, RECORDINGS, read_changes
from support.running.record_writing import (
    NODE,
    NOW,
    cluster_of,
    event_keys,
    listed_pod,
    observations_of,
    seen,
    writer_of,
)
from support.suite.rounds import rounds

PATHS = sorted([*RECORDINGS.glob("*.jsonl"), *FOREIGN.rglob("*.jsonl*")])
EACH_RECORDING = pytest.mark.parametrize(
    "path", PATHS[:: rounds(4, full=1)], ids=lambda path: f"{path.parent.name}/{path.name}"
)
UNREADABLE = seen(listed_pod("a/bad", {"priority": "high"}))


@cache
def _recording(path: Path) -> list[Observation]:
    return [UNREADABLE, *observations_of(read_changes(path)), UNREADABLE]


def _existing_objects(observations: list[Observation]) -> list[Observation]:
    """Return what lists would contain after `observations`."""
    last = {(each.api_group, each.kind, best_effort_object_key(each.object)): each for each in observations}
    return [last[name] for name in sorted(last) if last[name].change != "DELETED"]


def _pods(*keys: str) -> list[Observation]:
    return [seen(listed_pod(key)) for key in keys]


@pytest.mark.slow(one_in=2)
@EACH_RECORDING
def test_observer_restored_from_journal_emits_the_same_events(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "COMPACTION_SLACK", 0)
    steady = Observer()
    pages: list[bytes] = []
    for each in _recording(path):
        memory = Journal(pages)
        assert canonical_json([*Observer(memory).observe(each, NOW)]) == canonical_json(
            [*steady.observe(each, NOW)]
        )
        page = memory.take_page_of_changes()
        pages = [page.body] if page.complete else [*pages, page.body]


@pytest.mark.slow
@given(path=st.sampled_from(PATHS), data=st.data())
@settings(max_examples=rounds(5, full=100))
def test_restarts_change_no_byte_of_the_log(
    new_log: Callable[[], LogReader], path: Path, data: st.DataObject
) -> None:
    observations = _recording(path)
    stops = sorted(data.draw(st.lists(st.integers(0, len(observations)), min_size=1, max_size=3)))
    steady_log, log = new_log(), new_log()
    steady = writer_of(steady_log)
    for start, stop in zip([0, *stops], [*stops, len(observations)], strict=True):
        if start and data.draw(st.booleans(), label="pruned"):
            prune(cluster_of(log), log.head().position)
        restarted = writer_of(log)
        assert restarted.resource_versions() == steady.resource_versions()
        for writer in (steady, restarted):
            writer.write(observations[start:stop], {"pods": str(stop)})
    assert log.head() == steady_log.head()


@EACH_RECORDING
def test_relist_of_unchanged_objects_emits_no_events(path: Path) -> None:
    observer, observations = Observer(), _recording(path)
    for count, each in enumerate(observations, 1):
        list(observer.observe(each, NOW))
        if count % 16 == 0 or count == len(observations):
            assert [
                new for old in _existing_objects(observations[:count]) for new in observer.observe(old, NOW)
            ] == []


@pytest.mark.slow(one_in=5)
@EACH_RECORDING
@given(data=st.data())
@settings(max_examples=rounds(2, full=100))
def test_journal_is_empty_after_all_objects_are_deleted(path: Path, data: st.DataObject) -> None:
    """Events can name objects that never come. They are limited by their number."""
    observations = [each for each in _recording(path) if each.kind != "Event"]
    memory = Journal()
    observer = Observer(memory)
    there = data.draw(st.permutations(_existing_objects(observations)))
    for each in observations:
        list(observer.observe(each, NOW))
    for each in there:
        list(observer.observe(each, NOW))
        list(observer.observe(replace(each, change="DELETED"), NOW))
    assert len(memory) == 0


@pytest.mark.slow(one_in=5)
@EACH_RECORDING
def test_empty_relists_delete_all_recorded_pods_groups_and_nodes(path: Path, sqlite_store: Store) -> None:
    log, observations = LogReader(sqlite_store, "c"), _recording(path)
    writer_of(log).write(observations, {})
    writer = writer_of(log)
    for group, kind in sorted({(each.api_group, each.kind) for each in observations}, reverse=True):
        writer.begin_list(group, kind)
        writer.end_list(group, kind, None, {})
    state = cluster_of(log).state
    assert [*state.pods, *state.groups, *state.composites, *state.node_records] == []


def test_namespaced_relist_deletes_only_missing_pods_of_that_namespace(log: LogReader) -> None:
    writer_of(log).write(_pods("a/stays", "a/goes", "a/bad", "ab/other"), {})
    writer = writer_of(log)
    writer.begin_list("", "Pod", "a")
    writer.write(_pods("a/goes"), {})
    writer.begin_list("", "Pod", "a")
    assert event_keys(writer.write([*_pods("a/stays"), UNREADABLE], {})) == ["NotUnderstood a/bad"]
    assert event_keys(writer.end_list("", "Pod", "a", {})) == ["PodDeleted a/goes"]
    assert event_keys(writer.write([replace(UNREADABLE, change="DELETED")], {})) == ["PodDeleted a/bad"]


def test_empty_relist_of_one_gang_api_does_not_delete_gangs_of_others(log: LogReader) -> None:
    writer = writer_of(log)
    implied = listed_pod(
        "a/p",
        labels={"kueue.x-k8s.io/pod-group-name": "g"},
        annotations={"kueue.x-k8s.io/pod-group-total-count": "2"},
    )
    writer.write([seen(implied), *_recording(next(FOREIGN.glob("volcano/gang-lacks-gpus*")))], {})
    assert len(cluster_of(log).state.groups) > 1
    for group, kind in (
        ("scheduling.k8s.io", "PodGroup"),
        ("scheduling.run.ai", "PodGroup"),
        ("kueue.x-k8s.io", "Workload"),
    ):
        writer.begin_list(group, kind)
        assert writer.end_list(group, kind, None, {}) == []


def test_resource_versions_and_write_time_persist_without_any_event(log: LogReader) -> None:
    cluster = cluster_of(log)
    writer = RecordWriter(cluster, "uid-a")
    writer.write([], {"pods": "1", "nodes": "2"})
    cluster.clock.advance_to(NOW + 5)
    writer.write([], {"nodes": ""})
    writer_of(log)
    later = writer_of(log)
    assert (writer.written_at, later.written_at, later.resource_versions()) == (None, NOW + 5, {"pods": "1"})


def test_failed_commit_is_rolled_back_and_can_be_retried(
    log: LogReader, monkeypatch: pytest.MonkeyPatch
) -> None:
    add = RecorderResumeState.add_page

    def fail(*arguments: Any, **options: Any) -> None:
        add(*arguments, **options)
        raise StoreFull("full")

    writer = writer_of(log)
    writer.write(_pods("a/old"), {"pods": "1"})
    writer.begin_list("", "Pod")
    calls = {
        "PodAdded a/new": partial(writer.write, _pods("a/new"), {"pods": "2"}),
        "PodDeleted a/old": partial(writer.end_list, "", "Pod", None, {"pods": "3"}),
    }
    for expected, call in calls.items():
        before = log.head(), writer.resource_versions()
        with monkeypatch.context() as patch:
            patch.setattr(RecorderResumeState, "add_page", fail)
            with pytest.raises(StoreFull):
                call()
        assert (log.head(), writer.resource_versions()) == before
        assert event_keys(call()) == [expected]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    "bad",
    [
        pytest.param(listed_pod("a/bad", {"overhead": {"cpu": "1e3Ki"}}), id="quantity"),
        pytest.param(listed_pod("a/bad", {"priority": 2**70}), id="priority"),
        pytest.param(listed_pod("a/bad", generation=2**70), id="generation"),
        pytest.param(listed_pod("a/bad", creationTimestamp="today"), id="time"),
        pytest.param(listed_pod("a/bad", annotations={"note": "\ud800"}), id="half a character"),
        pytest.param(listed_pod("a/bad", labels={"defect": ""}), id="a defect of the fold"),
    ],
)
def test_malformed_object_is_logged_once_and_rest_of_batch_is_recorded(
    log: LogReader, bad: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    reduce = reducer.REDUCERS[PodAdded]

    def with_defect(state: State, added: PodAdded, position: int, at: int) -> None:
        reduce(state, added, position, at)
        if b"defect" in bytes(added.object):
            raise RuntimeError("a defect")

    monkeypatch.setitem(reducer.REDUCERS, PodAdded, with_defect)
    batch = [*_pods("a/p", "a/p"), seen(bad), *_pods("a/q")]
    *events, limited = writer_of(log).write(batch, {})
    assert [each.split()[0] for each in event_keys(events)] == ["PodAdded", "NotUnderstood", "PodAdded"]
    assert [each.kind for each in limited.payload.scope.unreadable] == ["Pod"]
    assert writer_of(log).write(batch, {}) == []
    added, *rescoped = writer_of(log).write(_pods("a/bad"), {})
    assert event_keys([added]) == ["PodAdded a/bad"]
    was_name_readable = events[1].payload.key == "a/bad"
    assert [each.payload.scope.unreadable for each in rescoped] == ([()] if was_name_readable else [])


def test_state_and_journal_pages_do_not_grow_with_deleted_jobs(
    log: LogReader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "COMPACTION_SLACK", 20)
    cluster = cluster_of(log)
    writer = RecordWriter(cluster, "uid-a")
    empty = len(encode_state(cluster.state))
    for job in range(30):
        pod = listed_pod(f"a/p{job}", {"nodeName": f"n{job}"}, annotations={"pod-group-name": f"g{job}"})
        writer.write([seen(pod), seen(pod, "DELETED")], {})
    pages = RecorderResumeState(log.store, log.stream)
    pages.fence_earlier_recorders()
    kept = list(pages.read_pages())
    assert len(kept) < 5
    assert b"g20" not in b"".join(kept)
    assert len(encode_state(cluster.state)) == empty


def test_version_1_log_header_is_read_with_keep_scheduling_default(log: LogReader) -> None:
    writer_of(log)
    (first,) = log.read()
    old = first.line.replace(b'"version":6', b'"version":1').replace(b'"scope":{},', b"")
    assert b'"version":1' in old
    observed = EVENT_READER.decode_event(first.type, old).payload
    assert (observed.cluster, observed.keep, observed.version.minor_of_applied_rules) == (
        "uid-a",
        "scheduling",
        37,
    )


def test_writer_with_other_cluster_or_keep_flag_is_refused_without_takeover(log: LogReader) -> None:
    writer = writer_of(log)
    with pytest.raises(Forbidden, match=r"another cluster .* uid-a there, uid-b here"):
        writer_of(log, "uid-b")
    with pytest.raises(Forbidden, match="recorded with --keep scheduling, not --keep all"):
        writer_of(log, keep="all")
    assert event_keys(writer.write(_pods("a/p"), {})) == ["PodAdded a/p"]


def test_recording_into_a_simulated_log_is_refused(log: LogReader) -> None:
    cluster_of(log).apply([NODE])
    with pytest.raises(Forbidden, match="is a simulated cluster"):
        writer_of(log)


@pytest.mark.parametrize("late", [["a/p"], ["a/q"], []], ids=["the same", "another", "only versions"])
def test_old_recorder_cannot_write_after_a_new_one_takes_over(log: LogReader, late: list[str]) -> None:
    old = writer_of(log)
    old.resource_versions()
    new = writer_of(log)
    new.write(_pods("a/p"), {"pods": "2"})
    for _ in range(2):
        with pytest.raises(Forbidden, match="another recorder has taken over"):
            old.write(_pods(*late), {"pods": "1"})
    assert (log.head().position, writer_of(log).resource_versions()) == (2, {"pods": "2"})


def test_only_one_of_concurrent_writers_of_different_clusters_gets_the_log(log: LogReader) -> None:
    with ThreadPoolExecutor() as pool:
        begun = [pool.submit(writer_of, log, identity) for identity in "abcd"]
    assert sorted(type(each.exception()).__name__ for each in begun) == [*["Forbidden"] * 3, "NoneType"]


@pytest.mark.parametrize(
    ("keep", "before", "after", "is_told"),
    [
        ("scheduling", "Running", "Running", True),
        ("scheduling", "Running", "Failed", True),
        ("scheduling", "Failed", "Failed", False),
        ("scheduling", "Succeeded", "Succeeded", False),
        ("scheduling", "Failed", "Running", True),
        ("all", "Succeeded", "Succeeded", True),
    ],
)
def test_label_changes_of_finished_pod_are_recorded_only_with_keep_all(
    keep: Keep, before: str, after: str, is_told: bool
) -> None:
    observer = Observer(keep=keep)
    first = listed_pod("a/p", {"nodeName": "n"}) | {"status": {"phase": before}}
    second = listed_pod("a/p", {"nodeName": "n"}, labels={"new": "label"}) | {"status": {"phase": after}}
    assert list(observer.observe(seen(first), NOW))
    assert (b'"new":"label"' in canonical_json([*observer.observe(seen(second), NOW)])) == is_told
    assert list(observer.observe(seen(second, "DELETED"), NOW))


def test_journal_in_older_format_still_deduplicates_an_unchanged_pod() -> None:
    page = b'{"known":[[["Pod","a/p"],["uid-p","pVSZVYxJKIg=",[],"a/g","n",0,"Pending",null]]]}'
    pod = listed_pod("a/p", {"nodeName": "n", "schedulingGroup": {"podGroupName": "g"}})
    assert list(Observer(Journal([page])).observe(seen(pod), NOW)) == []
