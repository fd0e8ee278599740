"""The findings of an attempt for a tree, by group, and which groups were refused with a parent."""

from collections.abc import Mapping
from typing import NamedTuple

from ganger.domain.log.events import GroupFinding, ShapeFinding
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.state.state import State
from ganger.why.explaining.recorded_attempt import RecordedAttempt

REFUSED_BY = ("Unschedulable", "Error")


class FindingsByGroup(NamedTuple):
    """The findings of an attempt for the groups of a tree, by subject."""

    groups: Mapping[str, GroupFinding]
    shapes: Mapping[str, tuple[ShapeFinding, ...]]
    """Findings for members that did not fit."""

    def ancestors(self, found: GroupFinding) -> list[GroupFinding]:
        """The groups above one, the nearest first."""
        above = []
        while found.parent is not None:
            found = self.groups[found.parent]
            above.append(found)
        return above

    def refused_with(self, found: GroupFinding) -> GroupFinding | None:
        """The group above that caused the refusal of this one; None if it was refused by itself."""
        return None if found.refused_with is None else self.groups[found.refused_with]


def lacks_places_for_more(found: GroupFinding) -> bool:
    """Whether a PodGroup has its minimum, but none of the members that were tried fit.

    Then a group above was refused, and the findings for this one were dropped.
    """
    beyond = found.scheduled >= found.minimum and not found.remaining and not found.placed
    return found.group.startswith(f"{POD_GROUP}/") and beyond and bool(found.untried)


def found_in(state: State, recorded: RecordedAttempt | None) -> FindingsByGroup | None:
    """The findings of an attempt for a tree; None if there is no attempt, or not one for a tree."""
    if recorded is None or not recorded.findings.groups:
        return None
    shapes: dict[str, tuple[ShapeFinding, ...]] = {}
    for shape in recorded.findings.shapes:
        pod = next((state.pods[key] for key in shape.pods if key in state.pods), None)
        if pod is not None and pod.group is not None:
            subject = f"{POD_GROUP}/{pod.group}"
            shapes[subject] = (*shapes.get(subject, ()), shape)
    return FindingsByGroup({found.group: found for found in recorded.findings.groups}, shapes)
