"""Claims that `ganger schedule` cannot serve, although the cluster has what they ask for."""

from collections.abc import Iterator
from copy import copy
from typing import Final

from msgspec.structs import replace

from ganger.domain.devices.device_objects import DeviceUsage
from ganger.domain.kube.phrase import QuotedText
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, PodRefused
from ganger.domain.nodes.plugins.claims.dynamic_resources import (
    BINDING_CONDITIONS_UNSUPPORTED,
    EXTENDED_UNSUPPORTED,
    DeviceCycle,
)
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix
from ganger.interpreting.workloads.reporters.ganger_schedule import parse_claim_refusal
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import untested_remedy

_CURES: Final = {
    BINDING_CONDITIONS_UNSUPPORTED: "request other devices, or use another scheduler for this job",
    EXTENDED_UNSUPPORTED: "request the devices with a ResourceClaimTemplate, or use another scheduler",
}


class UnsupportedClaimsCheck(Check):
    """`ganger schedule` cannot serve the claims of a Pod on any node, so it neither binds nor preempts.

    The Pod needs a device with binding conditions, an extended resource from a DeviceClass, or objects that
    ganger has not read. See docs/reference/scheduler.md#volumes-and-devices.
    """

    codes = (Code.SCHEDULING_WOULD_NOT_BIND,)

    def run(self, case: Case) -> Iterator[Finding]:
        if case.unit is not None and (reason := case.cached(unsupported_claims_reason)):
            served = case.state.requests_served_by_devices
            extended = (each.resource for pod in case.unit.pods for each in served(pod.spec))
            yield Finding(
                code=Code.SCHEDULING_WOULD_NOT_BIND,
                status=Effect.BLOCKS,
                summary=("ganger schedule cannot serve its claims",),
                clauses=((reason if reason in _CURES else QuotedText(reason),),),
                said=case.unit.reported.refusal_quote,
                remedies=untested_remedy(Fix.CORRECT_VALUE, _CURES[reason]) if reason in _CURES else (),
                resource=next(extended, None),
                ends_with=("scheduling.resourceOfDeviceClass",),
            )


def unsupported_claims_reason(case: Case) -> str | None:
    """Return why ganger could not serve a pending Pod even in an empty cluster; None if it could."""
    if (unit := case.unit) is None:
        return None
    messages = unit.reported.messages
    if reported := next(filter(None, map(parse_claim_refusal, messages)), None):
        return reported
    # A saved file does not say who schedules. There, only ganger's message shows that its limits apply.
    is_reported = any(reason in message for message in messages for reason in _CURES)
    if not (is_reported or unit.state.schedules) or not unit.state.has_claims(unit.pods):
        return None
    for pod in {(each.spec.shape, each.spec.entries): each for each in unit.pods}.values():
        claimant = claims_that_can_be_evaluated(unit.state, pod)
        if claimant.refusal is not None:
            return claimant.refusal.text
        if is_reported or claimant.needs_api_writes:
            reason = _reason_on_empty_nodes(unit.state, pod, claimant._replace(needs_api_writes=True))
            if reason is not None:
                return reason
    return None


def _reason_on_empty_nodes(state: State, pod: Pod, claimant: Claimant) -> str | None:
    """Return the limit of ganger that bars the Pod from a node, unless another node could serve it."""
    devices = copy(state.devices)
    devices.usage = DeviceUsage()
    cycle = DeviceCycle(devices)
    try:
        demand = cycle.pre_filter(claimant)
    except PodRefused:
        return None  # the check for missing claims reports that
    if demand is None:
        return None
    served = {each.resource for each in claimant.extended}
    requests = tuple((name, amount) for name, amount in pod.spec.shape.requests if name not in served)
    shape, reasons = replace(pod.spec.shape, requests=requests), set[str]()
    for node in map(state.nodes.facts, sorted(state.node_records)):
        if fits_if_empty(node, shape):
            if not (answer := cycle.filter(demand, node)).reasons:
                return None
            reasons.update(answer.reasons)
    return next((each for each in _CURES if each in reasons), None)
