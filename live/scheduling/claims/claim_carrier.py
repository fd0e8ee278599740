"""Carries out what a decision has chosen of volumes and devices."""

from ganger.domain.state.objects import Pod
from ganger.domain.state.pre_bind import not_ready
from ganger.live.scheduling.carrier import Scene
from ganger.live.scheduling.claims.readiness import ClaimsReady, ClaimsRefused, Readiness


class ClaimCarrier:
    """The binder is given `prepare` of the one instance, and asks it for each assumed member."""

    def prepare(self, scene: Scene, pod: Pod) -> Readiness:
        """Whether the assumed `pod` can be bound now. It never waits."""
        state = scene.cluster.state
        claimant = state.claimant(pod)
        if claimant.entries or claimant.extended:
            return ClaimsRefused("ganger does not allocate ResourceClaims")
        found = not_ready(state, pod)
        if found is None:
            return ClaimsReady()
        return ClaimsRefused(
            found.error if found.waits_for is None else "ganger does not bind PersistentVolumeClaims"
        )
