"""Reads the line of a watch for Pods in one pass.

To skip JSON is not much faster than to decode it. So the object, its version and its kept fields are not
looked for one after the other.
"""

from typing import Final

import msgspec

from ganger.domain.kube.kinds import POD
from ganger.live.kept_objects import KeptMetadata, KeptPod
from ganger.live.observer import UNREADABLE, Change, Observation

_OBJECT: Final = b',"object":'
_CHANGES: Final[dict[bytes, Change]] = {
    b'{"type":"ADDED"': "ADDED",
    b'{"type":"MODIFIED"': "MODIFIED",
    b'{"type":"DELETED"': "DELETED",
}


class _WatchedMetadata(KeptMetadata, kw_only=True):
    resource_version: str | None = None


class _WatchedPod(KeptPod, kw_only=True):
    metadata: _WatchedMetadata


_decode: Final = msgspec.json.Decoder(_WatchedPod).decode


def pod_in(line: bytes) -> tuple[str, Observation] | None:
    """The version and the change in `line`; None unless it has a readable Pod, as API servers write it."""
    head, _, rest = line.partition(_OBJECT)
    change, body = _CHANGES.get(head), rest[:-1]
    if change is None or not rest.endswith(b"}"):
        return None
    try:
        pod = _decode(body)
    except UNREADABLE:
        return None
    version, pod.metadata.resource_version = pod.metadata.resource_version, None  # the log does not keep it
    return None if version is None else (version, Observation(change, POD.group, POD.name, body, pod))
