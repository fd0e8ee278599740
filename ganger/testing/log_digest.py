"""The work of each of `Processes`: it folds logs, replays them, and makes the next decisions.

Each line of the standard input is a Task, and each line of the standard output a TaskResult, as msgpack in
hexadecimal.
"""

import hashlib
import sys
import traceback
from contextlib import redirect_stdout
from typing import Any

import msgspec

from ganger.domain.cycle import decide
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.store.beginnings import LogStart
from ganger.testing.decisions import decision_to_plain_data, find_replay_difference
from ganger.testing.differences import Difference
from ganger.testing.lines import Lines, events_of, initial_state_of
from ganger.testing.own_plugins import OwnPlugin, install_plugins


class Task(msgspec.Struct, frozen=True):
    """A log for a subprocess to fold, `size` events at a time. `is_traced` hashes the State per event."""

    lines: list[bytes]
    beginning: LogStart | None
    plugins: list[OwnPlugin]
    size: int = 1
    is_traced: bool = False


class TaskResult(msgspec.Struct, frozen=True):
    """A subprocess's result for a log: the final State, the next decisions, and any replay mismatch.

    For a traced Task, `trace` has a hash of the State after each event. With an `error`, all else is empty.
    """

    state: bytes = b""
    decisions: list[dict[str, Any]] = []
    replayed: Difference | None = None
    trace: list[bytes] = []
    error: str = ""


def answer(task: Task) -> TaskResult:
    install_plugins(task.plugins)
    log = Lines(task.lines, task.beginning)
    state, events, trace = initial_state_of(log), events_of(log), []
    size = 1 if task.is_traced else task.size
    for start in range(0, len(events), size):
        fold(state, events[start : start + size])
        if task.is_traced:
            trace.append(hashlib.sha256(encode_state(state)).digest())
        elif state.position % 60 == 0:
            state = decode_state(encode_state(state))  # as after a restart
    if task.is_traced:
        return TaskResult(encode_state(state), trace=trace)
    decisions = [
        decision_to_plain_data(decide(state, state.at + second * SECOND)) for second in range(0, 60, 20)
    ]
    return TaskResult(encode_state(state), decisions, find_replay_difference(log))


def serve() -> None:
    """Answer each task until the input ends."""
    for line in sys.stdin:
        try:
            with redirect_stdout(sys.stderr):  # a plugin may print
                found = answer(msgspec.msgpack.decode(bytes.fromhex(line), type=Task))
        except Exception:  # noqa: BLE001 - the test reports it, and the process stays for the next test
            found = TaskResult(error=traceback.format_exc())
        sys.stdout.write(msgspec.msgpack.encode(found).hex() + "\n")
        sys.stdout.flush()
