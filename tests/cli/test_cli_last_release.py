"""The last release uses a store that this release has written, or names the release that the store needs.

These tests run the real 0.9.0, which they take from the history of this clone.
"""

import json
import subprocess
from pathlib import Path

import pytest

from support.objects.build import group, node
from support.paths import REPO
from support.releases.last_release import LAST_RELEASE
from support.releases.later_release import commands_of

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

    ganger.out("--store", location, "db", "backup", "backup")
    restore = last(Path("restored.db").resolve(), "db", "restore", Path("backup").resolve(), code=2)
    assert "needs ganger 0.10.0 or newer" in restore.err


@pytest.mark.parametrize("is_pruned", [False, True], ids=["whole", "pruned"])
def test_both_releases_use_a_store_without_a_new_feature(ganger, last, location, is_pruned):
    store = ("--store", location)
    ganger.out(*store, "apply", "-f", NODES, "-f", TUNE, "-f", TRAIN)
    assert "2 bound" in ganger(*store, *SETTLE).out
    if is_pruned:
        ganger.out(*store, "log", "prune", "--before", "0s")
    assert last(location, "log", "verify").out == ganger.out(*store, "log", "verify")

    last(location, "apply", "-f", NEW_NODE)
    assert "PodGroup/default/train scheduled" in last(location, *SETTLE).out
    assert last(location, "log", "verify").out == ganger.out(*store, "log", "verify")
    assert ganger(*store, "replay").code == 0

    ganger.out(*store, "db", "backup", "backup")
    restored = Path("restored.db").resolve()
    last(restored, "db", "restore", Path("backup").resolve())
    assert last(restored, "log", "verify").out == ganger.out(*store, "log", "verify")


def test_a_changed_group_closes_a_store(ganger, last, location, tmp_path):
    for minimum in (2, 3):
        (file := tmp_path / "group.json").write_text(json.dumps(group("train", minimum)))
        ganger.out("--store", location, "apply", "-f", str(file))
    assert_refused(ganger, last, location, "version 2 of the event PodGroupUpdated")


def test_a_log_that_begins_with_declared_features_closes_a_store(ganger, last, location, tmp_path):
    declaring = node("n1")
    declaring["status"]["declaredFeatures"] = ["RestartAllContainersOnContainerExits"]
    (file := tmp_path / "node.json").write_text(json.dumps(declaring))
    ganger.out("--store", location, "apply", "-f", str(file))
    ganger.out("--store", location, "apply", "-f", NEW_NODE)
    assert "n1" in last(location, "get", "nodes").out

    ganger.out("--store", location, "log", "prune", "--before", "0s")
    assert_refused(ganger, last, location, "a log that begins with a state of format 23")
