"""A Pod has its node, and waits for its volumes or devices before it is bound."""

from collections.abc import Iterable

from msgspec.structs import replace

from ganger.domain.kube.kinds import STORAGE_CLASS
from ganger.domain.objects import Pod
from ganger.domain.state.pre_bind import find_binding_blocker
from ganger.domain.state.unread_claims import never_read_kinds
from ganger.domain.volumes.facts import VolumeClaimFacts
from ganger.interpreting.findings.commands import kubectl
from ganger.interpreting.findings.finding import Effect, Finding, Fix
from ganger.interpreting.workloads.reporters.binder import provisioning_failure
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import (
    PodFault,
    findings_from_pod_faults,
    unbound_pods,
    untested_remedy,
)


class ClaimsNotReadyCheck(Check):
    """A Pod waits for its volumes or devices, or for its binding.

    - `binding.provisioningFailed`: An unbound PersistentVolumeClaim has the Event `ProvisioningFailed`.
    - `binding.waitsForClaims`: A node was chosen, and the Pod waits for its volumes or devices.
      See docs/reference/volumes-and-devices.md#a-pod-has-a-node-but-still-waits.
    - `binding.unfinished`: ganger has chosen a node, and nothing keeps it from binding the Pod.
    """

    codes = ("binding.provisioningFailed", "binding.waitsForClaims", "binding.unfinished")

    def run(self, case: Case) -> Iterable[Finding]:
        pods = unbound_pods(case)
        # Pods with a claim each would get a finding each if it were named.
        named = len({claim.uid for pod in pods for claim in _unbound_claims(case, pod)}) == 1
        faults = (
            (
                pod,
                self._find_provisioning_failure(case, pod)
                or self._find_unready_claim(case, pod, named=named),
            )
            for pod in pods
        )
        return findings_from_pod_faults(case, ((pod, fault) for pod, fault in faults if fault is not None))

    def _find_provisioning_failure(self, case: Case, pod: Pod) -> PodFault | None:
        for claim in _unbound_claims(case, pod):
            said = provisioning_failure(case.kube_events_about(claim.uid))
            if said and not _lacks_storage_class(case, claim):
                describe = kubectl("describe", "pvc", claim.name, namespace=pod.namespace)
                return PodFault(
                    self.codes[0],
                    (f"{_describe_provisioner(case, claim)} failed to create a volume",),
                    (),
                    untested_remedy(
                        Fix.FIX_VOLUME,
                        "check the StorageClass, its provisioner and the storage's quota",
                        describe,
                    ),
                    said,
                )
        return None

    def _find_unready_claim(self, case: Case, pod: Pod, *, named: bool) -> PodFault | None:
        """Return a fault if the Pod has a chosen node but waits for a volume or device; else None.

        Another scheduler's choice shows as a claim's selected node, or as the nominated node.
        """
        is_refused = (
            pod.assumed is None and pod.condition is not None and pod.condition.reason == "Unschedulable"
        )
        chosen = next((claim for claim in _unbound_claims(case, pod) if claim.selected_node), None)
        if chosen is not None and chosen.volume is None and not is_refused:
            which = f" for PersistentVolumeClaim {chosen.name}" if named else ""
            awaited = f"{_describe_provisioner(case, chosen)} has not yet created a volume{which}"
        elif (node := pod.node or pod.nominated) and not is_refused:
            found = find_binding_blocker(case.state, replace(pod, node=node))
            if found is None and pod.assumed is not None:
                return _unfinished_binding_fault(case)
            if found is None or found.waits_for is None:
                return None
            awaited = f"the binding is waiting for {found.waits_for}"
        else:
            return None
        return PodFault(
            self.codes[1],
            (awaited,),
            (("a node is chosen, and the binding follows once the volumes and devices are ready",),),
            untested_remedy(
                Fix.WAIT, "wait, and if it takes minutes, check that the provisioner or the driver is running"
            ),
            status=Effect.WAITS,
        )


def _unfinished_binding_fault(case: Case) -> PodFault:
    check = "if that lasts, check that ganger schedule is running, and read its log"
    step = check if case.state.observed is not None else "run the scheduler"
    return PodFault(
        "binding.unfinished",
        ("ganger has chosen the nodes, but has not finished binding the Pods",),
        (),
        untested_remedy(Fix.WAIT, step),
        status=Effect.WAITS,
    )


def _unbound_claims(case: Case, pod: Pod) -> list[VolumeClaimFacts]:
    keys = () if pod.spec.volumes is None else pod.spec.volumes.claim_keys(pod.key)
    claims = map(case.state.volumes.claims.get, keys)
    return [claim for claim in claims if claim is not None and not claim.is_bound]


def _lacks_storage_class(case: Case, claim: VolumeClaimFacts) -> bool:
    """Whether no provisioner was asked, since the claim's class does not exist. Scheduling reports that."""
    return case.state.volumes.class_of(claim) is None and not never_read_kinds(case.state, STORAGE_CLASS)


def _describe_provisioner(case: Case, claim: VolumeClaimFacts) -> str:
    found = case.state.volumes.class_of(claim)
    return "the provisioner" if found is None else f"{found.provisioner} (StorageClass {found.name})"
