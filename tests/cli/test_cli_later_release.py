"""This release uses the stores and backups of a real later release for as long as it can handle them."""

import hashlib
import json
from pathlib import Path

import pytest
import zstandard

from ganger.domain.state.snapshots.codec import FORMAT
from ganger.store.errors import StoreUpgraded
from ganger.store.leases import acquire
from ganger.store.log import EventLog
from ganger.store.releases import THIS_RELEASE
from support.paths import REPO
from support.releases.later_release import LATER, LATER_REVISION, NODE_ADDED, commands_of, write_later_release
from support.stores.drafts import draft

NODES, NEW_NODE, TUNE, TRAIN = (
    str(REPO / f"examples/quickstart/{name}.yaml") for name in ("nodes", "one-more-node", "tune", "train")
)
NEW_EVENT = f"version {NODE_ADDED} of the event NodeAdded"
NEW_BEGINNING = f"a log that begins with a state of format {FORMAT + 1}"
WRITES = {NEW_EVENT: ("apply", "-f", NEW_NODE), NEW_BEGINNING: ("log", "prune", "--before", "0s")}
each_feature = pytest.mark.parametrize("feature", WRITES, ids=["event", "beginning"])


@pytest.fixture(scope="module")
def later(tmp_path_factory):
    folder = tmp_path_factory.mktemp("later")
    write_later_release(folder, migration="ALTER TABLE streams ADD note text", schema_needs=THIS_RELEASE)
    with commands_of(folder) as run:
        yield run


@pytest.fixture(scope="module")
def later_with_other_tables(tmp_path_factory):
    folder = tmp_path_factory.mktemp("later")
    write_later_release(folder, migration="ALTER TABLE streams RENAME objects TO named", schema_needs=LATER)
    with commands_of(folder) as run:
        yield run


def fill_and_upgrade(ganger, later, location):
    ganger.out("--store", location, "apply", "-f", NODES)
    later(location, "db", "upgrade")
    later(location, "apply", "-f", TUNE)


def assert_refused(ganger, location, feature):
    reason = f"needs ganger {LATER} or newer, because it has {feature}: upgrade ganger"
    for words in (("get", "pods"), ("apply", "-f", TRAIN), ("db", "upgrade"), ("db", "backup", "refused")):
        assert ganger.error("--store", location, *words).endswith(reason)
    current = ganger("--store", location, "db", "current")
    assert (current.code, current.out) == (1, f"{LATER_REVISION} (the store {reason})\n")


def running_writer(store):
    log = EventLog(store, "other")
    log.append([draft()], at=1)
    return log


def assert_stopped(log):
    for action in (
        lambda: log.append([draft()], at=2),  # on PostgreSQL, without a lock
        lambda: log.append([draft()], at=2),
        lambda: log.append([], at=2),
        lambda: list(log.read()),
        lambda: acquire(log.store, log.stream, "worker"),
    ):
        with pytest.raises(StoreUpgraded, match=f"now needs ganger {LATER} or newer"):
            action()
    with log.store.unchecked_read_transaction() as connection:
        query = "SELECT position, lease_epoch FROM streams WHERE name = 'other'"
        assert connection.exec_driver_sql(query).one() == (1, 0)


@pytest.mark.slow
def test_both_releases_use_a_store_that_only_gained_a_column(ganger, later, location):
    fill_and_upgrade(ganger, later, location)
    store = ("--store", location)
    usable = f"{LATER_REVISION} (newer than this ganger, but compatible with it)\n"
    assert ganger.out(*store, "db", "upgrade", "--schema-only") == usable
    current = ganger.out(*store, "db", "current", "--releases")
    assert current.startswith(f"{usable}The oldest release that may use this store is {THIS_RELEASE}.\n")
    assert "2 bound" in ganger(*store, "run", "--until-settled", "--virtual-time").out
    assert ganger.out(*store, "log", "verify") == later(location, "log", "verify").out
    later(location, "db", "backup", Path("backup").resolve())
    ganger.out("--store", "restored.db", "db", "restore", "backup")
    assert ganger.out("--store", "restored.db", "log", "export") == ganger.out(*store, "log", "export")


@pytest.mark.slow(one_in=4)
@each_feature
def test_the_first_write_of_a_new_feature_stops_this_release(ganger, later, location, store, feature):
    fill_and_upgrade(ganger, later, location)
    writer = running_writer(store)
    later(location, *WRITES[feature])
    assert_stopped(writer)
    assert_refused(ganger, location, feature)


@pytest.mark.slow
def test_other_tables_stop_this_release_but_their_backup_is_a_way_back(
    ganger, later_with_other_tables, location, store
):
    writer = running_writer(store)
    head = writer.head()
    later_with_other_tables(location, "db", "upgrade", "--schema-only")
    assert_stopped(writer)
    assert_refused(ganger, location, f"schema {LATER_REVISION}")
    later_with_other_tables(location, "db", "backup", Path("backup").resolve())
    assert head.hash.hex() in ganger("--store", "restored.db", "db", "restore", "backup").out


@pytest.mark.slow(one_in=2)
@each_feature
def test_a_new_feature_travels_with_exports_and_backups(ganger, later, tmp_path, feature):
    source, imported, restored = (str(tmp_path / f"{name}.db") for name in ("source", "imported", "restored"))
    export, backup = tmp_path / "log.jsonl", tmp_path / "backup"
    fill_and_upgrade(ganger, later, source)
    later(source, *WRITES[feature])
    later(source, "log", "export", export)
    later(source, "db", "backup", backup)

    assert ganger("--store", imported, "log", "import", str(export)).code == 2
    restore = ("--store", restored, "db", "restore")
    assert f"this backup needs ganger {LATER} or newer" in ganger.error(*restore, str(backup))
    Path("understated").write_bytes(without_oldest_release(backup))
    assert f"cluster 'default' has {feature}" in ganger.error(*restore, "understated")
    assert not Path(imported).exists()
    assert not Path(restored).exists()

    later(imported, "log", "import", export)
    assert_refused(ganger, imported, feature)
    later(restored, "db", "restore", backup)
    assert_refused(ganger, restored, feature)


@pytest.mark.slow
def test_a_fork_stops_this_release_only_when_it_is_saved(ganger, later, tmp_path):
    location = str(tmp_path / "source.db")
    fill_and_upgrade(ganger, later, location)
    later(location, "whatif", "-f", NEW_NODE)
    assert ganger("--store", location, "db", "current").code == 0
    later(location, "whatif", "-f", NEW_NODE, "--save", "fork")
    assert_refused(ganger, location, NEW_EVENT)


def without_oldest_release(backup):
    with zstandard.open(backup, "rb") as file:
        first, *lines, _ = file.read().splitlines(keepends=True)
    header = json.loads(first)
    assert (header.pop("oldestRelease"), header["version"]) == (str(LATER), 2)
    content = json.dumps(header | {"version": 1}).encode() + b"\n" + b"".join(lines)
    return content + json.dumps({"sha256": hashlib.sha256(content).hexdigest()}).encode() + b"\n"
