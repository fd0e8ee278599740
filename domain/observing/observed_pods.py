"""The manifest of an observed Pod.

Most observations are of Pods, and most of those change no manifest. So the digest comes first, and a manifest
is made and checked only if the log needs it. The spec is checked once for all Pods of a template.
"""

from functools import lru_cache
from typing import Final, NamedTuple

import msgspec

from ganger.domain.admission.check_stored import StoredManifests
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.domain.log.envelope import canonical
from ganger.domain.state.stored_manifests import read_template
from ganger.domain.workloads.kept.kept_objects import KeptPod, KeptPodSpec
from ganger.domain.workloads.kept.observed_manifests import digest_of

_AROUND_SPEC: Final = (
    b'{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a","namespace":"a","uid":"a"},"spec":%b}'
)


class _WithSpec(msgspec.Struct, gc=False):
    spec: KeptPodSpec


class _Template(NamedTuple):
    """The spec of a Pod without its node and its group, in the forms that are needed of it."""

    body: bytes
    fields: dict[str, msgspec.Raw]
    without_images: bytes
    """Many templates differ only in their images, which need no check."""


_encode: Final = msgspec.json.Encoder().encode
_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode
_decode_fields: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class EncodedPod:
    """The parts of the manifest of `pod`. `digest` shows a change of all but its node and its status.

    Digests are in users' stores. With another formula, a recorder would tell each Pod again.
    """

    __slots__ = ("_metadata", "_pod", "_template", "digest")

    def __init__(self, pod: KeptPod) -> None:
        spec = pod.spec
        node, group = spec.node_name, spec.scheduling_group
        spec.node_name = spec.scheduling_group = None
        sent = _encode(spec)
        spec.node_name, spec.scheduling_group = node, group
        self._pod = pod
        self._template = _template_of(sent)
        self._metadata = canonical(pod.metadata)
        self.digest = digest_of(b"[%b,%b]%b" % (self._metadata, _encode(group), self._template.body))

    def checked_manifest(self) -> msgspec.Raw:
        """The manifest for the log. Raises what reading it there would raise."""
        pod, template = self._pod, self._template
        spec: dict[str, object] = {**template.fields}
        if pod.spec.node_name is not None:
            spec["nodeName"] = pod.spec.node_name
        if pod.spec.scheduling_group is not None:
            spec["schedulingGroup"] = pod.spec.scheduling_group
        manifest = {
            "apiVersion": pod.api_version,
            "kind": pod.kind,
            "metadata": msgspec.Raw(self._metadata),
            "spec": spec,
            "status": msgspec.structs.replace(pod.status, conditions=None),
        }
        body = msgspec.Raw(canonical(manifest))
        if not _is_ordinary(pod):
            StoredManifests().check(POD.name, pod.metadata.key, body)
        _check_once(template.without_images)
        return body


@lru_cache(maxsize=1024)
def _template_of(sent: bytes) -> _Template:
    """Parts of `sent` can be as the API server wrote them, with fields that are not kept."""
    spec = _decode_spec(b'{"spec":%b}' % sent).spec  # so that an error has the whole path
    body = canonical(spec)
    for container in (*(spec.containers or ()), *(spec.init_containers or ())):
        container.image = None
    return _Template(body, _decode_fields(body), canonical(spec))


@lru_cache(maxsize=4096)
def _check_once(template: bytes) -> None:
    StoredManifests().check(POD.name, "a/a", msgspec.Raw(_AROUND_SPEC % template))
    read_template(template)


@lru_cache(maxsize=256)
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
        and 0 <= (metadata.generation or 0) < 2**63
        and 0 <= (metadata.deletion_grace_period_seconds or 0) < 2**63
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
