"""Native gangs on a real control plane: `ganger schedule` leaves what kube-scheduler leaves.

ganger has only the rights of deploy/scheduler/. `--rewrite-golden` records kube-scheduler anew.
"""

import subprocess
from functools import partial

import pytest

from support.api_servers.real_api_server import needs_pod_groups
from support.commands.serving import GANGER
from support.native_gangs.differences import differences, differences_between_runs
from support.native_gangs.real_play import RealPlay, kube_scheduler
from support.native_gangs.recordings import read_recording, write_recording
from support.native_gangs.situations import POLICIES, SITUATIONS
from support.real_cluster.cluster import shared_cluster

pytestmark = needs_pod_groups


@pytest.mark.parametrize("situation", SITUATIONS, ids=str)
def test_ganger_leaves_what_kube_scheduler_leaves(situation, tmp_path_factory, pytestconfig):
    empty_cluster = partial(shared_cluster, controllers="job", gates=situation.gates)
    with (
        empty_cluster(tmp_path_factory.mktemp("kube-scheduler")) as cluster,
        RealPlay(cluster, partial(kube_scheduler, cluster)) as play,
    ):
        if pytestconfig.getoption("--rewrite-golden"):
            write_recording(situation, rests := [play.take(step) for step in situation.steps()])
        else:
            rests = _follow(play, situation, read_recording(situation), differences_between_runs)

    for policy in POLICIES:
        with empty_cluster(tmp_path_factory.mktemp(f"ganger-{policy}")) as cluster:
            _check_ganger(cluster, policy, situation, rests)


def _check_ganger(cluster, policy, situation, of_kube_scheduler):
    store = str(cluster.folder / "ganger.db")
    with RealPlay(cluster, partial(cluster.ganger, store, "--policy", policy)) as play:
        _follow(play, situation, of_kube_scheduler, differences)
    assert "Traceback" not in cluster.notes()
    assert "cannot write" not in cluster.notes()
    replay = subprocess.run([GANGER, "--store", store, "replay"], capture_output=True, text=True, check=False)
    assert replay.returncode == 0, replay.stdout + replay.stderr


def _follow(play, situation, earlier, compare):
    """Take each step, and hold its outcome to that of an earlier run."""
    rests = []
    for step, wanted in zip(situation.steps(), earlier, strict=True):
        faults = partial(compare, wanted.left)
        rests.append(play.take(step, faults))
        assert not (found := faults(rests[-1].left)), "\n".join([step.name, *found])
    return rests
