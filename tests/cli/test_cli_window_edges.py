"""A window that just misses a decision names the flag that includes it. The judge is `replay`."""

import json
from pathlib import Path

import pytest

from ganger.domain.cycle import decide
from ganger.domain.kube.times import SECOND
from support.commands.cli_world import Ganger, MemoryCluster
from support.objects.build import node, pod
from support.running.observed import refused
from support.running.threaded_server import serving


@pytest.fixture
def attempts(folder: Path) -> MemoryCluster:
    """Attempt 3 fails after a minute. Attempt 5 binds a Pod at position 6, after 120.5 seconds."""
    cluster = MemoryCluster(folder).apply(node("n1", gpu=1)).wait(60)
    cluster.apply(pod("large", gpu=2)).wait(60)
    cluster.clock.advance_to(cluster.clock.now() + SECOND // 2)
    return cluster.apply(pod("small", gpu=1)).wait(10)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("moment", "problem", "flag"),
    [
        ("3", "begins after the attempt at position 3", "--since 2"),
        ("6", "begins after the attempt at position 5", "--since 4"),
        ("2026-01-01T00:01:00Z", "begins after the attempt at position 3", "--since 2"),
        ("2026-01-01T00:02:00Z", "ends just before the attempt at position 5", "--until 5"),
    ],
)
def test_the_named_flag_brings_the_attempt_into_the_replay(
    attempts: MemoryCluster, ganger: Ganger, moment: str, problem: str, flag: str
) -> None:
    export = "log", "export", "--since", moment, "--until", moment
    missed = ganger(*export)
    assert (missed.code, missed.err) == (0, f"Warning: the window {problem}; to include it, use {flag}\n")
    replayed = ganger.out("replay", "-", stdin=missed.out)
    assert replayed.startswith("There is no scheduling decision to repeat")
    assert "same" not in replayed

    window = ganger.out(*export, *flag.split())
    assert json.loads(ganger.out("replay", "-", "-o", "json", stdin=window))["attempts"] == 1


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("since", ["0", "2", "4", "5", "2026-01-01T00:01:30Z"])
def test_a_window_that_misses_nothing_has_no_warning(
    attempts: MemoryCluster, ganger: Ganger, since: str
) -> None:
    assert ganger("log", "export", "--since", since).err == ""


@pytest.mark.slow
def test_a_server_gives_the_same_warning_once(attempts: MemoryCluster, ganger: Ganger) -> None:
    export = "log", "export", "--since", "3"
    with serving(attempts) as url:
        warnings = {ganger(*export, "--server", url, *more).err for more in ((), ("--redact",))}
    assert warnings == {ganger(*export).err}


def test_the_flag_reaches_back_to_the_state_on_which_the_attempt_is_based(
    folder: Path, ganger: Ganger
) -> None:
    cluster = MemoryCluster(folder).apply(node("n1", gpu=1), pod("large", gpu=2)).cluster
    decision = decide(cluster.state, cluster.clock.now())
    assert decision is not None
    cluster.apply([pod("gated", gates=["example.com/quota"])])
    cluster.append(decision.payloads, actor="scheduler")

    assert ganger("log", "export", "--since", "4").err.endswith("to include it, use --since 2\n")
    assert ganger("log", "export", "--since", "3").err.endswith("to replay it, use --since 2\n")
    window = ganger.out("log", "export", "--since", "2")
    assert "1 scheduling decision, and it came out the same" in ganger.out("replay", "-", stdin=window)


def test_the_rejection_of_a_recorded_scheduler_is_named(folder: Path, ganger: Ganger) -> None:
    objects = [node("n1", gpu=1), refused(pod("large", gpu=2), "0/1 nodes are available")]
    ganger("log", "import", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    (rejection,) = json.loads(ganger("rejections", "-o", "json").out)["items"]
    position = str(rejection["position"])
    assert (
        f"the scheduler's decision at position {position}" in ganger("log", "export", "--since", position).err
    )
