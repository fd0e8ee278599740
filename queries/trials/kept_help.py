"""What would help, the same every time: the search has a number of tries, and its result is kept."""

import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Final, Generic, NamedTuple, TypeVar

from ganger.domain.counterfactuals.search_budget import SearchBudget, decisions_for
from ganger.domain.counterfactuals.would_help import HelpfulChanges
from ganger.domain.explaining.explanation import Explanation, HelpfulChange
from ganger.domain.findings.phrase import sees_all
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.state import State
from ganger.queries.bounded_store import BoundedStore
from ganger.queries.times.moments import Moment
from ganger.queries.trials.help_search import help_for, written_out
from ganger.queries.why import why
from ganger.worker.cluster import Cluster

MOST_KEPT: Final = 32

LONGEST_S: Final = 50.0
"""Protects a server from tries that are very slow. What ends for this reason is not kept."""

T = TypeVar("T")


class KeptAnswers(Generic[T]):
    """The MOST_KEPT answers that were used last. Threads can share it."""

    def __init__(self) -> None:
        self._answers: BoundedStore[T] = BoundedStore(MOST_KEPT)

    def get(
        self, key: Hashable | None, find: Callable[[Callable[[], bool]], T], unwanted: Callable[[], bool]
    ) -> T:
        """The answer that is kept for `key`, or else that of `find`. Nothing is kept for the key None.

        `find` gets a function that tells it to stop: after LONGEST_S, or when the answer is `unwanted`. Such
        an answer is not kept.
        """
        if (known := self._answers.get(key)) is not None:
            self._answers.put(key, known)
            return known
        end = time.monotonic() + LONGEST_S

        def stop() -> bool:
            return time.monotonic() >= end or unwanted()

        answer = find(stop)
        if key is not None and not stop():
            self._answers.put(key, answer)
        return answer


class HelpQuestion(NamedTuple):
    """An object at a moment; None is now."""

    kind: Kind
    key: str
    at: Moment | None


class FoundHelp(NamedTuple):
    """An explanation, and the edits of the changes in it that are proved."""

    explanation: Explanation
    found: HelpfulChanges


class KeptHelp:
    """Explains the objects of `cluster`, and keeps what would have helped them at past moments."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._kept: KeptAnswers[HelpfulChanges] = KeptAnswers()

    def why(
        self,
        question: HelpQuestion,
        unwanted: Callable[[], bool],
        level: int = 1,
        sees: Callable[[str], bool] = sees_all,
    ) -> FoundHelp:
        """The explanation with what would help. The search ends if it is `unwanted`. Raises as `why`."""
        found = HelpfulChanges()

        def search(state: State, kind: str, key: str, now: int) -> HelpfulChanges:
            def find(stop: Callable[[], bool]) -> HelpfulChanges:
                budget = SearchBudget(decisions_for(len(state.node_records) + len(state.pods)), stop)
                changes = help_for(self.cluster, state, kind, key, now=now, budget=budget)
                return written_out(self.cluster, state, changes, now=now)

            nonlocal found
            found = self._kept.get(question.at and (kind, key, question.at), find, unwanted)
            return found

        kind, key, at = question
        position, now = at or (None, None)
        explanation = why(
            self.cluster, kind, key, position=position, now=now, level=level, budget=search, sees=sees
        )
        return FoundHelp(explanation, found)


def change_names(changes: Sequence[HelpfulChange]) -> Iterator[str]:
    """What each change is called in a URL: its kind, and `delete.2` for the second one of a kind."""
    kinds = [each.kind for each in changes]
    for index, kind in enumerate(kinds):
        earlier = kinds[:index].count(kind)
        yield f"{kind}.{earlier + 1}" if earlier else kind
