"""Which events an open page follows. `static/live.js` updates the page after each."""

from typing import Final

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, WORKLOAD, Kind
from ganger.domain.state.group_forest import MOST_LEVELS
from ganger.domain.state.state import State

WHOLE_CLUSTER: Final[tuple[str, ...]] = ()


def followed_subjects(state: State, kind: Kind, key: str) -> tuple[str, ...]:
    """An object and the groups above it, also a missing one. An attempt may name only the root.

    A composite and a Workload follow the whole cluster: the event of a new group does not name them.
    """
    if kind in (COMPOSITE_POD_GROUP, WORKLOAD):
        return WHOLE_CLUSTER
    own = f"{kind.name}/{key}"
    if kind is POD and (pod := state.pods.get(key)) is not None and pod.group is not None:
        return (own, *followed_subjects(state, POD_GROUP, pod.group))
    if kind is not POD_GROUP:
        return (own,)
    chain = state.forest.chain(kind.name, key)
    above = [each.subject for each in chain.groups[:MOST_LEVELS]]
    return tuple(above if chain.missing is None else [*above, chain.missing])
