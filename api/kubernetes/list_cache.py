"""What the lists of one cluster remember: the objects of a paged list, and the values that selectors test."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.state.budgets import BudgetCounts
from ganger.domain.state.state import State
from ganger.interpreting.describing.kube_events import KubeEvent
from ganger.store.bounded_store import BoundedStore
from ganger.worker.object_views import Visible

MAX_PAGED_LISTS: Final = 50
MAX_PAGED_OBJECTS: Final = 300_000
"""The objects of all paged lists together. A longer list is kept alone."""

MAX_SELECTED_BYTES: Final = 32 * 2**20
_BYTES_OF_A_VALUE: Final = 300
"""What a remembered value needs besides its text."""

Values = Mapping[str, str]


class Candidates(NamedTuple):
    """Copies of the records that may match a selection at a log position and a time (µs), sorted by key.

    `counts` has the computed status of PodDisruptionBudgets. `state` is only there if it was asked for.
    """

    records: Sequence[Visible]
    counts: Mapping[str, BudgetCounts]
    position: int
    now: int
    state: State | None = None

    @property
    def object_count(self) -> int:
        state = self.state
        in_state = 0 if state is None else len(state.pods) + len(state.node_records) + len(state.groups)
        return len(self.records) + in_state


class ListCache:
    """The memory of one cluster's lists. Threads can share it, and must not change what they get."""

    def __init__(self) -> None:
        self.paged_objects: BoundedStore[Candidates] = BoundedStore(MAX_PAGED_OBJECTS, _size_of_candidates)
        self.paged_events: BoundedStore[Sequence[KubeEvent]] = BoundedStore(
            MAX_PAGED_OBJECTS, lambda events: _size_of_list(len(events))
        )
        self.selected_values: BoundedStore[Values] = BoundedStore(MAX_SELECTED_BYTES, _size_of_values)
        """The labels, or one field, of a version of an object, if the State lacks them."""


def _size_of_candidates(candidates: Candidates) -> int:
    return _size_of_list(candidates.object_count)


def _size_of_values(values: Values) -> int:
    texts = sum(len(name) + len(str(value)) for name, value in values.items())
    return texts + _BYTES_OF_A_VALUE * max(len(values), 1)


def _size_of_list(objects: int) -> int:
    """Count a short list as so many objects that at most MAX_PAGED_LISTS are kept."""
    least = MAX_PAGED_OBJECTS // MAX_PAGED_LISTS
    return min(max(objects, least), MAX_PAGED_OBJECTS)
