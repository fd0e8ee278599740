"""Reading stored manifests: only the fields that scheduling needs.

They were admitted, so one that is not well formed means that the log is corrupt. Pods of one template have
equal bytes for their spec, which are parsed once.
"""

import re
from collections.abc import Iterator, Mapping
from sys import intern
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
from ganger.domain.devices.resource_claims import generated_claim_names, parse_claim_entries
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.alpha_groups import alpha_version_of
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.node_selectors import Requirement, SelectorTerm
from ganger.domain.kube.pod_affinity import NAME_LABEL, Peer, parse_pod_affinity_view
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.resources import is_sidecar, parse_amounts
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.kube.uids import pack_uid
from ganger.domain.nodes.plugins.claims.claim_cycle import ClaimStatuses, ContainerRequest
from ganger.domain.objects import (
    POD_GROUP,
    PREEMPT_LOWER,
    AlphaOrigin,
    Followers,
    Group,
    GroupClaims,
    PriorityClassFacts,
    SchedulingSpec,
    TopologyDomainRequest,
)
from ganger.domain.state.budgets import DisruptionBudget, parse_budget
from ganger.domain.volumes.facts import parse_pod_volumes

RUN_SECONDS = "ganger.dev/run-seconds"
"""Annotation: how long the simulated kubelet lets the Pod run, in whole seconds of at most ten digits."""

INFER_GANG = "ganger.dev/gang"
"""Annotation of a job or its Pods: with `false`, their Workload of Kueue is no gang."""

SYSTEM_ANNOTATION = "ganger.dev/system"
"""Annotation: the system that a gang belongs to which is not Kubernetes' own, such as `Volcano`."""

NEEDS_NO_POD = "needsNoPod"
"""A field in the spec of a subgroup of another system whose minimum is 0, which `minCount` cannot be."""

PREFERRED_TOPOLOGY_FIELD = "preferredTopology"
"""Field of a group's spec, which an observer adds: the `key` of a level, and the name of its `topology`."""

REFUSED_BECAUSE = "refusedBecause"
"""A field in the spec of an observed PodGroup: why ganger cannot give it the topology that it requires."""

FOLLOWERS = "followers"
"""A field in the spec of an observed PodGroup: the members that are made only once another has its node.
Each item has `leader`, the name of that Pod, and `count`. It can have `topologyKey` and a Pod's `spec`."""

TASK_MINIMUMS = "taskMinimums"
"""A field in the spec of an observed PodGroup: for each `task` of Volcano, the `count` in its minimum."""

MAX_FOLLOWERS = 20_000
"""The limit for one gang. Each attempt makes a stand-in for each follower."""

REQUIRED_TOPOLOGY = "kueue.x-k8s.io/podset-required-topology"
PREFERRED_TOPOLOGY = "kueue.x-k8s.io/podset-preferred-topology"
KAI_PREFERRED = "kai.scheduler/topology-preferred-placement"
KAI_TOPOLOGY_NAME = "kai.scheduler/topology"
MIRROR = "kubernetes.io/config.mirror"
"""Annotations of Pods. The last one is that of a static Pod."""

_WHOLE_SECONDS = re.compile(r"[0-9]{1,10}")

_MAX_DEVICES = 2**63 - 1
_REMEMBERED_BYTES = 32 << 20
_REMEMBERED_SPECS = 4096
_NO_CLAIMS = GroupClaims()
_NO_LABELS = msgspec.Raw(b"{}")


class Metadata(msgspec.Struct, gc=False, rename="camel"):
    """The `metadata` fields that scheduling reads. Labels and owner references stay undecoded JSON."""

    name: str
    namespace: str = ""
    uid: str = ""
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    deletion_grace_period_seconds: int | None = None
    finalizers: tuple[str, ...] = ()
    generation: int = 0
    annotations: dict[str, str] | None = None
    labels: msgspec.Raw = _NO_LABELS
    owner_references: msgspec.Raw = _NO_LABELS

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class ObservedStatus(msgspec.Struct, gc=False, rename="camel"):
    phase: str = "Pending"
    start_time: str | None = None
    nominated_node_name: str | None = None
    resource_claim_statuses: list[dict[str, str | None]] | None = None

    @property
    def generated_claims(self) -> ClaimStatuses:
        return _parse_generated_claims({"resourceClaimStatuses": self.resource_claim_statuses})


class PodManifest(msgspec.Struct, gc=False):
    """A Pod as stored, with the fields of its spec still in bytes."""

    metadata: Metadata
    spec: dict[str, msgspec.Raw] = {}
    status: ObservedStatus = msgspec.field(default_factory=ObservedStatus)


class ObjectManifest(msgspec.Struct, gc=False):
    metadata: Metadata


_encode = msgspec.json.Encoder().encode
_decode_pod = msgspec.json.Decoder(PodManifest).decode
_decode_object = msgspec.json.Decoder(ObjectManifest).decode
_decode_status = msgspec.json.Decoder(ObservedStatus).decode
_decode_labels = msgspec.json.Decoder(dict[str, str] | None).decode


def read_pod(raw: msgspec.Raw) -> PodManifest:
    """Decode the Pod in `raw`, or raise CorruptLog."""
    try:
        return _decode_pod(raw)
    except msgspec.DecodeError as error:
        raise CorruptLog(f"not a Pod: {error}") from error


def read_status(raw: msgspec.Raw) -> ObservedStatus:
    """Decode the Pod status in `raw`, or raise CorruptLog."""
    try:
        return _decode_status(raw)
    except msgspec.DecodeError as error:
        raise CorruptLog(f"not a Pod status: {error}") from error


def read_metadata(raw: msgspec.Raw) -> Metadata:
    """The metadata of the object in `raw`. Raises CorruptLog if it has none."""
    try:
        return _decode_object(raw).metadata
    except msgspec.DecodeError as error:
        raise CorruptLog(f"not an object: {error}") from error


def read_node(raw: msgspec.Raw, *, is_observed: bool = False) -> NodeFacts:
    return node_facts(_decode_json(raw), is_observed=is_observed)


def read_group(
    raw: msgspec.Raw, kind: str = POD_GROUP, *, arrival: int, created_us: int, is_observed: bool = False
) -> Group:
    """Parse a PodGroup or CompositePodGroup manifest. `arrival` is the log position of its creation."""
    metadata = read_metadata(raw)
    body = _decode_json(raw)
    spec = body.get("spec", {})
    policy = spec.get("schedulingPolicy", {})
    gang = policy.get("gang")
    topology = (spec.get("schedulingConstraints") or {}).get("topology") or []
    alpha = alpha_version_of(metadata.annotations) if kind == POD_GROUP else None
    foreign = SYSTEM_ANNOTATION in (metadata.annotations or ())
    minimum = 1 if gang is None else gang["minCount" if kind == POD_GROUP else "minGroupCount"]
    is_in_tree = kind != POD_GROUP or "parentCompositePodGroupName" in spec
    return Group(
        key=metadata.key,
        kept_uid=pack_uid(metadata.uid),
        policy="basic" if gang is None else "gang",
        min_count=0 if foreign and spec.get(NEEDS_NO_POD) else minimum,
        priority=spec.get("priority", 0),
        preemption_policy=intern(spec.get("preemptionPolicy", PREEMPT_LOWER)),
        parent=spec.get("parentCompositePodGroupName"),
        topology_key=topology[0]["key"] if topology else None,
        disrupted_whole="all" in (spec.get("disruptionMode") or {}),
        arrival=arrival,
        manifest=arrival,
        revision=arrival,
        created_us=created_us,
        kind=kind,
        foreign=foreign,
        claims=_parse_group_claims(body) if "resourceClaims" in spec else _NO_CLAIMS,
        alpha=None if alpha is None else AlphaOrigin(alpha, "priority" in spec),
        refusal=str(spec.get(REFUSED_BECAUSE, "")),
        followers=tuple(map(_parse_followers, spec.get(FOLLOWERS, ()))),
        preference=_parse_preferred_topology(spec.get(PREFERRED_TOPOLOGY_FIELD)),
        task_minimums=tuple(_parse_task_minimums(spec.get(TASK_MINIMUMS))),
        workload=_parse_workload_name(spec) if is_observed and is_in_tree else None,
        lacks_preemption_policy=is_observed and not foreign and "preemptionPolicy" not in spec,
    )


def _parse_workload_name(spec: object) -> str | None:
    match spec:
        case {"workloadRef": {"workloadName": str(name)}}:
            return name
        case _:
            return None


def _parse_task_minimums(terms: object) -> Iterator[tuple[str, int]]:
    for term in terms if isinstance(terms, list) else ():
        match term:
            case {"task": str(task), "count": int(count)} if 0 < count < 2**31:
                yield task, count
            case _:
                continue


def _parse_preferred_topology(term: object) -> TopologyDomainRequest | None:
    match term:
        case {"key": str(key), "topology": str(topology)}:
            return TopologyDomainRequest(key, is_required=False, topology=topology)
        case {"key": str(key)}:
            return TopologyDomainRequest(key, is_required=False)
        case _:
            return None


def encode_preferred_topology(rack: TopologyDomainRequest) -> dict[str, str]:
    return {"key": rack.key, "topology": rack.topology} if rack.topology else {"key": rack.key}


def _parse_followers(term: dict[str, Any]) -> Followers:
    spec = _parse_pod_spec(term["spec"], "", {}) if "spec" in term else None
    return Followers(term["leader"], term["count"], term.get("topologyKey"), spec)


def _parse_group_claims(group: dict[str, Any]) -> GroupClaims:
    return GroupClaims(parse_claim_entries(group["spec"]), _parse_generated_claims(group.get("status") or {}))


def _parse_generated_claims(status: dict[str, Any]) -> ClaimStatuses:
    return tuple(generated_claim_names(status).items())


def read_priority_class(raw: msgspec.Raw) -> PriorityClassFacts:
    body = _decode_json(raw)
    return PriorityClassFacts(
        value=body.get("value", 0),
        global_default=body.get("globalDefault", False),
        preemption_policy=body.get("preemptionPolicy", PREEMPT_LOWER),
    )


def read_disruption_budget(key: str, raw: msgspec.Raw) -> DisruptionBudget:
    return parse_budget(key, _decode_json(raw))


def simulated_run_us(metadata: Metadata) -> int | None:
    """Return how long the simulated kubelet lets a Pod run; None if it runs without end."""
    seconds = (metadata.annotations or {}).get(RUN_SECONDS)
    return int(seconds) * SECOND if seconds is not None and is_valid_run_seconds(seconds) else None


def topology_request_in(metadata: Metadata) -> TopologyDomainRequest | None:
    annotations = metadata.annotations or {}
    if key := annotations.get(REQUIRED_TOPOLOGY):
        return TopologyDomainRequest(key, is_required=True, narrower=preferred_topology_in(annotations))
    return preferred_topology_in(annotations)


def preferred_topology_in(annotations: Mapping[str, str]) -> TopologyDomainRequest | None:
    """Return the preferred topology that Kueue's or KAI's annotations name; None if they name none."""
    if key := annotations.get(PREFERRED_TOPOLOGY):
        return TopologyDomainRequest(key, is_required=False)
    key = annotations.get(KAI_PREFERRED)
    return (
        TopologyDomainRequest(key, is_required=False, topology=annotations.get(KAI_TOPOLOGY_NAME, ""))
        if key
        else None
    )


class _OwnerReference(msgspec.Struct, gc=False, rename="camel"):
    api_version: str = ""
    kind: str = ""
    name: str = ""
    controller: bool | None = None
    uid: str = ""


_decode_owners = msgspec.json.Decoder(tuple[_OwnerReference, ...]).decode


@bounded_cache(1024, key_bytes=1024)
def _parse_owner_references(references: bytes, mark: bytes) -> tuple[_OwnerReference, ...]:
    """Parse ownerReferences JSON, cached; return () without parsing if it lacks the bytes `mark`."""
    try:
        return _decode_owners(references) if mark in references else ()
    except msgspec.ValidationError:
        return ()  # releases have stored these without reading them


@bounded_cache(1024, key_bytes=1024)
def is_of_job_or_daemon_set_alone(references: bytes) -> bool:
    """Return whether these are the owners of most Pods, which name no service, Pod or custom resource."""
    kinds = [(each.api_version, each.kind) for each in _parse_owner_references(references, b'/v1"')]
    return kinds in ([("batch/v1", "Job")], [("apps/v1", "DaemonSet")])


def owner_pod_uid(metadata: Metadata) -> str | None:
    for each in _parse_owner_references(bytes(metadata.owner_references), b'"Pod"'):
        if each.kind == "Pod" and each.api_version == "v1":
            return each.uid
    return None


def operator_job_in(references: msgspec.Raw, key: str) -> str | None:
    """Return the custom resource that controls the object `key`, as `Kind.group/namespace/name`, or None.

    If no owner is marked as the controller, the first owner counts. The API group of a custom resource has a
    dot, unlike `batch` and `apps`.
    """
    owners = _parse_owner_references(bytes(references), b".")
    if not owners:
        return None
    owner = next((each for each in owners if each.controller), owners[0])
    group, _, _version = owner.api_version.rpartition("/")
    if "." not in group:
        return None
    namespace, _, _name = key.partition("/")
    return intern(f"{owner.kind}.{group}/{namespace}/{owner.name}")


def service_subject_in(metadata: Metadata) -> str | None:
    """Return the Deployment, ReplicaSet or StatefulSet of a Pod as `Kind/namespace/name`, or None.

    The Deployment's name is the ReplicaSet's name without the template hash. The hypothetical Pods of the
    commands `why` and `whatif` name the Deployment as their direct owner.
    """
    owners = _parse_owner_references(bytes(metadata.owner_references), b'"apps/v1"')
    owner = next((each for each in owners if each.controller and each.api_version == "apps/v1"), None)
    if owner is None or owner.kind not in ("Deployment", "ReplicaSet", "StatefulSet"):
        return None
    suffix = f"-{read_labels(metadata).get('pod-template-hash')}"
    if owner.kind == "ReplicaSet" and owner.name.endswith(suffix):
        return intern(f"Deployment/{metadata.namespace}/{owner.name.removesuffix(suffix)}")
    return intern(f"{owner.kind}/{metadata.namespace}/{owner.name}")


def is_valid_run_seconds(seconds: str) -> bool:
    return _WHOLE_SECONDS.fullmatch(seconds) is not None


def parse_time_or(text: str | None, otherwise: int) -> int:
    """Return the RFC 3339 time `text` in microseconds, or `otherwise` if it is None."""
    return otherwise if text is None else parse_rfc3339(text)


def creation_time_or(metadata: Mapping[str, Any], otherwise: int) -> int:
    """Return when an object was created. No admission checks a job in a file, so its time can be any text."""
    try:
        return parse_time_or(metadata.get("creationTimestamp"), otherwise)
    except ValueError:
        return otherwise


class SpecCache:
    """Parses Pod specs, and interns the results so that equal specs are stored only once."""

    def __init__(self) -> None:
        self._shapes: dict[PodShape, PodShape] = {}
        self._peers: dict[Peer, Peer] = {}
        self._specs: dict[SchedulingSpec, SchedulingSpec] = {}
        self._by_bytes: dict[tuple[bytes, str, bytes], SchedulingSpec] = {}
        self._by_template: dict[bytes, SchedulingSpec] = {}
        self._labels: dict[tuple[str, str], tuple[str, str]] = {}
        self._key_bytes = 0

    def read(self, manifest: PodManifest) -> SchedulingSpec:
        """Return a Pod's parsed spec, cached regardless of its `nodeName` and `schedulingGroup`."""
        metadata, fields = manifest.metadata, manifest.spec.copy()
        node = fields.pop("nodeName", None)
        fields.pop("schedulingGroup", None)
        if metadata.annotations is not None and MIRROR in metadata.annotations:
            fields.pop("restartPolicy", None)  # its kubelet makes it again, whatever that says
        template = _encode(fields)
        key = template, metadata.namespace, bytes(metadata.labels)
        spec = self._by_bytes.get(key)
        if spec is None:
            if len(self._by_bytes) >= _REMEMBERED_SPECS or self._key_bytes >= _REMEMBERED_BYTES:
                self._clear_caches()
            self._key_bytes += sum(map(len, key))
            spec = self._by_bytes[key] = self._spec_of_sibling(
                template, node, metadata
            ) or self._spec_with_labels(template, metadata.namespace, read_labels(metadata))
        return spec

    def _spec_of_sibling(
        self, template: bytes, node: msgspec.Raw | None, metadata: Metadata
    ) -> SchedulingSpec | None:
        """Derive the spec of a Pod that requires its own node from that of its DaemonSet; else None."""
        name = None if node is None or _NODE_BY_NAME not in template else msgspec.json.decode(node)
        if not isinstance(name, str) or (general := without_own_node(template, name)) == template:
            return None
        key = general, metadata.namespace, bytes(metadata.labels)
        if (alike := self._by_bytes.get(key)) is None:
            alike = self._spec_with_labels(general, metadata.namespace, read_labels(metadata))
            self._by_bytes[key] = alike
        if alike.shape.required != _terms_naming(_ANY_NODE):
            return None
        return self.intern_spec(replace(alike, shape=replace(alike.shape, required=_terms_naming(name))))

    def _spec_with_labels(self, template: bytes, namespace: str, labels: dict[str, str]) -> SchedulingSpec:
        """Return the spec of `template` for a Pod with this namespace and these labels.

        Pods of Indexed Jobs and StatefulSets differ in a label. The template is parsed again only if it has
        affinity or spread rules about other Pods.
        """
        alike = self._by_template.get(template)
        if alike is None:
            alike = self._by_template[template] = self.intern_spec(parse_pod_template_spec(template))
        if alike.shape.peer is not None:
            return self.intern_spec(_parse_pod_spec(_decode_json(template), namespace, labels))
        pairs = sorted(labels.items())
        peer = Peer(
            namespace=intern(namespace), labels=tuple(map(self._labels.setdefault, pairs, pairs, strict=True))
        )
        spec = replace(alike, peer=self._peers.setdefault(peer, peer))
        return self._specs.setdefault(spec, spec)

    def intern_spec(self, spec: SchedulingSpec) -> SchedulingSpec:
        """Return the one shared instance of an equal spec, interning its `shape` and `peer` too."""
        known = self._specs.get(spec)
        if known is None:
            shape = self._shapes.setdefault(spec.shape, spec.shape)
            peer = self._peers.setdefault(spec.peer, spec.peer)
            known = replace(spec, shape=shape, peer=peer)
            self._specs[known] = known
        return known

    def _clear_caches(self) -> None:
        """Clear the caches: most Pods in them may not exist any more."""
        for known in (
            self._shapes,
            self._peers,
            self._specs,
            self._by_bytes,
            self._by_template,
            self._labels,
        ):
            known.clear()
        self._key_bytes = 0


_NODE_BY_NAME: Final = (
    b'"nodeSelectorTerms":[{"matchFields":[{"key":"metadata.name","operator":"In","values":["'
)
_ANY_NODE: Final = "a"


def without_own_node(template: bytes, node: str) -> bytes:
    """Replace the node that the affinity of a DaemonSet's Pod names, so that all its Pods are equal."""
    if template.count(_NODE_BY_NAME) != 1:
        return template
    own, other = (b'%b%b"]}]}]' % (_NODE_BY_NAME, each.encode()) for each in (node, _ANY_NODE))
    return template.replace(own, other)


def _terms_naming(node: str) -> tuple[SelectorTerm]:
    return (SelectorTerm(labels=(), fields=(Requirement("metadata.name", "In", (node,)),)),)


def parse_pod_template_spec(template: bytes) -> SchedulingSpec:
    return _parse_pod_spec(_decode_json(template), "", {})


def read_labels(metadata: Metadata) -> dict[str, str]:
    """Decode the labels in `metadata`, or raise CorruptLog."""
    try:
        return _decode_labels(metadata.labels) or {}
    except msgspec.DecodeError as error:
        raise CorruptLog(f"not labels: {error}") from error


def read_namespace_labels(raw: msgspec.Raw) -> dict[str, str]:
    """Return a Namespace's labels, sorted, without the automatic label that repeats its name."""
    labels = read_labels(read_metadata(raw))
    return {key: value for key, value in sorted(labels.items()) if key != NAME_LABEL}


def _parse_pod_spec(spec: dict[str, Any], namespace: str, labels: dict[str, str]) -> SchedulingSpec:
    seconds = spec.get("activeDeadlineSeconds")
    deadline_s = seconds if type(seconds) is int and 0 < seconds < 2**31 else None
    return SchedulingSpec(
        shape=shape_of(spec, namespace, labels),
        peer=parse_pod_affinity_view(spec, namespace, labels),
        priority=spec.get("priority", 0),
        preemption_policy=spec.get("preemptionPolicy", PREEMPT_LOWER),
        scheduler=spec.get("schedulerName", DEFAULT_SCHEDULER),
        gates=tuple(gate["name"] for gate in spec.get("schedulingGates") or ()),
        grace=spec.get("terminationGracePeriodSeconds", 30),
        volumes=parse_pod_volumes(spec),
        entries=parse_claim_entries(spec),
        extended=tuple(_extended_requests(spec)),
        ends=spec.get("restartPolicy") in ("Never", "OnFailure") or deadline_s is not None,
        deadline_s=deadline_s,
    )


def _extended_requests(spec: dict[str, Any]) -> Iterator[ContainerRequest]:
    first = spec.get("initContainers") or ()
    for place, container in enumerate((*first, *(spec.get("containers") or ()))):
        requests = (container.get("resources") or {}).get("requests") or {}
        ends_early = place < len(first) and not is_sidecar(container)
        amounts = parse_amounts(requests)
        for rank, name in enumerate(sorted(requests)):
            if "/" in name and (amount := min(amounts.get(name, 0), _MAX_DEVICES)):
                yield ContainerRequest(container.get("name") or "", place, rank, name, amount, ends_early)


def _decode_json(raw: msgspec.Raw | bytes) -> dict[str, Any]:
    body: dict[str, Any] = msgspec.json.decode(raw)
    return body


MANIFESTS_AT_A_TIME = 500
"""The number of manifests of a list that are in memory at the same time."""
