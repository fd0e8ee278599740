"""Trees of groups for tests, and their conditions after a decision."""

from ganger.testing.manifests import child_composite, group_with_pods, topology_constraint
from support.objects.build import Manifest, MemoryLog

__all__ = [
    "NO_VICTIMS",
    "WRAP",
    "child_composite",
    "group_with_pods",
    "rack",
    "reasons",
    "said",
    "topology_constraint",
]

WRAP = "pod group is unschedulable, 0/1 placements are available, first placement status: "
NO_VICTIMS = ", pod group preemption: No preemption victims found for incoming preemptor"


def rack() -> Manifest:
    """A topology constraint on the label `rack`."""
    return topology_constraint("rack")


def said(story: MemoryLog, *names: str) -> dict[str, str]:
    """The message of the condition of each object in `default`: `CompositePodGroup/x`, `Pod/y`; "bound"
    for a Pod on a node, the status of a condition that has no message."""
    return {name: _said(story, name) for name in names}


def _said(story: MemoryLog, name: str) -> str:
    kind, _, short = name.partition("/")
    key = f"default/{short}"
    if kind == "Pod":
        pod = story.state.pods[key]
        if pod.node is not None:
            return "bound"
        condition = pod.condition
    else:
        found = story.state.group_of(f"{kind}/{key}")
        assert found is not None
        condition = found.condition
    if condition is None:
        return ""
    return condition.message or condition.status


def reasons(story: MemoryLog) -> set[str]:
    """The reasons of all conditions of groups and of Pods without a node."""
    state = story.state
    holders = [*state.groups.values(), *state.composites.values()]
    holders += [pod for pod in state.pods.values() if pod.node is None]  # type: ignore[misc]
    return {holder.condition.reason for holder in holders if holder.condition is not None}
