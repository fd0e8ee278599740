"""Fields of the gangs of other systems that decide where their Pods go, and that ganger does not judge."""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeAlias

from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State

if TYPE_CHECKING:
    from ganger.domain.workloads.foreign.adapter import Adapter

ManifestOf: TypeAlias = Callable[[Pod | Group], Mapping[str, Any]]


def unread_fields(
    state: State, manifest_of: ManifestOf, group: Group | None, pods: Sequence[Pod], *, all_fit: bool
) -> list[str]:
    """The fields that may refuse `pods` of `group` although there is room for them, or for their minimum."""
    from ganger.domain.workloads.foreign.registry import adapter_with_scheduler
    from ganger.domain.workloads.foreign.volcano import MINIMUM_OF_TASKS

    root = None if group is None else state.forest.chain(group.kind, group.key).root
    found = list(manifest_of(root)["spec"].get("notJudged", ())) if root is not None and root.foreign else []
    for pod in pods:
        system = adapter_with_scheduler(pod.spec.scheduler)
        if system is not None and system.requests_in:
            annotations = manifest_of(pod)["metadata"].get("annotations") or {}
            found += [f"annotation {name}" for name in system.requests_in if name in annotations]
    return [each for each in dict.fromkeys(found) if not (all_fit and each == MINIMUM_OF_TASKS)]


def topology_alias(state: State, system: "Adapter | None", group: Group | None) -> str | None:
    """A level of topology in the tree of `group` that no node has as a label, if `system` has aliases."""
    if system is None or group is None or not system.topology_aliases:
        return None
    root = state.forest.chain(group.kind, group.key).root or group
    keys = {
        each.topology_key
        for leaf in state.forest.tree(root).leaves()
        for each in state.forest.chain(leaf.group.kind, leaf.group.key).groups
        if each.topology_key is not None
    }
    labels = [state.nodes.facts(name).labels for name in state.nodes.names()] if keys else []
    return next((key for key in sorted(keys) if not any(key in each for each in labels)), None)
