"""Redaction: the same facts with pseudonyms.

Values that a user chose are replaced: names, namespaces, labels, images, uids. Values that Kubernetes
defines, amounts, times and counts remain, since decisions depend on them. Fields that affect no decision and
no answer, such as commands and environments, are removed.
"""

import re
from collections.abc import Collection, Container, Mapping
from typing import Any

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.devices.device_objects import CLASS_RESOURCE_PREFIX
from ganger.domain.devices.resource_slices import NOT_UNDERSTOOD
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.observed_events import UnreadableKind
from ganger.domain.events.upcasters import stated_scope
from ganger.domain.kube.alpha_groups import ALPHA_VERSIONS, VERSION_ANNOTATION
from ganger.domain.kube.declared_features import RESTART_ALL_ACTION, SETTING_BY_FEATURE
from ganger.domain.kube.gpu_names import HAMI_SCHEDULER
from ganger.domain.kube.kinds import DEVICE_CLASS, DEVICE_KINDS, NODE, POD
from ganger.domain.kube.messages import NODE_SHUTDOWN_MESSAGE
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.state.gpu.minimum import INDEX_LABELS, POD_NAME_LABELS, TASK_LABEL
from ganger.domain.state.stored_manifests import INFER_GANG, RUN_SECONDS, SYSTEM_ANNOTATION
from ganger.domain.volumes.facts import parse_pod_volumes
from ganger.domain.volumes.topology import TOPOLOGY_ALIASES, ZONE_KEYS
from ganger.interpreting.admission.groups import PROTECTION_FINALIZER
from ganger.interpreting.admission.priority import SYSTEM_CLASSES
from ganger.interpreting.gpus.fractions import RESERVES_CARD, has_kai_reservation_marks
from ganger.interpreting.redaction import claims, gpu_shares
from ganger.interpreting.redaction.device_identifiers import is_identifier_attribute, redact_selector
from ganger.interpreting.redaction.pseudonyms import Pseudonyms

REDACTED = "(redacted)"
"""Replaces a text that another program wrote."""

_DEVICE_LABELS = frozenset(
    {
        "cloud.google.com/gke-accelerator",
        "k8s.amazonaws.com/accelerator",
        "nvidia.com/gpu.count",
        "nvidia.com/gpu.present",
        "nvidia.com/gpu.product",
    }
)
"""Labels that distinguish a node that lost its devices from one without. Model names are replaced."""

_WELL_KNOWN_KEYS = frozenset(
    {
        *claims.WELL_KNOWN,
        *_DEVICE_LABELS,
        *INDEX_LABELS,
        *POD_NAME_LABELS,
        *TOPOLOGY_ALIASES,
        TASK_LABEL,
        INFER_GANG,
        RUN_SECONDS,
        PROTECTION_FINALIZER,
        SYSTEM_ANNOTATION,
        VERSION_ANNOTATION,
        NOT_UNDERSTOOD,
        "beta.kubernetes.io/arch",
        "beta.kubernetes.io/instance-type",
        "beta.kubernetes.io/os",
        "kubernetes.io/arch",
        "kubernetes.io/hostname",
        "kubernetes.io/metadata.name",
        "kubernetes.io/os",
        "metadata.name",
        "node-role.kubernetes.io/control-plane",
        "node.kubernetes.io/disk-pressure",
        "node.kubernetes.io/instance-type",
        "node.kubernetes.io/memory-pressure",
        "node.kubernetes.io/network-unavailable",
        "node.kubernetes.io/not-ready",
        "node.kubernetes.io/out-of-service",
        "node.kubernetes.io/pid-pressure",
        "node.kubernetes.io/unreachable",
        "node.kubernetes.io/unschedulable",
        "pod-template-hash",
    }
)
"""Keys of labels, taints, annotations and finalizers that have the same meaning in every cluster."""

_DROPPED_FIELDS = frozenset(
    {
        *claims.DRIVER_FIELDS,
        "args",
        "command",
        "description",
        "dnsConfig",
        "env",
        "envFrom",
        "generateName",
        "hostAliases",
        "imagePullSecrets",
        "kubectl.kubernetes.io/last-applied-configuration",
        "lifecycle",
        "livenessProbe",
        "managedFields",
        "message",
        "nodeInfo",
        "readinessProbe",
        "reason",
        "securityContext",
        "startupProbe",
        "volumeDevices",
        "workingDir",
    }
)
_RESOURCE = re.compile(r"[a-z]+(\.[a-z0-9.-]+)?")
_KIND = re.compile(r"[A-Za-z]+(\.[a-z0-9.-]+)?")
_WORDS = re.compile("[A-Za-z]+( and [a-z]+)*")

_MAPS_OF_TEXTS = frozenset({"annotations", "labels", "matchLabels", "nodeSelector"})
_MAPS_BY_NAME = frozenset({"disruptedPods"})
_MAPS_OF_AMOUNTS = frozenset(
    {"allocatable", "allocatedResources", "capacity", "limits", "minResources", "overhead", "requests"}
)
_KEYS = frozenset({"key", "provisioner", "topologyKey"})
_LISTS_OF_KEYS = frozenset({"finalizers", "matchLabelKeys", "mismatchLabelKeys"})
_LISTS_OF_REQUIREMENTS = frozenset(
    {"matchExpressions", "matchFields", "matchLabelExpressions", "taints", "tolerations"}
)
_DEVICE_KIND_NAMES = frozenset(kind.name for kind in DEVICE_KINDS)
_NUMERIC_OPERATORS = frozenset({"Gt", "Lt"})
_ANY_ADDRESS = frozenset({"0.0.0.0", "::"})
_PRESERVED_FIELDS = frozenset(
    {
        *claims.PRESERVED_VOLUME_FIELDS,
        "completionTime",
        "creationTimestamp",
        "deletionTimestamp",
        "effect",
        "finishedAt",
        "lastHeartbeatTime",
        "lastProbeTime",
        "lastTransitionTime",
        "maxUnavailable",
        "minAvailable",
        "nodeAffinityPolicy",
        "nodeTaintsPolicy",
        "operator",
        "phase",
        "podManagementPolicy",
        "preemptionPolicy",
        "protocol",
        "qosClass",
        "resourceVersion",
        "restartPolicy",
        "startTime",
        "startedAt",
        "status",
        "timeAdded",
        "unhealthyPodEvictionPolicy",
        "whenUnsatisfiable",
    }
)
"""Fields with a text of Kubernetes, a time or an amount."""
_TYPES = frozenset(
    {
        "ContainersReady",
        "DiskPressure",
        "DisruptionAllowed",
        "DisruptionTarget",
        "ExternalDNS",
        "ExternalIP",
        "Hostname",
        "Initialized",
        "InternalDNS",
        "InternalIP",
        "MemoryPressure",
        "NetworkUnavailable",
        "PIDPressure",
        "PodReadyToStartContainers",
        "PodScheduled",
        "Ready",
    }
)
"""Types of conditions and addresses that Kubernetes defines."""


class Redactor:
    """Replaces the names in events by pseudonyms.

    Integer values remain for the label keys in `numeric`, which are compared as numbers somewhere. Device
    attributes and DeviceClasses remain if they are in `selected`, the log's `words_in_device_selectors`. The
    pseudonyms of `gpu_classes`, the DeviceClasses whose names mark them as GPUs, are added to `gpuResources`.
    """

    def __init__(
        self,
        names: Pseudonyms,
        numeric: Mapping[str, None],
        selected: Container[str] = (),
        gpu_classes: Collection[str] = (),
    ) -> None:
        self.resources: set[str] = set()
        """The names of resources that the redacted objects keep."""
        self._gpu_classes = gpu_classes
        self._names = names
        self._numeric = numeric
        self._selected = selected

    # Payloads

    def redact_payload(self, payload: ev.Payload) -> ev.Payload:
        """Return an event's payload with pseudonyms for names, and `REDACTED` for free-text messages."""
        payload = redact_messages(payload)
        changed: dict[str, Any]
        match payload:
            case ev.GroupAttempted():
                return self._redact_attempt(payload)
            case ev.Advised():
                return self.redact_advice(payload)
            case ev.SchedulerConfigured():
                return self._redact_configuration(payload)
            case ev.PodAdded() | ev.PodUpdated() | ev.PodDeleted():
                changed = {"key": self.name(payload.key), **self._redact_group_and_node(payload)}
            case (
                ev.PodBound()
                | ev.PodNominated()
                | ev.PodEvicted()
                | ev.BindingFailed()
                | ev.PodPlaced()
                | ev.PodAssumed()
                | ev.PodStuck()
                | ev.NodeRefused()
            ):
                changed = {"pod": self.name(payload.pod), **self._redact_group_and_node(payload)}
            case ev.PreemptionPaused() | ev.HoldPaused():
                changed = {"entity": self.redact_subject(payload.entity)}
            case ev.NodesHeld():
                room = (
                    msgspec.structs.replace(each, node=self.name(each.node), pod=self.name(each.pod))
                    for each in payload.room
                )
                changed = {"entity": self.redact_subject(payload.entity), "room": tuple(room)}
            case ev.VolumeChosen() | ev.DevicesAllocated() | ev.ClaimReserved() | ev.DevicesDeallocated():
                changed = {"claim": self.name(payload.claim), **self._redact_claim_change(payload)}
            case ev.ClusterObserved():
                changed = {
                    "cluster": self.name(payload.cluster) if payload.cluster else "",
                    "gpu_resources": tuple(map(self._redact_gpu_resource, payload.gpu_resources)),
                    "schedules": tuple(map(self._redact_scheduler_name, payload.schedules)),
                    "scope": payload.scope and self.redact_scope(payload.scope),
                }
            case ev.VerdictObserved():
                changed = {
                    "subject": self.redact_subject(payload.subject),
                    "scheduler": self._redact_scheduler_name(payload.scheduler),
                    "group": None if payload.group is None else self.name(payload.group),
                }
            case ev.NotWatched():
                changed = {"kinds": tuple(map(self._redact_kind, payload.kinds))}
            case ev.KindListed():
                changed = {"namespace": self.name(payload.namespace) if payload.namespace else ""}
                changed["kind"] = self._redact_kind(payload.kind)
            case ev.NotUnderstood():
                changed = {
                    "key": self._redact_object_key(payload.kind, payload.key),
                    "kind": self._redact_kind(payload.kind),
                }
            case ev.ObjectObserved() | ev.ObjectGone():
                return msgspec.structs.replace(
                    payload, uid=self.name(payload.uid), **self._redact_read_object(payload)
                )
            case ev.Added() | ev.Updated() | ev.Deleted():
                changed = {"key": self._redact_object_key(ev.kind_of(payload), payload.key)}
        if isinstance(payload, ev.PodEvicted):
            changed["preemptor"] = self.redact_subject(payload.preemptor)
        uid = getattr(payload, "uid", None)
        if uid is not None:
            changed["uid"] = self.name(uid)
        for field in ("object", "status", "terms"):
            raw = getattr(payload, field, UNSET)
            if isinstance(raw, msgspec.Raw):
                changed[field] = self._redact_manifest(raw)
        return msgspec.structs.replace(payload, **changed)

    def redact_scope(self, scope: ev.ReadScope) -> ev.ReadScope:
        return msgspec.structs.replace(
            scope,
            forbidden=tuple(map(self._redact_resource, scope.forbidden)),
            incomplete=tuple(map(self._redact_resource, scope.incomplete)),
            namespaces=tuple(map(self.name, scope.namespaces)),
            pods_omitted_in=tuple(map(self.name, scope.pods_omitted_in)),
            unreadable=tuple(
                UnreadableKind(
                    self._redact_kind(_redact_unless_api_word(each.kind)),
                    each.namespace and self.name(each.namespace),
                )
                for each in scope.unreadable
            ),
        )

    def _redact_resource(self, resource: str) -> str:
        return self._redact_kind(resource) if _RESOURCE.fullmatch(resource) else REDACTED

    def _redact_kind(self, kind: str) -> str:
        """Return a kind or resource name unchanged. A subclass may override this to redact it."""
        return kind

    def _redact_read_object(self, payload: ev.ObjectObserved | ev.ObjectGone) -> dict[str, Any]:
        """Return an observed object's event fields, redacted. Its manifest shrinks to name and namespace."""
        named = {"key": self.name(payload.key), "kind": self.name(payload.kind)}
        if isinstance(payload, ev.ObjectGone):
            return named
        namespace, _, name = named["key"].rpartition("/")
        body = canonical_json({"metadata": {"name": name, "namespace": namespace}})
        return {**named, "about": (), "object": msgspec.Raw(body)}

    def adopt_generated_pseudonyms(self, recorded: ev.Payload, decided: ev.Payload) -> None:
        """Map the claim names and IDs generated in a recorded event to those of its redacted replay."""
        self._names.add_overrides(
            zip(
                claims.scheduler_generated_names(recorded),
                claims.scheduler_generated_names(decided),
                strict=False,
            )
        )

    def name(self, text: str) -> str:
        """The pseudonym of a name, or of a key `namespace/name`."""
        return self._names.pseudonymize(text)

    def redact_subject(self, subject: str) -> str:
        kind, _, key = subject.partition("/")
        return f"{kind}/{self._redact_object_key(kind, key)}"

    def _redact_object_key(self, kind: str, key: str) -> str:
        if kind == DEVICE_CLASS.name and CLASS_RESOURCE_PREFIX + key in self._selected:
            return key
        return self._redact_priority_class(key) if kind == "PriorityClass" else self.name(key)

    def _redact_priority_class(self, name: str) -> str:
        return name if name in SYSTEM_CLASSES else self.name(name)

    def _redact_scheduler_name(self, name: str) -> str:
        return name if name in (DEFAULT_SCHEDULER, HAMI_SCHEDULER) else self.name(name)

    def _redact_group_and_node(self, payload: Any) -> dict[str, Any]:
        placed = {field: getattr(payload, field) for field in ("group", "node")}
        return {field: None if value is None else self.name(value) for field, value in placed.items()}

    def _redact_claim_change(self, change: ev.ClaimChange) -> dict[str, Any]:
        match change:
            case ev.VolumeChosen():
                return {"node": self.name(change.node), "volume": change.volume and self.name(change.volume)}
            case ev.DevicesAllocated():
                allocation = self._device_redactor()._redact_fields(msgspec.json.decode(change.allocation))
                return {"allocation": msgspec.Raw(canonical_json(allocation))}
            case ev.ClaimReserved():
                return {"consumer": self.redact_subject(change.consumer)}
            case ev.DevicesDeallocated():
                return {}

    def _device_redactor(self) -> Redactor:
        return _DeviceRedactor(self._names, self._numeric, self._selected)

    def _redact_gpu_resource(self, name: str) -> str:
        """Return the pseudonym of a DeviceClass. Names of resources remain everywhere."""
        return name if "/" in name else self._redact_object_key(DEVICE_CLASS.name, name)

    def _redact_configuration(self, payload: ev.SchedulerConfigured) -> ev.SchedulerConfigured:
        replace = msgspec.structs.replace
        if (gpu := payload.gpu) is not None:
            gpus = dict.fromkeys((*gpu.gpu_resources, *sorted(self._gpu_classes)))
            gpu = replace(gpu, gpu_resources=tuple(map(self._redact_gpu_resource, gpus)))
        return replace(
            payload,
            gpu=gpu,
            scheduler_names=tuple(map(self._redact_scheduler_name, payload.scheduler_names)),
            profiles=tuple(
                replace(
                    profile,
                    default_constraints=tuple(
                        replace(each, topology_key=self.redact_label_key(each.topology_key))
                        for each in profile.default_constraints
                    ),
                )
                for profile in payload.profiles
            ),
        )

    def redact_advice(self, advice: ev.Advised) -> ev.Advised:
        """Return an Advised event with pseudonyms for names. Its free-text messages are not redacted here."""
        return msgspec.structs.replace(
            self._redact_attempt(advice),
            binding=None if advice.binding is None else self._redact_pod_and_node(advice.binding),
            not_judged=tuple(map(_redact_unless_api_word, advice.not_judged)),
            places=tuple(map(self._redact_pod_and_node, advice.places)),
            uid=self.name(advice.uid) if advice.uid else "",
        )

    def _redact_pod_and_node(self, place: ev.PodAndNode) -> ev.PodAndNode:
        return ev.PodAndNode(node=self.name(place.node), pod=self.name(place.pod))

    def _redact_attempt[Findings: (ev.GroupAttempted, ev.Advised)](self, attempt: Findings) -> Findings:
        return msgspec.structs.replace(
            attempt,
            entity=self.redact_subject(attempt.entity),
            groups=tuple(map(self._redact_group_finding, attempt.groups)),
            shapes=tuple(map(self._redact_shape_finding, attempt.shapes)),
            skipped=tuple(map(self.name, attempt.skipped)),
            victims=tuple(map(self.name, attempt.victims)),
        )

    def _redact_group_finding(self, finding: ev.GroupFinding) -> ev.GroupFinding:
        return msgspec.structs.replace(
            finding,
            domain=None if finding.domain is None else self.name(finding.domain),
            fitted=tuple(map(self.name, finding.fitted)),
            group=self.redact_subject(finding.group),
            parent=None if finding.parent is None else self.redact_subject(finding.parent),
            placements=tuple(
                msgspec.structs.replace(each, domain=self.name(each.domain)) for each in finding.placements
            ),
            refused_with=None if finding.refused_with is None else self.redact_subject(finding.refused_with),
            topology_key=None
            if finding.topology_key is None
            else self.redact_label_key(finding.topology_key),
            untried=tuple(map(self.name, finding.untried)),
        )

    def _redact_shape_finding(self, finding: ev.ShapeFinding) -> ev.ShapeFinding:
        return msgspec.structs.replace(
            finding,
            nodes=tuple(
                msgspec.structs.replace(each, examples=tuple(map(self.name, each.examples)))
                for each in finding.nodes
            ),
            pods=tuple(map(self.name, finding.pods)),
        )

    # Manifests

    def _redact_manifest(self, raw: msgspec.Raw) -> msgspec.Raw:
        manifest = msgspec.json.decode(raw)
        kind = manifest.get("kind")
        redacted = (self._device_redactor() if kind in _DEVICE_KIND_NAMES else self)._redact_fields(manifest)
        if kind is not None:
            redacted["metadata"]["name"] = self._redact_object_key(kind, manifest["metadata"]["name"])
        if kind in (POD.name, NODE.name) and (marks := self._marks_of(manifest)):
            labels = redacted["metadata"].get("labels") or {}
            redacted["metadata"]["labels"] = labels | dict.fromkeys(marks, "")
        for field in ("apiVersion", "kind"):
            if field in manifest:
                redacted[field] = manifest[field]
        return msgspec.Raw(canonical_json(redacted))

    def _marks_of(self, manifest: Mapping[str, Any]) -> list[str]:
        """Return label keys for the facts about a Pod or a Node that only its real names show."""
        return [RESERVES_CARD] if _is_gpu_reservation_pod(manifest["metadata"]) else []

    def redact_label_key(self, key: str) -> str:
        return key if key in _WELL_KNOWN_KEYS or gpu_shares.is_gpu_label_key(key) else self.name(key)

    def _redact_fields(self, fields: Mapping[str, Any]) -> dict[str, Any]:
        return {
            field: self._redact_field(field, value)
            for field, value in fields.items()
            if field not in _DROPPED_FIELDS and (field != "volumeMounts" or _mount_options_in(value))
        }

    def _redact_field(self, field: str, value: Any) -> Any:
        if isinstance(value, dict):
            return self._redact_mapping(field, value)
        if isinstance(value, list):
            if field in _LISTS_OF_KEYS:
                return [self.redact_label_key(each) for each in value]
            if field in _LISTS_OF_REQUIREMENTS:
                return [self._redact_requirement(each) for each in value]
            if field == "names":
                return [self._redact_image(each) for each in value]
            if field == "declaredFeatures":
                return [each if each in SETTING_BY_FEATURE else self.name(each) for each in value]
            if field == "volumeMounts":
                value = _mount_options_in(value)
            if field == "volumes":
                value = list(filter(_is_read_by_scheduling, value))
            return [
                self._redact_field(field if field in claims.PRESERVED_VOLUME_FIELDS else "", each)
                for each in value
            ]
        return self._redact_text(field, value) if isinstance(value, str) else value

    def _redact_mapping(self, field: str, value: dict[str, Any]) -> dict[str, Any]:
        if field in _MAPS_OF_AMOUNTS:
            self.resources.update(value)
            return value
        if field in _MAPS_OF_TEXTS:
            return {
                self.redact_label_key(key): self._redact_label_value(key, text)
                for key, text in value.items()
                if key not in _DROPPED_FIELDS
            }
        if field in _MAPS_BY_NAME:
            return {self.name(key): each for key, each in value.items()}
        return self._redact_fields(value)

    def _redact_text(self, field: str, text: str) -> str:
        if field in _PRESERVED_FIELDS or text in _ANY_ADDRESS:
            return text
        if field in _KEYS:
            return self.redact_label_key(text)
        match field:
            case "type" if text in _TYPES:
                return text
            case "action" if text in ("Restart", RESTART_ALL_ACTION):
                return text
            case "image" | "reference":
                return self._redact_image(text)
            case "schedulerName":
                return self._redact_scheduler_name(text)
            case "priorityClassName":
                return self._redact_priority_class(text)
            case _:
                return self.name(text)

    def _redact_requirement(self, fields: Mapping[str, Any]) -> dict[str, Any]:
        """Redact a label requirement, a taint or a toleration. Its values are redacted like label values."""
        key = fields.get("key", "")
        redacted = self._redact_fields(fields)
        if fields.get("values"):
            redacted["values"] = [self._redact_label_value(key, value) for value in fields["values"]]
        if isinstance(fields.get("value"), str):
            redacted["value"] = self._redact_label_value(key, fields["value"])
        return redacted

    def _redact_label_value(self, key: str, value: Any) -> Any:
        if not isinstance(value, str) or key in (RUN_SECONDS, SYSTEM_ANNOTATION):
            return value
        if (key in claims.BOOLEAN_KEYS and value == "true") or (
            key == VERSION_ANNOTATION and value in ALPHA_VERSIONS
        ):
            return value
        if (key in _DEVICE_LABELS or key == INFER_GANG) and (value in ("true", "false") or _is_number(value)):
            return value
        if key in ZONE_KEYS and "__" in value:
            return "__".join(map(self.name, value.split("__")))
        is_amount = key in self._numeric or key in INDEX_LABELS
        if is_amount and _is_number(value):
            return value
        if gpu_shares.is_gpu_label_key(key):
            return gpu_shares.redact_gpu_value(key, value, self.name)
        return self.name(value)

    def _redact_image(self, image: str) -> str:
        """Redact an image reference. The tag `latest` remains, since it is also the default."""
        repository, colon, tag = image.rpartition(":")
        if not colon or "/" in tag:
            return self._redact_image_name(image)
        return f"{self._redact_image_name(repository)}:{tag if tag == 'latest' else self.name(tag)}"

    def _redact_image_name(self, name: str) -> str:
        """Redact a name that may contain the algorithm of a digest or the port of a registry."""
        head, colon, tail = name.partition(":")
        return f"{self.name(head)}:{self.name(tail)}" if colon else self.name(head)


class _DeviceRedactor(Redactor):
    """The Redactor for objects about devices, in which some fields have another meaning."""

    def _redact_field(self, field: str, value: Any) -> Any:
        match field, value:
            case _ if field in claims.PRESERVED_DEVICE_FIELDS:
                return value
            case _, str() if field in claims.KUBERNETES_VALUES and claims.KUBERNETES_VALUES[field].fullmatch(
                value
            ):
                return value
            case "expression", str():
                return redact_selector(value, self.name)
            case "deviceClassName", str():
                return self._redact_object_key(DEVICE_CLASS.name, value)
            case "nodeSelector", dict():
                return self._redact_fields(value)
            case "attributes", dict():
                return {name: self._redact_attribute(name, each) for name, each in value.items()}
            case "bindingConditions" | "bindingFailureConditions", list():
                return [self._redact_field("type", each) for each in value]
            case _:
                return super()._redact_field(field, value)

    def _redact_attribute(self, name: str, value: Any) -> Any:
        if is_identifier_attribute(name):
            return self._redact_field("", value)
        is_version = isinstance(value, dict) and ("version" in value or "versions" in value)
        stays = is_version or gpu_shares.is_gpu_partition_attribute(name, value)
        return value if stays or name.rpartition("/")[2] in self._selected else self._redact_field("", value)


def _is_read_by_scheduling(volume: object) -> bool:
    return isinstance(volume, dict) and bool("image" in volume or parse_pod_volumes({"volumes": [volume]}))


def _mount_options_in(mounts: object) -> list[dict[str, Any]]:
    """Return the volume mounts that have `bindMountOptions`, without their other fields."""
    found = (each for each in mounts if isinstance(each, dict)) if isinstance(mounts, list) else ()
    return [{"bindMountOptions": options} for each in found if (options := each.get("bindMountOptions"))]


def numerically_compared_keys(payload: ev.Payload) -> dict[str, None]:
    keys: dict[str, None] = {}

    def collect_keys(value: Any) -> None:
        if isinstance(value, dict):
            if value.get("operator") in _NUMERIC_OPERATORS and isinstance(value.get("key"), str):
                keys[value["key"]] = None
            for part in value.values():
                collect_keys(part)
        elif isinstance(value, list):
            for part in value:
                collect_keys(part)

    raw = getattr(payload, "object", UNSET)
    if raw is not UNSET and any(
        b'"operator":"%b"' % name.encode() in bytes(raw) for name in _NUMERIC_OPERATORS
    ):
        collect_keys(msgspec.json.decode(raw))
    return keys


def redact_messages(payload: ev.Payload) -> ev.Payload:
    replace = msgspec.structs.replace
    match payload:
        case ev.PodEvicted() | ev.BindingFailed():
            return replace(payload, message=REDACTED)
        case ev.VerdictObserved():
            words = {
                name: _redact_unless_api_word(getattr(payload, name))
                for name in ("condition", "reason", "status")
            }
            if payload.message == NODE_SHUTDOWN_MESSAGE:  # nothing else tells it from a kubelet's eviction
                return replace(payload, **words)
            return replace(payload, message=_redact_if_set(payload.message), **words)
        case ev.ClusterObserved():
            return replace(
                payload,
                lacks=tuple(map(_redact_if_set, payload.lacks)),
                scope=stated_scope(payload.scope, payload.lacks),
                source=_redact_unless_api_word(payload.source),
            )
        case ev.NotUnderstood():
            return replace(payload, error=REDACTED, kind=_redact_unless_api_word(payload.kind))
        case ev.NodeRefused():
            return replace(
                payload,
                message=_redact_if_set(payload.message),
                reason=_redact_unless_api_word(payload.reason),
            )
        case ev.PodStuck() | ev.PreemptionPaused() | ev.HoldPaused():
            return payload
        case ev.KindListed():
            return payload if _KIND.fullmatch(payload.kind) else replace(payload, kind=REDACTED)
        case ev.NotWatched():
            kinds = (kind if _RESOURCE.fullmatch(kind) else REDACTED for kind in payload.kinds)
            return replace(payload, kinds=tuple(kinds))
        case ev.GroupAttempted() | ev.Advised():
            if isinstance(payload, ev.Advised):
                payload = replace(payload, message=_redact_if_set(payload.message))
            answer = payload.preemption
            return replace(
                payload,
                preemption=None
                if answer is None
                else replace(answer, message=_redact_if_set(answer.message)),
                groups=tuple(
                    replace(
                        found,
                        message=_redact_if_set(found.message),
                        text=_redact_if_set(found.text),
                        placements=tuple(
                            replace(each, reason=_redact_if_set(each.reason)) for each in found.placements
                        ),
                    )
                    for found in payload.groups
                ),
                shapes=tuple(
                    replace(
                        found,
                        message=_redact_if_set(found.message),
                        nodes=tuple(
                            replace(each, reason=_redact_if_set(each.reason)) for each in found.nodes
                        ),
                    )
                    for found in payload.shapes
                ),
            )
        case ev.PodAdded() | ev.PodUpdated() | ev.PodDeleted() | ev.PodBound() | ev.PodNominated():
            return payload
        case ev.Added() | ev.Updated() | ev.Deleted() | ev.SchedulerConfigured() | ev.NodesHeld():
            return payload
        case ev.PodPlaced() | ev.PodAssumed() | ev.ObjectObserved() | ev.ObjectGone():
            return payload
        case ev.VolumeChosen() | ev.DevicesAllocated() | ev.ClaimReserved() | ev.DevicesDeallocated():
            return payload


def _is_gpu_reservation_pod(metadata: Mapping[str, Any]) -> bool:
    """Whether this is a KAI Pod that reserves a GPU. Its name shows that, so check before redacting."""
    key = f"{metadata.get('namespace')}/{metadata['name']}"
    return has_kai_reservation_marks(key, (metadata.get("labels") or {}).items())


def _redact_unless_api_word(text: str) -> str:
    """Return `text` if it is a plain word, such as a condition's reason, or empty; else `REDACTED`."""
    return text if _WORDS.fullmatch(text) else _redact_if_set(text)


def _redact_if_set(text: str) -> str:
    return REDACTED if text else text


def _is_number(text: str) -> bool:
    digits = text.removeprefix("-")
    return digits.isascii() and digits.isdecimal()
