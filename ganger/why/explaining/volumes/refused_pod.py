"""A refused Pod with volumes."""

from typing import NamedTuple

from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import VolumeClaimFacts
from ganger.domain.volumes.needs import VolumeNeeds
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle


class PodWithVolumes(NamedTuple):
    """A Pod which waits in `state`. There, no member of its refused group has a node or a chosen volume."""

    state: State
    pod: Pod
    needs: VolumeNeeds
    now: int

    @property
    def claims(self) -> list[VolumeClaimFacts]:
        """Those of its claims that exist."""
        return list(filter(None, map(self.state.volumes.claims.get, self.needs.claim_keys(self.pod.key))))

    def other_members(self) -> list[Pod]:
        """The Pods that are tried together with it."""
        entity = self.state.entity_of(self.pod)
        return (
            [] if entity is None else [each for each in self.state.pending_of(entity) if each is not self.pod]
        )

    def members_using(self, claim: VolumeClaimFacts) -> list[Pod]:
        others = self.other_members()
        return [
            each
            for each in others
            if each.spec.volumes and claim.key in each.spec.volumes.claim_keys(each.key)
        ]


def about(claim: VolumeClaimFacts, text: str, *more: str) -> ClaimObstacle:
    """A sentence that begins with `claim` and goes on with `text`."""
    return ClaimObstacle(f"PersistentVolumeClaim {claim.name} {text}", (subject_of(claim), *more))


def subject_of(claim: VolumeClaimFacts) -> str:
    return f"PersistentVolumeClaim/{claim.key}"
