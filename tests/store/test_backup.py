"""Backups: a store that is written to meanwhile comes back whole, in either database, or not at all."""

import hashlib
import io
import signal
import subprocess
import tracemalloc
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
import zstandard
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.events.envelope import Draft
from ganger.store.beginning_rows import ForkOrigin, read_fork_origin
from ganger.store.catalog import stream_names
from ganger.store.chain import StoredEvent
from ganger.store.engine import Store, open_store, upgrade_store
from ganger.store.errors import BadBackup, StaleEpoch, StoreNotEmpty
from ganger.store.files.archive import export_log
from ganger.store.files.backup import (
    RESTORE_EPOCH_OFFSET,
    BackedUpCluster,
    check_backup,
    restore_backup,
    skim_backup,
    write_backup,
)
from ganger.store.files.importing import import_log
from ganger.store.leases import acquire
from ganger.store.log import EventLog
from ganger.store.verify import verify_log
from support.commands.forking import Forked, python
from support.paths import PROGRAMS
from support.stores.drafts import any_drafts, draft, drafts
from support.suite.rounds import rounds


@pytest.fixture(params=["sqlite", "postgres"])
def other(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Store]:
    """Another store than `store`, without clusters."""
    if request.param == "sqlite":
        location = str(tmp_path / "other.db")
    else:
        location = request.getfixturevalue("bare_postgres_url")
        upgrade_store(location)
    opened = open_store(location, create=True, durable=False)
    yield opened
    opened.close()


def backup_of(store: Store) -> bytes:
    """A backup of `store` as it lies in a file."""
    out = io.BytesIO()
    write_backup(store, out)
    return zstandard.ZstdCompressor(write_checksum=True).compress(out.getvalue())


def restored(store: Store, backup: bytes) -> list[BackedUpCluster]:
    """What `restore_backup` says of `backup`, which is a good one."""
    check_backup(io.BytesIO(backup))
    return restore_backup(store, io.BytesIO(backup))


@pytest.mark.slow(one_in=4, ci_one_in=3)
def test_restore_recovers_all_logs_forks_and_idempotency_keys_with_new_epochs(
    store: Store, other: Store
) -> None:
    """Several clusters, a window of one, a fork, idempotency keys, leases."""
    first, second = EventLog(store, "a"), EventLog(store, "ü")
    first.append(drafts(3), at=1, idempotency_key="k1")
    second.append([draft("b")], at=2)
    appended = first.append(drafts(2500, "x"), at=3, idempotency_key="k2")
    file = io.BytesIO()
    export_log(first, file)
    file.seek(0)
    import_log(store, "fork", file, origin=ForkOrigin("a", 3, first.events_at_positions([3])[0].hash))
    lease = acquire(store, "a", "worker")

    saved = restored(other, backup_of(store))

    assert saved == [BackedUpCluster(name, EventLog(store, name).head()) for name in ("a", "fork", "ü")]
    for name, head in saved:
        assert verify_log(EventLog(other, name), deep=True) == head
        assert events_of(other, name) == events_of(store, name)
    with other.read_transaction() as connection, store.read_transaction() as before:
        assert read_fork_origin(connection, "fork") == read_fork_origin(before, "fork") is not None
    log = EventLog(other, "a")
    assert log.append(drafts(2500, "x"), at=3, idempotency_key="k2") == appended._replace(replayed=True)
    assert log.append([draft("next")], at=4).first == appended.last + 1
    with pytest.raises(StaleEpoch):
        log.append([draft()], at=5, epoch=lease.epoch)
    assert acquire(other, "a", "worker").epoch > lease.epoch + RESTORE_EPOCH_OFFSET
    verify_log(log, deep=True)


def events_of(store: Store, name: str) -> list[StoredEvent]:
    """All events of a cluster."""
    return list(EventLog(store, name).read())


@pytest.mark.slow
@settings(max_examples=rounds(5, full=100))
@given(st.lists(st.tuples(st.sampled_from(["a", "b"]), any_drafts(max_size=4)), max_size=6))
def test_backup_of_a_restored_store_equals_the_original_backup(
    tmp_path_factory: pytest.TempPathFactory, batches: list[tuple[str, list[Draft]]]
) -> None:
    folder = tmp_path_factory.mktemp("stores")
    with (
        closing(open_store(str(folder / "source.db"), create=True, durable=False)) as source,
        closing(open_store(str(folder / "target.db"), create=True, durable=False)) as target,
    ):
        for number, (name, batch) in enumerate(batches):
            EventLog(source, name).append(batch, at=number, idempotency_key=str(number))
        backup = backup_of(source)
        restored(target, backup)
        assert contents(backup_of(target)) == contents(backup)


def contents(backup: bytes) -> list[bytes]:
    """The lines of a backup but for the epochs, which are newer in a store that was restored."""
    lines = zstandard.ZstdDecompressor().stream_reader(backup).read().splitlines()
    return [line for line in lines[:-1] if not line.startswith(b'{"epoch"')]


@pytest.mark.slow(ci_one_in=3)
def test_backup_during_concurrent_writes_is_a_consistent_prefix(
    location: str, store: Store, other: Store
) -> None:
    """A backup is a prefix of what another process appends as fast as it can, and does not hold it up."""
    writer = Forked([str(PROGRAMS / "acknowledging.py"), location, "busy"], stdout=subprocess.PIPE, text=True)
    assert writer.stdout is not None
    try:
        before = [int(writer.stdout.readline()) for _ in range(100)][-1]
        during: list[int] = []
        out = io.BytesIO()
        (saved,) = write_backup(store, out, progress=lambda *_: during.append(int(writer.stdout.readline())))
    finally:
        writer.kill()
        writer.communicate()
    assert before <= saved.head.position
    assert during, "it went on writing while the backup was made"

    restored(other, out.getvalue())
    log, live = EventLog(other, "busy"), EventLog(store, "busy")
    assert verify_log(log, deep=True) == saved.head
    assert live.head().position > saved.head.position
    assert live.events_at_positions([saved.head.position])[0].hash == saved.head.hash
    assert log.append([draft()], at=10**9).first == saved.head.position + 1


def cut(backup: bytes) -> bytes:
    """The backup without its last line."""
    return b"".join(backup.splitlines(keepends=True)[:-1])


def altered(old: bytes, new: bytes) -> Callable[[bytes], bytes]:
    """Replace something that no chain covers."""

    def change(backup: bytes) -> bytes:
        assert backup.count(old) == 1
        return backup.replace(old, new)

    return change


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("change", "text"),
    [
        pytest.param(lambda _: b"", "this is not a ganger backup", id="empty"),
        pytest.param(lambda _: bytes(100), "this is not a ganger backup", id="zeros"),
        pytest.param(lambda _: b"kind: Pod\n", "this is not a ganger backup", id="manifest"),
        pytest.param(
            lambda backup: b"".join(backup.splitlines(True)[2:]),
            "the log of one cluster, not a backup",
            id="log",
        ),
        pytest.param(altered(b'"version":2}\n{"epoch"', b'"version":3}\n{"epoch"'), "version 3", id="newer"),
        pytest.param(cut, "cut off after line 8", id="without its end"),
        pytest.param(lambda backup: backup[:624], "cut off after line 4", id="cut in a line"),
        pytest.param(altered(b'"key":"k1"', b'"key":"k2"'), "was changed", id="a key"),
        pytest.param(altered(b'"name":"a"', b'"name":"b"'), "was changed", id="a name"),
        pytest.param(
            altered(b"Pod/default/p1", b"Pod/default/p7"), "is damaged: .*does not match", id="line"
        ),
        pytest.param(altered(b'"first":1,', b'"first":"1",'), "is damaged: line 8: ", id="a field"),
        pytest.param(
            lambda backup: zstandard.ZstdCompressor().compress(backup)[:-9],
            "the file is cut off",
            id="compressed",
        ),
    ],
)
def test_corrupt_backup_is_rejected_and_restores_nothing(
    sqlite_store: Store, tmp_path: Path, change: Callable[[bytes], bytes], text: str
) -> None:
    with closing(open_store(str(tmp_path / "source.db"), create=True, durable=False)) as source:
        EventLog(source, "a").append(drafts(4), at=1, idempotency_key="k1")
        out = io.BytesIO()
        write_backup(source, out)
    for read in (check_backup, lambda file: restore_backup(sqlite_store, file)):
        with pytest.raises(BadBackup, match=text):
            read(io.BytesIO(change(out.getvalue())))
    assert stream_names(sqlite_store) == []
    assert restored(sqlite_store, out.getvalue())


@pytest.mark.slow
def test_backup_of_large_equal_events_is_restored_in_little_memory(
    sqlite_store: Store, tmp_path: Path
) -> None:
    payload = b'{"a":"%b"}' % (b"a" * (1 << 20))
    large = Draft(type="PodAdded", version=1, subjects=(), payload=payload, actor="test")
    with closing(open_store(str(tmp_path / "source.db"), create=True, durable=False)) as source:
        EventLog(source, "a").append([large] * 200, at=1)
        backup, head = backup_of(source), EventLog(source, "a").head()
    assert 200 * len(payload) > 2000 * len(backup)
    tracemalloc.start()
    try:
        assert restored(sqlite_store, backup) == [BackedUpCluster("a", head)]
        assert tracemalloc.get_traced_memory()[1] < 150 << 20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("compress", [bytes, zstandard.compress], ids=["plain", "zstd"])
def test_line_of_a_backup_may_exceed_the_limit_if_the_file_is_large(
    sqlite_store, monkeypatch, compress
) -> None:
    monkeypatch.setattr("ganger.store.files.backup.MAX_LINE_BYTES", 10_000)
    payload = b'{"a":"%b"}' % hashlib.shake_128().hexdigest(50_000).encode()
    large = Draft(type="PodAdded", version=1, subjects=(), payload=payload, actor="test")
    EventLog(sqlite_store, "a").append([large], at=1)
    out = io.BytesIO()
    write_backup(sqlite_store, out)
    assert skim_backup(io.BytesIO(compress(out.getvalue())), lambda _, log: len(list(log.events))) == {"a": 1}


KILLED = """
import os, signal, sys
from ganger.store.files.backup import restore_backup
from ganger.store.engine import open_store

store = open_store(sys.argv[1], create=False)
with open(sys.argv[2], "rb") as file:
    restore_backup(store, file, progress=lambda *_: os.kill(os.getpid(), signal.SIGKILL))
"""


@pytest.mark.slow(one_in=2)
def test_a_restore_that_is_killed_leaves_an_empty_store(location: str, store: Store, tmp_path: Path) -> None:
    with closing(open_store(str(tmp_path / "source.db"), create=True, durable=False)) as source:
        EventLog(source, "a").append(drafts(3000), at=1)
        (tmp_path / "backup").write_bytes(backup_of(source))
    killed = subprocess.run([*python(), "-c", KILLED, location, str(tmp_path / "backup")], check=False)
    assert killed.returncode == -signal.SIGKILL
    assert stream_names(store) == []
    (saved,) = restored(store, (tmp_path / "backup").read_bytes())
    assert verify_log(EventLog(store, "a"), deep=True) == saved.head


def test_restore_into_a_non_empty_store_is_rejected(store: Store) -> None:
    EventLog(store, "mine").append([draft()], at=1)
    backup = backup_of(store)
    with pytest.raises(StoreNotEmpty, match="is not empty, it has cluster 'mine': restore into a new store"):
        restore_backup(store, io.BytesIO(backup))


def test_the_last_line_has_the_hash_of_all_others(store: Store) -> None:
    EventLog(store, "a").append(drafts(2), at=1)
    out = io.BytesIO()
    write_backup(store, out)
    *lines, last = out.getvalue().splitlines(keepends=True)
    assert last == b'{"sha256":"%b"}\n' % hashlib.sha256(b"".join(lines)).hexdigest().encode()
