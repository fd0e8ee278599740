"""ResourceClaims which keep a Pod off all nodes: they are missing, or their DeviceClass is."""

from collections.abc import Iterator

from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.phrase import phrase
from ganger.domain.nodes.plugins.claims.dynamic_resources import DynamicResources
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import judged_claimant
from ganger.why.explaining.analysis import RootCause
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle


def cause_of_claim_gate(state: State, entity: Entity) -> RootCause | None:
    """The first Pod of `entity` with a missing claim; None unless that keeps `entity` out of the queue."""
    if entity.gate is None or entity.gate.plugin != DynamicResources.name:
        return None
    for pod in state.pending_of(entity):
        for found in _missing_claims(state, pod):
            groups = () if pod.group is None else state.forest.chain(POD_GROUP, pod.group).groups
            return RootCause(
                kind=CauseKind.RESOURCE_CLAIMS,
                path=tuple(each.subject for each in reversed(groups)) or (pod.subject,),
                clauses=(phrase("" if entity.is_pod else f"{pod.name} cannot be tried: ", found.text),),
                objects=found.objects,
                absent=found.absent,
                pods=(pod.name,),
            )
    return None


def _missing_claims(state: State, pod: Pod) -> Iterator[ClaimObstacle]:
    claimant = judged_claimant(state, pod)
    names = claimant.claim_names()
    for entry in claimant.entries:
        if name := names.get(entry.name):
            if (claim := state.devices.claims.get(f"{pod.namespace}/{name}")) is None:
                yield _absent(f"ResourceClaim {name}", pod)
            elif claim.deleting:
                yield about_claim(state, claim.key, "is being deleted")
        elif entry.name not in names and f"{pod.namespace}/{entry.template}" not in state.devices.templates:
            yield _absent(f"ResourceClaimTemplate {entry.template}", pod)


def _absent(name: str, pod: Pod) -> ClaimObstacle:
    return ClaimObstacle(f"{name} does not exist in namespace {pod.namespace}", absent=(name,))


def unusable_device_claims(state: State, pod: Pod) -> Iterator[ClaimObstacle]:
    yield from _missing_claims(state, pod)
    for name in filter(None, judged_claimant(state, pod).claim_names().values()):
        claim = state.devices.claims.get(f"{pod.namespace}/{name}")
        if claim is None or claim.allocation is not None:
            continue
        for request in (one for alternatives in claim.spec.requests for one in alternatives):
            if request.device_class not in state.devices.classes:
                absent = f"DeviceClass {request.device_class}"
                text = f"(request {request.name}) needs {absent}, which does not exist"
                yield about_claim(state, claim.key, text)._replace(absent=(absent,))


def about_claim(state: State, key: str, text: str) -> ClaimObstacle:
    """A sentence that begins with a claim. The one for extended resources exists only after a decision."""
    if key not in state.devices.claims:
        return ClaimObstacle(f"the claim for its extended resources {text}")
    return ClaimObstacle(f"ResourceClaim {key.partition('/')[2]} {text}", (f"ResourceClaim/{key}",))
