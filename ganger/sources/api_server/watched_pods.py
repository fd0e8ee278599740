"""Reads the line of a watch for Pods in one pass.

To skip JSON is not much faster than to decode it. So the object, its version and its kept fields are not
looked for one after the other. Parts that are equal for all Pods of a template stay in bytes: `EncodedPod`
decodes them once for the template. Conditions are decoded only if they can have a verdict.
"""

# The subclasses change the types of those parts.
# mypy: disable-error-code="assignment"

from typing import Final

import msgspec
from msgspec import Raw

from ganger.domain.kube.kinds import POD
from ganger.domain.observing.observer import UNREADABLE, Change, Observation
from ganger.domain.state.objects import DISRUPTION_TARGET
from ganger.domain.workloads.kept.kept_objects import (
    KeptCondition,
    KeptContainer,
    KeptMetadata,
    KeptPod,
    KeptPodSpec,
    KeptPodStatus,
)

_OBJECT: Final = b',"object":'
_END: Final = b"}\n"
_CHANGES: Final[dict[bytes, Change]] = {
    b'{"type":"ADDED"': "ADDED",
    b'{"type":"MODIFIED"': "MODIFIED",
    b'{"type":"DELETED"': "DELETED",
}
_NULL: Final = Raw(b"null")


class _WatchedMetadata(KeptMetadata, kw_only=True):
    resource_version: str | None = None


class _WatchedContainer(KeptContainer):
    ports: Raw = _NULL
    resources: Raw = _NULL


class _WatchedSpec(KeptPodSpec):
    affinity: Raw = _NULL
    containers: list[_WatchedContainer] | None = None
    init_containers: list[_WatchedContainer] | None = None
    tolerations: Raw = _NULL


class _WatchedStatus(KeptPodStatus):
    conditions: Raw = None  # not _NULL: a manifest leaves out only the default


class _WatchedPod(KeptPod, kw_only=True):
    metadata: _WatchedMetadata
    spec: _WatchedSpec = msgspec.field(default_factory=_WatchedSpec)
    status: _WatchedStatus = msgspec.field(default_factory=_WatchedStatus)

    def __post_init__(self) -> None:
        """The API server has set its requests."""


_decode: Final = msgspec.json.Decoder(_WatchedPod).decode
_decode_conditions: Final = msgspec.json.Decoder(list[KeptCondition] | None).decode


def pod_in(line: bytes) -> tuple[str, Observation] | None:
    """The version and the change in `line`; None unless it has a readable Pod, as API servers write it."""
    split = line.find(_OBJECT)
    change = _CHANGES.get(line[:split])
    if change is None or not line.endswith(_END):
        return None
    body = Raw(memoryview(line)[split + len(_OBJECT) : -len(_END)])
    try:
        pod = _decode(body)
        conditions = str(pod.status.conditions or _NULL, "utf-8")
        has_verdicts = not pod.spec.node_name or DISRUPTION_TARGET in conditions
        pod.status.conditions = _decode_conditions(conditions) if has_verdicts else None
    except UNREADABLE:
        return None
    version, pod.metadata.resource_version = pod.metadata.resource_version, None  # the log does not keep it
    return None if version is None else (version, Observation(change, POD.group, POD.name, body, pod))
