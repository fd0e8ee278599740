"""The last release uses a backup that this release has written, or names the release that the data needs.

These tests run the real 0.9.0, which they take from the history of this clone.
"""

import json
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from ganger.store.engine import open_store
from support.objects.build import group, node
from support.paths import REPO
from support.releases.last_release import LAST_RELEASE
from support.releases.later_release import commands_of
from support.stores.migrating import downgrade

NODES, NEW_NODE, TUNE, TRAIN = (
    str(REPO / f"examples/quickstart/{name}.yaml") for name in ("nodes", "one-more-node", "tune", "train")
)
SETTLE = ("run", "--until-settled", "--virtual-time")

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def last(tmp_path_factory):
    folder = tmp_path_factory.mktemp("last")
    sources = ["ganger", "api", "domain", "migrations", "store"]
    archive = subprocess.run(
        ["git", "archive", LAST_RELEASE.name, *sources], cwd=REPO, capture_output=True, check=False
    )
    if archive.returncode != 0:
        pytest.skip(f"this clone lacks the commit of the last release: {archive.stderr.decode()}")
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    with commands_of(folder) as run:
        assert run(folder / "unused.db", "version").out == "ganger 0.9.0\n"
        yield run


def assert_refused(ganger, last, location, feature):
    before = ganger.out("--store", location, "log", "verify")
    for words in (("get", "pods"), ("apply", "-f", NEW_NODE), SETTLE):
        assert f"needs ganger 0.10.0 or newer, because it has {feature}" in last(location, *words, code=2).err
    assert ganger.out("--store", location, "log", "verify") == before


def restored_by_last(ganger, last, location, name="restored", code=0):
    """Return the store into which the last release restores a backup of this one, and what it printed."""
    ganger.out("--store", location, "db", "backup", f"{name}-backup")
    restored = Path(f"{name}.db").resolve()
    return restored, last(restored, "db", "restore", Path(f"{name}-backup").resolve(), code=code)


def assert_closed_by(ganger, last, location, feature):
    """Neither a backup nor the schema of the last release makes the store usable for that release."""
    _, restore = restored_by_last(ganger, last, location, "refused", code=2)
    assert "needs ganger 0.10.0 or newer" in restore.err
    with closing(open_store(location, create=False)) as store:
        downgrade(store, "0014")
    assert_refused(ganger, last, location, feature)


@pytest.mark.parametrize("is_pruned", [False, True], ids=["whole", "pruned"])
def test_the_last_release_goes_on_from_a_backup_without_a_new_feature(ganger, last, location, is_pruned):
    store = ("--store", location)
    ganger.out(*store, "apply", "-f", NODES, "-f", TUNE, "-f", TRAIN)
    assert "2 bound" in ganger(*store, *SETTLE).out
    if is_pruned:
        ganger.out(*store, "log", "prune", "--before", "0s")
    assert_refused(ganger, last, location, "schema 0015")

    restored, _ = restored_by_last(ganger, last, location)
    assert last(restored, "log", "verify").out == ganger.out(*store, "log", "verify")

    last(restored, "apply", "-f", NEW_NODE)
    assert "PodGroup/default/train scheduled" in last(restored, *SETTLE).out
    assert last(restored, "log", "verify").out == ganger.out("--store", str(restored), "log", "verify")
    assert ganger("--store", str(restored), "replay").code == 0


def test_a_changed_group_closes_a_store(ganger, last, location, tmp_path):
    for minimum in (2, 3):
        (file := tmp_path / "group.json").write_text(json.dumps(group("train", minimum)))
        ganger.out("--store", location, "apply", "-f", str(file))
    assert_closed_by(ganger, last, location, "version 2 of the event PodGroupUpdated")


def test_a_log_that_begins_with_declared_features_closes_a_store(ganger, last, location, tmp_path):
    declaring = node("n1")
    declaring["status"]["declaredFeatures"] = ["RestartAllContainersOnContainerExits"]
    (file := tmp_path / "node.json").write_text(json.dumps(declaring))
    ganger.out("--store", location, "apply", "-f", str(file))
    ganger.out("--store", location, "apply", "-f", NEW_NODE)
    restored, _ = restored_by_last(ganger, last, location)
    assert "n1" in last(restored, "get", "nodes").out

    ganger.out("--store", location, "log", "prune", "--before", "0s")
    assert_closed_by(ganger, last, location, "a log that begins with a state of format 23")
