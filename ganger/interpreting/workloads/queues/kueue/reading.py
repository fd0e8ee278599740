"""All that Kueue decides on, from a State, and what could not be read of it.

Copies of a State share their objects. So each object is translated once for its bytes, and a Trial pays only
for those that it has changed.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.kube.resources import CPU, MEMORY
from ganger.domain.state.state import State
from ganger.interpreting.quota.answers import QueueStop
from ganger.interpreting.quota.objects import KueuePodSet, KueueWorkload, QuotaNode, QuotaObjects
from ganger.interpreting.quota.order import QueueSortKey, queue_sort_key
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.creation.invalid_quantities import first_invalid_quantity
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, fault_of
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.queues.kueue import queues
from ganger.interpreting.workloads.queues.kueue.rules import kueue_object_faults
from ganger.interpreting.workloads.queues.kueue.workloads import (
    StoredWorkload,
    format_claim_names,
    pod_requests,
    read_workload,
)
from ganger.interpreting.workloads.read_kinds import kueue as kinds
from ganger.interpreting.workloads.read_kinds.objects import find_manifest, is_kind_read, manifests_of_kind
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RUNTIME_CLASS
from ganger.interpreting.workloads.read_scope import has_unreadable
from ganger.interpreting.workloads.trimming.declaration import REPLACED_SLICE, ReadKind

QUEUE_LABEL: Final = "kueue.x-k8s.io/queue-name"
_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_SHARED: Final = (kinds.CLUSTER_QUEUE.kind.name, kinds.COHORT.kind.name, kinds.KUEUE_WORKLOAD.kind.name)
"""An object of these kinds can have or use the quota of any queue."""


_TRANSLATED: Final[dict[tuple[str, object], dict[str, tuple[bytes, Any, QueueStop | None]]]] = {}
"""By kind and reader, then by key: the last bytes of an object, and their translation. Objects that are gone
are dropped when they outnumber those of the State that is read."""


class ParsedKueueObjects:
    """The parsed Kueue objects of a State. Get the cached instance from `kueue_reading`.

    `faults` lists invalid objects, which are left out, and objects of an unknown API version, which are still
    used. `excluded` are resources that Kueue ignores, and `replaced` are resources that it converts to
    others, both inferred from Workloads. `levels` has each Topology's levels, and `priorities` the value of
    each WorkloadPriorityClass.
    """

    def __init__(self, state: State) -> None:
        self.faults: list[QueueStop] = []
        self.stored = self._read_all_of_kind(state, kinds.KUEUE_WORKLOAD, read_workload)
        self.levels = self._read_all_of_kind(state, kinds.TOPOLOGY, queues.read_topology_levels)
        self.priorities = self._read_all_of_kind(
            state, kinds.WORKLOAD_PRIORITY_CLASS, queues.read_priority_class_value
        )
        self.owned = {
            uid: each for each in sorted(self.stored.values(), key=_workload_sort_key) for uid in each.owners
        }
        self.excluded, self.replaced = _infer_uncounted_resources(self.stored)
        self._limit_ranges: dict[str, list[dict[str, Any]]] = {}
        labels = state.nodes.pods_on_nodes.namespaces
        objects = QuotaObjects(
            flavors=self._read_all_of_kind(state, kinds.RESOURCE_FLAVOR, queues.read_flavor),
            cluster_queues=self._read_all_of_kind(state, kinds.CLUSTER_QUEUE, queues.read_cluster_queue),
            cohorts=self._read_all_of_kind(state, kinds.COHORT, queues.read_cohort),
            local_queues=self._read_all_of_kind(state, kinds.LOCAL_QUEUE, queues.read_local_queue),
            namespaces={
                name: {**labels.get(name, {}), _NAME_LABEL: name}
                for name in sorted(state.other_objects.get(NAMESPACE.name, ()))
            },
            checks=self._read_all_of_kind(state, kinds.ADMISSION_CHECK, queues.is_admission_check_active),
            workloads={
                key: self._workload_with_counted_requests(state, each) for key, each in self.stored.items()
            },
            fair_sharing=any(
                self._read_all_of_kind(state, kinds.CLUSTER_QUEUE, _has_fair_sharing_status).values()
            ),
            now_us=state.at,
        )
        self.with_effective_quotas = [
            QuotaNode(kind.kind.name, name)
            for kind in (kinds.COHORT, kinds.CLUSTER_QUEUE)
            for name, has_them in self._read_all_of_kind(state, kind, _has_effective_quotas).items()
            if has_them
        ]
        self.faults = list(dict.fromkeys(self.faults))
        invalid = (each.kind for each in self.faults if each.cause == "notModelled")
        self.objects = replace(objects, unread=frozenset((*_unread_kinds(state), *invalid)))

    def with_counted_requests(
        self, state: State, namespace: str, pods: KueuePodSet, spec: Mapping[str, Any]
    ) -> KueuePodSet:
        """Return a PodSet with its requests adjusted for LimitRanges, overhead and excluded resources."""
        if namespace not in self._limit_ranges:
            found = manifests_of_kind(state, LIMIT_RANGE, namespace)
            self._limit_ranges[namespace] = [
                each for each in found if self._has_valid_quantities(LIMIT_RANGE, each)
            ]
        runtime = find_manifest(state, RUNTIME_CLASS, str(spec.get("runtimeClassName") or ""))
        runtime = (
            runtime if runtime is not None and self._has_valid_quantities(RUNTIME_CLASS, runtime) else None
        )
        ranges = self._limit_ranges[namespace]
        requests = pod_requests(spec, ranges, runtime) if ranges or runtime else pods.requests
        return replace(pods, requests={k: amount for k, amount in requests.items() if k not in self.excluded})

    def extra_admission_stops(self, workload: KueueWorkload) -> tuple[QueueStop, ...]:
        """Return the obstacles to admitting `workload` that the quota model cannot see or decide."""
        objects, stored = self.objects, self.stored.get(workload.key)
        local = objects.local_queues.get(way := f"{workload.namespace}/{workload.queue}")
        queue = None if local is None else objects.cluster_queues.get(local.cluster_queue)
        flavors = [name for group in (queue.groups if queue else ()) for name in group.flavors]
        named = {objects.flavors[name].topology for name in flavors if name in objects.flavors}
        topologies = sorted(filter(None, named))
        used = {way, *flavors, *topologies, *(queue.checks if queue else ())}
        stops = [
            each
            for each in self.faults
            if each.kind in (*_SHARED, RUNTIME_CLASS.kind.name)
            or each.name in used
            or (each.kind == LIMIT_RANGE.kind.name and each.name.startswith(f"{workload.namespace}/"))
        ]
        if workload.reservation is not None:
            return tuple(stops)
        if queue is not None and not stops and "Workload" in objects.unread:
            stops.append(QueueStop("unread", "Workload", ""))
        if queue is not None and self.with_effective_quotas:
            stops += self._effective_quota_stops(queue.node)
        stops += (
            self.missing_object_stop("Topology", name) for name in topologies if name not in self.levels
        )
        unmodelled = list(stored.unmodelled if stored else ())
        for pods in workload.pod_sets:
            if stored is None or pods.name not in stored.counted:
                replaced = sorted(self.replaced.intersection(pods.requests))
                unmodelled += (("resources.transformations", each) for each in replaced)
                if stored is not None and (claims := format_claim_names(stored.specs.get(pods.name, {}))):
                    unmodelled.append(("resourceClaims", claims))
        if workload.replaces and queue is not None and any(each.flavors[1:] for each in queue.groups):
            unmodelled.append((REPLACED_SLICE, workload.replaces))  # it must retain its flavors
        return (*stops, *(QueueStop("notModelled", "Workload", workload.key, *each) for each in unmodelled))

    def missing_object_stop(self, kind: str, name: str) -> QueueStop:
        """Return the admission obstacle for an object that does not exist, or that was not read."""
        return QueueStop("unread" if kind in self.objects.unread else "missing", kind, name)

    def _effective_quota_stops(self, queue: QuotaNode) -> list[QueueStop]:
        """Return an obstacle if `queue` or a part of its tree of cohorts has `status.effectiveQuotas`.

        Kueue then ignores the quotas of the spec, if a feature gate is on. Source: KEP-12382.
        """
        path_to_root = self._quota_tree.path_to_root
        path = path_to_root(queue)
        for node in (*path, *self.with_effective_quotas):
            if node in self.with_effective_quotas and path_to_root(node)[-1] == path[-1]:
                return [QueueStop("notModelled", node.kind, node.name, "status.effectiveQuotas", "set")]
        return []

    @cached_property
    def _quota_tree(self) -> QuotaTree:
        return QuotaTree(self.objects)

    def _read_all_of_kind[T](
        self, state: State, kind: ReadKind, read: Callable[[ManifestSection], T]
    ) -> dict[str, T]:
        parsed, objects = {}, state.read_objects.get(kind.name, {})
        cache = _TRANSLATED.setdefault((kind.name, read), {})
        if len(cache) > 2 * len(objects):
            cache = _TRANSLATED[kind.name, read] = {key: cache[key] for key in objects if key in cache}
        for key, each in sorted(objects.items()):
            body, value, fault = cache.get(key, (None, None, None))
            if body != each.body:
                value, fault = _parse_object(read, kind.kind.name, key, each.body)
                cache[key] = each.body, value, fault
            if fault is not None:
                self.faults.append(fault)
            if value is not None:
                parsed[key] = value
        return parsed

    def _workload_with_counted_requests(self, state: State, stored: StoredWorkload) -> KueueWorkload:
        workload = stored.workload
        sets = (
            replace(pods, requests=stored.counted[pods.name])
            if pods.name in stored.counted
            else self.with_counted_requests(state, workload.namespace, pods, stored.specs[pods.name])
            for pods in workload.pod_sets
        )
        before = self.stored[stored.replaces].workload if stored.replaces in self.stored else None
        if workload.reservation or before is None or before.reservation is None or before.finished:
            return replace(workload, pod_sets=tuple(sets))
        reserved = before.reservation.counts
        added = (replace(pods, count=max(pods.count - reserved.get(pods.name, 0), 0)) for pods in sets)
        return replace(workload, pod_sets=tuple(added), replaces=before.key)

    def _has_valid_quantities(self, kind: ReadKind, manifest: Mapping[str, Any]) -> bool:
        """Whether all quantities of `manifest` are valid. If not, add the object to `faults`."""
        if (wrong := first_invalid_quantity(kind, manifest)) is not None:
            key = kind.kind.key_of(manifest["metadata"].get("namespace"), manifest["metadata"]["name"])
            self.faults.append(invalid_object_stop(kind.kind.name, key, wrong))
        return wrong is None


kueue_reading: Final = once_per_state(ParsedKueueObjects)


def quota_objects(state: State, now: int | None = None) -> QuotaObjects:
    """Return Kueue's queues, flavors and Workloads at `now`, as the input of the quota model.

    `now` is in microseconds. Before trusting an answer, see `extra_admission_stops`.
    """
    objects = kueue_reading(state).objects
    return objects if now is None or now == objects.now_us else replace(objects, now_us=now)


def has_cluster_queues(state: State) -> bool:
    return bool(state.read_objects.get(kinds.CLUSTER_QUEUE.name))


def invalid_object_stop(kind: str, key: str, fault: FieldError) -> QueueStop:
    """Return an admission obstacle for an invalid object."""
    return QueueStop("notModelled", kind, key, fault.field, fault.message)


def parse_workload(key: str, body: bytes) -> KueueWorkload | None:
    """Parse one version of a Workload; None if it is invalid, and so left out of the model."""
    stored, _ = _parse_object(read_workload, kinds.KUEUE_WORKLOAD.kind.name, key, body)
    return None if stored is None else stored.workload


def _parse_object(
    read: Callable[[ManifestSection], Any], kind: str, key: str, body: bytes
) -> tuple[Any, QueueStop | None]:
    whole = ManifestSection(msgspec.json.decode(body))
    try:
        value, version = read(whole), whole.text("apiVersion")
    except ValueError as error:
        return None, invalid_object_stop(kind, key, fault_of(error))
    if whole.at("metadata").text("uid") == key:  # it had no uid, so no API server has accepted it
        # An unknown policy is not invalid here: it may come from a later Kueue.
        found = (
            each for each in kueue_object_faults(whole.fields) if each.reason != "FieldValueNotSupported"
        )
        if (fault := next(found, None)) is not None:
            return None, invalid_object_stop(kind, key, fault)
    is_known = version.rpartition("/")[2] in kinds.KUEUE_VERSIONS
    return value, None if is_known else QueueStop("unknownPolicy", kind, key, "apiVersion", version)


def _workload_sort_key(stored: StoredWorkload) -> tuple[bool, bool, QueueSortKey]:
    """Return a key that sorts a job's current Workload last: unfinished, waiting, latest in the queue."""
    workload = stored.workload
    return not workload.finished, workload.reservation is None, queue_sort_key(workload)


def _has_fair_sharing_status(whole: ManifestSection) -> bool:
    return "fairSharing" in whole.at("status").fields


def _has_effective_quotas(whole: ManifestSection) -> bool:
    return whole.at("status").fields.get("effectiveQuotas") is not None


def _infer_uncounted_resources(stored: Mapping[str, StoredWorkload]) -> tuple[frozenset[str], frozenset[str]]:
    """Infer from Workloads which resources Kueue excludes from quota, and which it converts to others.

    A resource that Kueue counted for any Workload is in neither set.
    """
    excluded: set[str] = set()
    replaced: set[str] = set()
    seen: set[str] = set()
    for each in stored.values():
        for pods in each.workload.pod_sets:
            if (counted := each.counted.get(pods.name)) is not None:
                added = counted.keys() - pods.requests.keys() - {CPU, MEMORY, "ephemeral-storage"}
                (replaced if added else excluded).update(pods.requests.keys() - counted.keys())
                seen.update(counted)
    return frozenset(excluded - replaced - seen), frozenset(replaced - seen)


def _unread_kinds(state: State) -> Iterator[str]:
    """Yield the kinds that Kueue depends on and whose objects may not all have been read.

    A saved file cannot show that a kind has no objects, and many clusters have no Cohorts or Workloads. So
    both kinds count as read if the file has ClusterQueues. The exception is Workloads, if a queued Job has
    started and so must have one.
    """
    listed = {name for name, _ in state.listed}
    is_saved = is_kind_read(state, kinds.CLUSTER_QUEUE) and kinds.CLUSTER_QUEUE.name not in listed
    for kind in kinds.KUEUE_KINDS:
        if has_unreadable(state, kind.kind.name):
            yield kind.kind.name
        elif kind.name in listed and (kind.name, "") not in state.listed:
            yield from [kind.kind.name] if kind is kinds.KUEUE_WORKLOAD else []
        elif not is_kind_read(state, kind):
            can_be_empty = kind is kinds.COHORT or (
                kind is kinds.KUEUE_WORKLOAD and not _has_started_queued_job(state)
            )
            yield from [] if is_saved and can_be_empty else [kind.kind.name]
    yield NAMESPACE.name  # that of a Workload exists


def _has_started_queued_job(state: State) -> bool:
    jobs = state.read_objects.get("Job.batch", {}).values()
    return any(QUEUE_LABEL.encode() in each.body and b'"startTime"' in each.body for each in jobs)
