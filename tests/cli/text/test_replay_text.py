"""What `ganger replay` says of decisions that come out otherwise, or should not have been committed."""

from ganger.cli.text.replay import replay_result_lines
from ganger.domain.events import GroupAttempted
from ganger.replay.decision_replayer import LoggedAttempt
from ganger.replay.divergence import build_divergence
from ganger.replay.result import ReplayResult
from ganger.replay.snapshot_checker import BadSnapshot
from support.commands.cli_world import Golden

ATTEMPT = LoggedAttempt(
    7,
    GroupAttempted(
        at=0, entity="PodGroup/team/train", number=1, outcome="scheduled", scheduler="0.1.0", snapshot=5
    ),
)


def test_replay_names_the_event_that_a_stale_decision_conflicts_with() -> None:
    late = build_divergence(7, b'{"a":1}', None, ATTEMPT, overtaken=6)
    result = ReplayResult(same=False, events=6, attempts=1, head_hash="", divergence=late)
    lines = replay_result_lines(result)
    assert "PodGroup team/train at position 7 conflicts with the event at position 6" in lines[0]
    assert lines[-2:] == [
        "  ganger why PodGroup train -n team --at 7",
        "  ganger get nodes,pods -A --at 5",
    ]


def test_replay_prints_both_sides_of_a_divergence_and_bad_snapshots(golden: Golden) -> None:
    recorded = b'{"entity":"PodGroup/team/train","outcome":"scheduled","shapes":[]}'
    decided = (
        b'{"entity":"PodGroup/team/train","outcome":"unschedulable",'
        b'"shapes":[{"message":"0/2 nodes are available: 2 Insufficient nvidia.com/gpu.","total":2}]}'
    )
    bad = BadSnapshot(position=4, fault="it differs from the state computed from the log")
    result = ReplayResult(
        same=False,
        events=6,
        attempts=1,
        elsewhere=2,
        head_hash="",
        divergence=build_divergence(7, recorded, decided, ATTEMPT),
        versions=("0.0.9",),
        snapshots=3,
        bad_snapshots=(bad,),
    )
    golden("replay-diverged", "\n".join(replay_result_lines(result)) + "\n")
