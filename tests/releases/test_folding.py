"""The logs of the policy `gpu` that releases wrote fold to the States that those releases had."""

import json
import lzma
from contextlib import closing

import pytest

from ganger.cli.main import run
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.releases.states import described, differences, states

FOLDER = DATA / "releases"
LOGS = sorted(f"{path.parent.name}/{path.name.removesuffix('.db.xz')}" for path in FOLDER.glob("*/*.db.xz"))


def unpacked(log, folder):
    (folder / "ganger.db").write_bytes(lzma.decompress((FOLDER / f"{log}.db.xz").read_bytes()))
    return str(folder / "ganger.db")


@pytest.mark.slow(ci_one_in=11)
@pytest.mark.parametrize("log", LOGS)
def test_old_release_log_folds_to_the_same_state_after_each_event(log, tmp_path):
    folded = json.loads(lzma.decompress((FOLDER / f"{log}.states.xz").read_bytes()))
    for settings in filter(None, (each["config"]["gpu"] for each in folded)):
        if settings["order"] == "smallest":  # the default, which no event names; it is now `fair`
            settings["order"] = "fair"
    with closing(open_store(unpacked(log, tmp_path), create=False)) as store:
        cluster = Cluster.open(store, "default", clock=VirtualClock(0), verify=True)
        for then, state in zip(folded, states(cluster), strict=True):
            assert list(differences(then, described(state))) == [], f"at position {state.position}"
        assert list(differences(folded[-1], described(cluster.state))) == []


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("log", LOGS)
def test_replay_of_old_release_log_matches_or_reports_earlier_rules(log, tmp_path, capsys):
    run(["--store", unpacked(log, tmp_path), "replay", "-o", "json"])
    replayed = json.loads(capsys.readouterr().out)
    assert replayed["attempts"] if replayed["same"] else replayed["divergence"]["earlierRules"]


@pytest.mark.parametrize(
    ("now", "expected"),
    [
        pytest.param({"pods": [{"node": "a", "new": 1}], "new": 1}, 0, id="more fields"),
        pytest.param({"pods": [{"node": "b"}]}, 1, id="another value"),
        pytest.param({"pods": [{}]}, 1, id="a lost field"),
        pytest.param({"pods": [{"node": "a"}, {"node": "a"}]}, 1, id="more Pods"),
    ],
)
def test_state_comparison_allows_new_fields_but_no_other_difference(now, expected):
    assert len(list(differences({"pods": [{"node": "a"}]}, now))) == expected
