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

from ganger.domain.errors import Forbidden
from ganger.domain.log.envelope import canonical_json
from ganger.domain.log.events import Keep, PodAdded
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.observing import journal
from ganger.domain.observing.journal import Journal
from ganger.domain.observing.observer import Observation, Observer
from ganger.domain.state import reducer
from ganger.domain.state.snapshots.codec import encode_state
from ganger.domain.state.state import State
from ganger.domain.workloads.trimming.observed_manifests import best_effort_key
from ganger.record.writer import RecordWriter
from ganger.replay.exporting.retention import prune
from ganger.store.engine import Store
from ganger.store.errors import StoreFull
from ganger.store.log import EventLog
from ganger.store.recorder_pages import RecorderPages
from support.running.observed import FOREIGN, RECORDINGS, read_changes
from support.running.record_writing import (
    NODE,
    NOW,
    cluster_of,
    listed_pod,
    observations_of,
    seen,
    told,
    writer_of,
)
from support.suite.rounds import rounds, sample

PATHS = sorted([*RECORDINGS.glob("*.jsonl"), *FOREIGN.rglob("*.jsonl*")])
EACH_RECORDING = pytest.mark.parametrize(
    "path", sample(PATHS, every=4), ids=lambda path: f"{path.parent.name}/{path.name}"
)
UNREADABLE = seen(listed_pod("a/bad", {"priority": "high"}))


@cache
def _recording(path: Path) -> list[Observation]:
    return [UNREADABLE, *observations_of(read_changes(path)), UNREADABLE]


def _there(observations: list[Observation]) -> list[Observation]:
    """What lists would have after `observations`."""
    last = {(each.api_group, each.kind, best_effort_key(each.object)): each for each in observations}
    return [last[name] for name in sorted(last) if last[name].change != "DELETED"]


def _pods(*keys: str) -> list[Observation]:
    return [seen(listed_pod(key)) for key in keys]


@EACH_RECORDING
def test_a_new_observer_after_each_observation_tells_the_same(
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
        page = memory.next_page()
        pages = [page.body] if page.complete else [*pages, page.body]


@pytest.mark.sampled(every=2)
@given(path=st.sampled_from(PATHS), data=st.data())
@settings(max_examples=rounds(5, ci=100))
def test_restarts_change_no_byte_of_the_log(
    new_log: Callable[[], EventLog], path: Path, data: st.DataObject
) -> None:
    observations = _recording(path)
    stops = sorted(data.draw(st.lists(st.integers(0, len(observations)), min_size=1, max_size=3)))
    steady_log, log = new_log(), new_log()
    steady = writer_of(steady_log)
    for start, stop in zip([0, *stops], [*stops, len(observations)], strict=True):
        if start and data.draw(st.booleans(), label="pruned"):
            prune(cluster_of(log), log.head().position)
        restarted = writer_of(log)
        assert restarted.versions() == steady.versions()
        for writer in (steady, restarted):
            writer.write(observations[start:stop], {"pods": str(stop)})
    assert log.head() == steady_log.head()


@EACH_RECORDING
def test_a_list_of_what_is_known_tells_nothing(path: Path) -> None:
    observer, observations = Observer(), _recording(path)
    for count, each in enumerate(observations, 1):
        list(observer.observe(each, NOW))
        if count % 16 == 0 or count == len(observations):
            assert [new for old in _there(observations[:count]) for new in observer.observe(old, NOW)] == []


@EACH_RECORDING
@given(data=st.data())
@settings(max_examples=rounds(2, ci=100))
def test_nothing_is_remembered_of_objects_that_are_gone(path: Path, data: st.DataObject) -> None:
    """Events can name objects that never come. They are limited by their number."""
    observations = [each for each in _recording(path) if each.kind != "Event"]
    memory = Journal()
    observer = Observer(memory)
    there = data.draw(st.permutations(_there(observations)))
    for each in observations:
        list(observer.observe(each, NOW))
    for each in there:
        list(observer.observe(each, NOW))
        list(observer.observe(replace(each, change="DELETED"), NOW))
    assert len(memory) == 0


@EACH_RECORDING
def test_empty_lists_delete_everything(path: Path, sqlite_store: Store) -> None:
    log, observations = EventLog(sqlite_store, "c"), _recording(path)
    writer_of(log).write(observations, {})
    writer = writer_of(log)
    for group, kind in sorted({(each.api_group, each.kind) for each in observations}, reverse=True):
        writer.begin_list(group, kind)
        writer.end_list(group, kind, None, {})
    state = cluster_of(log).state
    assert [*state.pods, *state.groups, *state.composites, *state.node_records] == []


def test_a_list_deletes_only_what_it_lacks_in_its_namespace(log: EventLog) -> None:
    writer_of(log).write(_pods("a/stays", "a/goes", "a/bad", "ab/other"), {})
    writer = writer_of(log)
    writer.begin_list("", "Pod", "a")
    writer.write(_pods("a/goes"), {})
    writer.begin_list("", "Pod", "a")
    assert told(writer.write([*_pods("a/stays"), UNREADABLE], {})) == ["NotUnderstood a/bad"]
    assert told(writer.end_list("", "Pod", "a", {})) == ["PodDeleted a/goes"]
    assert told(writer.write([replace(UNREADABLE, change="DELETED")], {})) == ["PodDeleted a/bad"]


def test_a_list_of_one_system_leaves_the_gangs_of_others(log: EventLog) -> None:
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


def test_versions_and_their_time_are_kept_without_events(log: EventLog) -> None:
    cluster = cluster_of(log)
    writer = RecordWriter(cluster, "uid-a")
    writer.write([], {"pods": "1", "nodes": "2"})
    cluster.clock.advance_to(NOW + 5)
    writer.write([], {"nodes": ""})
    writer_of(log)
    later = writer_of(log)
    assert (writer.written_at, later.written_at, later.versions()) == (None, NOW + 5, {"pods": "1"})


def test_a_failed_commit_keeps_nothing_and_can_be_repeated(
    log: EventLog, monkeypatch: pytest.MonkeyPatch
) -> None:
    add = RecorderPages.add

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
        before = log.head(), writer.versions()
        with monkeypatch.context() as patch:
            patch.setattr(RecorderPages, "add", fail)
            with pytest.raises(StoreFull):
                call()
        assert (log.head(), writer.versions()) == before
        assert told(call()) == [expected]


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
def test_a_bad_object_costs_only_itself_and_is_told_once(
    log: EventLog, bad: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    reduce = reducer.REDUCERS[PodAdded]

    def with_defect(state: State, added: PodAdded, position: int, at: int) -> None:
        reduce(state, added, position, at)
        if b"defect" in bytes(added.object):
            raise RuntimeError("a defect")

    monkeypatch.setitem(reducer.REDUCERS, PodAdded, with_defect)
    batch = [*_pods("a/p", "a/p"), seen(bad), *_pods("a/q")]
    events = told(writer_of(log).write(batch, {}))
    assert [each.split()[0] for each in events] == ["PodAdded", "NotUnderstood", "PodAdded"]
    assert writer_of(log).write(batch, {}) == []
    assert told(writer_of(log).write(_pods("a/bad"), {})) == ["PodAdded a/bad"]


def test_state_and_pages_do_not_grow_with_the_jobs_of_the_past(
    log: EventLog, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "COMPACTION_SLACK", 20)
    cluster = cluster_of(log)
    writer = RecordWriter(cluster, "uid-a")
    empty = len(encode_state(cluster.state))
    for job in range(30):
        pod = listed_pod(f"a/p{job}", {"nodeName": f"n{job}"}, annotations={"pod-group-name": f"g{job}"})
        writer.write([seen(pod), seen(pod, "DELETED")], {})
    pages = RecorderPages(log.store, log.stream)
    pages.take_over()
    kept = list(pages.read())
    assert len(kept) < 5
    assert b"g20" not in b"".join(kept)
    assert len(encode_state(cluster.state)) == empty


def test_older_logs_kept_what_scheduling_reads(log: EventLog) -> None:
    writer_of(log)
    (first,) = log.read()
    old = first.line.replace(b'"version":4', b'"version":1').replace(b'"minorFrom":"none",', b"")
    assert b'"version":1' in old
    observed = EVENT_READER.decode_event(first.type, old).payload
    assert (observed.cluster, observed.keep, observed.version.rules_minor) == ("uid-a", "scheduling", 37)


def test_another_cluster_or_keep_is_refused_and_disturbs_no_recorder(log: EventLog) -> None:
    writer = writer_of(log)
    with pytest.raises(Forbidden, match=r"another cluster .* uid-a there, uid-b here"):
        writer_of(log, "uid-b")
    with pytest.raises(Forbidden, match="recorded with --keep scheduling, not --keep all"):
        writer_of(log, keep="all")
    assert told(writer.write(_pods("a/p"), {})) == ["PodAdded a/p"]


def test_a_simulated_log_is_refused(log: EventLog) -> None:
    cluster_of(log).apply([NODE])
    with pytest.raises(Forbidden, match="is a simulated one"):
        writer_of(log)


@pytest.mark.parametrize("late", [["a/p"], ["a/q"], []], ids=["the same", "another", "only versions"])
def test_a_recorder_writes_nothing_once_the_next_has_begun(log: EventLog, late: list[str]) -> None:
    old = writer_of(log)
    old.versions()
    new = writer_of(log)
    new.write(_pods("a/p"), {"pods": "2"})
    for _ in range(2):
        with pytest.raises(Forbidden, match="another recorder has taken over"):
            old.write(_pods(*late), {"pods": "1"})
    assert (log.head().position, writer_of(log).versions()) == (2, {"pods": "2"})


def test_of_clusters_that_begin_at_once_one_gets_the_log(log: EventLog) -> None:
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
def test_the_manifest_of_a_pod_is_followed_until_it_has_ended(
    keep: Keep, before: str, after: str, is_told: bool
) -> None:
    observer = Observer(keep=keep)
    first = listed_pod("a/p", {"nodeName": "n"}) | {"status": {"phase": before}}
    second = listed_pod("a/p", {"nodeName": "n"}, labels={"new": "label"}) | {"status": {"phase": after}}
    assert list(observer.observe(seen(first), NOW))
    assert (b'"new":"label"' in canonical_json([*observer.observe(seen(second), NOW)])) == is_told
    assert list(observer.observe(seen(second, "DELETED"), NOW))


def test_a_journal_of_an_earlier_version_still_knows_its_pod() -> None:
    page = b'{"known":[[["Pod","a/p"],["uid-p","pVSZVYxJKIg=",[],"a/g","n",0,"Pending",null]]]}'
    pod = listed_pod("a/p", {"nodeName": "n", "schedulingGroup": {"podGroupName": "g"}})
    assert list(Observer(Journal([page])).observe(seen(pod), NOW)) == []
