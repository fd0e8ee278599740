"""Maps each Pod to its gang of another system, and each such gang to its key in the log.

A Pod names its gang, or a gang belongs to the job that owns the Pod. Either can be seen first. Groups of
several systems can have the same name. In the log each has one of its own: the first one has the plain name,
and the others get `@` and their system added.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from ganger.domain.events.unchecked_names import sanitize_name
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod

KUBERNETES: Final = "Kubernetes"
"""The system of Kubernetes' own groups, which always have their plain names."""


def suffixed_gang_key(key: str, system: str) -> str:
    """Return `key@system`, the log key for a gang whose plain key is taken by another system's group."""
    return f"{key}@{system.lower()}"


class GangRef(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A Pod's reference to a gang: the gang's key or, if `owner` is set, the uid of their common owner."""

    system: str
    gang: str
    owner: bool = False


def gang_refs_of(pod: TrimmedPod) -> tuple[GangRef, ...]:
    """Return the references of `pod` to gangs: first those by name, then those by owner."""
    by_name, by_owner = [], []
    for adapter in ADAPTERS:
        if name := adapter.gang_name_of(pod):
            by_name.append(GangRef(adapter.system, f"{pod.metadata.namespace}/{sanitize_name(name)}"))
        if owners := adapter.owner_uids_of(pod):
            by_owner += [GangRef(adapter.system, uid, owner=True) for uid in owners]
    return (*by_name, *by_owner)


class Memberships:
    """An index of the existing groups, and of the Pods that refer to them."""

    def __init__(self, journal: Journal) -> None:
        self._systems = journal.open_dict("systems", str, str)
        """The system of each group, by its key in the log."""
        self._namings = journal.open_dict("namings", str, list[GangRef])
        """How Pods name each gang, by its key in the log."""
        self._keys = journal.open_dict("keys", GangRef, str)
        """The key in the log for each reference. Of several gangs with one owner, it has the newest."""
        self._created = journal.open_dict("created", str, str)
        """The `creationTimestamp` of each gang, by its key in the log."""
        self._gangs: dict[GangRef, set[str]] = {}
        """All gangs that are named in each way."""
        for key, namings in self._namings.items():
            for naming in namings:
                self._gangs.setdefault(naming, set()).add(key)
        self._named_by = journal.open_dict("namedBy", str, tuple[GangRef, ...])
        """How each Pod names its gangs: first by their names, and the one that it is scheduled with first.

        The default PodGroup of its Job is last, as an owner of the system KUBERNETES.
        """
        self._pods: dict[str, dict[str, None]] = {}
        """The Pods that name a gang in some way, whatever its system."""
        for pod, named_by in self._named_by.items():
            self._index_pod_by_gang(pod, named_by)

    def log_key_for(self, system: str, gang: str) -> str:
        """Return a gang's key in the event log, with `@system` added if another system uses the name."""
        known = self._keys.get(GangRef(system, gang))
        if known is not None:
            return known
        return gang if self._systems.get(gang, system) == system else suffixed_gang_key(gang, system)

    def gang_system_of(self, key: str) -> str | None:
        """The system of the group that has `key` in the log; None if no group has it."""
        return self._systems.get(key)

    def add_native_group(self, key: str) -> None:
        """Register a native Kubernetes group. The caller must first move any other gang off its key."""
        self._systems[key] = KUBERNETES

    def restore_log_key(self, system: str, gang: str, key: str) -> None:
        """Let the next `add_gang` use the key that a gang already has in the log."""
        self._keys[GangRef(system, gang)] = key

    def add_gang(
        self, system: str, gang: str, owners: Iterable[str] = (), created: str | None = None
    ) -> None:
        """Register a gang of another system."""
        key = self.log_key_for(system, gang)
        self.drop_group(key)
        self._systems[key] = system
        if created:
            self._created[key] = created
        self._namings[key] = [
            GangRef(system, gang),
            *(GangRef(system, owner, owner=True) for owner in owners),
        ]
        for naming in self._namings[key]:
            self._gangs.setdefault(naming, set()).add(key)
            self._resolve_to_newest_gang(naming)

    def drop_group(self, key: str) -> None:
        self._systems.pop(key)
        self._created.pop(key)
        for naming in dict.fromkeys(self._namings.pop(key) or ()):
            self._gangs[naming].remove(key)
            self._resolve_to_newest_gang(naming)

    def _resolve_to_newest_gang(self, naming: GangRef) -> None:
        if gangs := self._gangs[naming]:
            self._keys[naming] = max(gangs, key=lambda key: (self._created.get(key, ""), key))
        else:
            del self._gangs[naming]
            self._keys.pop(naming)

    def add_pod(self, pod: str, named_by: tuple[GangRef, ...]) -> list[GangRef]:
        """Record the gangs that a Pod names now; return those that no Pod names any more."""
        before = self._named_by.get(pod, ())
        if before == named_by:
            return []
        unnamed = [each for each in self.drop_pod(pod) if each not in named_by] if before else []
        if named_by:
            self._named_by[pod] = named_by
        self._index_pod_by_gang(pod, named_by)
        return unnamed

    def drop_pod(self, pod: str) -> list[GangRef]:
        """Forget the gangs that a Pod named; return those that no Pod names any more."""
        unnamed = []
        for naming in self._named_by.pop(pod) or ():
            pods = self._pods.get(naming.gang, {})
            pods.pop(pod, None)
            if not pods:
                self._pods.pop(naming.gang, None)
                if not naming.owner:
                    unnamed.append(naming)
        return unnamed

    def _index_pod_by_gang(self, pod: str, named_by: Sequence[GangRef]) -> None:
        for naming in named_by:
            self._pods.setdefault(naming.gang, {})[pod] = None

    def gang_key_of_pod(self, pod: str) -> str | None:
        """Return the log key of a Pod's gang, even one that does not exist yet; None if it has no gang."""
        named_by = self._named_by.get(pod, ())
        for naming in named_by:
            if (key := self._keys.get(naming)) is not None:
                return key
        if named_by and not named_by[0].owner:
            return self.log_key_for(named_by[0].system, named_by[0].gang)
        return None

    def default_group_of(self, pod: str) -> str | None:
        """Return the key of the default PodGroup of the Pod's Job; None if there is none."""
        named_by = self._named_by.get(pod)
        return named_by[-1].gang if named_by and named_by[-1].system == KUBERNETES else None

    def pods_referring_to(self, names: Iterable[str]) -> list[str]:
        """Return the keys of the Pods that refer to any of the given gang keys or owner uids."""
        return list(dict.fromkeys(pod for name in names for pod in self._pods.get(name, ())))
