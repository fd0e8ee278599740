"""The exact search for one need.

It has two stages. The first chooses groups and domains, and packs the Pods onto kinds of node. It knows all
that one node can tell: resources, selectors, taints, host ports, and anti-affinity on one node. For most
jobs, that is all there is. Otherwise the second stage runs the real filters on the result, and if they refuse
it, tries the same groups and domains Pod by Pod.
"""

from collections.abc import Iterator
from itertools import chain
from typing import NamedTuple

from ganger.domain.scheduling.search.choices import Choice, Choices
from ganger.domain.scheduling.search.demand import Placement
from ganger.domain.scheduling.search.need import PlacementNeed
from ganger.domain.scheduling.search.pod_by_pod import PodByPod, order_that_filters_allow
from ganger.domain.scheduling.search.pod_kinds import PodKinds
from ganger.domain.scheduling.search.steps import Steps


class Plan(NamedTuple):
    """A way to start. `placed` is in an order in which each Pod passes the filters.

    `domains` has the subject of each group that starts, with its topology domain if it has a constraint.
    """

    placed: Placement
    domains: dict[str, str | None]


class ExactSearch:
    """A search for the minimum of `need`. It can raise OutOfSteps, and leaves the node usage as it was."""

    def __init__(self, need: PlacementNeed, pods: PodKinds, steps: Steps) -> None:
        self._need, self._pods, self._steps = need, pods, steps
        self._choices: Iterator[Choice] = iter(Choices(need, pods, steps))

    def may_fit(self) -> bool:
        """Run only the first stage. If that finds nothing, no order of the Pods will."""
        first = next(self._choices, None)
        if first is not None:
            self._choices = chain([first], self._choices)
        return first is not None

    def find_plan(self) -> Plan | None:
        """Return a way to start, if possible with the members of the highest priorities."""
        if (best := self._need.with_highest_priorities()) != self._need and (
            plan := ExactSearch(best, self._pods, self._steps).find_plan()
        ):
            return plan
        for choice in self._choices:
            if (placed := self._place_with_filters(choice)) is not None:
                domains = {need.subject: need.key and area.path[-1][1] for need, area in choice.groups}
                return Plan(placed, domains)
        return None

    @property
    def is_complete(self) -> bool:
        """Whether finding no plan proves that there is none.

        The search does not try every volume and device. Nor does it start a group beyond the minimum, whose
        Pods could satisfy the affinity of a needed Pod, or even out its spread.
        """
        has_spare_groups = any(each.needed < len(each.children) for each in self._need.self_and_descendants())
        return not (self._pods.has_claims or (has_spare_groups and any(self._pods.follows_members)))

    def _place_with_filters(self, choice: Choice) -> Placement | None:
        pods, steps = self._pods, self._steps
        if pods.is_decided_by_nodes:
            return choice.placed
        if (placed := order_that_filters_allow(choice.placed, pods, steps)) is not None:
            return placed
        return PodByPod([each for each in choice.groups if each.need.is_leaf], pods, steps).run()
