"""Why a claim cannot be used, or gets no volume."""

from collections.abc import Iterator, Sequence

from ganger.domain.kube.kinds import PERSISTENT_VOLUME, STORAGE_CLASS
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.readable_amounts import readable_pair
from ganger.domain.kube.resources import MEMORY
from ganger.domain.kube.wording import named, so_many
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import never_read
from ganger.domain.volumes.facts import VolumeClaimFacts, VolumeFacts
from ganger.domain.volumes.matching import available_volumes, flaw_of
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.supply import (
    UnservedClaim,
    VolumeLack,
    capacities_on,
    delayed_claim,
    serving_order,
    supply,
)
from ganger.domain.volumes.topology import reaches
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle
from ganger.why.explaining.volumes.refused_pod import PodWithVolumes, about


def unusable_claims(waiting: PodWithVolumes) -> Iterator[ClaimObstacle]:
    """The claims for which the Pod is refused before any node is looked at."""
    objects, pod = waiting.state.volumes, waiting.pod
    for use in waiting.needs.claims:
        key = use.key_for(pod.key)
        if (claim := objects.claims.get(key)) is None:
            missing = (
                f"was not created yet for its ephemeral volume {use.name}"
                if use.ephemeral
                else f"does not exist in namespace {pod.namespace}"
            )
            name = f"PersistentVolumeClaim {key.partition('/')[2]}"
            absent = () if use.ephemeral else (name,)
            yield ClaimObstacle(f"{name} {missing}", (f"PersistentVolumeClaim/{key}",), absent=absent)
        elif claim.phase == "Lost" or (claim.is_bound and objects.volume_of(claim) is None):
            yield about(claim, f"has lost its volume {claim.volume}")
        elif claim.deleting:
            yield about(claim, "is being deleted")
        elif use.ephemeral and claim.owner_uid != pod.uid:
            yield about(
                claim, f"has the name for its ephemeral volume {use.name}, but was not created for this Pod"
            )
        elif not claim.is_bound and not objects.is_delayed(claim):
            yield about(claim, f"is not bound: {_why_unbound(objects, claim)}")


def binding_of(state: State, claim: VolumeClaimFacts) -> str:
    """Whether `claim` is bound, or why not. The text follows its name."""
    if claim.is_bound:
        return f"{'has lost its' if claim.phase == 'Lost' else 'is bound to'} volume {claim.volume}"
    if state.volumes.is_delayed(claim) and claim.selected_node is None:
        return "is not bound: it waits until a node is chosen for a Pod which uses it"
    if state.observed is not None and never_read(state, STORAGE_CLASS, PERSISTENT_VOLUME):
        return "is not bound"
    return f"is not bound: {_why_unbound(state.volumes, claim)}"


def _why_unbound(objects: VolumeObjects, claim: VolumeClaimFacts) -> str:
    if claim.volume is not None:
        return f"its volume {claim.volume} {_state_of(objects.volume_of(claim), claim)}"
    storage_class = objects.class_of(claim)
    if storage_class is None and claim.request.storage_class:
        return f"its StorageClass {claim.request.storage_class} does not exist"
    if storage_class is not None and storage_class.provisions:
        return f"{storage_class.provisioner} (StorageClass {storage_class.name}) has created no volume"
    return _no_match(objects, claim)


def _state_of(volume: VolumeFacts | None, claim: VolumeClaimFacts) -> str:
    if volume is None:
        return "does not exist"
    if volume.phase in ("Released", "Failed"):
        return f"is {volume.phase}"
    if volume.claim is not None and not volume.names(claim):
        return "belongs to another claim"
    return flaw_of(volume, claim.request) or "waits for the PV controller"


def _no_match(objects: VolumeObjects, claim: VolumeClaimFacts) -> str:
    """What is wrong with each volume of the class of `claim`, those without a claim first.

    Those of other namespaces are only counted, since the name of a volume often tells of its claim.
    """
    name = claim.request.storage_class
    start = f"StorageClass {name} creates no volumes" if name else "it has no StorageClass"
    volumes = [volume for volume in objects.volumes.values() if volume.storage_class == name]
    volumes.sort(key=lambda volume: (volume.claim is not None, volume.name))
    namespace = claim.key.partition("/")[0]
    near = [each for each in volumes if each.claim is None or each.claim.startswith(f"{namespace}/")]
    flaws = [named(f"{volume.name} {_state_of(volume, claim)}" for volume in near)] if near else []
    if others := len(volumes) - len(near):
        flaws.append(f"other namespaces have claimed {so_many(others, 'volume')}")
    return f"{start}, and no volume matches" + (f" ({'; '.join(flaws)})" if flaws else "")


def unserved_claims(waiting: PodWithVolumes, node: NodeFacts) -> Iterator[ClaimObstacle]:
    """Why a claim that waits for its first consumer gets no volume on `node`, unless they are elsewhere."""
    objects = waiting.state.volumes
    claims = sorted(
        filter(objects.is_delayed, waiting.claims), key=lambda one: serving_order(delayed_claim(objects, one))
    )
    found = supply(objects, [delayed_claim(objects, claim) for claim in claims], node)
    if not isinstance(found, UnservedClaim):
        yield from _taken_by_members(waiting, claims)
        return
    claim = claims[found.number]
    if found.lack is VolumeLack.CAPACITY:
        yield about(claim, _too_little_storage(objects, claim, node))
    elif found.lack is VolumeLack.PROVISIONER:
        free = available_volumes(objects, claim.request)
        if not free:
            yield about(claim, f"gets no volume: {_no_match(objects, claim)}")
        elif any(reaches(volume.affinity, node.labels) for volume in free):
            yield about(claim, f"gets no volume on {node.name}: other claims of the Pod take all that match")


def _too_little_storage(objects: VolumeObjects, claim: VolumeClaimFacts, node: NodeFacts) -> str:
    name = claim.request.storage_class
    sizes = [each.largest_volume for each in capacities_on(objects, name, node)]
    asked, largest = readable_pair(MEMORY, claim.request.size, max(sizes, default=0))
    has = f"has room for {largest}" if sizes else "has no CSIStorageCapacity"
    return f"requests {asked}, but StorageClass {name} {has} on {node.name}"


def _taken_by_members(waiting: PodWithVolumes, claims: Sequence[VolumeClaimFacts]) -> Iterator[ClaimObstacle]:
    """The Pod alone would get its volumes. So what was chosen for earlier members is in the way."""
    for claim in claims if waiting.other_members() else ():
        free = available_volumes(waiting.state.volumes, claim.request)
        if sharing := waiting.members_using(claim):
            place = "reach the volume" if free else "fit on the node"
            yield about(
                claim,
                f"has no volume yet, so all {len(sharing) + 1} members with it must {place} of the first one",
            )
        elif free:
            there = f"{so_many(len(free), 'free volume')} ({named(volume.name for volume in free)})"
            yield about(claim, f"matches only {there}, which other members need, too")
