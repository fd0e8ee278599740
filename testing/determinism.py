"""Assertions that the same log gives the same bytes: folded again, in other pieces, in other processes.

A log is anything that `replay.replay` can replay: `Lines`, the log of a stream in a store, or an exported
file. An AssertionError names the difference and its position.
"""

import os
import subprocess
import sys
from collections.abc import Iterable, Sequence
from types import TracebackType
from typing import NamedTuple, Self

import msgspec

from ganger.domain.log.events import Event, GroupAttempted
from ganger.domain.log.upcasters import CURRENT, draft
from ganger.domain.scheduling.cycle import decide
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from ganger.replay.replay import Divergence, Source, replay
from ganger.store.chain import StoredEvent

PIECES = (1, 7, 60)
"""How many events are folded at once."""

HASH_SEEDS = ("0", "1", "4711", "random")
"""PYTHONHASHSEED of the processes. The last one is random."""


def events_of(source: Source) -> list[Event]:
    """The events of a log, oldest first."""
    return [_event(each) for each in source.events()]


def _event(stored: StoredEvent) -> Event:
    return CURRENT.event(stored.type, stored.line)


def assert_folds_alike(source: Source, pieces: Sequence[int] = PIECES) -> None:
    """The log folds to the same bytes twice, in pieces of any size, and from snapshots."""
    events = events_of(source)
    whole = encode_state(fold(State(), events))
    assert encode_state(fold(State(), events)) == whole, "folded twice, the log gave different bytes"
    for size in pieces:
        assert encode_state(_in_pieces(events, size)) == whole, (
            f"folded in pieces of size {size}, the log gave different bytes"
        )
        restored = encode_state(_in_pieces(events, size, snapshots=True))
        assert restored == whole, f"folded from a snapshot every {size} events, the log gave different bytes"


def _in_pieces(events: Sequence[Event], size: int, *, snapshots: bool = False) -> State:
    state = State()
    for start in range(0, len(events), size):
        fold(state, events[start : start + size])
        if snapshots:
            state = decode_state(encode_state(state))
    return state


def assert_decides_alike(source: Source) -> None:
    """Each decision of the log is the same on the running State and on a snapshot, and as recorded.

    Deciding must not change the State.
    """
    state = State()
    for stored in source.events():
        event = _event(stored)
        if isinstance(event.payload, GroupAttempted):
            _decide_twice(state, event.at)
        fold(state, (event,))
    _decide_twice(state, state.at)
    assert_replays(source)


def _decide_twice(state: State, now: int) -> None:
    before = encode_state(state)
    restored = decode_state(before)
    first, second = decide(state, now), decide(restored, now)
    assert encode_state(state) == before, f"deciding at position {state.position} changed the State"
    assert bytes_of(first) == bytes_of(second), (
        f"at position {state.position}, the decision on a snapshot is different"
    )


def assert_replays(source: Source) -> None:
    """The hash chain is correct, and each attempt is the same when it is repeated."""
    result = replay(source)
    assert result.divergence is None, _told(result.divergence)


def _told(divergence: Divergence) -> str:
    return (
        f"the attempt at position {divergence.attempt} is different when repeated, first at position "
        f"{divergence.position}:\n  log: {_text(divergence.recorded)}\n  now: {_text(divergence.decided)}"
    )


def _text(payload: msgspec.Raw | None) -> str:
    return "nothing" if payload is None else bytes(payload).decode()


def bytes_of(decision: Decision | None) -> bytes:
    """A decision as bytes, with its batch and everything that it depends on."""
    if decision is None:
        return b""
    relied_on = (decision.pods, decision.groups, decision.nodes, decision.victims, decision.domain_nodes)
    return msgspec.json.encode(
        (
            decision.snapshot,
            decision.at,
            [draft(payload, actor="").payload.decode() for payload in decision.payloads],
            [sorted(each) for each in relied_on],
            decision.cause,
            decision.rules,
        )
    )


class Task(NamedTuple):
    """The input of a process: fold these lines in pieces of `size`."""

    lines: list[bytes]
    size: int


class Processes:
    """Processes with different hash seeds, each of which folds and schedules the same log.

    Use it as a context. Starting them takes about a second, so share them in a test module.
    """

    def __init__(self, seeds: Iterable[str] = HASH_SEEDS) -> None:
        self._seeds = tuple(seeds)
        self._running: list[subprocess.Popen[str]] = []

    def __enter__(self) -> Self:
        path = os.pathsep.join(filter(None, sys.path))  # so that the processes import the same code
        for seed in self._seeds:
            self._running.append(
                subprocess.Popen(
                    [sys.executable, "-m", "ganger.testing.log_digest"],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    text=True,
                    env=os.environ | {"PYTHONHASHSEED": seed, "PYTHONPATH": path},
                )
            )
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for process in self._running:
            process.communicate()
        self._running.clear()

    def answers(self, source: Source) -> list[str]:
        """The answer of each process for the log. Each reads it in pieces of another size."""
        lines = [stored.line for stored in source.events()]
        for number, process in enumerate(self._running):
            task = Task(lines, (1000, *PIECES)[number % (len(PIECES) + 1)])
            assert process.stdin is not None
            process.stdin.write(msgspec.msgpack.encode(task).hex() + "\n")
            process.stdin.flush()
        return [self._answer(process) for process in self._running]

    def assert_agree(self, source: Source) -> None:
        """All processes compute the same State and the same decisions."""
        answers = self.answers(source)
        by_seed = dict(zip(self._seeds, answers, strict=True))
        assert len(set(answers)) == 1, f"the result depends on the hash seed: {by_seed}"
        assert answers[0].split()[1] == "same", "an attempt of the log is different when repeated"

    def _answer(self, process: subprocess.Popen[str]) -> str:
        assert process.stdout is not None
        answer = process.stdout.readline()
        assert answer, f"process {process.pid} has ended: {process.poll()}"
        return answer.strip()


def assert_deterministic(source: Source, processes: Processes | None = None) -> None:
    """All assertions above; also in other processes, if given."""
    assert_folds_alike(source)
    assert_decides_alike(source)
    if processes is not None:
        processes.assert_agree(source)
