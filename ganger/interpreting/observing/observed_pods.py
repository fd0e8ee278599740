"""The logged form of an observed Pod: its manifest, the resources of its devices, and its times.

Most observations are of Pods, and most of those change no manifest. So the digest comes first, and a manifest
is made and checked only if the log needs it. The spec is checked once for all Pods of a template.
"""

from collections.abc import Iterable
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.events import PodTimes
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.resources import parse_amounts, to_quantity
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.objects import POD_SCHEDULED, TERMINAL_PHASES
from ganger.domain.state.stored_manifests import parse_pod_template_spec, without_own_node
from ganger.interpreting.admission.check_stored import StoredManifestChecker
from ganger.interpreting.admission.names import subdomain_errors
from ganger.interpreting.observing.known_objects import KnownObject
from ganger.interpreting.workloads.read_kinds.field_selection import as_json
from ganger.interpreting.workloads.trimming.observed_manifests import digest_of
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Source,
    Trimmed,
    TrimmedCondition,
    TrimmedPod,
    TrimmedPodSpec,
    TrimmedPodStatus,
    decode_without_nulls,
)

_ORDINARY_START_US: Final = 60 * SECOND
_POD_JSON: Final = b'{"apiVersion":%b,"kind":%b,"metadata":%b,"spec":{%b},"status":%b}'
_DUMMY_POD_JSON: Final = (
    b'{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a","namespace":"a","uid":"a"},"spec":%b}'
)


class _WithSpec(msgspec.Struct, gc=False):
    spec: TrimmedPodSpec


class _Template(NamedTuple):
    """A Pod spec without node and group, as JSON: whole, in parts, and without images."""

    body: bytes
    parts: tuple[bytes, bytes, bytes]
    """The fields before `nodeName`, before `schedulingGroup`, and after it. Each field ends with a comma."""
    without_images: bytes
    """Many templates differ only in their images, which need no check."""


_encode: Final = msgspec.json.Encoder().encode
_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode
_decode_fields: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class EncodedPod:
    """A Pod encoded for the log, with a digest that detects changes other than of its node or status.

    Digests are persisted, so changing the formula would make a recorder log every Pod again.
    """

    __slots__ = ("_metadata", "_pod", "_template", "digest")

    def __init__(self, pod: TrimmedPod) -> None:
        spec = pod.spec
        node, group = spec.node_name, spec.scheduling_group
        spec.node_name = spec.scheduling_group = None
        sent = _encode(spec)
        spec.node_name, spec.scheduling_group = node, group
        self._pod = pod
        self._template = _parse_template(sent)
        self._metadata = canonical_json(pod.metadata)
        self.digest = digest_of(b"[%b,%b]%b" % (self._metadata, _encode(group), self._template.body))

    def checked_manifest(self) -> msgspec.Raw:
        """Return the Pod's JSON manifest for the log. Raises if it could not be read back from there."""
        pod, template = self._pod, self._template
        node, group, status = pod.spec.node_name, pod.spec.scheduling_group, pod.status
        first, middle, last = template.parts
        if node is not None:
            first += b'"nodeName":%b,' % _encode(node)
        if group is not None:
            middle += b'"schedulingGroup":%b,' % canonical_json(group)
        if status.conditions is not None:
            status = msgspec.structs.replace(status, conditions=_late_readiness(status))
        kind = _encode(pod.api_version), _encode(pod.kind)
        spec = (first + middle + last)[:-1]
        body = msgspec.Raw(_POD_JSON % (*kind, self._metadata, spec, canonical_json(status)))
        if not _has_well_formed_metadata(pod):
            StoredManifestChecker().check(POD.name, pod.metadata.key, body)
        checked = template.without_images
        if node and b"matchFields" in checked and not subdomain_errors(node):
            checked = without_own_node(checked, node)
        _validate_template_once(checked)
        return body


def _late_readiness(status: TrimmedPodStatus) -> list[TrimmedCondition] | None:
    """Return the condition Ready if the Pod got it long after its start; else the start time is enough."""
    for each in status.conditions or ():
        ready, start = each.last_transition_time, status.start_time
        if (each.type, each.status) != ("Ready", "True") or not (ready and start):
            continue
        are_valid = _is_canonical_time(ready) and _is_canonical_time(start)
        if are_valid and parse_rfc3339(ready) - parse_rfc3339(start) > _ORDINARY_START_US:
            return [TrimmedCondition(last_transition_time=ready, status=each.status, type=each.type)]
    return None


@bounded_cache(1024, key_bytes=4096)
def _parse_template(sent: bytes) -> _Template:
    """Parse a Pod spec from JSON, and trim it to the fields that ganger reads."""
    spec = _decode_spec(b'{"spec":%b}' % sent).spec  # so that an error has the whole path
    containers = (*(spec.containers or ()), *(spec.init_containers or ()))
    for container in containers:  # a Pod from a file can lack the requests that an API server defaults
        if (stated := container.resources) is not None and stated.limits:
            stated.requests = stated.limits | (stated.requests or {})
    body = canonical_json(spec)
    for container in containers:
        container.image = None
    parts = [b"", b"", b""]
    for name, value in _decode_fields(body).items():
        if name != "schedulingGroup":  # a `workloadRef` implies one, which the Pod has, too
            parts[(name > "nodeName") + (name > "schedulingGroup")] += b'"%b":%b,' % (name.encode(), value)
    return _Template(body, (parts[0], parts[1], parts[2]), canonical_json(spec))


@bounded_cache(4096, key_bytes=4096)
def _validate_template_once(template: bytes) -> None:
    StoredManifestChecker().check(POD.name, "a/a", msgspec.Raw(_DUMMY_POD_JSON % template))
    parse_pod_template_spec(template)


@bounded_cache(256, key_bytes=256)
def encode_status(phase: str, start_time: str | None) -> msgspec.Raw:
    """Encode a Pod's phase and start time as JSON. Raises ValueError if the time is invalid."""
    if start_time is None:
        return msgspec.Raw(canonical_json({"phase": phase}))
    parse_rfc3339(start_time)
    return msgspec.Raw(canonical_json({"phase": phase, "startTime": start_time}))


def _has_well_formed_metadata(pod: TrimmedPod) -> bool:
    """Return whether the Pod's name, times and counters are well formed, so validation can be skipped."""
    metadata, group = pod.metadata, pod.spec.scheduling_group
    return bool(
        (pod.api_version, pod.kind) == ("v1", "Pod")
        and metadata.name
        and metadata.namespace
        and (group is None or group.pod_group_name)
        and 0 <= (metadata.generation or 0) < 2**63
        and 0 <= (metadata.deletion_grace_period_seconds or 0) < 2**63
        and _is_canonical_time(metadata.creation_timestamp)
        and (metadata.deletion_timestamp is None or _is_canonical_time(metadata.deletion_timestamp))
        and _is_canonical_time(pod.status.start_time)
    )


@bounded_cache(4096, key_bytes=256)
def _is_canonical_time(text: str | None) -> bool:
    try:
        return text is None or rfc3339(parse_rfc3339(text)) == text
    except ValueError:
        return False


# What the devices of a Pod take of the cpu, memory and other resources of its node.
#
# Kubernetes 1.38 has this in `status.extraNodeAllocatableResources`. The entry without a container has the
# sum. kube-scheduler adds it to the requests of the containers. Requests of the Pod itself include it
# already. Source: k8s.io/component-helpers 0.38, PodRequests.
#
# ganger reads only the spec, so the log has these amounts in `spec.overhead`.


def with_device_overhead(pod: TrimmedPod, source: Source) -> dict[str, Any] | None:
    """Return the Pod's manifest with its devices' node resources added to overhead; None if it has none."""
    entries = pod.status.extra_node_allocatable_resources
    if not entries or not pod.spec.node_name:
        return None
    manifest = decode_without_nulls(source)
    spec = manifest["spec"]
    total = next((each.requests for each in entries if not each.container_name), None)
    included = spec.get("resources", {}).get("requests", {})
    overhead = parse_amounts(spec.get("overhead", {}))
    for name, amount in parse_amounts({name: str(each) for name, each in (total or {}).items()}).items():
        if name not in included:
            spec.setdefault("overhead", {})[name] = to_quantity(name, overhead.get(name, 0) + amount)
    del manifest["status"]["extraNodeAllocatableResources"]
    return manifest


# When a Pod got its node, and when it ended. Its conditions and its containers show that.


class _Terminated(Trimmed):
    finished_at: str | None = None


class _State(Trimmed):
    terminated: _Terminated | None = None


class _Container(Trimmed):
    state: _State | None = None


class _Status(Trimmed):
    conditions: list[TrimmedCondition] | None = None
    container_statuses: list[_Container] | None = None
    init_container_statuses: list[_Container] | None = None


class _Pod(Trimmed):
    status: _Status = msgspec.field(default_factory=_Status)


_decode = msgspec.json.Decoder(_Pod).decode


def unlogged_pod_times(
    pod: TrimmedPod, source: Source, known: KnownObject | None, *, has_conditions: bool
) -> PodTimes | None:
    """Return when a Pod was scheduled and finished; None if the log needs neither time.

    The raw object is decoded if needed. `has_conditions` is false if `pod` may have been decoded without its
    conditions.
    """
    status = pod.status
    has_ended = status.phase in TERMINAL_PHASES and (known is None or known.phase != status.phase)
    is_late = known is None or (known.node is None and status.start_time is not None)
    if not (pod.spec.node_name and (has_ended or is_late)):
        return None
    try:
        lacks_conditions = status.conditions is None and not has_conditions
        whole = _decode(as_json(source)).status if has_ended or lacks_conditions else None
        finished = _finished_time(whole) if has_ended and whole else None
        scheduled = (
            _scheduled_time((whole or status).conditions or (), status.start_time) if is_late else None
        )
    except ValueError, msgspec.DecodeError:
        return None  # a time that cannot be read is ignored, and is no reason to leave the Pod out
    return PodTimes(finished=finished, scheduled=scheduled) if finished or scheduled else None


def _scheduled_time(conditions: Iterable[TrimmedCondition], start_time: str | None) -> int | None:
    for each in conditions:
        if each.type == POD_SCHEDULED and each.status == "True":
            time = each.last_transition_time
            return parse_rfc3339(time) if time and (start_time is None or time < start_time) else None
    return None


def _finished_time(status: _Status) -> int | None:
    """Return when the last container ended; None if one that has ended lacks its `finishedAt`."""
    containers = (*(status.init_container_statuses or ()), *(status.container_statuses or ()))
    ends = [each.state.terminated for each in containers if each.state and each.state.terminated]
    times = [parse_rfc3339(each.finished_at) if each.finished_at else 0 for each in ends]
    return max(times) if status.container_statuses and min(times, default=0) > 0 else None
