"""The interface through which commands read objects, from the store or from a server."""

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol

import msgspec

from ganger.cli.targets import NamedObject
from ganger.domain.kube.kinds import Kind

if TYPE_CHECKING:
    from ganger.queries.past.history import Entry
    from ganger.queries.tables.printer_columns import Table
    from ganger.queries.tables.table_facts import Facts

Shown = dict[str, Any]
"""An object as Kubernetes shows it."""


class Objects(Protocol):
    """Reading objects, now or as of a moment."""

    def one(self, kind: Kind, namespace: str, name: str) -> Shown:
        """The object of this name. Raises NotFound or FromServer."""
        ...

    def named(self, words: tuple[str, ...], namespace: str) -> Sequence[NamedObject]:
        """The objects that the words of a command mean. Raises NotFound."""
        ...

    def all(self, kind: Kind, namespace: str | None) -> list[Shown]:
        """The objects of a kind, of one namespace or all, sorted by namespace and name."""
        ...

    def table(self, kind: Kind, namespace: str | None, name: str = "") -> tuple[Sequence[Shown], "Table"]:
        """The object of this name, or else all of a kind as `all` gives them, and their table.

        The objects may have only their metadata.
        """
        ...

    def facts(self, kind: Kind, shown: Shown) -> "Facts":
        """The facts about an object that are not in the object itself."""
        ...

    def history(self, kind: Kind, namespace: str, name: str) -> "Iterable[Entry]":
        """The history of an object, oldest first."""
        ...

    def events(self, kind: Kind, shown: Shown) -> list[Shown]:
        """The Kubernetes Events about an object, the newest last."""
        ...


class RequestResult(msgspec.Struct, frozen=True):
    """The change of one object by a request: `created`, `configured`, `unchanged`, `deleted` or
    `terminating`."""

    kind: Kind
    name: str
    change: str
    warnings: Sequence[str] = ()


def labels_of(shown: Mapping[str, Any]) -> Mapping[str, str]:
    """The labels of an object."""
    return shown["metadata"].get("labels") or {}
