"""Incident files of random logs: windows answer as the whole log does, redacted ones decide the same."""

import io
import itertools
import re
from collections.abc import Callable
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryFile

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.events import GroupAttempted, PodBound
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import KINDS
from ganger.domain.state.snapshots.codec import encode_state
from ganger.exporting.log_window import (
    batch_boundary_before,
    build_start_with_older_events,
    older_event_positions_needed,
)
from ganger.exporting.redact import redact_log
from ganger.exporting.validate_log import validate_log
from ganger.interpreting.redaction.pseudonyms import PieceCollector, Pseudonyms, assign_pseudonyms
from ganger.replay.replay import ArchivedLog, StoredLog, replay
from ganger.store.chain import LogHead
from ganger.store.files.archive import export_log, format_event_line, format_header_line, read_archive
from ganger.store.files.importing import import_log
from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.memory_clusters import Lines, MemoryCluster, lines_of
from support.objects.strategies import default_clusters
from support.suite.rounds import rounds

NewLog = Callable[[], LogReader]
ORIGINALS = re.compile(
    rb"\b([ns][0-3]|g[0-2](-[0-4])?|lost|dedicated|example|default/|00000000-0000-4000-8000-\w+)(?![\w-])"
)
"""What random logs have in the way of names, namespaces, labels' keys and uids."""


def cluster_of(memory_cluster: MemoryCluster, log: LogReader) -> Cluster:
    """The same log in a store."""
    stored = Lines(lines_of(memory_cluster)).stored
    last = stored[-1]
    file = [format_header_line("x", None, LogHead(last.position, last.hash, last.at))]
    file += [format_event_line(event.hash, event.line) for event in stored]
    import_log(log.store, log.stream, file)
    return opened(log, memory_cluster.now)


def opened(log: LogReader, now: int) -> Cluster:
    return Cluster.open(log.store, log.stream, clock=VirtualClock(now))


def redacted(cluster: Cluster, after: int = 0) -> bytes:
    out = io.BytesIO()
    carried = older_event_positions_needed(cluster.log, cluster.state_at(after)) if after else ()
    redact_log(cluster.log, out, codes={}, spool=TemporaryFile, after=after, carried=carried)
    return out.getvalue()


def imported(log: LogReader, file: bytes) -> LogReader:
    """`log` with the content of `file`, which `ganger log import` would take."""
    with NamedTemporaryFile() as kept:
        kept.write(file)
        kept.flush()
        validate_log(ArchivedLog(Path(kept.name)))
    import_log(log.store, log.stream, io.BytesIO(file))
    return log


@pytest.mark.slow(one_in=2)
@settings(max_examples=rounds(5, full=100))
@given(default_clusters(min_size=4, max_size=25), st.data())
def test_exported_log_window_has_same_states_as_the_whole_log(
    new_log: NewLog, memory_cluster: MemoryCluster, data: st.DataObject
) -> None:
    whole = cluster_of(memory_cluster, new_log())
    head = whole.log.head()
    asked = data.draw(st.integers(1, head.position))
    out = io.BytesIO()
    export_log(whole.log, out, beginning=build_start_with_older_events(whole, asked))
    begin = batch_boundary_before(whole.log, asked)
    log = imported(new_log(), out.getvalue())
    window = opened(log, memory_cluster.now)

    assert log.head() == head == verify_log(log, deep=True)
    assert log.position_before_start() == begin
    assert encode_state(window.state) == encode_state(whole.state)
    for position in {begin, (begin + head.position) // 2, head.position}:
        of_whole, of_window = whole.state_at(position), window.state_at(position)
        for kind in KINDS:
            assert window.list_objects(kind, state=of_window) == whole.list_objects(kind, state=of_whole)
    result = replay(StoredLog(log))
    assert (result.same, result.events) == (True, head.position - begin)
    again = io.BytesIO()
    export_log(log, again)
    assert again.getvalue().partition(b"\n")[2] == out.getvalue().partition(b"\n")[2]


@pytest.mark.slow(one_in=2)
@settings(max_examples=rounds(5, full=100))
@given(default_clusters(min_size=4, max_size=25), st.data())
def test_redacted_log_has_same_decisions_and_leaks_no_original_name(
    new_log: NewLog, memory_cluster: MemoryCluster, data: st.DataObject
) -> None:
    whole = cluster_of(memory_cluster, new_log())
    begin = batch_boundary_before(whole.log, data.draw(st.sampled_from([0, whole.state.position // 2])))
    file = redacted(whole, begin)
    log = imported(new_log(), file)
    verify_log(log, deep=True)
    result = replay(StoredLog(log))

    assert result.same
    assert result.attempts + result.unseen == len(
        list(whole.log.events_of_type("GroupAttempted", after=begin))
    )
    assert decisions(log, begin) == decisions(whole.log, begin)
    assert ORIGINALS.findall(file) == []
    start = read_archive(io.BytesIO(file)).start
    if start is not None:
        texts = repr(msgspec.msgpack.decode(start.state.state)).encode()
        assert ORIGINALS.findall(texts) == []


def decisions(log: LogReader, begin: int) -> list[object]:
    """What was decided, nodes and Pods told by their place in the order of their names."""
    found: list[object] = []
    bound: list[PodBound] = []
    for stored in log.read(begin):
        match EVENT_READER.decode_event(stored.type, stored.line).payload:
            case GroupAttempted() as attempt:
                counts = [(each.placed, each.scheduled, each.remaining) for each in attempt.groups]
                found.append((attempt.at, attempt.outcome, attempt.number, counts, len(attempt.victims)))
            case PodBound() as binding:
                bound.append(binding)
    for field in ("node", "pod"):
        names = [getattr(binding, field) for binding in bound]
        ranks = {name: rank for rank, name in enumerate(sorted(set(names)))}
        found.append([ranks[name] for name in names])
    return found


NAMES = st.lists(st.text("ab1-./", max_size=6), max_size=12)


@given(NAMES, NAMES)
def test_pseudonyms_preserve_sort_order_and_are_stable_as_names_are_added(
    first: list[str], more: list[str]
) -> None:
    collector = PieceCollector()
    codes: dict[str, str] = {}
    for texts in (first, more):
        for text in texts:
            collector.pseudonymize(text)
        grown = assign_pseudonyms(codes, collector.pieces)
        assert codes.items() <= grown.items()
        codes = grown
    names = Pseudonyms(codes)
    for left, right in itertools.product([*first, *more], repeat=2):
        assert (left < right) == (names.pseudonymize(left) < names.pseudonymize(right))
