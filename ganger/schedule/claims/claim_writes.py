"""The API requests that write or undo the choice of a volume, or the allocation of devices.

Each function is a generator which yields requests and is sent their answers. It reads the object first, and
patches with the resourceVersion that it has read. So it can be restarted at any point, and never overwrites
another writer's change. Source: kube-scheduler 1.37, PreBind, Unreserve.
"""

from collections.abc import Collection, Generator, Mapping, Sequence
from http import HTTPStatus
from typing import Any, Final

import msgspec

from ganger.domain.devices.allocations import dump_allocation, parse_allocation
from ganger.domain.devices.resource_claims import DELETE_PROTECTION, ClaimConsumer, ResourceClaimFacts
from ganger.domain.errors import GangerError
from ganger.domain.kube.kinds import (
    DEVICE_CLASS,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    RESOURCE_CLAIM,
    Kind,
)
from ganger.domain.volumes.facts import (
    BOUND_BY_CONTROLLER,
    SELECTED_NODE,
    Json,
    VolumeClaimFacts,
    parse_persistent_volume,
    with_claim_ref,
)
from ganger.schedule.api_requests import MERGE_PATCH, ServerAnswer, WriteRequest

WriteSteps = Generator[WriteRequest, ServerAnswer]
type _Exchange = Generator[WriteRequest, ServerAnswer, Json]

_KEPT_ANNOTATION: Final = "ganger.dev/reservation-kept"


class WriteFailed(GangerError):
    """Raised if a write to a claim or volume failed. `may_pass` marks a transient cause, to be retried."""

    def __init__(self, reason: str, *, may_pass: bool = False) -> None:
        super().__init__(reason)
        self.may_pass = may_pass


def prebind_volume(name: str, uid: str, claim: VolumeClaimFacts) -> WriteSteps:
    volume = yield from _get_object(PERSISTENT_VOLUME, name, uid)
    facts = parse_persistent_volume(name, volume)
    if facts.refers_to_claim(claim):
        return
    if facts.claim is not None:
        raise WriteFailed(f"PersistentVolume {name} was taken by another claim")
    reference = with_claim_ref(volume, claim)["spec"]["claimRef"]
    annotations = {BOUND_BY_CONTROLLER: "yes"}
    yield from _patch_object(
        PERSISTENT_VOLUME, volume, {"annotations": annotations}, spec={"claimRef": reference}
    )


def annotate_selected_node(key: str, uid: str, node: str) -> WriteSteps:
    claim = yield from _get_object(PERSISTENT_VOLUME_CLAIM, key, uid)
    selected = (claim["metadata"].get("annotations") or {}).get(SELECTED_NODE)
    if selected not in (None, node):
        raise WriteFailed(f"PersistentVolumeClaim {key} has the selected node {selected} already")
    if selected is None and not claim["spec"].get("volumeName"):
        yield from _patch_object(PERSISTENT_VOLUME_CLAIM, claim, {"annotations": {SELECTED_NODE: node}})


def reserve_claim(
    wanted: ResourceClaimFacts, uid: str, users: Sequence[ClaimConsumer], *, is_new: bool
) -> WriteSteps:
    """Reserve a ResourceClaim for Pods or PodGroups. If `is_new`, also write finalizer and allocation."""
    assert wanted.allocation is not None
    claim = yield from _get_object(RESOURCE_CLAIM, wanted.key, uid)
    status = claim.get("status") or {}
    consumers = status.get("reservedFor") or []
    known = {each["uid"] for each in consumers}
    missing = [msgspec.to_builtins(each) for each in users if each.uid not in known]
    change: dict[str, Any] = {"reservedFor": consumers + missing}
    if allocation := status.get("allocation"):
        if _allocated_device_ids(allocation) != _allocated_device_ids(dump_allocation(wanted.allocation)):
            raise WriteFailed(f"ResourceClaim {wanted.key} has got other devices meanwhile")
        if not missing:
            yield from _invalidate_sent_releases(claim)
            return
    elif not is_new:
        raise WriteFailed(f"ResourceClaim {wanted.key} has lost its devices meanwhile")
    else:
        allocation = dump_allocation(wanted.allocation)
        classes = {}
        for name in sorted(
            {each["deviceClassName"] for each in _allocated_requests_by_name(claim, allocation).values()}
        ):
            classes[name] = yield from _get_object(DEVICE_CLASS, name)
        change["allocation"] = _with_driver_config(allocation, claim, classes)
        if DELETE_PROTECTION not in (finalizers := claim["metadata"].get("finalizers") or []):
            claim = yield from _patch_object(
                RESOURCE_CLAIM, claim, {"finalizers": [*finalizers, DELETE_PROTECTION]}
            )
    yield from _patch_object(RESOURCE_CLAIM, claim, {}, status=change)


def _invalidate_sent_releases(claim: Json) -> _Exchange:
    """Change the claim's resourceVersion, so that a release which got no clear answer cannot be stored."""
    annotations = {_KEPT_ANNOTATION: claim["metadata"]["resourceVersion"]}
    return _patch_object(RESOURCE_CLAIM, claim, {"annotations": annotations})


def unreserve_claim(key: str, uid: str, users: Collection[str]) -> WriteSteps:
    """End the reservations of the consumers with the uids `users`, and free the devices if none is left.

    The removal of the finalizer changes the resourceVersion, so an allocation that is still in flight fails.
    """
    claim = yield from _get_object(RESOURCE_CLAIM, key, uid)
    status, finalizers = claim.get("status") or {}, claim["metadata"].get("finalizers") or []
    consumers = status.get("reservedFor") or []
    others = [each for each in consumers if each["uid"] not in users]
    if others or DELETE_PROTECTION not in finalizers:  # a scheduler's allocation has this finalizer
        if others != consumers:
            yield from _patch_object(RESOURCE_CLAIM, claim, {}, status={"reservedFor": others})
        return
    if status.get("allocation"):
        nothing = dict.fromkeys(("allocation", "devices", "reservedFor"))
        claim = yield from _patch_object(RESOURCE_CLAIM, claim, {}, status=nothing)
    rest = [each for each in finalizers if each != DELETE_PROTECTION]
    yield from _patch_object(RESOURCE_CLAIM, claim, {"finalizers": rest})


def _allocated_device_ids(allocation: Json) -> list[tuple[str, str]]:
    return [(each.request, str(each.device_id)) for each in parse_allocation(allocation).devices]


def _get_object(kind: Kind, key: str, uid: str | None = None) -> _Exchange:
    answer = yield WriteRequest("GET", _object_path(kind, key), urgent=True, lane="claims", wakes_loop=True)
    if answer.code == HTTPStatus.NOT_FOUND:
        raise WriteFailed(f"{kind.name} {key} is gone, or the API server does not serve {kind.api_version}")
    if not answer.ok:
        raise _write_failed_error(f"reading {kind.name} {key}: {answer.message}", answer)
    if uid not in (None, answer.body["metadata"]["uid"]):
        raise WriteFailed(f"{kind.name} {key} was deleted and created again")
    return answer.body


def _patch_object(kind: Kind, read: Json, metadata: Json, **parts: Json) -> _Exchange:
    old = read["metadata"]
    key = kind.key_of(old.get("namespace"), old["name"])
    body = {"metadata": {**metadata, "uid": old["uid"], "resourceVersion": old["resourceVersion"]}, **parts}
    path = _object_path(kind, key) + ("/status" if "status" in parts else "")
    answer = yield WriteRequest("PATCH", path, body, MERGE_PATCH, urgent=True, lane="claims", wakes_loop=True)
    if answer.ok:
        return answer.body
    # The reason goes into the log, and a complaint about an allocation can quote the driver's config.
    may_quote = kind is RESOURCE_CLAIM and answer.code and " cannot patch resource " not in answer.message
    reason = f"status {answer.code} {answer.body.get('reason', '')}".strip() if may_quote else answer.message
    raise _write_failed_error(f"patching {kind.name} {key}: {reason}", answer)


def _write_failed_error(reason: str, answer: ServerAnswer) -> WriteFailed:
    return WriteFailed(reason, may_pass=not answer.is_permanent_refusal)


def _object_path(kind: Kind, key: str) -> str:
    namespace, _, name = key.rpartition("/")
    scope = f"/namespaces/{namespace}" if namespace else ""
    return f"/{'apis' if kind.group else 'api'}/{kind.api_version}{scope}/{kind.plural}/{name}"


def _allocated_requests_by_name(claim: Json, allocation: Json) -> dict[str, Json]:
    """The requests of `claim` which have devices, by name; an alternative as `request/alternative`."""
    requests = {}
    for request in _devices_spec(claim).get("requests") or ():
        requests[request["name"]] = request.get("exactly") or {}
        requests |= {f"{request['name']}/{one['name']}": one for one in request.get("firstAvailable") or ()}
    return {each["request"]: requests[each["request"]] for each in allocation["devices"]["results"]}


def _with_driver_config(allocation: Json, claim: Json, classes: Mapping[str, Json]) -> dict[str, Any]:
    """Add the DeviceClasses' driver config to an allocation, then the claim's, which takes precedence.

    The log does not store this config. Source: kube-scheduler's allocator.
    """
    served = _allocated_requests_by_name(claim, allocation)
    by_class: dict[str, list[str]] = {}
    for name, request in served.items():
        by_class.setdefault(request["deviceClassName"], []).append(name)
    config = [
        {**entry, "source": "FromClass", "requests": names}
        for device_class, names in by_class.items()
        for entry in classes[device_class]["spec"].get("config") or ()
    ]
    named = {*served, *(name.partition("/")[0] for name in served)}
    config += (
        {**entry, "source": "FromClaim"}
        for entry in _devices_spec(claim).get("config") or ()
        if not entry.get("requests") or named.intersection(entry["requests"])
    )
    results = [
        {**each, "tolerations": tolerated}
        if (tolerated := served[each["request"]].get("tolerations"))
        else each
        for each in allocation["devices"]["results"]
    ]
    return {**allocation, "devices": {"results": results, "config": config}}


def _devices_spec(claim: Json) -> Json:
    return claim["spec"].get("devices") or {}
