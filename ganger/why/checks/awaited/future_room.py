"""The room on the nodes after some bound Pods have ended or were preempted."""

from collections import Counter
from collections.abc import Sequence

from ganger.domain.state.objects import Pod
from ganger.domain.state.refused_entities import Demand
from ganger.domain.state.state import State
from ganger.why.checks.common.free_room import FreeRoom
from ganger.why.counterfactuals.anti_affinity import AntiAffinityIndex, BarringTerms


class FutureRoom:
    """The room without the Pods that are `gone`. The requests and anti-affinity of the other Pods count."""

    def __init__(self, state: State, gone: Sequence[Pod]) -> None:
        self.anti_affinity = AntiAffinityIndex(state, {pod.key for pod in gone})
        self._room = FreeRoom(state)
        self._room.subtract_pods(gone, -1)
        self._answers: dict[tuple[Demand, BarringTerms], bool] = {}

    def may_fit_demand(self, demand: Demand, terms: BarringTerms = frozenset()) -> bool:
        """Return False if `demand` certainly does not fit on the nodes that `terms` allow."""
        if (demand, terms) not in self._answers:
            room = self._room.without_nodes(self.anti_affinity.barred_nodes(terms)) if terms else self._room
            self._answers[demand, terms] = room.may_fit_demand(demand)
        return self._answers[demand, terms]

    def fits_pods(self, demand: Demand, pods: Sequence[Pod]) -> bool | None:
        """Return whether the `demand` of `pods` fits; None if it needs nodes that bar only some of them."""
        pods_by_terms = Counter(map(self.anti_affinity.terms_barring_pod, pods))
        if self.may_fit_demand(demand, frozenset.union(*pods_by_terms)):
            return True
        one_pod = demand._replace(needed=1)
        placeable = sum(n for terms, n in pods_by_terms.items() if self.may_fit_demand(one_pod, terms))
        common = frozenset.intersection(*pods_by_terms)
        return None if placeable >= demand.needed and self.may_fit_demand(demand, common) else False
