"""The manifest of an observed Pod.

Most observations are of Pods, and most of those change no manifest. So the digest comes first, and a manifest
is made and checked only if the log needs it. The spec is checked once for all Pods of a template.
"""

from functools import lru_cache
from typing import Final

import msgspec

from ganger.domain.admission.check_stored import StoredManifests
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.domain.log.envelope import canonical
from ganger.domain.state.stored_manifests import Specs, read_pod
from ganger.live.kept_objects import KeptPod

_AROUND_SPEC: Final = (
    b'{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a","namespace":"a","uid":"a"},"spec":%b}'
)
_INT64: Final = range(-(2**63), 2**63)


def template_of(pod: KeptPod) -> bytes:
    """The spec without the node and the group."""
    spec = pod.spec
    node, group = spec.node_name, spec.scheduling_group
    spec.node_name = spec.scheduling_group = None
    template = canonical(spec)
    spec.node_name, spec.scheduling_group = node, group
    return template


def checked_manifest(pod: KeptPod, template: bytes) -> msgspec.Raw:
    """The manifest for the log. Raises what reading it there would raise."""
    conditions, pod.status.conditions = pod.status.conditions, None
    body = msgspec.Raw(canonical(pod))
    pod.status.conditions = conditions
    if not _is_ordinary(pod):
        StoredManifests().check(POD.name, pod.metadata.key, body)
    _check_template(template)
    return body


def status_of(phase: str, start_time: str | None) -> msgspec.Raw:
    """The status for the log. Raises ValueError if `start_time` is no time."""
    if start_time is None:
        return msgspec.Raw(canonical({"phase": phase}))
    parse_rfc3339(start_time)
    return msgspec.Raw(canonical({"phase": phase, "startTime": start_time}))


def _is_ordinary(pod: KeptPod) -> bool:
    """Whether all but the template is as API servers write it, so that it needs no further check."""
    metadata, group = pod.metadata, pod.spec.scheduling_group
    return bool(
        (pod.api_version, pod.kind) == ("v1", "Pod")
        and metadata.name
        and metadata.namespace
        and (group is None or group.pod_group_name)
        and (metadata.generation or 0) in _INT64
        and (metadata.deletion_grace_period_seconds or 0) in _INT64
        and _is_ordinary_time(metadata.creation_timestamp)
        and _is_ordinary_time(metadata.deletion_timestamp)
        and _is_ordinary_time(pod.status.start_time)
    )


@lru_cache(maxsize=4096)
def _is_ordinary_time(text: str | None) -> bool:
    try:
        return text is None or rfc3339(parse_rfc3339(text)) == text
    except ValueError:
        return False


@lru_cache(maxsize=4096)
def _check_template(template: bytes) -> None:
    body = msgspec.Raw(_AROUND_SPEC % template)
    StoredManifests().check(POD.name, "a/a", body)
    Specs().read(read_pod(body))
