"""Samples are a cache: one that does not belong to this log, or is damaged, is as if it were not there."""

from typing import Any

import pytest
from sqlalchemy import select, update

from ganger.store.log_reader import LogReader
from ganger.store.rows import Sample
from ganger.store.samples import TimelineSampleCache
from ganger.store.tables import samples, streams
from support.stores.drafts import drafts

KEPT = [Sample(2, 5, 19, b"two"), Sample(4, 25, 29, b"four"), Sample(7, 40, 90, b"seven")]


@pytest.fixture
def kept(log: LogReader) -> TimelineSampleCache:
    """The samples of a log with ten events."""
    log.append(drafts(10), at=1)
    found = TimelineSampleCache(log.store, log.stream, format=1)
    found.save(KEPT)
    return found


@pytest.mark.parametrize(
    ("first", "last", "every", "positions"),
    [
        pytest.param(1, 10, 1, [2, 4, 7], id="all"),
        pytest.param(3, 7, 1, [4, 7], id="by position, both included"),
        pytest.param(1, 10, 10, [2, 7], id="none between 25 and 29"),
        pytest.param(1, 10, 40, [7], id="the time of the first event belongs to it"),
        pytest.param(1, 10, 90, [], id="the time of the next event does not"),
    ],
)
def test_load_filters_samples_by_position_and_time_step(
    kept: TimelineSampleCache, first: int, last: int, every: int, positions: list[int]
) -> None:
    assert kept.load(first, last, every=every) == [each for each in KEPT if each.position in positions]


def test_save_replaces_sample_at_same_position_and_skips_unknown_ones(kept: TimelineSampleCache) -> None:
    kept.save([Sample(4, 25, 29, b"again"), Sample(99, 1, 2, b"no such event")])

    assert [each.body for each in kept.load(1, 100, every=1)] == [b"two", b"again", b"seven"]


@pytest.mark.parametrize(
    "values",
    [
        pytest.param({"body": b"torn"}, id="body"),
        pytest.param({"next_us": 30}, id="time"),
        pytest.param({"digest": bytes(32)}, id="digest"),
        pytest.param({"position": 5}, id="another event"),
        pytest.param({"position": 99}, id="no event"),
        pytest.param({"format": 2}, id="another format"),
    ],
)
def test_load_skips_damaged_or_mismatched_sample(
    kept: TimelineSampleCache, log: LogReader, values: dict[str, Any]
) -> None:
    with log.store.write_transaction() as connection:
        stream_id = select(streams.c.id).where(streams.c.name == log.stream).scalar_subquery()
        where = (samples.c.stream_id == stream_id) & (samples.c.position == 4)
        connection.execute(update(samples).where(where).values(**values))

    assert kept.load(1, 100, every=1) == [KEPT[0], KEPT[2]]


def test_empty_stream_stores_no_samples(log: LogReader) -> None:
    found = TimelineSampleCache(log.store, log.stream, format=1)
    found.save([])
    found.save(KEPT)

    assert found.load(0, 10, every=1) == []
