"""Turns the groups that stand for a gang of Kueue, Volcano, KAI or Coscheduling back into its object.

A log has such an object in three parts: its queue's fields as a read object, its minimum and topology as
groups, and its conditions as verdicts.
"""

from collections.abc import Iterator
from typing import Any, Final

from ganger.domain.events.observed_events import VerdictObserved
from ganger.domain.objects import COMPOSITE, Group
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.workloads.gang_systems.coscheduling import Coscheduling
from ganger.interpreting.workloads.gang_systems.groups import MIN_RESOURCES, OBJECT_NAME
from ganger.interpreting.workloads.gang_systems.kai import Kai
from ganger.interpreting.workloads.gang_systems.kueue import Kueue
from ganger.interpreting.workloads.gang_systems.volcano import Volcano
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.trimming.verdicts import SCHEDULED
from ganger.reproduce.kube_events import Verdicts, condition_of

_READ_KINDS: Final = {
    Kai.system: KAI_POD_GROUP,
    Kueue.system: KUEUE_WORKLOAD,
    Volcano.system: VOLCANO_POD_GROUP,
}


def restore_foreign_gang(
    state: State, group: Group, manifest: dict[str, Any], verdicts: Verdicts
) -> dict[str, Any] | None:
    """Return the object of the gang whose root is `group`; None for a subgroup, or a gang of Pods alone."""
    annotations = manifest["metadata"]["annotations"]
    system = annotations[SYSTEM_ANNOTATION]
    name = annotations.get(OBJECT_NAME, group.name)
    if system == Coscheduling.system:
        spec = {"minMember": group.min_count}
        if MIN_RESOURCES in manifest["spec"]:
            spec["minResources"] = manifest["spec"][MIN_RESOURCES]
        return {
            "apiVersion": "scheduling.x-k8s.io/v1alpha1",
            "kind": "PodGroup",
            "metadata": manifest["metadata"] | {"name": name},
            "spec": spec,
        }
    if system not in _READ_KINDS or group.parent is not None:
        return None
    stored = state.read_objects.get(_READ_KINDS[system].name, {}).get(f"{group.namespace}/{name}")
    if stored is None:
        return None
    gang = stored.manifest
    gang["metadata"]["annotations"] = annotations | gang["metadata"].get("annotations", {})
    if system == Volcano.system:
        _complete_volcano_group(gang, manifest["spec"], verdicts.get(SCHEDULED))
    elif system == Kai.system:
        _complete_kai_group(gang, state, group, verdicts.get(SCHEDULED))
    return gang


def _complete_volcano_group(
    gang: dict[str, Any], logged: dict[str, Any], verdict: VerdictObserved | None
) -> None:
    spec = gang.setdefault("spec", {})
    if "priorityClassName" in logged:
        spec["priorityClassName"] = logged["priorityClassName"]
    if "spec.subGroupPolicy" in logged.get("notJudged", ()):
        spec["subGroupPolicy"] = [{}]  # the log has only that there is a policy
    if verdict is not None:
        outcome = "Scheduled" if verdict.status == "True" else "Unschedulable"
        gang.setdefault("status", {})["conditions"] = [_true_condition(outcome, verdict)]


def _complete_kai_group(
    gang: dict[str, Any], state: State, root: Group, verdict: VerdictObserved | None
) -> None:
    spec = gang.setdefault("spec", {})
    topologies = [
        each.get("topologyConstraint", {}).get("topology") for each in (spec, *spec.get("subGroups", ()))
    ]
    topology = next(filter(None, topologies), "")
    spec |= _kai_terms(root, topology)
    if root.kind == COMPOSITE:
        spec["subGroups"] = list(_kai_subgroups(state, root, gang["metadata"]["name"], topology))
    if verdict is not None and verdict.status == "False":
        gang["status"] = {"schedulingConditions": [_true_condition("UnschedulableOnNodePool", verdict)]}


def _kai_subgroups(state: State, root: Group, name: str, topology: str) -> Iterator[dict[str, Any]]:
    for group in (*state.composites.values(), *state.groups.values()):
        if group.uid == root.uid and group.parent is not None:  # the groups of one object share its uid
            subgroup = {"name": group.name.removeprefix(f"{name}."), **_kai_terms(group, topology)}
            if group.parent != root.name:
                subgroup["parent"] = group.parent.removeprefix(f"{name}.")
            yield subgroup


def _kai_terms(group: Group, topology: str) -> dict[str, Any]:
    terms: dict[str, Any] = {"minSubGroup" if group.kind == COMPOSITE else "minMember": group.min_count}
    levels = {}
    if group.topology_key is not None:
        levels["requiredTopologyLevel"] = group.topology_key
    if group.preference is not None:
        levels["preferredTopologyLevel"] = group.preference.key
    if levels:
        terms["topologyConstraint"] = {"topology": topology, **levels}
    return terms


def _true_condition(condition_type: str, verdict: VerdictObserved) -> dict[str, str]:
    return condition_of(verdict) | {"type": condition_type, "status": "True"}
