"""A gang does not fit because its first members take an early alternative of `firstAvailable`.

The scheduler gives each Pod its best alternative, and does not go back when a later member finds nothing.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.devices.resource_claims import ClaimedDevices, ResourceClaimFacts
from ganger.domain.kube.wording import first_few
from ganger.domain.nodes.plugins.claims.dynamic_resources import DeviceCycle
from ganger.domain.queue.queue import Entity
from ganger.domain.state.state import State
from ganger.explaining.analysis import ClaimObstacle
from ganger.interpreting.describing.tried_pods import first_unfit_pod

_MAX_TRIALS = 8


def explain_greedy_alternative(
    state: State, entity: Entity, now: int, cycle: DeviceCycle
) -> Iterator[ClaimObstacle]:
    """Name the alternative that members took in `cycle`, if all Pods fit once a later one comes first."""
    users = {
        f"{pod.namespace}/{name}": pod
        for pod in state.pending_pods_of(entity)
        for name in state.claimant_of(pod).claim_names_by_entry().values()
    }
    claims = [each for each in map(state.devices.claims.get, users) if each and each.allocation is None]
    passed_over: dict[str, tuple[str, str]] = {}
    for claim in claims:
        for taken in cycle.claims[claim.key].devices:
            for later in _alternatives_after(claim.spec, taken.request):
                passed_over.setdefault(later, (claim.key, taken.request))
    if not passed_over:
        return
    trial = state.fork(share_pods=False)  # other questions may be reading `state`
    for later, (key, request) in list(passed_over.items())[:_MAX_TRIALS]:
        trial.devices.claims.update({claim.key: _preferring(claim, later) for claim in claims})
        if first_unfit_pod(trial, entity, now) is None:
            devices = first_few(each.device for each in cycle.claims[key].devices if each.request == request)
            yield ClaimObstacle(
                f"{users[key].name} takes {devices} by the alternative {request} of firstAvailable, "
                "which leaves too little for the other members",
                (f"ResourceClaim/{key}",),
                more=(f"all members fit if they try {later} first",),
            )
            return


def _alternatives_after(spec: ClaimedDevices, taken: str) -> list[str]:
    for alternatives in spec.requests:
        names = [each.name for each in alternatives]
        if taken in names:
            return names[names.index(taken) + 1 :]
    return []


def _preferring(claim: ResourceClaimFacts, name: str) -> ResourceClaimFacts:
    reordered = (tuple(sorted(each, key=lambda one: one.name != name)) for each in claim.spec.requests)
    return replace(claim, spec=replace(claim.spec, requests=tuple(reordered)))
