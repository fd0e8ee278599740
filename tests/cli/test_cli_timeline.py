"""timeline: charts of a cluster over time."""

import json
import sys
from pathlib import Path

import pytest

from ganger.domain.kube.kinds import POD, Kind
from support.commands.cli_world import Ganger, Golden, MemoryCluster
from support.objects.build import Manifest, group, node, pod


def gang(name: str, pods: int) -> list[Manifest]:
    """A PodGroup that needs all of its Pods, each on a node of its own."""
    spec = {"gpu": 8, "cpu": "8", "memory": "8Gi", "group": name}
    return [group(name, pods), *(pod(f"{name}-{each}", **spec) for each in range(pods))]  # type: ignore[arg-type]


@pytest.fixture
def story(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> MemoryCluster:
    """A gang that waits for all four nodes, and smaller ones that come later and start first."""
    monkeypatch.chdir(tmp_path)
    story = MemoryCluster(tmp_path).apply(*(node(f"n{each}", gpu=8, cpu="32") for each in range(4)))
    story.apply(*gang("first", 2)).wait(600).apply(*gang("big", 4)).wait(900)
    for number, minutes in enumerate((20, 35, 15)):
        story.apply(*gang(f"small-{number}", 1 + number % 2)).wait(minutes * 60)
        story.cluster.delete([_pod(f"small-{number}-0")], grace=0)
        story.wait(240)
    story.cluster.delete([_pod(f"first-{each}") for each in range(2)], grace=0)
    story.wait(300)
    story.cluster.delete([_pod("small-1-1")], grace=0)
    return story.wait(1200)


def _pod(name: str) -> tuple[Kind, str]:
    return POD, f"default/{name}"


def test_timeline_of_the_cluster_matches_golden_output(
    story: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    golden("timeline", ganger.out("timeline"))


def test_timeline_of_a_gang_matches_golden_output(
    story: MemoryCluster, ganger: Ganger, golden: Golden
) -> None:
    found = ganger("timeline", "podgroup/big", "--to", story.position)

    assert (found.code, found.err) == (0, "")
    golden("timeline-gang", found.out)


def test_no_line_is_wider_than_a_terminal(story: MemoryCluster, ganger: Ganger) -> None:
    assert max(map(len, ganger.out("timeline", "podgroup/big").splitlines())) <= 80


def test_timeline_falls_back_to_ascii_if_blocks_cannot_be_printed(
    story: MemoryCluster, ganger: Ganger, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.cli.commands.timeline._stdout_can_encode", lambda _: False)

    assert ganger.out("timeline").isascii()


def test_timeline_json_has_object_attempts_and_limited_points(story: MemoryCluster, ganger: Ganger) -> None:
    found = json.loads(ganger.out("timeline", "podgroup/big", "--from", "0", "--points", "10", "-o", "json"))

    assert len(found["moments"]) <= 10
    assert found["object"] == "PodGroup/default/big"
    assert found["attempts"][-1]["outcome"] == "scheduled"


def test_timeline_reads_a_path_after_from_as_a_dump_not_a_time(tmp_path: Path, ganger: Ganger) -> None:
    dump = tmp_path / "cluster.json"
    items = [node("n1", gpu=8), pod("a", gpu=1)]
    dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))

    found = [
        ganger("timeline", *words, str(dump)) for words in (["-f"], ["--from"], ["--from", "1", "--from"])
    ]

    assert [each.code for each in found] == [0, 0, 0]
    assert len({each.out for each in found}) == 1
    assert "nvidia.com/gpu  0 of 8 in use, 1 waiting" in found[0].out


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("words", "told"),
    [
        pytest.param(["--from", "x"], "'x' must be a position", id="no such moment"),
        pytest.param(
            ["--from", "1", "--from", "2"], "give one point in time with --since or --from", id="two moments"
        ),
        pytest.param(["--from", "3", "--to", "1"], "is before the start", id="backwards"),
        pytest.param(["--to", "9999"], "position 9999 is in the future", id="the future"),
        pytest.param(["podgroup/none"], '"none" not found', id="no such object"),
        pytest.param(["--points", "1"], "'--points'", id="too few points"),
        pytest.param(["--from", sys.executable, "--server", "x"], "give one cluster", id="two clusters"),
    ],
)
def test_timeline_rejects_bad_periods_objects_and_options(
    story: MemoryCluster, ganger: Ganger, words: list[str], told: str
) -> None:
    assert told in ganger.error("timeline", *words)
