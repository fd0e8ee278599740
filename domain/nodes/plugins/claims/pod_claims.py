"""The ResourceClaims which the entries of a Pod stand for. Source: KEP-4381 and KEP-5729."""

from collections.abc import Mapping
from typing import NamedTuple

from ganger.domain.devices.resource_claims import ClaimConsumer, ResourceClaimFacts
from ganger.domain.kube.kinds import POD, POD_GROUP, Kind
from ganger.domain.nodes.plugins.claims.claim_cycle import PodRefused
from ganger.domain.nodes.plugins.claims.claimant import Claimant


class UsedClaim(NamedTuple):
    """A claim, with the `user` for which it is to be reserved: the Pod or its PodGroup, as `kind` says."""

    facts: ResourceClaimFacts
    kind: Kind
    user: Claimant

    @property
    def is_reserved(self) -> bool:
        return any(consumer.uid == self.user.uid for consumer in self.facts.reserved_for)

    @property
    def consumer(self) -> ClaimConsumer:
        name = self.user.key.partition("/")[2]
        return ClaimConsumer(
            api_group=self.kind.group, resource=self.kind.plural, name=name, uid=self.user.uid
        )


def used_claims(pod: Claimant, claims: Mapping[str, ResourceClaimFacts]) -> list[UsedClaim]:
    """The claims of `pod` in its order, each once. Raises PodRefused if one of them cannot be used."""
    found: dict[str, UsedClaim] = {}
    names = pod.claim_names()
    for entry in pod.entries:
        kind, user = (POD_GROUP, pod.group) if pod.group and entry in pod.group.entries else (POD, pod)
        if entry.name not in names:
            raise PodRefused(f'pod "{pod.key}": ResourceClaim not created yet')
        if (name := names[entry.name]) is None:
            continue
        key = f"{pod.key.partition('/')[0]}/{name}"
        claim = claims.get(key)
        if claim is None:
            raise PodRefused(f'could not find ResourceClaim "{key}"')
        if claim.deleting:
            raise PodRefused(f'resourceclaim "{name}" is being deleted')
        if not entry.claim and (claim.owner is None or claim.owner.uid not in (pod.uid, user.uid)):
            raise PodRefused(f"ResourceClaim {key} was not created for pod {pod.key} (pod is not owner)")
        if claim.owner is not None and claim.owner.uid == pod.uid:  # as without DRAWorkloadResourceClaims
            kind, user = POD, pod
        found.setdefault(key, UsedClaim(claim, kind, user))
    return list(found.values())
