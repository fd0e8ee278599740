"""Compressed lines are read, hashed and checked as plain ones are."""

import hashlib
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from sqlalchemy import select, update

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import OBSERVER, Draft, encode_line
from ganger.store.engine import Store
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from ganger.store.retention.stored_lines import DICTIONARY, decompress_line
from ganger.store.tables import events
from ganger.store.verify import verify_log
from support.stores.drafts import any_draft, drafts
from support.stores.migrating import down_and_up


def as_observed(draft: Draft) -> Draft:
    return replace(draft, actor=OBSERVER)


def observed_log(store: Store, count: int) -> LogReader:
    log = EventLog(store, "default")
    log.append(list(map(as_observed, drafts(count))), at=1)
    return log


def stored_lines(store: Store) -> list[bytes]:
    with store.read_transaction() as connection:
        return list(connection.scalars(select(events.c.line).order_by(events.c.position)))


def test_compression_dictionary_never_changes() -> None:
    digest = hashlib.sha256(DICTIONARY.read_bytes()).hexdigest()
    assert digest == "079b22d911b07184e5d2e01296ffeece82370448629f96e9b22c6f20e7b60d0d"


@pytest.mark.slow(one_in=2)
@given(st.lists(any_draft() | any_draft().map(as_observed), min_size=1, max_size=6))
def test_mix_of_compressed_and_plain_lines_is_read_as_written(
    new_log: Callable[[], LogReader], batch: list[Draft]
) -> None:
    log = new_log()
    log.append(batch, at=1)
    lines = [encode_line(each, position=position, batch=1, at=1) for position, each in enumerate(batch, 1)]
    assert [each.line for each in log.read()] == lines
    assert verify_log(log, deep=True) == log.head()


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("count", [3, 1001])
def test_schema_downgrade_decompresses_lines_and_log_stays_valid(store: Store, count: int) -> None:
    log = observed_log(store, count)
    plain = [each.line for each in log.read()]
    assert sum(map(len, stored_lines(store))) < sum(map(len, plain)) * 0.6
    down_and_up(store, "0008")
    assert stored_lines(store) == plain
    log.append(list(map(as_observed, drafts(1))), at=2)
    assert verify_log(log, deep=True).position == count + 1


def test_damage_anywhere_in_a_compressed_line_is_found_at_its_position(sqlite_store: Store) -> None:
    log = observed_log(sqlite_store, 3)
    good = stored_lines(sqlite_store)[1]
    flipped = [good[:at] + bytes([good[at] ^ 0xC1]) + good[at + 1 :] for at in range(len(good))]
    for bad in *flipped, good[:-1], good[:5], b"":
        with sqlite_store.write_transaction() as connection:
            connection.execute(update(events).where(events.c.position == 2).values(line=bad))
        with pytest.raises(CorruptLog) as found:
            verify_log(log)
        assert found.value.position == 2


def test_compressed_line_that_declares_a_huge_size_raises_corrupt_log() -> None:
    with pytest.raises(CorruptLog, match="wrong size"):
        decompress_line(b"\x28\xb5\x2f\xfd\xc0\x00" + (1 << 40).to_bytes(8, "little"), 1)
