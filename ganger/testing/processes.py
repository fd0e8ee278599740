"""Compares what other processes make of a log. Each has another hash seed, and another time of day."""

import hashlib
import os
import secrets
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from types import TracebackType
from typing import Final, Self

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import GangerError
from ganger.domain.state.snapshots.codec import decode_state
from ganger.replay.sources import ReplaySource
from ganger.testing.differences import Difference, first_unequal_field, first_unequal_state_field
from ganger.testing.failures import REPLAY, assert_no_difference
from ganger.testing.folds import PIECE_SIZES
from ganger.testing.lines import Log, as_replay_source
from ganger.testing.log_digest import Task, TaskResult
from ganger.testing.own_plugins import unpackaged_plugins_in_log

HASH_SEEDS: Final = ("0", "1", "4711", "random")
"""PYTHONHASHSEED of the processes. The last one is random."""

_SIZES: Final = (1000, *PIECE_SIZES)
_CLOCKS_APART_S: Final = 90_061
"""A day, an hour, a minute and a second. So a clock shows even if it is read in whole days or seconds."""


class Processes:
    """Subprocesses with different hash seeds that fold and schedule the same log, to test determinism.

    Use it as a context manager. Starting takes about a second, so share it in a test module. The subprocesses
    import the plugins that were given to `install`.
    """

    def __init__(self, seeds: Iterable[str] = HASH_SEEDS) -> None:
        # A random seed is drawn here, so that a failure can name it.
        self._seeds = tuple(str(secrets.randbits(32)) if each == "random" else each for each in seeds)
        self._running: list[subprocess.Popen[str]] = []

    def __enter__(self) -> Self:
        path = os.pathsep.join(filter(None, sys.path))  # so that the processes import the same code
        for number, seed in enumerate(self._seeds):
            self._running.append(
                subprocess.Popen(
                    [sys.executable, "-m", "ganger.testing.other_process", str(number * _CLOCKS_APART_S)],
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

    def assert_agree(self, source: Log) -> None:
        """Assert that all processes compute the same State and decisions from the log."""
        log = as_replay_source(source)
        assert_no_difference(self.difference(log), log)

    def result_hashes(self, source: ReplaySource) -> list[str]:
        """Return a hash of the State and the decisions that each process computes from the log."""
        found = self._run_in_all_processes(_replay_task_for(source))
        return [hashlib.sha256(msgspec.msgpack.encode(each)).hexdigest() for each in found]

    def difference(self, source: ReplaySource) -> Difference | None:
        """The earliest difference between two processes, or between a process and the log."""
        task = _replay_task_for(source)
        found = min(
            self._find_differences(task, self._run_in_all_processes(task)),
            key=lambda each: each.position,
            default=None,
        )
        return found and found._replace(check="processes", options=("--hash-seeds", ",".join(self._seeds)))

    def _find_differences(self, task: Task, answers: Sequence[TaskResult]) -> Iterator[Difference]:
        names = [f"PYTHONHASHSEED={seed}" for seed in self._seeds]
        first = answers[0]
        for index, answer in enumerate(answers):
            sides = names[0], names[index]
            if answer.state != first.state:
                one, other = (
                    decode_state(each.state)
                    for each in self._earliest_differing_results(task, answers, index)
                )
                what = "Two processes with different hash seeds and clocks fold to different States."
                yield Difference(what, one.position, first_unequal_state_field(one, other), sides)
            if (found := answer.replayed) is not None:
                yield found._replace(sides=(found.sides[0], names[index]), command=f"{names[index]} {REPLAY}")
            if unequal := first_unequal_field(
                {"decisions": first.decisions}, {"decisions": answer.decisions}
            ):
                what = "Two processes with different hash seeds and clocks make different next decisions."
                yield Difference(what, decode_state(first.state).position, unequal, sides)

    def _earliest_differing_results(
        self, task: Task, at_end: Sequence[TaskResult], index: int
    ) -> tuple[TaskResult, TaskResult]:
        """Return the results of process 0 and process `index` at the first event where they diverge."""
        traced = self._run_in_all_processes(replace(task, is_traced=True))
        pairs = enumerate(zip(traced[0].trace, traced[index].trace, strict=True), 1)
        if count := next((count for count, (one, other) in pairs if one != other), None):
            earlier = self._run_in_all_processes(replace(task, lines=task.lines[:count], is_traced=True))
            if earlier[0].state != earlier[index].state:
                return earlier[0], earlier[index]
        return at_end[0], at_end[index]

    def _run_in_all_processes(self, task: Task) -> list[TaskResult]:
        """Run `task` in each subprocess, each with a different batch size, and return their results."""
        if not self._running:
            raise GangerError("the processes do not run: use them in `with Processes() as processes:`")
        for number, process in enumerate(self._running):
            assert process.stdin is not None
            own = replace(task, size=_SIZES[number % len(_SIZES)])
            process.stdin.write(msgspec.msgpack.encode(own).hex() + "\n")
            process.stdin.flush()
        answers = [_read_result(process) for process in self._running]
        for seed, answer in zip(self._seeds, answers, strict=True):
            assert not answer.error, f"the process with PYTHONHASHSEED={seed} has failed:\n{answer.error}"
        return answers


def _replay_task_for(source: ReplaySource) -> Task:
    plugins = unpackaged_plugins_in_log(source)
    if problem := next((each.import_problem for each in plugins if each.import_problem), None):
        raise GangerError(problem)
    return Task([stored.line for stored in source.events()], source.beginning(), plugins)


def _read_result(process: subprocess.Popen[str]) -> TaskResult:
    assert process.stdout is not None
    line = process.stdout.readline()
    assert line, f"process {process.pid} has ended: {process.poll()}"
    return msgspec.msgpack.decode(bytes.fromhex(line), type=TaskResult)
