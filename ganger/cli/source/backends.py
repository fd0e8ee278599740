"""Choosing what commands read and ask: the store, a saved or running cluster, or a server."""

from collections.abc import Iterator
from contextlib import contextmanager

import click

from ganger.cli.source.namespace_hints import explaining_unknown_namespace
from ganger.questions.settings import Settings
from ganger.questions.source import open_source
lazy from ganger.cli.source.local import LocalObjectReader
lazy from ganger.cli.source.remote import RemoteObjectReader
lazy from ganger.cli.source.remote_questions import RemoteQuestions
lazy from ganger.questions.local_questions import LocalQuestions
lazy from ganger.worker.cluster_view import ClusterView

type Objects = LocalObjectReader | RemoteObjectReader
type Questions = LocalQuestions | RemoteQuestions


@contextmanager
def open_object_backend(
    settings: Settings, *, server: str | None, at: str | None = None
) -> Iterator[Objects]:
    """Yield a local or remote reader of a cluster's objects, now or as of `at`.

    Raises StoreMissing if there is no store, and a usage error if `at` is not a moment.
    """
    if server is not None:
        objects = RemoteObjectReader(server, settings.cluster, at)
        with explaining_unknown_namespace(objects.source):
            yield objects
        return
    with open_for_reading(settings) as cluster:
        yield LocalObjectReader(cluster, at)


@contextmanager
def open_question_backend(
    settings: Settings, server: str | None, *, writable: bool = False
) -> Iterator[Questions]:
    """Yield the local or remote backend for questions such as `why`. Raises as `open_for_reading`."""
    if server is not None:
        questions = RemoteQuestions(server, settings.cluster)
        with explaining_unknown_namespace(questions.source):
            yield questions
        return
    with open_for_reading(settings, writable=writable) as cluster:
        yield LocalQuestions(cluster)


@contextmanager
def open_for_reading(settings: Settings, *, writable: bool = False) -> Iterator[ClusterView]:
    """Do as `open_source`, for the options of the running command."""
    opened = open_source(settings, writable=writable, for_the_past=_asks_about_the_past())
    with opened as cluster, explaining_unknown_namespace(cluster):
        yield cluster


def _asks_about_the_past() -> bool:
    """Return whether the running command has `--at` or `--until`, and so needs no present state."""
    command = click.get_current_context(silent=True)
    return command is not None and any(command.params.get(name) for name in ("at", "until"))
