"""Choosing where commands read objects and ask questions: the store, or a server."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, TypeAlias

from ganger.cli.moments import moment_of
from ganger.cli.settings import Settings

if TYPE_CHECKING:
    from ganger.cli.source.local import LocalObjects
    from ganger.cli.source.local_questions import LocalQuestions
    from ganger.cli.source.remote import RemoteObjects
    from ganger.cli.source.remote_questions import RemoteQuestions

Objects: TypeAlias = "LocalObjects | RemoteObjects"
Questions: TypeAlias = "LocalQuestions | RemoteQuestions"


@contextmanager
def open_objects(settings: Settings, *, server: str | None, at: str | None = None) -> Iterator[Objects]:
    """The objects of a cluster, now or as of `at`.

    Raises StoreMissing if there is no store, and a usage error if `at` is not a moment.
    """
    if server is not None:
        from ganger.cli.source.remote import RemoteObjects

        yield RemoteObjects(server, settings.cluster, at)
        return
    from ganger.cli.open_cluster import open_for_reading
    from ganger.cli.source.local import LocalObjects

    with open_for_reading(settings) as cluster:
        yield LocalObjects(cluster, moment_of(cluster, at))


@contextmanager
def open_questions(settings: Settings, server: str | None, *, writable: bool = False) -> Iterator[Questions]:
    """What answers `why`, `history`, `quota` and `whatif`. Raises as `open_for_reading`."""
    if server is not None:
        from ganger.cli.source.remote_questions import RemoteQuestions

        yield RemoteQuestions(server, settings.cluster)
        return
    from ganger.cli.open_cluster import open_for_reading
    from ganger.cli.source.local_questions import LocalQuestions

    with open_for_reading(settings, writable=writable) as cluster:
        yield LocalQuestions(cluster)
