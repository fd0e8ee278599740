"""Which other Pods use what the volumes of a Pod need: a claim, a disk, or the attachments of a node."""

from collections.abc import Iterator

from ganger.domain.findings.phrase import Listed, Private, Ref
from ganger.domain.kube.wording import named, so_many
from ganger.domain.nodes.plugins.claims.node_volume_limits import (
    attached,
    lacks_driver,
    left_attached,
    over_limit,
)
from ganger.domain.nodes.plugins.claims.volume_restrictions import disk_conflicts
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle
from ganger.why.explaining.volumes.refused_pod import PodWithVolumes, about


def claims_in_use(waiting: PodWithVolumes) -> Iterator[ClaimObstacle]:
    state = waiting.state
    for claim in (each for each in waiting.claims if each.is_for_one_pod):
        if users := state.claims.cluster.users.get(claim.key):
            user = state.pods[min(users)]
            yield about(
                claim, f"is ReadWriteOncePod, and Pod {user.key} on {user.node} uses it", user.subject
            )
            if waiting.pod.group is not None and user.spec.priority < waiting.pod.spec.priority:
                yield ClaimObstacle("Kubernetes does not evict a Pod to free such a claim for a group")
        elif members := waiting.members_using(claim):
            yield about(claim, f"is ReadWriteOncePod, but {len(members) + 1} members use it")


def disks_in_use(waiting: PodWithVolumes, node: str) -> Iterator[ClaimObstacle]:
    there = waiting.state.claims.cluster.pods_on.get(node, {})
    members = {each.key: each.spec.volumes for each in waiting.other_members() if each.spec.volumes}
    if conflicts := disk_conflicts(waiting.needs.disks, there) or disk_conflicts(
        waiting.needs.disks, members
    ):
        disk, user = min(conflicts)
        other = f"Pod/{user}"
        yield ClaimObstacle(
            ("it cannot share a node with ", Listed.of(other), f": both use {disk}"), (other,)
        )


def limits_reached(waiting: PodWithVolumes, node: str) -> Iterator[ClaimObstacle]:
    objects, subjects = waiting.state.volumes, (f"CSINode/{node}",)
    own = attached(objects, {waiting.pod.key: waiting.needs})
    for volume, claim in own.items():
        if lacks_driver(objects, node, volume.driver):
            yield about(
                objects.claims[claim], f"needs the CSI driver {volume.driver}, which {node} lacks", *subjects
            )
            return
    there, limits = (
        attached(objects, waiting.state.claims.cluster.pods_on.get(node, {})),
        objects.limits_on(node),
    )
    new = [each.driver for each in own if each not in there and limits.get(each.driver) is not None]
    left = left_attached(objects, node, there)
    there |= left
    full = over_limit(limits, there, new)
    if full or (new and waiting.other_members()):
        driver = full or new[0]
        used = sum(volume.driver == driver for volume in there)
        limit = f"{node} can attach {so_many(limits[driver] or 0, 'volume')} of {driver} and has {used}"
        needs = f"it needs {new.count(driver)} more" + ("" if full else " after those of other members")
        yield ClaimObstacle(f"{limit}, {needs}", subjects)
        if names := [name for volume, name in left.items() if volume.driver == driver]:
            unused = tuple(f"VolumeAttachment/{name}" for name in names)
            which = Private(Ref.of(unused[0]), f": {named(names)}", "")
            yield ClaimObstacle(
                (f"no Pod on {node} uses {len(names)} of its VolumeAttachments", which), unused
            )
