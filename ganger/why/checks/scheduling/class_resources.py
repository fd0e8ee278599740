"""The Pods request an extended resource that only a DeviceClass serves. `ganger schedule` refuses them."""

from collections.abc import Iterator

from ganger.domain.devices.device_objects import CLASS_RESOURCE_PREFIX
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.state.state import State
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.pod_faults import advice
from ganger.why.checks.scheduling.placement_words import its_pods
from ganger.why.checks.scheduling.withheld_preemption import is_preemption_withheld


class ClassResources(Check):
    codes = ("scheduling.resourceOfDeviceClass",)

    def applies(self, case: Case) -> bool:
        """A simulated cluster allocates such resources."""
        state = case.state
        return state.observed is not None and bool(state.devices.classes and state.nodes.names())

    def run(self, case: Case) -> Iterator[Finding]:
        from ganger.domain.observing.gangs.gang_members import is_ours  # slow to import

        state, asking = case.state, dict[str, set[str]]()
        for pod in case.job.pending:
            if is_ours(pod.spec.scheduler, state.schedules):
                for each in state.served_by_devices(pod.spec):
                    if each.amount:
                        asking.setdefault(each.resource, set()).add(pod.key)
        for resource, pods in sorted(asking.items()):
            served = state.devices.class_for(resource)
            if served is None or _has_device_plugin(state, resource) or is_preemption_withheld(case):
                continue
            instead = f"request the devices with a ResourceClaimTemplate instead of {resource}"
            yield Finding(
                code=self.codes[0],
                status=Effect.BLOCKS,
                summary=(
                    *its_pods(case, len(pods), "requests", "request"),
                    " a resource that ganger does not allocate",
                ),
                clauses=(
                    (f"{resource} comes from DeviceClass {served.name}",),
                    ("ganger schedule refuses such an extended resource, even if devices are free",),
                ),
                remedies=advice("fixTemplate", f"{instead}, or use kube-scheduler"),
                resource=resource,
            )


def _has_device_plugin(state: State, resource: str) -> bool:
    if resource.startswith(CLASS_RESOURCE_PREFIX):
        return False
    return any(state.nodes.facts(name).allocatable.get(resource) for name in state.nodes.names())
