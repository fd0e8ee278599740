"""Caches what would help. The search has a fixed number of tries, so its result is the same every time."""

import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.errors import Refused
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.phrase import always_visible
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.findings.edits import Edit
from ganger.interpreting.findings.finding import Finding, Remedy
from ganger.store.bounded_store import BoundedStore
from ganger.why.answer.explanation import Explanation, HelpfulChange
from ganger.why.case.case import Case
from ganger.why.question import search_budget, why
from ganger.why.remedies.proving import RemedyResults
from ganger.worker.cluster_view import ClusterView

MAX_CACHED: Final = 32

SEARCH_TIMEOUT_S: Final = 50.0
"""Protects a server from tries that are very slow. A search that times out is not cached."""


def server_search_budget(deadline: float | None, unwanted: Callable[[], bool]) -> SearchBudget | None:
    """Return a search budget that ends after `deadline` seconds, `SEARCH_TIMEOUT_S`, or a cancellation."""
    end = time.monotonic() + SEARCH_TIMEOUT_S
    return search_budget(deadline, lambda: time.monotonic() >= end or unwanted())


class SearchResultCache[T]:
    """An LRU cache of `MAX_CACHED` answers. Threads can share it."""

    def __init__(self) -> None:
        self._answers: BoundedStore[T] = BoundedStore(MAX_CACHED)

    def get(
        self, key: Hashable | None, find: Callable[[Callable[[], bool]], T], unwanted: Callable[[], bool]
    ) -> T:
        """Return the cached answer for `key`, or else that of `find`. The key None is never cached.

        `find` gets a stop callback, which is True after `SEARCH_TIMEOUT_S` or once `unwanted()` is. An answer
        cut short by it is not cached.
        """
        if (cached := self._answers.get(key)) is not None:
            self._answers.put(key, cached)
            return cached
        end = time.monotonic() + SEARCH_TIMEOUT_S

        def stop() -> bool:
            return time.monotonic() >= end or unwanted()

        answer = find(stop)
        if key is not None and not stop():
            self._answers.put(key, answer)
        return answer


class HelpQuestion(NamedTuple):
    """The object to explain, and the moment; None is now."""

    kind: Kind
    key: str
    at: Moment | None


class FoundHelp(NamedTuple):
    """An explanation and its remedies, whose edits are given as complete manifests."""

    explanation: Explanation
    remedies: list[Remedy]


class HelpCache:
    """Explains the objects of `cluster`, and caches what would help at moments that can be asked again."""

    def __init__(self, cluster: ClusterView) -> None:
        self.cluster = cluster
        self._kept: SearchResultCache[RemedyResults] = SearchResultCache()

    def explain_with_remedies(
        self,
        question: HelpQuestion,
        unwanted: Callable[[], bool],
        level: int = 1,
        sees: Callable[[str], bool] = always_visible,
    ) -> FoundHelp:
        """Explain an object and search for remedies, until `unwanted()` is True. Raises as `why` does."""
        kind, key, at = question
        position, now = at or (None, None)
        keeper = _CachedSearch(self._kept, at, unwanted)
        explanation = why(
            self.cluster, kind, key, position=position, now=now, level=level, budget=keeper, sees=sees
        )
        return FoundHelp(explanation, keeper.remedies)


class _CachedSearch:
    """Caches the remedy search for one question, and exposes the results in `remedies`."""

    def __init__(
        self, answers: SearchResultCache[RemedyResults], at: Moment | None, unwanted: Callable[[], bool]
    ) -> None:
        self._answers, self._at, self._unwanted = answers, at, unwanted
        self.remedies: list[Remedy] = []

    def cached_or_find(self, case: Case, find: Callable[[SearchBudget], RemedyResults]) -> RemedyResults:
        def search(stop: Callable[[], bool]) -> RemedyResults:
            budget = SearchBudget(None, stop)
            budget.scale_to_cluster(case.state)
            found = find(budget)
            return found._replace(findings=[_with_edits_as_manifests(case, each) for each in found.findings])

        answer = self._answers.get(self._key_of(case), search, self._unwanted)
        self.remedies = answer.remedies
        return answer

    def _key_of(self, case: Case) -> Hashable | None:
        """Return None if the moment does not come again. That of a file or of an ended record does."""
        if self._at is not None:
            return case.ref, self._at
        if present_time(case.cluster) != case.now:
            return None
        return case.ref, case.cluster.log.position_before_start(), case.state.position, case.now


def _with_edits_as_manifests(case: Case, finding: Finding) -> Finding:
    """Return `finding` with its remedies' edit functions resolved to manifests, to show and cache."""
    return replace(
        finding, remedies=tuple(replace(each, edits=_resolved_edits(case, each)) for each in finding.remedies)
    )


def _resolved_edits(case: Case, remedy: Remedy) -> tuple[Edit, ...]:
    try:
        return tuple(case.trial().edit(remedy.edits))
    except Refused:  # they change Pods that do not exist yet
        return ()


def url_names_of_changes(changes: Sequence[HelpfulChange]) -> Iterator[str]:
    """Yield the name of each change in a URL: its kind, and `delete.2` for the second one of a kind."""
    kinds = [each.kind for each in changes]
    for index, kind in enumerate(kinds):
        earlier = kinds[:index].count(kind)
        yield f"{kind}.{earlier + 1}" if earlier else kind
