"""diff: what changed between two points in time."""

import json

import pytest

from support.commands.cli_world import Ganger, Golden, MemoryCluster


def test_diff_between_positions_matches_the_golden_file_and_exits_1(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    found = ganger("diff", "--from", "5", "--to", memory_cluster.position)

    assert (found.code, found.err) == (1, "")
    golden("diff", found.out)


def test_wide_has_a_line_for_every_object(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    golden("diff-wide", ganger("diff", "--from", "5", "--to", memory_cluster.position, "-o", "wide").out)


def test_diff_from_a_later_to_an_earlier_position_matches_golden_file(
    memory_cluster: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    golden("diff-backwards", ganger("diff", "--from", memory_cluster.position, "--to", "0").out)


def test_diff_json_has_the_end_position_and_queue_changes(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    found = ganger("diff", "--from", "2026-01-01T00:00:00Z", "--to", memory_cluster.position, "-o", "json")

    assert found.code == 1
    told = json.loads(found.out)
    assert told["to"] == {"position": int(memory_cluster.position), "time": "2026-01-01T00:01:00.000000Z"}
    held = {"entity": "Pod/default/held", "before": None, "after": "gated"}
    assert held | {"attemptsBefore": 0, "attemptsAfter": 0} in told["lanes"]


def test_diff_of_equal_positions_prints_no_difference_and_exits_0(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    moment = ("position 5 (2026-01-01T00:00:00Z)",) * 2

    told = f"Nothing changed between {moment[0]} and {moment[1]}"
    result = ganger("diff", "--from", "5", "--to", "5")
    assert (result.code, result.out[: len(told)], result.err) == (0, told, "")


@pytest.mark.parametrize(
    ("words", "told"),
    [
        pytest.param([], "missing option '--since' / '--from'", id="no moment"),
        pytest.param(
            ["--from", "x"],
            "invalid value for '--since' / '--from': 'x' must be a position",
            id="no such moment",
        ),
        pytest.param(["--from", "1", "--to", "99"], "position 99 is in the future", id="the future"),
    ],
)
def test_diff_rejects_missing_invalid_or_future_positions(
    memory_cluster: MemoryCluster, ganger: Ganger, words: list[str], told: str
) -> None:
    assert told in ganger.error("diff", *words)
