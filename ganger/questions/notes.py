"""Notes and progress beside an answer. A caller collects the notes, or else the display shows them."""

import logging
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar

lazy from ganger.domain.kube.wording import count_noun

_COLLECTED_NOTES: ContextVar[list[str] | None] = ContextVar("notes", default=None)


class ProgressBar:
    """A progress bar that shows nothing. A display has a subclass."""

    def __call__(self, done: int, total: int | None = None, *, title: str | None = None) -> None:
        """Report that `done` of `total` steps are made."""


class Display(ABC):
    """Where the user of one command sees notes and progress."""

    def __init__(self) -> None:
        self._shown_once: set[str] = set()

    @abstractmethod
    def show_note(self, text: str) -> None: ...

    @abstractmethod
    def show_progress(self, title: str) -> AbstractContextManager[ProgressBar]: ...

    def show_note_once(self, text: str) -> None:
        if text not in self._shown_once:
            self._shown_once.add(text)
            self.show_note(text)


_display: Display | None = None


def set_display(display: Display) -> None:
    """Show the notes and progress of all threads on `display`. Until then, nothing is shown."""
    global _display  # noqa: PLW0603 - a command's threads would not inherit a ContextVar
    _display = display


def print_note(text: str) -> None:
    """Show a message on the display; inside `collect_notes`, add it to the list instead."""
    if (collected := _COLLECTED_NOTES.get()) is not None:
        collected.append(text)
    elif _display is not None:
        _display.show_note(text)


def print_note_once(text: str) -> None:
    """Do as `print_note`, unless this command or question has the note already."""
    if (collected := _COLLECTED_NOTES.get()) is not None:
        if text not in collected:
            collected.append(text)
    elif _display is not None:
        _display.show_note_once(text)


def progress_bar(title: str) -> AbstractContextManager[ProgressBar]:
    """Return a context with a progress bar on the display. The bar is hidden in `collect_notes`."""
    if _display is None or _COLLECTED_NOTES.get() is not None:
        return nullcontext(ProgressBar())
    return _display.show_progress(title)


@contextmanager
def collect_notes(notes: list[str] | None = None) -> Iterator[list[str]]:
    """Collect this thread's notes in `notes`, or in a new list, instead of printing them."""
    notes = [] if notes is None else notes
    token = _COLLECTED_NOTES.set(notes)
    try:
        yield notes
    finally:
        _COLLECTED_NOTES.reset(token)


def warn(text: str) -> None:
    """Print `Warning: <text>` as a note, as kubectl does."""
    print_note(f"Warning: {text}")


class _NoteHandler(logging.Handler):
    """Prints log records as notes. Skips those with an exception, which is printed elsewhere."""

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info is None:
            print_note(record.getMessage())


@contextmanager
def print_logs_as_notes(logger: str) -> Iterator[None]:
    handler = _NoteHandler()
    logging.getLogger(logger).addHandler(handler)
    logging.getLogger(logger).propagate = False  # a server in this process would print them again
    try:
        yield
    finally:
        logging.getLogger(logger).removeHandler(handler)
        logging.getLogger(logger).propagate = True


def format_kind_counts(kinds: Counter[str]) -> str:
    """Format counts by kind, the largest first: `98 Pods, 12 Nodes`."""
    ranked = sorted(kinds.items(), key=lambda item: (-item[1], item[0]))
    return ", ".join(count_noun(count, kind) for kind, count in ranked)
