"""`kill -9` at any point of an append: no half batch, nothing acknowledged is lost, a retry is safe."""

import os
import signal
import subprocess
from collections.abc import Iterator

import pytest

from ganger.domain.events.envelope import decode_line
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.store.verify import verify_log
from support.commands.forking import Forked
from support.paths import PROGRAMS
from support.programs.crashing import BEFORE, append_batch, batch_of, prepare
from support.suite.rounds import rounds

pytestmark = pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork and SIGKILL")

MOST_STEPS = 200


class Crasher:
    """Runs `crashing.py` on a store."""

    def __init__(self, location: str) -> None:
        self.location = location
        self._process = Forked(
            [str(PROGRAMS / "crashing.py"), location],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def killed(self, stream: str, scenario: str, step: int) -> bool:
        """Whether the task was killed at that step; False if it has no so many steps and came to its end."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(f"{stream} {scenario} {step}\n")
        self._process.stdin.flush()
        answer = self._process.stdout.readline().strip()
        assert answer in ("killed", "done")
        return answer == "killed"

    def close(self) -> None:
        """Let it end."""
        self._process.communicate()


@pytest.fixture
def crasher(location: str) -> Iterator[Crasher]:
    """A crasher on a store of its own."""
    crasher = Crasher(location)
    yield crasher
    crasher.close()


@pytest.mark.slow(ci_one_in=5)
@pytest.mark.parametrize(
    ("scenario", "fewest_steps"),
    [("first", 10), ("small", 10), ("bulk", 12), ("group", 4), ("keyless", 4), ("commit", 20)],
)
def test_append_killed_at_any_step_is_atomic_and_safe_to_retry(
    crasher: Crasher, scenario: str, fewest_steps: int
) -> None:
    step = 1
    while crasher.killed(f"s{step}", scenario, step):
        assert_atomic_and_retry(crasher.location, f"s{step}", scenario)
        step += rounds(3, full=1)
        assert step < MOST_STEPS
    assert step >= fewest_steps
    assert_atomic_and_retry(crasher.location, f"s{step}", scenario, whole=True)


def assert_atomic_and_retry(location: str, stream: str, scenario: str, *, whole: bool = False) -> None:
    """Assert that the reopened store has all of the batch or none; then retry as a client would."""
    store = open_store(location, create=False, durable=False)
    log = EventLog(store, stream)
    before = 0 if scenario == "first" else BEFORE
    size = len(batch_of(scenario))
    head = verify_log(log, deep=True).position
    assert head in ((before + size,) if whole else (before, before + size))
    if scenario in ("group", "keyless"):  # no key: only the caller can know
        store.close()
        return
    for _ in range(2):
        append_batch(log, scenario)
    assert verify_log(log, deep=True).position == before + size
    assert {decode_line(event.line).batch for event in log.read(before)} == {before + 1}
    assert [event.position for event in log.events_of_type("GroupAttempted")] == [before + size]
    store.close()


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("acknowledged", rounds([7], full=[1, 7, 40]))
def test_sigkill_loses_no_acknowledged_event_and_leaves_no_half_batch(
    location: str, acknowledged: int
) -> None:
    """Not between statements but anywhere; the process says what was acknowledged until it dies."""
    process = Forked(
        [str(PROGRAMS / "acknowledging.py"), location, "default"], stdout=subprocess.PIPE, text=True
    )
    assert process.stdout is not None
    for _ in range(acknowledged):
        process.stdout.readline()
    process.send_signal(signal.SIGKILL)
    last = [line for line in process.communicate()[0].splitlines(keepends=True) if line.endswith("\n")]
    nominated = int(last[-1]) if last else acknowledged * (acknowledged + 1) // 2

    store = open_store(location, create=False, durable=False)
    log = EventLog(store, "default")
    assert verify_log(log, deep=True).position >= nominated
    batches: dict[int, int] = {}
    for event in log.read():
        batch = decode_line(event.line).batch
        batches[batch] = batches.get(batch, 0) + 1
    assert list(batches.values()) == list(range(1, len(batches) + 1))  # none is half there
    prepare(log)
    verify_log(log, deep=True)
    store.close()
