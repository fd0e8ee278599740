"""Reads the objects on which the meaning of a new Pod depends, to learn whether their watches are current.

A Pod that is seen before its PodGroup, its Job or its Workload can be bound alone, or with too low a minimum.
A Pod that is seen before its claim gets a false Event. A quiet watch does not say whether it is late. But the
object, as it was at the Pod's resourceVersion, says which version its watch must have shown.

Each new Pod also depends on the Nodes. But a Node can just as well change after the Pod was created, so no
wait makes that safe. The binder checks the node once more.
"""

import logging
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.kube.kinds import (
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD_GROUP,
    RESOURCE_CLAIM,
    STORAGE_CLASS,
    Kind,
)
from ganger.interpreting.observing.gangs.gang_members import is_ganger_scheduler
from ganger.interpreting.workloads.gang_systems.kueue import OWNER_UID, Kueue
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.trimming.trimmed_objects import Trimmed, TrimmedOwner, TrimmedPod
from ganger.record.advising import affects_scheduling
from ganger.record.arrivals import Scope
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError, RequestRefused
from ganger.sources.api_server.lists import Collection
from ganger.sources.api_server.watches import parse_resource_version

MAX_READS: Final = 16
"""Pods that depend on more objects are a backlog. To read for it would take longer than to wait."""
READ_TIMEOUT_S: Final = 2

log = logging.getLogger("ganger.recorder")


class Reading(NamedTuple):
    """What some new Pods wait for."""

    versions: dict[Scope, int]
    """For each watch, the version that it must have shown."""
    is_complete: bool
    """False if the Pods may depend on more: an object is missing or unreadable, or is not named by them."""


class _Reference(NamedTuple):
    """One object by its name, or the Workloads of Kueue that belong to some owners."""

    api_group: str
    kind: str
    namespace: str
    name: str = ""
    owner_uids: tuple[str, ...] = ()


_UNKNOWN: Final = _Reference("", "", "")
"""Stands for objects that cannot be named in advance."""


class _Metadata(Trimmed):
    owner_references: tuple[TrimmedOwner, ...] = ()
    resource_version: str = ""


class _Object(Trimmed):
    metadata: _Metadata
    spec: dict[str, msgspec.Raw] = msgspec.field(default_factory=dict)


class _List(Trimmed):
    items: list[_Object] | None = None


class DependencyReader:
    """Reads for the Pods that name one of the schedulers that `schedules` returns.

    `watched_kind` returns the kind with an API group and a name; None if it has no watch.
    """

    def __init__(
        self,
        client: ApiClient,
        watched_kind: Callable[[str, str], Kind | None],
        schedules: Callable[[], Sequence[str]],
    ) -> None:
        self._client = client
        self._watched_kind = watched_kind
        self._schedules = schedules

    def abort(self) -> None:
        """Make the current read and all later ones fail. Thread-safe."""
        self._client.abort()

    def close(self) -> None:
        self._client.close()

    def read(self, pods: Iterable[TrimmedPod], version: int) -> Reading:
        """Read what `pods` depend on, directly or not, as it was at the resourceVersion `version`."""
        versions: dict[Scope, int] = {}
        direct = (each for pod in pods for each in _references_of(pod, self._schedules()))
        references = list(dict.fromkeys(self._watched(direct)))
        is_complete = True
        for reference in references:  # it grows
            if len(references) > MAX_READS:
                return Reading(versions, is_complete=False)
            if (kind := self._watched_kind(reference.api_group, reference.kind)) is None:
                is_complete = False  # it is _UNKNOWN, or its watch has just ended
                continue
            try:
                objects = self._fetch(kind, reference, version)
            except RequestRefused as error:
                log.debug("cannot read what a new Pod depends on: %s", error)
                objects = []
            except ClusterError as error:  # further reads would only fail as slowly
                log.debug("cannot read what a new Pod depends on: %s", error)
                self._client.close()
                return Reading(versions, is_complete=False)
            is_complete &= bool(objects)  # the log may still have an object that is deleted
            scope = Scope.of(Collection(kind))
            for found in objects:
                if affects_scheduling(scope):
                    changed = parse_resource_version(found.metadata.resource_version)
                    versions[scope] = max(changed, versions.get(scope, 0))
                further = self._watched(_references_in(found, reference))
                references += [each for each in dict.fromkeys(further) if each not in references]
        return Reading(versions, is_complete)

    def _watched(self, references: Iterable[_Reference]) -> Iterator[_Reference]:
        """Leave out the kinds that have no watch, since the log has nothing of them."""
        for each in references:
            if each is _UNKNOWN or self._watched_kind(each.api_group, each.kind) is not None:
                yield each

    def _fetch(self, kind: Kind, reference: _Reference, version: int) -> list[_Object]:
        # A list needs no further right. With a name and an exact version, etcd answers it at once. Any other
        # list waits up to 0.1 s for the server's cache. Source: kube-apiserver, ShouldDelegateExactRV.
        query: dict[str, str | int] = {"resourceVersion": version, "resourceVersionMatch": "Exact"}
        if reference.name:
            query["fieldSelector"] = f"metadata.name={reference.name}"
        else:
            query["labelSelector"] = f"{OWNER_UID} in ({','.join(reference.owner_uids)})"
        path = Collection(kind, reference.namespace if kind.namespaced else None).path
        page = self._client.get_and_decode(path, _List, query, patience_s=READ_TIMEOUT_S, tries=1)
        return page.items or []


def _references_of(pod: TrimmedPod, schedules: Sequence[str]) -> Iterator[_Reference]:
    namespace, spec = pod.metadata.namespace or "", pod.spec
    if not spec.node_name and not is_ganger_scheduler(spec.scheduler_name, schedules):
        return  # no decision is about it, and it takes no capacity yet
    # A watch leaves the affinity undecoded. With that selector, the labels of any Namespace can matter.
    selects_namespaces = b'"namespaceSelector"' in msgspec.json.encode(spec.affinity)
    if spec.node_name or spec.workload_ref or selects_namespaces:
        yield _UNKNOWN
        return
    yield from _references_to_owners(pod.metadata.owner_references or (), namespace)
    yield from _references_to_gangs(pod, namespace)
    for volume in spec.volumes or ():
        if volume.ephemeral is not None:
            yield _UNKNOWN  # a controller has yet to create its claim
        elif volume.persistent_volume_claim is not None:
            yield _reference_to(PERSISTENT_VOLUME_CLAIM, namespace, volume.persistent_volume_claim.claim_name)
    for claim in spec.resource_claims or ():
        name = claim.get("resourceClaimName")
        yield _reference_to(RESOURCE_CLAIM, namespace, name) if name else _UNKNOWN


def _references_to_gangs(pod: TrimmedPod, namespace: str) -> Iterator[_Reference]:
    names_gang = False
    if (group := pod.spec.scheduling_group) is not None and group.pod_group_name:
        names_gang = True
        yield _reference_to(POD_GROUP, namespace, group.pod_group_name)
    for adapter in ADAPTERS:
        if name := adapter.gang_name_of(pod):
            names_gang = True
            for api_group, kind in adapter.kinds:
                yield _Reference(api_group, kind, namespace, name)
    if not names_gang:
        yield from _reference_to_workloads(Kueue().owner_uids_of(pod), namespace)


def _references_in(found: _Object, reference: _Reference) -> Iterator[_Reference]:
    """Yield what an object that a Pod depends on depends on in turn."""
    namespace, owners = reference.namespace, found.metadata.owner_references
    if _is_of_kind(reference, PERSISTENT_VOLUME_CLAIM):
        for kind, field in ((PERSISTENT_VOLUME, "volumeName"), (STORAGE_CLASS, "storageClassName")):
            if name := _field_of(found, field):
                yield _reference_to(kind, "", name)
    elif _is_of_kind(reference, POD_GROUP):
        if _field_of(found, "parentCompositePodGroupName") or _field_of(found, "resourceClaims"):
            yield _UNKNOWN  # the other groups of its tree, or claims that a controller creates
        if "gang" not in (_field_of(found, "schedulingPolicy") or ()):
            # The default group of a Job yields to a Workload of Kueue.
            yield from _reference_to_workloads([each.uid for each in owners], namespace)
    else:
        yield from _references_to_owners(owners, namespace)


def _references_to_owners(owners: Iterable[TrimmedOwner], namespace: str) -> Iterator[_Reference]:
    for owner in owners:
        yield _Reference(owner.api_version.rpartition("/")[0], owner.kind, namespace, owner.name)


def _reference_to_workloads(owner_uids: Iterable[str], namespace: str) -> Iterator[_Reference]:
    if uids := tuple(owner_uids):
        yield _Reference(KUEUE_WORKLOAD.kind.group, KUEUE_WORKLOAD.kind.name, namespace, owner_uids=uids)


def _reference_to(kind: Kind, namespace: str, name: str) -> _Reference:
    return _Reference(kind.group, kind.name, namespace, name)


def _is_of_kind(reference: _Reference, kind: Kind) -> bool:
    return (reference.api_group, reference.kind) == (kind.group, kind.name)


def _field_of(found: _Object, name: str) -> Any:
    return msgspec.json.decode(found.spec.get(name, b"null"))
