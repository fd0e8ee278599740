"""A resource that is not merely busy: its devices are unhealthy, or no node has it at all."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Phrase, Ref, phrase
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.readable_amounts import scarce_first
from ganger.domain.kube.resources import amounts_of
from ganger.domain.kube.wording import named
from ganger.domain.state.objects import NodeRecord, Pod
from ganger.domain.state.state import State
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.node_health import failing_provider, reading_log, running_plugin
from ganger.why.checks.pod_faults import advice, of_its_pods
from ganger.why.checks.scheduling.autoscaler import scale_up_answers
from ganger.why.checks.scheduling.free_room import FreeRoom
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods, with_other_spec

_SIMILAR: Final = 0.8
"""By difflib. `nvidia.com/gpus` is that near to `nvidia.com/gpu`, and `amd.com/gpu` is not."""

_CAPACITIES: Final[WeakKeyDictionary[State, dict[str, tuple[NodeRecord, dict[str, int]]]]] = (
    WeakKeyDictionary()
)
"""By node: a record of it in the log, and its capacity then. All jobs and all forks ask for the same.

The key is the current State of the cluster, which is replaced if the store goes back."""


class _Lack(NamedTuple):
    code: str
    clauses: tuple[str | Phrase, ...]
    remedies: tuple[Remedy, ...]


class MissingResource(Check):
    codes = (
        "scheduling.devicesUnhealthy",
        "scheduling.devicePluginGone",
        "scheduling.resourceMisspelt",
        "scheduling.resourceAbsent",
    )

    def run(self, case: Case) -> Iterator[Finding]:
        if not case.state.node_records:
            return
        told = set(() if case.unit is None else case.unit.reported.left_to_extender)
        for unplaced in unplaced_pods(case):
            asked = {name for spec in {pod.spec for pod in unplaced.pods} for name, _ in spec.shape.requests}
            for resource in sorted(asked - told, key=scarce_first):
                if "/" not in resource or case.state.devices.class_for(resource) is not None:
                    continue
                pods = [pod for pod in unplaced.pods if pod.spec.shape.requested(resource)]
                lack = self._lack(case, resource, pods)
                if lack is None or not _holds_job(case, pods) or _is_node_coming(case):
                    continue
                told.add(resource)
                yield Finding(
                    code=lack.code,
                    status=unplaced.status,
                    summary=(f"{of_its_pods(case, len(pods))} cannot get {resource}",),
                    clauses=tuple(map(phrase, lack.clauses)),
                    remedies=lack.remedies,
                    resource=resource,
                )

    def _lack(self, case: Case, resource: str, pods: Sequence[Pod]) -> _Lack | None:
        totals = case.state.nodes.totals()
        is_offered = totals.get(resource, (0, 0))[0] > 0
        if is_offered and case.state.observed is None:
            return None  # a simulated device does not fail
        room = FreeRoom(case.state)
        before = room.places(pods, resource)
        if before == len(pods):
            return None
        nodes = room.nodes_for(pods[0]) if is_offered else case.state.nodes.names()
        allocatable = {node: case.state.nodes.facts(node).allocatable.get(resource) for node in nodes}
        reported = {node: int(amount) for node, amount in allocatable.items() if amount is not None}
        capacities = _capacities(case, list(reported), resource)
        unhealthy = {node: lost for node in reported if (lost := capacities[node] - reported[node]) > 0}
        for node, lost in unhealthy.items():
            room.give(node, resource, lost)
        if unhealthy and (not is_offered or room.places(pods, resource) > before):
            sick = self._unhealthy(resource, unhealthy, sum(capacities[node] for node in unhealthy))
            provider = failing_provider(case, resource, unhealthy)
            return _blaming(provider, sick) if provider else sick
        # A Pod that selects no nodes is kept from those with the resource by their taints, not by a plugin.
        selects = bool(pods[0].spec.shape.node_selector) or pods[0].spec.shape.required is not None
        is_gone = not any(reported.values()) and (selects or not is_offered)
        if is_offered and not is_gone:
            return None
        lack: _Lack | None = None
        if reported and is_gone:
            lack = self._none_reported(case, resource, list(reported), is_offered=is_offered)
        elif not is_offered and (bare := _without_plugin(case, resource)):
            lack = self._plugin_silent(case, resource, bare, f"no node lists {resource}")
        elif not is_offered:
            shape = pods[0].spec.shape
            offered = [name for name, (has, _) in totals.items() if has and not shape.requested(name)]
            lack = self._absent(case, resource, pods, offered)
        if lack is not None and lack.code == self.codes[2]:
            return lack
        if provider := failing_provider(case, resource, allocatable):
            none = f"no {'suitable ' if is_offered else ''}node has {resource}"
            return _blaming(provider, _Lack(self.codes[1], (none,), ()))
        return lack

    def _unhealthy(self, resource: str, lost: Mapping[str, int], capacity: int) -> _Lack:
        def heal(node: Manifest) -> None:
            node["status"]["allocatable"][resource] = node["status"]["capacity"][resource]

        remedy = Remedy(
            kind="repairDevices",
            phrase=(f"repair the devices or restart the device plugin on {named(lost)}",),
            edits=tuple(ChangeObject("Node", node, heal) for node in lost),
            subjects=tuple(f"Node/{node}" for node in lost),
        )
        clauses = (
            f"{sum(lost.values())} of {capacity} {resource} are unhealthy on {named(lost)}",
            "they count as capacity, but are not allocatable",
        )
        return _Lack(self.codes[0], clauses, (remedy,))

    def _none_reported(self, case: Case, resource: str, nodes: Sequence[str], *, is_offered: bool) -> _Lack:
        """A node without devices can report 0, too. Only its labels tell it from one that has lost them."""
        none = (
            f"no {'suitable ' if is_offered else ''}node has {resource}: its capacity is 0 on {named(nodes)}"
        )
        labelled = [node for node in nodes if _tell_of(case.state.nodes.facts(node).labels, resource)]
        if not labelled:
            remedy = f"add a node with {resource}, or check the device plugin if one has devices"
            clauses = none, "no label there indicates such devices"
            return _Lack(self.codes[3], clauses, advice("addNodes", remedy))
        return self._plugin_silent(case, resource, labelled, none)

    def _plugin_silent(self, case: Case, resource: str, nodes: Sequence[str], none: str) -> _Lack:
        """The labels of `nodes` tell of devices. A plugin that runs, or offers others, is not gone."""
        tell, facts = f"the labels of {named(nodes)} indicate devices", case.state.nodes.facts
        if others := _of_vendor(resource, (name for node in nodes for name in _devices_of(facts(node)))):
            remedy = f"request {named(others)}, or configure the device plugin to offer {resource}"
            clauses = none, f"the device plugin offers {named(others)} there"
            return _Lack(self.codes[3], clauses, advice("repairDevices", remedy))
        if (plugin := running_plugin(case, resource, set(nodes))) is not None:
            runs = (
                f"{tell}; ",
                Ref.of(plugin.subject),
                " seems to be the device plugin: it runs, but offers none",
            )
            return _Lack(self.codes[1], (none, runs), (reading_log(plugin),))
        was_there = any(resource in facts(node).allocatable for node in nodes)
        verb = "restart" if was_there else "install"
        why = (
            "so the device plugin seems to be gone"
            if was_there
            else "but no device plugin has registered them"
        )
        remedy = f"{verb} the device plugin and check the driver on {named(nodes)}"
        return _Lack(self.codes[1], (none, f"{tell}, {why}"), advice("repairDevices", remedy))

    def _absent(self, case: Case, resource: str, pods: Sequence[Pod], offered: Sequence[str]) -> _Lack:
        by_lower = {name.lower(): name for name in sorted(offered)}
        near = get_close_matches(resource.lower(), by_lower, 1, _SIMILAR)
        meant = by_lower[near[0]] if near else None

        def rename(spec: Manifest) -> None:
            for container in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ())):
                for part in ("requests", "limits"):
                    amounts = (container.get("resources") or {}).get(part) or {}
                    if (amount := amounts.pop(resource, None)) is not None and meant:
                        amounts[meant] = amount

        absent = f"no node has a resource called {resource}"
        if meant:
            remedy = with_other_spec(
                case, "renameResource", f"with {meant} in place of {resource}", pods, rename
            )
            return _Lack(self.codes[2], (absent, f"the nearest name that nodes have is {meant}"), (remedy,))
        install = advice("addNodes", f"add nodes with {resource}, or install its device plugin")
        without = with_other_spec(case, "dropRequest", f"without {resource}", pods, rename)
        if others := _of_vendor(
            resource, (name for name, (has, _) in case.state.nodes.totals().items() if has)
        ):
            offer = advice(
                "addNodes", f"add nodes with {resource}, or configure the device plugin to offer it"
            )
            return _Lack(self.codes[3], (absent, f"nodes offer {named(others)}"), (*offer, without))
        return _Lack(self.codes[3], (absent,), (*install, without))


def _blaming(provider: Pod, lack: _Lack) -> _Lack:
    ref = Ref.of(provider.subject)
    repair = Remedy(
        kind="repairDevices",
        phrase=("repair ", ref),
        subjects=(provider.subject,),
        commands=(kubectl("describe", "pod", provider.name, namespace=provider.namespace),),
    )
    fails = (ref, f" on {provider.node} fails, and seems to be its driver or device plugin")
    return _Lack(lack.code, (*lack.clauses, fails), (repair, *lack.remedies))


def _devices_of(node: NodeFacts) -> list[str]:
    return [name for name, amount in node.allocatable.items() if "/" in name and int(amount)]


def _of_vendor(resource: str, names: Iterable[str]) -> list[str]:
    return sorted({name for name in names if name.partition("/")[0] == resource.partition("/")[0]})


def _without_plugin(case: Case, resource: str) -> list[str]:
    """The nodes whose labels tell of such devices, if no node offers devices that these labels could mean."""
    nodes = map(case.state.nodes.facts, case.state.nodes.names())
    labelled = [node for node in nodes if _tell_of(node.labels, resource)]
    return [] if any(map(_devices_of, labelled)) else [node.name for node in labelled]


def _tell_of(labels: Mapping[str, str], resource: str) -> bool:
    """Whether labels such as `nvidia.com/gpu.present` or `cloud.google.com/gke-accelerator` name devices."""
    words = resource.rpartition("/")[2], "accelerator"
    keys = (key for key, value in labels.items() if value not in ("false", "0"))
    return any(word in key for key in keys for word in words)


def _holds_job(case: Case, pods: Sequence[Pod]) -> bool:
    """A gang can reach its minimum without some of its Pods."""
    job = case.job
    return job.needed is None or job.wanted is None or job.wanted - len(pods) < job.needed


def _is_node_coming(case: Case) -> bool:
    return any(answer.coming for _, answer in scale_up_answers(case))


def _capacities(case: Case, nodes: Sequence[str], resource: str) -> dict[str, int]:
    known, made = _CAPACITIES.setdefault(case.cluster.state, {}), case.made or {}
    found: dict[str, int] = {}
    unread: dict[int, NodeRecord] = {}
    for node in nodes:
        record, (then, capacity) = case.state.node_records[node], known.get(node, (None, {}))
        if then == record and record.manifest not in made:
            found[node] = capacity.get(resource, 0)
        else:
            unread[record.manifest] = record
    for position, manifest in case.manifests_at(list(unread)).items():
        record, capacity = unread[position], amounts_of((manifest.get("status") or {}).get("capacity") or {})
        found[record.key] = capacity.get(resource, 0)
        if position not in made:
            known[record.key] = record, capacity
    return found
