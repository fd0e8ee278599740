"""The ResourceClaim that the scheduler makes for the extended resources of a Pod. Source: KEP-5004."""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from itertools import count, takewhile
from typing import Any

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_claims import (
    EXTENDED_RESOURCE_ANNOTATION,
    ClaimedDevices,
    RequestFacts,
    ResourceClaimFacts,
)
from ganger.domain.kube.kinds import POD, RESOURCE_CLAIM
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.uids import unpack_uid
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, ContainerRequest, ExtendedClaim

_MAX_PREFIX = 58
_SUFFIX_LENGTH = 5
"""The lengths of the two parts of a name that the API server generates."""


def devices_to_claim(
    requests: Sequence[ContainerRequest], node: NodeFacts, objects: DeviceObjects
) -> ClaimedDevices | None:
    """Return the devices that a Pod must claim on `node`; None if device plugins serve all `requests`."""
    device_requests = [
        RequestFacts(name=_device_request_name(one), device_class=serving.name, count=one.amount)
        for resource in dict.fromkeys(one.resource for one in requests)
        if not node.allocatable.get(resource) and (serving := objects.class_for_extended_resource(resource))
        for one in _requests_needing_devices([one for one in requests if one.resource == resource])
        if one.amount > 0
    ]
    device_requests.sort(key=lambda request: request.name)
    return (
        ClaimedDevices(requests=tuple((request,) for request in device_requests)) if device_requests else None
    )


def _device_request_name(one: ContainerRequest) -> str:
    return f"container-{one.place}-request-{one.rank}"


def extended_claim_status(requests: Sequence[ContainerRequest], claim: ExtendedClaim) -> dict[str, Any]:
    """Build a Pod's `status.extendedResourceClaimStatus`, which maps containers to requests of `claim`."""
    claimed_requests = [one for one in requests if _device_request_name(one) in claim.requests]
    mappings = [
        {
            "containerName": user.container,
            "requestName": _device_request_name(one),
            "resourceName": one.resource,
        }
        for user in requests
        for one in claimed_requests
        if one.resource == user.resource
        and (one == user or (user.ends_early and (one.ends_early or one.place > user.place)))
    ]
    return {"requestMappings": mappings, "resourceClaimName": claim.name}


def _requests_needing_devices(requests: Sequence[ContainerRequest]) -> list[ContainerRequest]:
    """Return the container requests that need devices of their own.

    Init containers reuse the devices of later containers. One extra request covers the largest shortfall of
    any init container.
    """
    lasting = [one for one in requests if not one.ends_early]
    lacking = [
        one._replace(amount=one.amount - sum(later.amount for later in lasting if later.place > one.place))
        for one in requests
        if one.ends_early
    ]
    return [*lasting, max(lacking, key=lambda one: one.amount)] if lacking else lasting


def find_or_make_claim(
    pod: Claimant, spec: ClaimedDevices, claims: Mapping[str, ResourceClaimFacts]
) -> ResourceClaimFacts:
    """Return an unallocated ResourceClaim for the Pod: one left by a failed binding, or a new one."""
    candidates = (
        claims.get(key) or ResourceClaimFacts(key=key, spec=spec) for key in _candidate_claim_keys(pod)
    )
    return next(one for one in candidates if one.spec == spec and one.allocation is None and not one.deleting)


def existing_extended_claims(
    pod: Claimant, claims: Mapping[str, ResourceClaimFacts]
) -> list[ResourceClaimFacts]:
    return [claims[key] for key in takewhile(claims.__contains__, _candidate_claim_keys(pod))]


def _candidate_claim_keys(pod: Claimant) -> Iterator[str]:
    """Yield possible keys for the Pod's generated claim, with suffixes derived from the Pod's uid."""
    namespace, _, name = pod.key.partition("/")
    prefix = f"{name}-extended-resources-"[:_MAX_PREFIX]
    return (f"{namespace}/{prefix}{_derive_uid(pod, str(number))[:_SUFFIX_LENGTH]}" for number in count())


def _derive_uid(pod: Claimant, purpose: str) -> str:
    return unpack_uid(hashlib.sha256(f"{pod.uid}/{purpose}".encode()).digest()[:16])


def extended_claim_manifest(pod: Claimant, claim: ResourceClaimFacts) -> dict[str, Any]:
    namespace, _, name = claim.key.partition("/")
    owner = {
        "apiVersion": POD.api_version,
        "kind": POD.name,
        "name": pod.key.partition("/")[2],
        "uid": pod.uid,
    }
    requests = [
        {
            "name": one.name,
            "exactly": {
                "deviceClassName": one.device_class,
                "allocationMode": "ExactCount",
                "count": one.count,
            },
        }
        for (one,) in claim.spec.requests
    ]
    return {
        "apiVersion": RESOURCE_CLAIM.api_version,
        "kind": RESOURCE_CLAIM.name,
        "metadata": {
            "name": name,
            "namespace": namespace,
            "uid": _derive_uid(pod, name),
            "annotations": {EXTENDED_RESOURCE_ANNOTATION: "true"},
            "ownerReferences": [{**owner, "controller": True}],
        },
        "spec": {"devices": {"requests": requests}},
    }
