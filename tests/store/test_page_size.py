"""Reads of large events load a bounded number of bytes, and return what reads of small events do."""

import tracemalloc
from collections import deque
from random import Random

import msgspec
import pytest

from ganger.domain.events.envelope import canonical_json, decode_line
from ganger.store.log_reader import LogReader
from support.stores.drafts import draft

PAGE_BYTES = 100_000
SUBJECT = "Pod/default/a"

READS = {
    "range": lambda log: log.read(),
    "subject": lambda log: log.history(SUBJECT),
    "type": lambda log: log.events_of_type("PodAdded"),
}


@pytest.fixture(autouse=True)
def _small_pages(monkeypatch):
    for module in ("page_size", "stream_reader"):
        monkeypatch.setattr(f"ganger.store.{module}.PAGE_BYTES", PAGE_BYTES)


def _append(log: LogReader, sizes, actor):
    drafts = [
        msgspec.structs.replace(draft(), payload=canonical_json({"text": "x" * size}), actor=actor)
        for size in sizes
    ]
    log.append(drafts, at=1)


def _sizes(events):
    return [len(msgspec.json.decode(each.line)["payload"]["text"]) for each in events]


@pytest.mark.parametrize("actor", ["test", "observer"], ids=["plain", "compressed"])
def test_events_of_mixed_sizes_are_all_read_in_order(new_log, actor):
    log, random = new_log(), Random(1)
    sizes = [random.choice([0, 50, 3_000, 60_000, 2 * PAGE_BYTES]) for _ in range(60)]
    _append(log, sizes, actor)
    for read in READS.values():
        assert _sizes(read(log)) == sizes
    assert _sizes(log.read(7, 31)) == sizes[7:31]
    assert _sizes(log.history(SUBJECT, limit=40, newest_first=True)) == sizes[::-1][:40]
    assert log.line_sizes(range(1, 70)) == {each.position: len(each.line) for each in log.read()}
    assert [decode_line(each.line).position for each in log.read()] == list(range(1, 61))


@pytest.mark.parametrize("actor", ["test", "observer"], ids=["plain", "compressed"])
def test_read_has_only_a_few_pages_in_memory(new_log, actor):
    log = new_log()
    _append(log, [PAGE_BYTES // 2] * 100, actor)
    for name, read in READS.items():
        deque(read(log), maxlen=0)  # compiles the statements
        tracemalloc.start()
        try:
            deque(read(log), maxlen=0)
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
        assert peak < 10 * PAGE_BYTES, name
