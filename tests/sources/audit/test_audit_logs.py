"""Audit logs beside watches of the same clusters: what they say must be the same, at every moment.

The recordings are of a real Kubernetes 1.37.2 (`tests/data/recordings/clusters`). What a cloud's log leaves
out is named here, and nothing else may differ.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import BadRequest
from ganger.domain.events import ClusterObserved, Event, PodAdded, PodGroupAdded, VerdictObserved
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import POD, POD_GROUP, Kind
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.history.times.moments import resolve_moment
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.sources.reading.audit_logs import open_audit_log
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import Store
from ganger.why.question import why
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.questions.histories import object_history

FOLDER = DATA / "recordings" / "clusters" / "audit"
LOGS = sorted(FOLDER.glob("*/*.audit.jsonl"))
CLOUDS = sorted((FOLDER / "clouds").iterdir())
GKE = [path for path in CLOUDS if path.name.startswith("gke-")]

MARKED_DELETED = "got a new deadline for its deletion"

NO_STATUS = (
    "no status updates in this log: what the scheduler said of Pods is unknown,"
    " and when Pods ended is known from deletions only"
)


def _name(path: Path) -> str:
    return path.relative_to(FOLDER).as_posix().partition(".")[0]


def watch_beside(log: Path) -> Path:
    """The watch of the run that `log` is of."""
    if log.parent.name == "clouds":
        return FOLDER / "managed" / log.name.partition("-")[2]
    return log.with_name(log.name.replace(".audit", ""))


class View(NamedTuple):
    """What a State says of Pods, groups, Nodes and the queue, and what conditions have said until then.

    Audit logs of managed clusters have no Events: these alone name what preempted a Pod.
    """

    pods: dict[str, Any]
    groups: dict[str, Any]
    nodes: dict[str, str]
    queue: dict[str, Any]
    verdicts: frozenset[tuple[str, ...]]


def views(observations: Iterable[tuple[int, Observation]]) -> tuple[list[int], list[View]]:
    """Numbers that rise, and the view after each; the first view is that of an empty cluster."""
    observer, state = Observer(), State()
    fold(state, [Event(1, 0, ClusterObserved(source="watch"))])
    verdicts: frozenset[tuple[str, ...]] = frozenset()
    numbers, found = [], [_view(state, verdicts)]
    for number, seen in observations:
        for payload in observer.observe(seen, 0):
            fold(state, [Event(state.position + 1, 0, payload)])
            if isinstance(payload, VerdictObserved) and payload.reason != "Preempted":
                said = (payload.subject, payload.uid, payload.status, payload.reason, payload.message)
                verdicts |= {said}
        numbers.append(number)
        found.append(_view(state, verdicts))
    return numbers, found


def _view(state: State, verdicts: frozenset[tuple[str, ...]]) -> View:
    return View(
        {
            key: (pod.uid, pod.node, pod.phase, pod.group, pod.spec.priority, pod.deletion is not None)
            for key, pod in state.pods.items()
        },
        {key: (group.uid, group.min_count, group.priority) for key, group in state.groups.items()},
        {key: record.uid for key, record in state.node_records.items()},
        {name: entity.gate and entity.gate.text for name, entity in state.queue.entities.items()},
        verdicts,
    )


class Settled(NamedTuple):
    """A moment at which nothing was under way: its time, and the version that the next write made."""

    at: int
    version: int


def settled_moments(log: Path) -> Iterator[Settled]:
    """The moments in `log` that can be found in a watch, too: before writes that overlap with no others."""
    lines = [msgspec.json.decode(line) for line in log.read_bytes().splitlines()]
    lines.sort(key=lambda line: line["requestReceivedTimestamp"])
    ended = ""
    for line, after in pairwise(lines):
        received, ends = line["requestReceivedTimestamp"], line["stageTimestamp"]
        version = (line.get("responseObject") or {}).get("metadata", {}).get("resourceVersion")
        if version and ended < received and ends < after["requestReceivedTimestamp"]:
            yield Settled(parse_rfc3339(received), int(version))
        ended = max(ended, ends)


def _audited(lines: Iterable[bytes]) -> list[tuple[int, Observation]]:
    with open_audit_log(lines, "log") as log:
        return [(at, seen) for at, _, seen in log.observations]


def _watched(path: Path) -> Iterator[tuple[int, Observation]]:
    with open_file_source(path, path.name, ReadTally()) as source:
        for moment in source.moments:
            assert isinstance(moment.seen.object, dict)
            yield int(moment.seen.object["metadata"]["resourceVersion"]), moment.seen


@pytest.mark.parametrize("path", LOGS, ids=_name)
def test_audit_log_and_watch_give_the_same_state_at_each_settled_moment(path: Path) -> None:
    times, by_log = views(_audited(path.read_bytes().splitlines()))
    versions, by_watch = views(_watched(watch_beside(path)))
    moments = list(settled_moments(path))
    assert len(moments) > 3
    for moment in moments:
        assert by_log[bisect_left(times, moment.at)] == by_watch[bisect_left(versions, moment.version)]
    assert by_log[-1] == by_watch[-1]


def imported(store: Store, name: str, path: Path) -> Cluster:
    clock = VirtualClock(0)
    cluster = Cluster.open(store, name, clock=clock)
    with open_file_source(path, path.name, ReadTally()) as source:
        assert write_sources_to_log(cluster, clock, [source]) == []
    return cluster


@pytest.mark.parametrize("path", [path for path in (*LOGS, *CLOUDS) if path not in GKE], ids=_name)
def test_history_and_why_agree_between_audit_log_and_watch(sqlite_store: Store, path: Path) -> None:
    """In the same order but for bindings of one gang, which are made at once. One change has no request of
    its own: the API server's to a Pod that it is about to delete."""
    by_log, by_watch = (
        imported(sqlite_store, "log", path),
        imported(sqlite_store, "watch", watch_beside(path)),
    )
    for kind, key in _created(by_watch):
        said, seen = (
            Counter(
                entry.summary
                for entry in object_history(each, kind, key)
                if "says: Preempted: " not in entry.summary
            )
            for each in (by_log, by_watch)
        )
        deleted = kind is POD and key not in by_watch.state.pods
        assert seen - said == (Counter([MARKED_DELETED]) if deleted else Counter())
        assert not said - seen
        assert why(by_log, kind, key).summary == why(by_watch, kind, key).summary


@pytest.mark.parametrize("second", [10, 11, 15, 21])
def test_why_at_past_times_agrees_between_audit_log_and_watch(sqlite_store: Store, second: int) -> None:
    path = FOLDER / "managed" / "gang-lacks-gpus.audit.jsonl"
    by_log, by_watch = (
        imported(sqlite_store, "log", path),
        imported(sqlite_store, "watch", watch_beside(path)),
    )
    told = [
        why(
            each,
            POD_GROUP,
            "default/llm",
            position=resolve_moment(each, f"2026-12-17T07:47:{second}Z").position,
        )
        for each in (by_log, by_watch)
    ]
    assert told[0].verdict == told[1].verdict
    assert told[0].summary == told[1].summary
    if not told[0].placed:
        assert (told[0].findings[0].text, told[0].started) == (told[1].findings[0].text, told[1].started)
        return
    # The watch has the kubelets' answers some milliseconds later. The log dates them with the full second.
    assert (told[0].started, told[0].findings) == (True, ())
    assert (told[1].started, told[1].findings[0].code) == (False, "startup.noWord")
    for each in (by_log, by_watch):
        before, after = (why(each, POD_GROUP, "default/llm", position=each.position - n) for n in (1, 0))
        assert (bool(before.started), after.started, after.findings) == (False, True, ())


def _created(cluster: Cluster) -> Iterator[tuple[Kind, str]]:
    """The Pods and groups that were ever there."""
    for stored in cluster.log.read():
        match EVENT_READER.decode_event(stored.type, stored.line).payload:
            case PodAdded() as added:
                yield POD, added.key
            case PodGroupAdded() as added:
                yield POD_GROUP, added.key


@pytest.mark.parametrize("path", GKE, ids=_name)
def test_gke_log_lacks_only_status_updates_and_warns_about_them(path: Path) -> None:
    with open_audit_log(path.read_bytes().splitlines(), path.name) as log:
        assert [sentence for sentence in log.lacks if "existed before" not in sentence] == [NO_STATUS]
        (*_, by_log) = views((at, seen) for at, _, seen in log.observations)[1]
    (*_, by_watch) = views(_watched(watch_beside(path)))[1]
    assert by_log.pods == {key: (*pod[:2], "Pending", *pod[3:]) for key, pod in by_watch.pods.items()}
    assert by_log[1:-1] == by_watch[1:-1]
    assert {reason for *_, reason, _ in by_log.verdicts} <= {
        "PreemptionByScheduler"
    }  # in answers to deletions


@given(st.sampled_from(LOGS), st.data())
def test_shuffled_subset_of_audit_log_never_contradicts_the_full_log(path: Path, data: st.DataObject) -> None:
    """Pods that it knows are those of the cluster, on their nodes, as far as it knows them."""
    lines = path.read_bytes().splitlines()
    some = data.draw(st.lists(st.sampled_from(lines), min_size=1, unique=True))
    (*_, whole), (*_, part) = (views(_changes(each))[1] for each in (lines, some))
    for key, (uid, node, phase, *_) in part.pods.items():
        if key in whole.pods:
            assert uid == whole.pods[key][0]
            assert node in (None, whole.pods[key][1])
            assert phase in ("Pending", whole.pods[key][2])


def _changes(lines: list[bytes]) -> list[tuple[int, Observation]]:
    """What `lines` say; nothing if no change is among them."""
    with suppress(BadRequest):
        return _audited(lines)
    return []


@pytest.mark.parametrize("end", [b"\r", b"\r\n"])
@pytest.mark.parametrize("stream", ["audit", "watch"])
def test_cr_and_crlf_line_endings_parse_like_lf(tmp_path: Path, stream: str, end: bytes) -> None:
    watched = b'{"type":"ADDED","object":{"kind":"Node","metadata":{"name":"n%d"}}}\n'
    clean = LOGS[0].read_bytes() if stream == "audit" else watched % 1 + watched % 2

    def read(content: bytes) -> list[Any]:
        (tmp_path / "saved").write_bytes(content)
        with open_file_source(tmp_path / "saved", "saved", ReadTally()) as source:
            assert source.kind == stream
            return list(source.moments)

    assert read(clean.replace(b"\n", end)) == read(clean) != []
