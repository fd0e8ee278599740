"""Kinds that a record can do without, and has never listed. A role of an earlier release forbids them.

They have no gaps, since the log says nothing of them. An answer that needs one says that it was not read.
"""

from collections.abc import Container, Iterable

from ganger.domain.workloads.needed_kinds import is_only_read, listed_as
from ganger.record.arrivals import Scope, WatchBroke


class UnreadScopes:
    """Follows those of a recorder, whose log has `listed` some kinds. `optional` are more resources."""

    def __init__(self, listed: Iterable[tuple[str, str]], optional: Container[str]) -> None:
        self._listed = set(listed)
        self._optional = optional
        self._broken: dict[Scope, WatchBroke] = {}

    def __contains__(self, scope: Scope) -> bool:
        is_optional = scope.resource in self._optional or is_only_read(scope.api_group, scope.kind)
        return is_optional and _entry_of(scope) not in self._listed

    def broke(self, arrival: WatchBroke) -> None:
        self._broken[arrival.scope] = arrival

    def listed(self, scope: Scope) -> None:
        self._listed.add(_entry_of(scope))
        self._broken.pop(scope, None)

    def problems(self) -> set[str]:
        """A sentence for all that are forbidden, and one for each other problem, once all were tried."""
        broken = self._broken.values()
        if any(each.cause in ("listing", "undiscovered") for each in broken):
            return set()
        problems = {each.problem for each in broken if each.problem and each.cause != "forbidden"}
        if forbidden := sorted({each.scope.resource for each in broken if each.cause == "forbidden"}):
            rule = f"missing in the role: `list` and `watch` on {', '.join(forbidden)}"
            problems.add(f"some causes cannot be found, {rule}")
        return problems


def _entry_of(scope: Scope) -> tuple[str, str]:
    return listed_as(scope.api_group, scope.kind) or "", scope.namespace or ""
