"""A job as the checks see it: its objects, its Pods and groups, and the Pods that it lacks."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from ganger.domain.findings.phrase import Ref
from ganger.domain.state.objects import Group, Pod
from ganger.live.jobs.reader import JobFacts, PodRole
from ganger.live.read_kinds.declaration import ReadKind


class JobPart(NamedTuple):
    """One object of a job, such as a JobSet or one of its Jobs.

    Without `manifest`, it is only known from owner references or Events. Without `facts`, it was not read or
    not understood, and `problem` says which.
    """

    ref: Ref
    uid: str
    declared: ReadKind | None = None
    manifest: Mapping[str, Any] | None = None
    facts: JobFacts | None = None
    problem: str = ""


class JobView(NamedTuple):
    """What was asked about, which is `ref`: a job, or else a group or a Pod.

    `parts` begin with the object that its user edits; a single Pod has none. `pods` are all that exist, also
    those that have ended. `groups` are the roots of their trees. `wanted` is how many Pods it wants now, and
    `needed` how many of them are enough; both are None if that is not known. `missing` are the wanted Pods
    that do not exist. Their paths are those in the first of `parts`.
    """

    ref: Ref
    parts: tuple[JobPart, ...] = ()
    pods: tuple[Pod, ...] = ()
    groups: tuple[Group, ...] = ()
    wanted: int | None = None
    needed: int | None = None
    missing: tuple[PodRole, ...] = ()

    @property
    def pending(self) -> list[Pod]:
        """The Pods that wait for a node."""
        return [pod for pod in self.pods if pod.node is None and not pod.terminal]

    @property
    def bound(self) -> list[Pod]:
        """The Pods on nodes that have not ended."""
        return [pod for pod in self.pods if pod.bound_to is not None and not pod.terminal]
