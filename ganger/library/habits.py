"""Errors that name the right form, for what people try on a cluster out of habit from other libraries."""

import re
from typing import TYPE_CHECKING, Final, NoReturn

from ganger.domain.events import Event

_EVENTS: Final = (
    "cluster.events is the list of the log's events, and cluster.history(NAME) has those of one job"
)

_FORMS: Final = {
    "explain|describe": "cluster.why(NAME) explains a job, a group or a Pod",
    "dataframe|df|pandas|csv": "cluster.report(by='job').rows() returns the rows for pandas.DataFrame",
    "at|snapshot": (
        "cluster.why(NAME, at=POSITION) asks about the past, and "
        "for a cluster from ganger.open, cluster.state_at(POSITION) returns an earlier State"
    ),
    "head|tail|filter|log": _EVENTS,
    "add|create|submit": (
        "a ganger.testing.MemoryCluster takes objects with cluster.apply([node('n1', cpu='4'), pod('p')]), "
        "whose builders are in ganger.testing"
    ),
    "get|list|read|gangs?|(pod)?groups?|pods?|nodes?|jobs?": (
        "the objects are in cluster.state.pods, cluster.state.groups and cluster.state.nodes, "
        "and cluster.why(NAME) explains one"
    ),
}
"""By the words of an unknown attribute. The first entry that matches counts."""


class NamesRightForm:
    """A cluster whose error for an unknown attribute says what it has instead."""

    if not TYPE_CHECKING:  # else a type checker would accept any name

        def __getattr__(self, name: str) -> object:
            if name.startswith("_") or hasattr(type(self), name):  # keeps the error of a property
                return object.__getattribute__(self, name)
            words = name.lower().split("_")
            forms = (form for key, form in _FORMS.items() if any(re.fullmatch(key, each) for each in words))
            public = ", ".join(each for each in dir(self) if not each.startswith("_"))
            form = next(forms, f"it has {public}")
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}: {form}")


class NotASequence:
    """A cluster that points to its events if it is measured, indexed or iterated."""

    if not TYPE_CHECKING:  # else a type checker would accept these uses

        def __len__(self) -> NoReturn:
            raise TypeError(f"a cluster has no length: {_EVENTS}")

        def __getitem__(self, index: object) -> NoReturn:
            raise TypeError(f"a cluster cannot be indexed or iterated: {_EVENTS}")

        def __bool__(self) -> bool:
            return True


class EventList(list[Event]):
    """A list that says how to select events if it is called like a method."""

    def __call__(self, *_: object, **__: object) -> NoReturn:
        raise TypeError("events is a list: select with [e for e in cluster.events if e.type == 'PodBound']")
