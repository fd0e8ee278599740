"""The code of `ganger schedule` leaves what a real kube-scheduler has left in the same situations."""

import pytest

from ganger.replay.replay import StoredLog, replay
from ganger.store.log_reader import LogReader
from support.native_gangs.differences import differences
from support.native_gangs.recorded_play import RecordedPlay
from support.native_gangs.recordings import read_recording
from support.native_gangs.situations import POLICIES, SITUATIONS


@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("situation", SITUATIONS, ids=str)
def test_ganger_leaves_what_kube_scheduler_left(situation, policy, sqlite_store):
    play = RecordedPlay(LogReader(sqlite_store, "recorded"), policy)
    for step, recorded in zip(situation.steps(), read_recording(situation), strict=True):
        assert step.name == recorded.step
        found = differences(recorded.left, play.take(step, recorded))
        assert not found, "\n".join([step.name, *found])
    assert replay(StoredLog(play.log)).same
