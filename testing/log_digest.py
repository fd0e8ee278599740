"""A program that folds logs and repeats their decisions, to compare the results of processes.

Each line of the standard input is a Task, as msgpack in hexadecimal. Its log is folded in pieces of the given
size, scheduled, and replayed. The answer is a line with the hash of the State's bytes, whether each recorded
decision is the same, and the hash of the new decisions.
"""

import hashlib
import sys

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.domain.log.envelope import decode_line
from ganger.domain.log.upcasters import CURRENT
from ganger.domain.nodes.plugins.installed import load_with
from ganger.domain.scheduling.cycle import decide
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from ganger.replay.replay import replay
from ganger.testing.determinism import Task, bytes_of
from ganger.testing.lines import Lines
from ganger.worker.load_plugins import plugin_in_packages


def digest(task: Task) -> str:
    """The answer for a log that is read in pieces."""
    state = State()
    events = [CURRENT.event(decode_line(line).kind, line) for line in task.lines]
    for start in range(0, len(events), task.size):
        fold(state, events[start : start + task.size])
        if state.position % 60 == 0:
            state = decode_state(encode_state(state))  # as after a restart
    decisions = hashlib.sha256()
    for second in range(0, 60, 20):
        decisions.update(bytes_of(decide(state, state.at + second * SECOND)))
    replayed = "same" if replay(Lines(task.lines)).same else "different"
    return f"{hashlib.sha256(encode_state(state)).hexdigest()} {replayed} {decisions.hexdigest()}"


def main() -> None:
    """Answer each task until the input ends."""
    load_with(plugin_in_packages)
    for line in sys.stdin:
        task = msgspec.msgpack.decode(bytes.fromhex(line), type=Task)
        sys.stdout.write(digest(task) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
