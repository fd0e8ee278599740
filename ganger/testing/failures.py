"""A failed check explains itself: the difference, the steps before it, a saved log, and a command."""

import os
import shlex
import sys
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

from ganger.domain.kube.wording import count_noun
from ganger.replay.sources import ArchivedLog, ReplaySource
from ganger.replay.steps import LogView, Step, fold_steps
from ganger.tables.step_rows import format_steps
from ganger.testing.differences import Difference
from ganger.testing.lines import initial_state_of
from ganger.testing.log_files import format_log
from ganger.testing.own_plugins import OwnPlugin, unpackaged_plugins_in_log

FOLDER_VARIABLE: Final = "GANGER_FAILED_LOGS"
REPLAY: Final = "ganger replay {log}"
_MAX_STEPS: Final = 30


class DifferenceFound(AssertionError):
    """The failure of a check, with the mismatch, the saved log file, and a command to reproduce it."""

    def __init__(self, message: str, difference: Difference, log: Path, command: str) -> None:
        super().__init__(message)
        self.difference, self.log, self.command = difference, log, command


def assert_no_difference(
    difference: Difference | None, source: ReplaySource, plugins: Sequence[OwnPlugin] = ()
) -> None:
    """Unless `difference` is None, save the log and raise DifferenceFound with a command to reproduce it.

    The command loads `plugins`. All checks raise here, so that Hypothesis counts one bug with several
    symptoms as one failure.
    """
    __tracebackhide__ = True
    if difference is None:
        return
    log, own = save_log_to_file(source), list(dict.fromkeys((*plugins, *unpackaged_plugins_in_log(source))))
    command = _build_repro_command(difference, log, own)
    lines = [
        *difference.lines(),
        *steps(source, difference.position),
        f"The log is in {log}. To see the difference:",
        f"  {command}",
        *(f"But {each.import_problem}." for each in own if each.import_problem),
    ]
    raise DifferenceFound("\n".join(lines), difference, log, command)


def steps(source: ReplaySource, position: int) -> Iterator[str]:
    """Yield a heading, and the last 30 rows of `ganger replay --steps` up to `position`."""
    events = {each.position: each for each in source.events()}
    state = initial_state_of(source)
    found: list[Step] = []
    faults = []
    try:
        for step in fold_steps(state, events.values(), LogView(events.get)):
            found.append(step)
            if step.last_position >= position:
                break
    except Exception as error:  # noqa: BLE001 - a broken reducer must not hide the failure that it has caused
        faults.append(f"The steps cannot be read after position {state.position}: {error!r}")
    if found:
        earlier = len(found) - _MAX_STEPS
        yield f"The steps, without {count_noun(earlier, 'earlier step')}:" if earlier > 0 else "The steps:"
        yield from (f"  {line}" for line in format_steps(found[-_MAX_STEPS:], state.position, None))
    yield from faults


def save_log_to_file(source: ReplaySource) -> Path:
    """Write the log to a file, unless it is a file already; return the path.

    The file is named by the log's hash, because one test can fail with many logs.
    """
    if isinstance(source, ArchivedLog):
        return source.path
    head, content = format_log(source)
    folder = Path(os.environ.get(FOLDER_VARIABLE) or _temporary_folder()).absolute()
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / f"{head.hash.hex()[:12]}.jsonl"
    file.write_bytes(content)
    return file


@cache
def _temporary_folder() -> str:
    return mkdtemp(prefix="ganger-failed-")


def _build_repro_command(difference: Difference, log: Path, plugins: Sequence[OwnPlugin]) -> str:
    if difference.command and not (plugins and REPLAY in difference.command):  # `ganger` lacks these plugins
        return difference.command.replace("{log}", shlex.quote(str(log)))
    folders = os.pathsep.join(dict.fromkeys(each.folder for each in plugins if each.folder))
    named = (word for each in plugins for word in ("--plugin", each.name))
    options = "--first", difference.check, *difference.options, *named
    words = shlex.join((sys.executable, "-m", "ganger.testing", *options, str(log)))
    return f"PYTHONPATH={shlex.quote(folders)} {words}" if folders else words
