"""Changes of a cluster as values, for a cluster in memory, a Cluster of a store, or anything similar."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from ganger.domain.errors import Refused
from ganger.testing.manifests import Manifest, key_of

TOLERATION: Manifest = {"key": "dedicated", "operator": "Exists"}


class Target(Protocol):
    """The cluster that actions change."""

    def apply(self, manifests: Sequence[Manifest]) -> Any:
        """Create or update objects as one batch."""

    def delete(self, kind: str, key: str, *, grace: int | None = None) -> Any:
        """Delete an object."""

    def configure(self, document: Mapping[str, Any]) -> Any:
        """Configure the scheduler by a KubeSchedulerConfiguration."""

    def stored(self, kind: str, key: str) -> Manifest | None:
        """An object as stored; None if it does not exist."""


@dataclass(frozen=True)
class Apply:
    """Create objects, or update nodes and groups, by their whole manifests.

    Pods that exist are left out, since most of their fields cannot change.
    """

    manifests: tuple[Manifest, ...]

    def on(self, target: Target) -> None:
        target.apply([each for each in self.manifests if not _is_existing_pod(each, target)])


def _is_existing_pod(manifest: Manifest, target: Target) -> bool:
    return manifest["kind"] == "Pod" and target.stored("Pod", key_of(manifest)) is not None


@dataclass(frozen=True)
class Delete:
    """Delete an object."""

    kind: str
    key: str
    grace: int | None = None

    def on(self, target: Target) -> None:
        target.delete(self.kind, self.key, grace=self.grace)


@dataclass(frozen=True)
class ChangeField:
    """Change one field of an existing Pod or PodGroup."""

    kind: str
    key: str
    what: str
    value: Any = None

    def on(self, target: Target) -> None:
        stored = target.stored(self.kind, self.key)
        if stored is None:
            return
        changed = {**stored, "metadata": {**stored["metadata"]}, "spec": {**stored["spec"]}}
        match self.what:
            case "ungate":
                changed["spec"].pop("schedulingGates", None)
            case "tolerate":
                changed["spec"]["tolerations"] = [*stored["spec"].get("tolerations", ()), TOLERATION]
            case "deadline":
                changed["spec"]["activeDeadlineSeconds"] = self.value
            case "release":
                changed["metadata"].pop("finalizers", None)
            case "phase":
                changed["status"] = {**stored.get("status", {}), "phase": self.value}
            case "minCount":
                if "gang" not in stored["spec"]["schedulingPolicy"]:
                    return
                changed["spec"]["schedulingPolicy"] = {"gang": {"minCount": self.value}}
            case unknown:
                raise ValueError(f"unknown change {unknown!r}")
        target.apply([changed])


@dataclass(frozen=True)
class ConfigureScheduler:
    """Configure the scheduler by a whole KubeSchedulerConfiguration."""

    document: Manifest

    def on(self, target: Target) -> None:
        target.configure(self.document)


Action = Apply | Delete | ChangeField | ConfigureScheduler


def perform(action: Action, target: Target) -> bool:
    """Apply `action` to the target cluster; return False if the cluster rejects it."""
    try:
        action.on(target)
    except Refused:
        return False
    return True


@dataclass(frozen=True)
class Wait:
    """A test step: advance the clock, run the simulated kubelets, and make at most `cycles` decisions."""

    milliseconds: int
    cycles: int
