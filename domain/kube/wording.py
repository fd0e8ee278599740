"""Pods and counts in sentences."""

from collections.abc import Iterable
from typing import Protocol

HIDDEN = "(hidden)"
"""Replaces a text which the user may not see. No object can have this name."""

_SHOWN = 3


class HasName(Protocol):
    @property
    def name(self) -> str:
        """Without the namespace."""


def pods_named(pods: Iterable[HasName]) -> str:
    """`Pod a`, or `4 Pods (a, b, c and 1 more)`, by name."""
    names = [pod.name for pod in pods]
    return f"Pod {names[0]}" if len(names) == 1 else f"{len(names)} Pods ({named(names)})"


def named(names: Iterable[str]) -> str:
    """The first few of `names`, and how many more there are."""
    every = list(names)
    shown = ", ".join(every[:_SHOWN])
    return f"{shown} and {len(every) - _SHOWN} more" if len(every) > _SHOWN else shown


def guessed_shares(resources: Iterable[str]) -> str:
    """A sentence about resources whose share of a card is a guess; empty without any."""
    if not (names := named(sorted(set(resources)))):
        return ""
    return f"ganger cannot tell what share of a card is behind {names}, so some numbers of GPUs are guesses."


def so_many(count: int, what: str) -> str:
    """`1 Pod`, `3 Pods`."""
    return f"{count} {number_of(count, what, plural(what))}"


def ordinal(number: int) -> str:
    """Return `2nd` for 2."""
    suffix = {1: "st", 2: "nd", 3: "rd"}.get(0 if number % 100 in (11, 12, 13) else number % 10, "th")
    return f"{number}{suffix}"


def gpu_figure(cards: float) -> str:
    """`8`, `0.14`. A very small part has more decimals, so that it is not 0."""
    return f"{cards:.{6 if 0 < cards < 0.005 else 2}f}".rstrip("0").rstrip(".")


def gpu_noun(cards: float) -> str:
    """The word that follows `gpu_figure`."""
    return "GPU" if gpu_figure(cards) == "1" else "GPUs"


def of_its(count: int, total: int) -> str:
    """`2 of its 4 Pods`, `its 4 Pods`, `its Pod`."""
    if count < total:
        return f"{count} of its {total} Pods"
    return number_of(count, "its Pod", f"its {count} Pods")


def plural(noun: str) -> str:
    """`Pods`, `DeviceClasses`, `CSIStorageCapacities`, `days`, `Endpoints`."""
    if noun.endswith(("ss", "us", "x", "ch")):
        return f"{noun}es"
    if noun.endswith("s"):
        return noun
    return f"{noun[:-1]}ies" if noun.endswith("y") and noun[-2:-1] not in "aeiou" else f"{noun}s"


def number_of(count: int, one: str, many: str) -> str:
    """`one` or `many`, by `count`."""
    return one if count == 1 else many
