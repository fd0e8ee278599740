"""The volumes of a Pod that matter to scheduling."""

from collections.abc import Iterator

import msgspec

from ganger.domain.volumes.facts import Json


class InlineDisk(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A disk that a Pod names without a claim. Pods on one node can share it only if all are `read_only`."""

    name: str
    read_only: bool


class ClaimUse(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A volume from a claim. `name` is that of the claim, or that of the volume if it is `ephemeral`."""

    name: str
    ephemeral: bool = False

    def key_for(self, pod: str) -> str:
        """The key of the claim, for the Pod with the key `pod`."""
        return f"{pod}-{self.name}" if self.ephemeral else f"{pod.partition('/')[0]}/{self.name}"


class VolumeNeeds(msgspec.Struct, frozen=True, gc=False, array_like=True, cache_hash=True):
    """The claims and the inline disks of a Pod spec, in its order. Pods with one spec share it."""

    claims: tuple[ClaimUse, ...] = ()
    disks: tuple[InlineDisk, ...] = ()

    def claim_keys(self, pod: str) -> list[str]:
        """The keys of the claims, for the Pod with the key `pod`."""
        return [use.key_for(pod) for use in self.claims]


def volume_needs(spec: Json) -> VolumeNeeds | None:
    """None for a Pod spec that has no such volumes, as most have."""
    volumes = spec.get("volumes") or ()
    claims = dict.fromkeys(use for volume in volumes if (use := _claim_use(volume)))
    disks = dict.fromkeys(disk for volume in volumes for disk in _disks(volume))
    return VolumeNeeds(tuple(claims), tuple(disks)) if claims or disks else None


def _claim_use(volume: Json) -> ClaimUse | None:
    if claim := volume.get("persistentVolumeClaim"):
        return ClaimUse(claim.get("claimName") or "")
    return ClaimUse(volume.get("name") or "", ephemeral=True) if "ephemeral" in volume else None


def _disks(volume: Json) -> Iterator[InlineDisk]:
    """An rbd image has one name for each monitor, since one common monitor makes a conflict."""
    for source, field in (("gcePersistentDisk", "pdName"), ("iscsi", "iqn")):
        if disk := volume.get(source):
            yield InlineDisk(f"{source} {disk.get(field)}", bool(disk.get("readOnly")))
    if disk := volume.get("awsElasticBlockStore"):
        yield InlineDisk(f"awsElasticBlockStore {disk.get('volumeID')}", read_only=False)
    if disk := volume.get("rbd"):
        image = f"{disk.get('pool') or 'rbd'}/{disk.get('image')}"
        for monitor in disk.get("monitors") or ():
            yield InlineDisk(f"rbd {image} at {monitor}", bool(disk.get("readOnly")))
