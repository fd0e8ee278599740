"""A resource that is not merely busy: no node offers it, or not in the form that the Pods ask for."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from functools import cache
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.devices.device_objects import CLASS_RESOURCE_PREFIX
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.phrase import Phrase, Ref, phrase
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl, kubectl_on_object
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.findings.shortage import Horizon, NodeShortage
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.queues.kai import GPUS
from ganger.text.counts import parse_count
from ganger.why.case.case import Case
from ganger.why.case.unhealthy_devices import count_unhealthy_devices
from ganger.why.checks.check import Check
from ganger.why.checks.common.node_health import (
    failing_driver_pod,
    read_pod_log_remedy,
    running_device_plugin_pod,
)
from ganger.why.checks.common.pod_faults import untested_remedy
from ganger.why.checks.scheduling.unplaced_pods import (
    change_pod_spec_remedy,
    pods_summary_phrase,
    unplaced_pods,
)
from ganger.why.checks.shortage.record import find_shortage
lazy from ganger.counterfactuals.cordons import repair_devices_remedy
lazy from ganger.interpreting.observing.gangs.gang_members import is_ganger_scheduler
lazy from ganger.interpreting.workloads.gang_systems.kai import Kai

_SIMILARITY_CUTOFF: Final = 0.8
"""By difflib. `nvidia.com/gpus` is that near to `nvidia.com/gpu`, and `amd.com/gpu` is not."""

_ANNOTATION: Final = "gpu-memory"
_LABEL: Final = "nvidia.com/gpu.memory"
_MIB: Final = 2**20

_MAX_RESOURCES = 20
"""Most missing resources that are reported for one job. Each is compared with all that nodes offer."""


class _ResourceFault(NamedTuple):
    code: str
    summary: str | Phrase
    clauses: tuple[str | Phrase, ...]
    remedies: tuple[Remedy, ...]
    shortage: NodeShortage | None = None


class MissingResourceCheck(Check):
    """Finds a requested extended resource whose devices are unhealthy, or that no node offers.

    - `scheduling.devicesUnhealthy`: The Pods need devices that are in a node's `capacity`, but not in its
      `allocatable`. The healthy devices are too few even on empty nodes. If they are enough, the job lacks
      free capacity like any other job, and the repair is one more remedy.
    - `scheduling.devicePluginGone`: Nodes are labelled as having the devices, but report none. Or the
      vendor's driver, plugin or toolkit Pod fails there.
    - `scheduling.resourceMisspelt`: No node has the requested resource, but some nodes have a resource with a
      similar name.
    - `scheduling.resourceAbsent`: No node has the resource or a label for it, and no DeviceClass serves it.
      If an extender seems to manage the resource, ganger cannot tell.
    """

    codes = (
        Code.SCHEDULING_DEVICES_UNHEALTHY,
        Code.SCHEDULING_DEVICE_PLUGIN_GONE,
        Code.SCHEDULING_RESOURCE_MISSPELT,
        Code.SCHEDULING_RESOURCE_ABSENT,
    )

    def run(self, case: Case) -> Iterator[Finding]:
        found = self._findings(case)
        listed = list(islice(found, _MAX_RESOURCES))
        if next(found, None) is not None:
            more = phrase("further resources are missing too, and are not listed")
            listed[-1] = replace(listed[-1], clauses=(*listed[-1].clauses, more))
        return iter(listed)

    def _findings(self, case: Case) -> Iterator[Finding]:
        if not case.state.node_records:
            return
        totals = cache(case.state.nodes.allocatable_and_used_totals)
        reported = set(() if case.unit is None else case.unit.reported.resources_left_to_extender)
        for unplaced in unplaced_pods(case):
            asked = {name for spec in {pod.spec for pod in unplaced.pods} for name, _ in spec.shape.requests}
            for resource in sorted(asked - reported, key=gpus_first_key):
                if (
                    "/" not in resource
                    or case.state.devices.class_for_extended_resource(resource) is not None
                ):
                    continue
                pods = [pod for pod in unplaced.pods if pod.spec.shape.requested(resource)]
                lack = self._diagnose_resource(case, resource, pods, totals())
                if lack is None or not _job_needs_these_pods(case, pods):
                    continue
                reported.add(resource)
                finding = Finding(
                    code=lack.code,
                    status=unplaced.status,
                    summary=phrase(lack.summary),
                    clauses=tuple(map(phrase, lack.clauses)),
                    remedies=lack.remedies,
                    resource=resource,
                )
                yield finding if lack.shortage is None else finding.with_shortage(lack.shortage)

    def _diagnose_resource(
        self, case: Case, resource: str, pods: Sequence[Pod], totals: Mapping[str, tuple[int, int]]
    ) -> _ResourceFault | None:
        is_offered = totals.get(resource, (0, 0))[0] > 0
        if is_offered and case.state.observed is None:
            return None  # a simulated device does not fail
        room = FreeRoom(case.state)
        if room.count_fitting_pods(pods, resource) == len(pods):
            return None
        nodes = room.eligible_nodes(pods[0]) if is_offered else case.state.nodes.names()
        allocatable = {node: case.state.nodes.facts(node).allocatable.get(resource) for node in nodes}
        reported = {node: int(amount) for node, amount in allocatable.items() if amount is not None}
        unhealthy = count_unhealthy_devices(case, resource, reported)
        has_healthy = any(reported.values())
        to_repair = _nodes_to_repair(case, pods, resource, unhealthy) if has_healthy else list(unhealthy)
        if to_repair:
            capacity = sum(reported[node] + lost for node, lost in unhealthy.items())
            sick = self._unhealthy_devices_fault(resource, unhealthy, capacity, to_repair)
            shortage = find_shortage(case, [Horizon.IF_EMPTY])
            if shortage is not None and shortage.rows[0].usable:
                named = {name for nodes in shortage.rows[0].too_small for name in nodes.names}
                clauses = () if named.issuperset(unhealthy) else (sick.summary, *sick.clauses)
                sick = sick._replace(clauses=clauses, shortage=shortage)
            provider = failing_driver_pod(case, resource, unhealthy)
            return _blame_failing_driver_pod(provider, sick) if provider else sick
        # A Pod that selects no nodes is excluded from those with the resource by their taints, not by a
        # plugin.
        selects = bool(pods[0].spec.shape.node_selector) or pods[0].spec.shape.required is not None
        is_gone = not any(reported.values()) and (selects or not is_offered)
        if is_offered and not is_gone:
            return None
        lack: _ResourceFault | None = None
        if reported and is_gone:
            lack = self._zero_capacity_fault(case, resource, list(reported), is_offered=is_offered)
        elif not is_offered and (bare := _nodes_without_device_plugin(case, resource)):
            lack = self._device_plugin_fault(case, resource, bare, f"no node lists {resource}")
        elif not is_offered:
            requests = dict(pods[0].spec.shape.requests)
            offered = [name for name, (has, _) in totals.items() if has and not requests.get(name)]
            lack = self._absent_resource_fault(case, resource, pods, offered)
        if lack is not None and lack.code == Code.SCHEDULING_RESOURCE_MISSPELT:
            return lack
        if provider := failing_driver_pod(case, resource, allocatable):
            none = f"no {'eligible ' if is_offered else ''}node has {resource}"
            return _blame_failing_driver_pod(
                provider, _ResourceFault(Code.SCHEDULING_DEVICE_PLUGIN_GONE, none, (), ())
            )
        return lack

    def _unhealthy_devices_fault(
        self, resource: str, lost: Mapping[str, int], capacity: int, to_repair: Sequence[str]
    ) -> _ResourceFault:
        remedy = repair_devices_remedy(to_repair)
        number = sum(lost.values())
        verb = by_count(number, "is", "are")
        summary = f"{number} of {capacity} {resource} {verb} unhealthy on {first_few(lost)}"
        clause = f"{by_count(number, 'it counts', 'they count')} as capacity, but {verb} not allocatable"
        return _ResourceFault(Code.SCHEDULING_DEVICES_UNHEALTHY, summary, (clause,), (remedy,))

    def _zero_capacity_fault(
        self, case: Case, resource: str, nodes: Sequence[str], *, is_offered: bool
    ) -> _ResourceFault:
        """Diagnose nodes with capacity 0: a plugin fault if labels indicate devices, else no devices."""
        none = f"no {'eligible ' if is_offered else ''}node has {resource}"
        zero = f"the capacity is 0 on {first_few(nodes)}"
        labelled = [
            node for node in nodes if _labels_indicate_devices(case.state.nodes.facts(node).labels, resource)
        ]
        if not labelled:
            remedy = f"add a node with {resource}, or check the device plugin if one has devices"
            clauses = zero, "no label there indicates such devices"
            return _ResourceFault(
                Code.SCHEDULING_RESOURCE_ABSENT, none, clauses, untested_remedy(Fix.ADD_NODES, remedy)
            )
        return self._device_plugin_fault(case, resource, labelled, none, zero)

    def _device_plugin_fault(
        self, case: Case, resource: str, nodes: Sequence[str], none: str, *more: str
    ) -> _ResourceFault:
        """Diagnose why labelled nodes lack a resource: the plugin offers others or none, or is absent."""
        where, facts = first_few(nodes, 2), case.state.nodes.facts
        clauses = (*more, f"the labels of {first_few(nodes)} indicate devices")
        if others := _same_vendor_resources(
            resource, (name for node in nodes for name in _device_resources_of(facts(node)))
        ):
            remedy = f"request {first_few(others)}, or configure the device plugin to offer {resource}"
            offers = f"the device plugin on {where} offers {first_few(others, 2)} instead of {resource}"
            return _ResourceFault(
                Code.SCHEDULING_RESOURCE_ABSENT, offers, more, untested_remedy(Fix.REPAIR_DEVICES, remedy)
            )
        if (plugin := running_device_plugin_pod(case, resource, set(nodes))) is not None:
            ref = Ref.parse(plugin.subject)
            runs = (ref, f", which seems to be the device plugin, is running but offers no {resource}")
            return _ResourceFault(
                Code.SCHEDULING_DEVICE_PLUGIN_GONE, runs, clauses, (read_pod_log_remedy(plugin),)
            )
        was_there = any(resource in facts(node).allocatable for node in nodes)
        verb = "restart" if was_there else "install"
        why = (
            f", and the device plugin on {where} seems to be gone"
            if was_there
            else f" because no device plugin has registered the devices of {where}"
        )
        remedy = f"{verb} the device plugin and check the driver on {first_few(nodes)}"
        return _ResourceFault(
            Code.SCHEDULING_DEVICE_PLUGIN_GONE,
            f"{none}{why}",
            clauses,
            untested_remedy(Fix.REPAIR_DEVICES, remedy),
        )

    def _absent_resource_fault(
        self, case: Case, resource: str, pods: Sequence[Pod], offered: Sequence[str]
    ) -> _ResourceFault:
        by_lower = {name.lower(): name for name in sorted(offered)}
        near = get_close_matches(resource.lower(), by_lower, 1, _SIMILARITY_CUTOFF)
        meant = by_lower[near[0]] if near else None

        def rename_or_drop_resource(spec: Manifest) -> None:
            for container in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ())):
                for part in ("requests", "limits"):
                    amounts = (container.get("resources") or {}).get(part) or {}
                    if (amount := amounts.pop(resource, None)) is not None and meant:
                        amounts[meant] = amount

        absent = f"no node has a resource called {resource}"
        if meant:
            remedy = change_pod_spec_remedy(
                case,
                Fix.RENAME_RESOURCE,
                f"with {meant} in place of {resource}",
                pods,
                rename_or_drop_resource,
            )
            return _ResourceFault(
                Code.SCHEDULING_RESOURCE_MISSPELT,
                f"it requests {resource}, which no node has (did you mean {meant}?)",
                (),
                (remedy,),
            )
        install = untested_remedy(Fix.ADD_NODES, f"add nodes with {resource}, or install its device plugin")
        without = change_pod_spec_remedy(
            case, Fix.DROP_REQUEST, f"without {resource}", pods, rename_or_drop_resource
        )
        if others := _same_vendor_resources(
            resource,
            (name for name, (has, _) in case.state.nodes.allocatable_and_used_totals().items() if has),
        ):
            offer = untested_remedy(
                Fix.ADD_NODES, f"add nodes with {resource}, or configure the device plugin to offer it"
            )
            return _ResourceFault(
                Code.SCHEDULING_RESOURCE_ABSENT,
                absent,
                (f"nodes offer {first_few(others)}",),
                (*offer, without),
            )
        return _ResourceFault(Code.SCHEDULING_RESOURCE_ABSENT, absent, (), (*install, without))


def _nodes_to_repair(
    case: Case, pods: Sequence[Pod], resource: str, unhealthy: Mapping[str, int]
) -> list[str]:
    """Return nodes whose repair the job needs even without other jobs, if these are enough."""
    if not unhealthy:
        return []
    job = case.job
    room = FreeRoom(case.state, is_empty=True)
    needed = 1
    if job.pods_need_each_other is not None:
        room.subtract_pods(job.bound)
        needed = len(pods) - _count_spare_pods(case)
    fitting = room.count_fitting_pods(pods, resource)
    repaired = []
    for node in sorted(unhealthy, key=lambda node: -unhealthy[node]):
        if fitting >= needed:
            break
        room.add_free_amount(node, resource, unhealthy[node])
        if (after := room.count_fitting_pods(pods, resource)) > fitting:
            repaired.append(node)
            fitting = after
    return sorted(repaired) if fitting >= needed else []


def _count_spare_pods(case: Case) -> int:
    """Return the number of waiting Pods without which the job can start."""
    job = case.job
    if job.needed is not None and job.wanted is not None:
        return job.wanted - job.needed
    needed = sum(map(case.state.count_missing_pods, job.groups))
    return max(len(job.pending) - max(needed, 1), 0)


def _blame_failing_driver_pod(provider: Pod, lack: _ResourceFault) -> _ResourceFault:
    ref = Ref.parse(provider.subject)
    repair = Remedy(
        kind=Fix.REPAIR_DEVICES,
        phrase=("repair ", ref),
        subjects=(provider.subject,),
        commands=(kubectl_on_object("describe", Ref.parse(provider.subject)),),
    )
    fails = (ref, f", which seems to be the driver or device plugin of {provider.node}, is failing")
    remedies = (repair, *lack.remedies)
    if lack.shortage is not None:  # the count is the summary
        return lack._replace(clauses=(*lack.clauses, fails), remedies=remedies)
    return lack._replace(summary=(*phrase(lack.summary), ", and ", *fails), remedies=remedies)


def _device_resources_of(node: NodeFacts) -> list[str]:
    return [name for name, amount in node.allocatable.items() if "/" in name and int(amount)]


def _same_vendor_resources(resource: str, names: Iterable[str]) -> list[str]:
    return sorted({name for name in names if name.partition("/")[0] == resource.partition("/")[0]})


def _nodes_without_device_plugin(case: Case, resource: str) -> list[str]:
    """Return the nodes whose labels indicate such devices, if none of these nodes offers any device."""
    nodes = map(case.state.nodes.facts, case.state.nodes.names())
    labelled = [node for node in nodes if _labels_indicate_devices(node.labels, resource)]
    return [] if any(map(_device_resources_of, labelled)) else [node.name for node in labelled]


def _labels_indicate_devices(labels: Mapping[str, str], resource: str) -> bool:
    """Whether labels such as `nvidia.com/gpu.present` or `cloud.google.com/gke-accelerator` name devices."""
    words = resource.rpartition("/")[2], "accelerator"
    keys = (key for key, value in labels.items() if value not in ("false", "0"))
    return any(word in key for key in keys for word in words)


def _job_needs_these_pods(case: Case, pods: Sequence[Pod]) -> bool:
    """Return False if the gang can reach its minimum without `pods`."""
    job = case.job
    return job.needed is None or job.wanted is None or job.wanted - len(pods) < job.needed


class DeviceClassResourceCheck(Check):
    """`ganger schedule` refuses an extended resource that only a DeviceClass serves.

    Use a ResourceClaimTemplate, or kube-scheduler.
    """

    codes = ("scheduling.resourceOfDeviceClass",)

    def applies(self, case: Case) -> bool:
        """Return True for a real cluster with DeviceClasses; a simulation does allocate such resources."""
        state = case.state
        return state.observed is not None and bool(state.devices.classes and state.nodes.names())

    def run(self, case: Case) -> Iterator[Finding]:
        state, asking = case.state, dict[str, set[str]]()
        for pod in case.job.pending:
            if is_ganger_scheduler(pod.spec.scheduler, state.schedules):
                for each in state.requests_served_by_devices(pod.spec):
                    if each.amount:
                        asking.setdefault(each.resource, set()).add(pod.key)
        for resource, pods in sorted(asking.items()):
            served = state.devices.class_for_extended_resource(resource)
            if served is None or _has_device_plugin(state, resource):
                continue
            instead = f"request the devices with a ResourceClaimTemplate instead of {resource}"
            yield Finding(
                code=self.codes[0],
                status=Effect.BLOCKS,
                summary=(
                    *pods_summary_phrase(case, len(pods), "requests", "request"),
                    f" {resource}, which only DeviceClass {served.name} provides",
                ),
                clauses=(("ganger schedule rejects such an extended resource, even if devices are free",),),
                remedies=untested_remedy(Fix.FIX_TEMPLATE, f"{instead}, or use another scheduler"),
                resource=resource,
            )


def _has_device_plugin(state: State, resource: str) -> bool:
    if resource.startswith(CLASS_RESOURCE_PREFIX):
        return False
    return any(state.nodes.facts(name).allocatable.get(resource) for name in state.nodes.names())


class KaiGpuMemoryCheck(Check):
    """A Pod asks KAI for more `gpu-memory` than any suitable node shows.

    KAI knows the memory of a GPU only from the node's label `nvidia.com/gpu.memory`, which may be missing.
    Source: KAI 0.17.0, getNodeGpuMemory and its predicates.
    """

    codes = ("scheduling.gpuMemory",)
    tells_equal_jobs_apart = True

    def applies(self, case: Case) -> bool:
        if case.state.observed is None:
            return False
        return any(pod.spec.scheduler in Kai.schedulers for pod in case.job.pending)

    def run(self, case: Case) -> Iterator[Finding]:
        unplaced = next(unplaced_pods(case), None)
        if unplaced is None or unplaced.is_ahead:
            return
        manifests = case.manifests_at([pod.manifest for pod in unplaced.pods])
        asking: dict[int, list[Pod]] = {}
        for pod in unplaced.pods:
            annotations = manifests[pod.manifest]["metadata"].get("annotations") or {}
            if requested := parse_count(annotations.get(_ANNOTATION, "")):
                asking.setdefault(requested, []).append(pod)
        for requested, pods in sorted(asking.items()):
            nodes = map(case.state.nodes.facts, names := FreeRoom(case.state).eligible_nodes(pods[0]))
            memory = {
                name: _parse_gpu_memory_mib(each.labels.get(_LABEL, ""))
                for name, each in zip(names, nodes, strict=True)
                if any(map(each.allocatable.get, GPUS))
            }
            if memory and max(memory.values()) < requested:
                facts, remedies = zip(*_gpu_memory_fact_remedy_pairs(memory), strict=True)
                requests = f"it requests {requested} MiB of one GPU"
                yield Finding(
                    code=self.codes[0],
                    status=unplaced.status,
                    summary=(f"{requests}, but {facts[0]}",),
                    clauses=tuple((each,) for each in facts[1:]),
                    said=case.unit.reported.refusal_quote if case.unit else None,
                    remedies=remedies,
                )


def _gpu_memory_fact_remedy_pairs(memory: dict[str, int]) -> Iterator[tuple[str, Remedy]]:
    if unknown := sorted(name for name, has in memory.items() if not has):
        text = f"label {first_few(unknown)} with {_LABEL}, in MiB for one GPU, as GPU Feature Discovery does"
        yield (
            f"KAI finds no number in the label {_LABEL} of {first_few(unknown)}",
            untested_remedy(Fix.LABEL_GPU_MEMORY, text, kubectl("get", "nodes", "-L", _LABEL, kind="Node"))[
                0
            ],
        )
    if most := max(memory.values()):
        yield (
            f"the label {_LABEL} shows KAI at most {most} MiB per GPU on the eligible nodes",
            untested_remedy(
                Fix.LOWER_GPU_MEMORY, f"submit it again with {_ANNOTATION} of at most {most}, or whole GPUs"
            )[0],
        )


def _parse_gpu_memory_mib(label: str) -> int:
    """Parse the label as KAI does: a large number is in bytes, and MiB are rounded down to hundreds."""
    number = parse_count(label) or 0
    return (number if number < _MIB else number // _MIB) // 100 * 100
