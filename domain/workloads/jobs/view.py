"""A job as the checks see it: its objects, its Pods and groups, and the Pods that it lacks."""

from typing import NamedTuple

from ganger.domain.findings.phrase import Ref
from ganger.domain.state.objects import Group, Pod
from ganger.domain.workloads.jobs.reader import JobPart, PodRole

__all__ = ["JobPart", "JobView"]


class JobView(NamedTuple):
    """What was asked about, which is `ref`: a job, or else a group or a Pod.

    `parts` begin with the object that its user edits; a single Pod has none. `pods` are all that exist, also
    those that have ended. `groups` are the roots of their trees. `wanted` is how many Pods it wants now, and
    `needed` how many of them are enough; both are None if that is not known. `missing` are the wanted Pods
    that do not exist. Their paths are those in the first of `parts`. A Pod that has failed or is being
    deleted is missing, too, until it is replaced. A job that has ended lacks none.
    """

    ref: Ref
    parts: tuple[JobPart, ...] = ()
    pods: tuple[Pod, ...] = ()
    groups: tuple[Group, ...] = ()
    wanted: int | None = None
    needed: int | None = None
    missing: tuple[PodRole, ...] = ()

    @property
    def replicas(self) -> int | None:
        """`wanted` without the surge of a rolling update."""
        facts = self.parts[0].facts if self.parts else None
        if facts is None or facts.rolling is None or self.wanted is None:
            return self.wanted
        return min(self.wanted, facts.rolling.replicas)

    @property
    def pending(self) -> list[Pod]:
        """The Pods that wait for a node."""
        return [pod for pod in self.pods if pod.node is None and not pod.terminal]

    @property
    def bound(self) -> list[Pod]:
        """The Pods on nodes that have not ended."""
        return [pod for pod in self.pods if pod.bound_to is not None and not pod.terminal]
