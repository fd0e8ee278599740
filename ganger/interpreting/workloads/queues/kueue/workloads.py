"""Reads a Workload of either API version, and what its Pods request as Kueue counts it.

Kueue's Configuration can exclude or replace resources, and no object shows it. So what Kueue has written into
the status of a Workload is preferred to its templates. Source: Kueue 0.17, pkg/workload.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.node_selectors import SelectorTerm
from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.domain.kube.resources import PODS, effective_requests
from ganger.interpreting.creation.containers import SIDES, containers_of, declared_requests_or_limits
from ganger.interpreting.creation.defaults import limit_range_defaults, with_pod_defaults
from ganger.interpreting.quota.objects import FlavorResource, KueuePodSet, KueueWorkload, QuotaReservation
from ganger.interpreting.workloads.jobs.manifests import (
    ManifestSection,
    field_value_error,
    format_path,
)
from ganger.interpreting.workloads.queues.kueue.queues import (
    amounts_in,
    labels_in,
    read_signed_int,
    requirements_in,
    tolerations_in,
)
from ganger.interpreting.workloads.trimming.declaration import ADMISSION_GATES, REPLACED_SLICE

_REQUEUE_LAST_REASONS: Final = ("PodsReadyTimeout", "AdmissionCheck")
"""After an eviction for one of these reasons, a Workload goes to the end of its queue."""
_LAYERS: Final = "podsetSliceRequiredTopologyConstraints"
_TOPOLOGY_FIELDS: Final = ("required", "preferred", "unconstrained", "podSetSliceRequiredTopology", _LAYERS)


class StoredWorkload(NamedTuple):
    """An existing Kueue Workload, parsed. Its PodSets have the requests written in their templates.

    By PodSet, `specs` has the Pod spec, and `counted` has one Pod's requests as Kueue reported them. `owners`
    are uids. `unmodelled` lists the fields, with values, that affect admission but that ganger does not
    evaluate. `replaces` is the key of the previous Workload slice of an elastic job that has grown.
    """

    workload: KueueWorkload
    specs: Mapping[str, Mapping[str, Any]]
    counted: Mapping[str, Mapping[str, int]]
    owners: tuple[str, ...]
    priority_class: str
    unmodelled: tuple[tuple[str, str], ...]
    replaces: str


def read_workload(whole: ManifestSection) -> StoredWorkload:
    """Parse a Kueue Workload. Raise ValueError that names the field if it is invalid."""
    metadata, spec, status = whole.at("metadata"), whole.at("spec"), whole.at("status")
    written = {each.text("name") or "main": each for each in spec.required_items("podSets")}
    done = {each.text("name"): each.number("count", 0) for each in status.items_of("reclaimablePods")}
    sets = {name: _read_pod_set(name, each, done.get(name, 0)) for name, each in written.items()}
    evicted = status.first_true_condition("", "Evicted")
    workload = KueueWorkload(
        namespace=metadata.text("namespace"),
        name=metadata.text("name"),
        queue=spec.text("queueName"),
        pod_sets=tuple(sets.values()),
        uid=metadata.text("uid"),
        priority=read_signed_int(spec, "priority") or 0,
        created_us=metadata.time("creationTimestamp") or 0,
        requeued_us=evicted.since
        if evicted is not None and evicted.reason in _REQUEUE_LAST_REASONS
        else None,
        requeue_at_us=status.at("requeueState").time("requeueAt"),
        active="active" not in spec.fields or bool(spec.path_if_true("active")),
        finished=status.first_true_condition("", "Finished") is not None,
        evicted=evicted is not None,
        checks={each.text("name"): each.text("state") for each in status.items_of("admissionChecks")},
        reservation=_read_quota_reservation(status, sets),
        kept_out=admission_gate_annotation(whole) or _gating_condition(status),
    )
    return StoredWorkload(
        workload,
        {name: each.at("template", "spec").fields for name, each in written.items()},
        _counted_requests_per_pod(status, sets),
        tuple(each.text("uid") for each in metadata.items_of("ownerReferences")),
        spec.at("priorityClassRef").text("name") or spec.text("priorityClassName"),
        tuple(
            field
            for each in written.values()
            for field in _unmodelled_topology_fields(each.at("topologyRequest"))
        ),
        metadata.at("annotations").text(REPLACED_SLICE),
    )


def admission_gate_annotation(whole: ManifestSection) -> tuple[str, str] | None:
    """Return the key and value of Kueue's `admission-gated-by` annotation on an object; None if unset."""
    gates = whole.at("metadata", "annotations").text(ADMISSION_GATES)
    return (ADMISSION_GATES, gates) if gates else None


def _gating_condition(status: ManifestSection) -> tuple[str, str] | None:
    """Return the type and the reason or status of a condition that bars a Workload from admission.

    Older logs have no other sign of the gate. Source: Kueue 0.19, IsAdmissible.
    """
    for each in status.items_of("conditions"):
        name, value, reason = map(each.text, ("type", "status", "reason"))
        if (name, value) == ("QuotaReserved", "False") and reason in ("AdmissionGated", "OnHold"):
            return name, reason
        if (name, value) == ("WaitingForReplacementPods", "True"):
            return name, value
    return None


def _unmodelled_topology_fields(request: ManifestSection) -> Iterator[tuple[str, str]]:
    values = {name: request.text(name) for name in ("podSetSliceRequiredTopology", "podSetGroupName")}
    values[_LAYERS] = ", ".join(each.text("topology") for each in request.items_of(_LAYERS))
    return ((format_path((*request.path, name)), value) for name, value in values.items() if value)


def format_claim_names(spec: Mapping[str, Any]) -> str:
    """Join the names of a Pod's `resourceClaims`. Kueue's Configuration decides what quota they need."""
    return ", ".join(each.text("name") for each in ManifestSection(spec).items_of("resourceClaims"))


def build_pod_set(name: str, count: int, spec: ManifestSection) -> KueuePodSet:
    """Build a PodSet from a Pod spec, without LimitRange defaults. Raise ValueError if it is invalid."""
    for container in (*spec.items_of("containers"), *spec.items_of("initContainers"), spec):
        for side in SIDES:
            amounts_in(container.at("resources", side))
    amounts_in(spec.at("overhead"))
    format_claim_names(spec.fields)
    terms = spec.at("affinity", "nodeAffinity", REQUIRED).items_of("nodeSelectorTerms")
    return KueuePodSet(
        name=name,
        count=count,
        requests=pod_requests(spec.fields, (), None),
        node_selector=labels_in(spec.at("nodeSelector")),
        affinity=tuple(
            SelectorTerm(requirements_in(each, "matchExpressions"), requirements_in(each, "matchFields"))
            for each in terms
        ),
        tolerations=tolerations_in(spec),
    )


def pod_requests(
    spec: Mapping[str, Any],
    limit_ranges: Sequence[Mapping[str, Any]],
    runtime_class: Mapping[str, Any] | None,
) -> dict[str, int]:
    """Return one Pod's requests as Kueue counts them.

    For an unset request, Kueue uses the LimitRange's default. The API server prefers the container's limit.
    """
    if limit_ranges:
        spec = deepcopy(spec)
    for limit_range in limit_ranges:
        for container in containers_of(spec):
            sides = {
                side: {
                    **limit_range_defaults(limit_range, side),
                    **declared_requests_or_limits(container, side),
                }
                for side in SIDES
            }
            container["resources"] = sides
    return effective_requests(with_pod_defaults(spec, (), runtime_class))


def _read_pod_set(name: str, written: ManifestSection, reclaimable: int) -> KueuePodSet:
    count, topology = max(written.number("count", 1) - reclaimable, 0), written.at("topologyRequest")
    least = written.number("minCount", None)
    return replace(
        build_pod_set(name, count, written.at("template", "spec")),
        min_count=None if least is None else min(least, count),
        required_topology=topology.text("required") or None,
        wants_topology=any(topology.fields.get(field) for field in _TOPOLOGY_FIELDS),
    )


def _pod_set_assignments(
    status: ManifestSection, sets: Mapping[str, KueuePodSet]
) -> list[tuple[KueuePodSet, int, ManifestSection]]:
    """Return (PodSet, admitted Pod count, assignment) for each of a Workload's `podSetAssignments`."""
    found = []
    for each in status.at("admission").items_of("podSetAssignments"):
        if (pods := sets.get(each.text("name") or "main")) is None:
            raise field_value_error(format_path((*each.path, "name")), "Invalid value: must name a pod set")
        found.append((pods, each.number("count", pods.count), each))
    return found


def _read_quota_reservation(
    status: ManifestSection, sets: Mapping[str, KueuePodSet]
) -> QuotaReservation | None:
    if not (queue := status.at("admission").text("clusterQueue")):
        return None
    usage: dict[FlavorResource, int] = {}
    flavors, counts = {}, {}
    for pods, count, assignment in _pod_set_assignments(status, sets):
        chosen = flavors[pods.name] = labels_in(assignment.at("flavors"))
        counts[pods.name] = count
        for resource, amount in amounts_in(assignment.at("resourceUsage")).items():
            if resource in chosen:
                pair = FlavorResource(chosen[resource], resource)
                used = amount // count * pods.count if pods.count < count else amount
                usage[pair] = usage.get(pair, 0) + used
    reserved = status.first_true_condition("", "QuotaReserved")
    since = 0 if reserved is None else reserved.since
    return QuotaReservation(cluster_queue=queue, usage=usage, since_us=since, flavors=flavors, counts=counts)


def _counted_requests_per_pod(
    status: ManifestSection, sets: Mapping[str, KueuePodSet]
) -> dict[str, Mapping[str, int]]:
    totals = [
        (pods, pods.count, each.at("resources"))
        for each in status.items_of("resourceRequests")
        if (pods := sets.get(each.text("name"))) is not None
    ]
    totals += [
        (pods, count, each.at("resourceUsage")) for pods, count, each in _pod_set_assignments(status, sets)
    ]
    return {
        pods.name: {name: amount // count for name, amount in amounts_in(total).items() if name != PODS}
        for pods, count, total in totals
        if count and total.fields
    }
