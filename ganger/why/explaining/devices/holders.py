"""Which Pods hold the devices that a request could use."""

from collections.abc import Iterable, Iterator

from ganger.domain.devices.obstacles import CapacityShort, DeviceInUse
from ganger.domain.devices.resource_claims import ResourceClaimFacts
from ganger.domain.devices.unallocatable import UnservedRequest
from ganger.domain.findings.phrase import Listed
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.nodes.plugins.claims.dynamic_resources import DeviceCycle
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle


def devices_in_use(
    state: State, cycle: DeviceCycle, pod: Pod, found: UnservedRequest, node: str
) -> Iterator[ClaimObstacle]:
    """What has the devices of `node`: other Pods, members which were placed in `cycle`, or `pod` itself."""
    held: list[list[str]] = []
    members = own = 0
    for device, why in found.obstacles:
        claims = [holder.claim for holder in state.devices.usage.holders(device.id)]
        if claims and isinstance(why, DeviceInUse | CapacityShort):
            held.append(claims)
        elif isinstance(why, DeviceInUse):
            taken = any(key in cycle.claims and cycle.claims[key].allocation for key in why.claims)
            members, own = members + taken, own + (not taken)
    if held:
        keys = sorted({key for claims in held for key in claims})
        yield from _held(state, pod, keys, f"{so_many(len(held), 'device')} on {node}")
    for count, users in ((members, "other members"), (own, "its other requests")):
        if count:
            yield ClaimObstacle(f"{users} need {so_many(count, 'device')} on {node}")


def _held(state: State, pod: Pod, claims: Iterable[str], devices: str) -> Iterator[ClaimObstacle]:
    priorities: dict[str, int | None] = {}
    for key in claims:
        users: dict[str, int | None] = {
            user.subject: user.spec.priority if isinstance(user, Pod) else user.priority
            for user in _consumers(state, state.devices.claims[key])
        }
        priorities.update(users or {f"ResourceClaim/{key}": None})
    verb = number_of(len(priorities), "uses", "use")
    yield ClaimObstacle((Listed.of(*priorities), f" {verb} {devices}"), tuple(priorities))
    if lower := [user for user, each in priorities.items() if each is not None and each < pod.spec.priority]:
        have = f" {number_of(len(lower), 'has', 'have')} a lower priority"
        yield ClaimObstacle((Listed.of(*lower), have, ", but Kubernetes does not evict Pods for devices"))


def _consumers(state: State, claim: ResourceClaimFacts) -> Iterator[Pod | Group]:
    for consumer in claim.reserved_for:
        key = f"{claim.key.partition('/')[0]}/{consumer.name}"
        if consumer.resource == POD.plural and key in state.pods:
            yield state.pods[key]
        elif consumer.resource == POD_GROUP.plural and key in state.groups:
            yield state.groups[key]
