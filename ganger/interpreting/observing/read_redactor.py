"""Redacts the objects that are only read. The `FieldContent` of a field determines how it is redacted.

Checks take causes from messages. So a message retains the words that Kubernetes writes, and its known counts
and quantities. Each other word or number gets the pseudonym that it has as a name.
"""

import re
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from ganger.domain.events import ObjectGone, ObjectObserved, Payload, VerdictObserved
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import EVENT
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.stored_manifests import KAI_PREFERRED, KAI_TOPOLOGY_NAME
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.interpreting.redaction.message_numbers import KnownNumbers
from ganger.interpreting.redaction.message_words import MESSAGE_WORDS
from ganger.interpreting.redaction.redaction import Redactor
from ganger.interpreting.workloads.controllers.autoscaler_signs import autoscaler_marks
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS, adapter_for_scheduler
from ganger.interpreting.workloads.gang_systems.volcano import MINIMUM_OF_TASKS
from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.interpreting.workloads.needed_kinds import DECLARED, GROUPS, SCHEDULING_KINDS_BY_NAME
from ganger.interpreting.workloads.queues.refusals import is_over_kai_queue
from ganger.interpreting.workloads.read_kinds.autoscaler_status import (
    AUTOSCALER_STATUS,
    DEFAULT_STATUS_NAMESPACE,
    is_status_subject,
    status_without_messages,
)
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT, stored_event_key
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.read_kinds.pod_templates import FOR_CREATION, SECURITY_CONTEXT
from ganger.interpreting.workloads.read_kinds.published_policy import (
    LEASE,
    LEASE_NAMESPACE,
    POLICY,
    parse_published_policy,
)
from ganger.interpreting.workloads.trimming.declaration import (
    ADMISSION_GATES,
    MIN_PARALLELISM,
    REPLACED_SLICE,
    SLICE_LAYERS,
    STATUS_CONDITIONS,
    TOPOLOGY_ANNOTATIONS,
    FieldContent,
    Fields,
    ReadKind,
    fields,
    merged_fields,
)
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED

_BY_NAME: Final = {each.name: each for each in (*DECLARED.values(), KUBE_EVENT, POD_STATUS)}
_KNOWN_KINDS: Final = (*SCHEDULING_KINDS_BY_NAME.values(), *(each.kind for each in DECLARED.values()), EVENT)
_KINDS: Final = frozenset(
    {
        *(
            name
            for kind in _KNOWN_KINDS
            for name in (kind.name, kind.qualified_name, kind.resource, kind.plural)
        ),
        *(f"{kind.lower()}s.{group}" for adapter in ADAPTERS for group, kind in adapter.kinds),
    }
)
_KEYS_WITH_COUNTS: Final = (GANG_MINIMUM, MIN_PARALLELISM)
_KEYS_WITH_PUBLIC_VALUES: Final = frozenset(
    {
        *_KEYS_WITH_COUNTS,
        "pod-security.kubernetes.io/enforce",
        "pod-security.kubernetes.io/enforce-version",
        "training.kubeflow.org/replica-type",
    }
)
_PUBLIC_KEYS: Final = _KEYS_WITH_PUBLIC_VALUES | {
    *TOPOLOGY_ANNOTATIONS,
    GANG_NAME,
    POLICY,
    KAI_PREFERRED,
    KAI_TOPOLOGY_NAME,
    ADMISSION_GATES,
    REPLACED_SLICE,
    SLICE_LAYERS,
    "kai.scheduler/node-pool",
    "kueue.x-k8s.io/multikueue",
    "kueue.x-k8s.io/priority-class",
    "kueue.x-k8s.io/queue-name",
    *(key for reader in READERS for key in reader.unredacted_keys),
}
"""Keys of labels and names of controllers that are the same in every cluster."""

_TOKEN: Final = re.compile(r'"([^"]*)"|[^\s,;:=()\[\]{}"\'<>\\]+(?<!\.)')
_PARTS: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[^./-]")
_COUNT: Final = re.compile(r"-?[0-9]{1,9}")
_KUBERNETES_VERSION: Final = re.compile(r"v1\.[0-9]{1,2}")
_BEFORE_RESOURCE: Final = re.compile(r"^(?:requests\.|limits\.|count/|OutOf)")
_NATIVE_RESOURCE: Final = re.compile(r"cpu|memory|(?:ephemeral-)?storage|hugepages-\d+[KMG]i")
_POD_SECURITY_LEVEL: Final = re.compile(r"(?:baseline|restricted):(?:latest|v1\.\d+)")
_SCHEDULER_MESSAGE: Final = re.compile(r"\d+/\d+ nodes are available: | to appear in scheduling queue")
"""The forms of kube-scheduler's verdicts."""
_REASON: Final = re.compile(r"[A-Z][A-Za-z]*")
_VERSION: Final = re.compile(r"v\d+(?:(?:alpha|beta)\d+)?")
_USER_AND_GROUP_IDS: Final = ("fsGroup", "runAsGroup", "runAsUser", "supplementalGroups")
_STORAGE_CLASS_INFIX: Final = ".storageclass.storage.k8s.io/"
_DEFAULT_ACCOUNT: Final = "default"
"""The ServiceAccount of a Pod that names none."""


class ReadRedactor(Redactor):
    """A Redactor for jobs, queues, Events and Pod statuses that preserves what diagnosis needs."""

    def redact_payload(self, payload: Payload) -> Payload:
        redacted = super().redact_payload(payload)
        if isinstance(payload, VerdictObserved) and _has_reasons_in_message(payload):
            return replace(redacted, message=self._redact_message(payload.message))
        return redacted

    def _redact_read_object(self, payload: ObjectObserved | ObjectGone) -> dict[str, Any]:
        declared = _BY_NAME.get(payload.kind)
        if declared is None:
            return super()._redact_read_object(payload)
        key = self._redact_object_key(declared.kind.name, payload.key)
        if isinstance(payload, ObjectGone):
            return {"key": key}
        manifest = msgspec.json.decode(payload.object)
        if declared is AUTOSCALER_STATUS:
            manifest["status"] = status_without_messages(manifest)
        kept = _fields_with_failed_conditions(declared, manifest)
        redacted = self._redact_by_field_rule(
            manifest,
            {**kept, SUMMARY: FieldContent.PLAIN, "apiVersion": {}, "kind": {}, "metadata": {}},
        )
        redacted["metadata"] = {**self._redact_fields(manifest["metadata"]), "name": key.split("/", 1)[-1]}
        if prefix := manifest["metadata"].get("generateName"):
            redacted["metadata"]["generateName"] = self.name(prefix)
        if "kind" in manifest:
            version = self._api_version_if_well_known(manifest.get("apiVersion")) or declared.kind.api_version
            redacted |= {"apiVersion": version, "kind": declared.kind.name}
        if declared in (LEASE, AUTOSCALER_STATUS):
            redacted["metadata"]["namespace"] = key.partition("/")[0]
        if declared is KUBE_EVENT:
            redacted["by"] = self._redact_message(manifest["by"])
            redacted["about"]["kind"] = self._redact_kind(manifest["about"]["kind"])
        parts = (each.partition("/") for each in payload.about)
        about = tuple(
            f"{self._redact_kind(kind)}/{self._redact_object_key(kind, name)}" for kind, _, name in parts
        )
        return {"about": about, "key": key, "object": msgspec.Raw(canonical_json(redacted))}

    def _marks_of(self, manifest: Mapping[str, Any]) -> list[str]:
        return [*super()._marks_of(manifest), *autoscaler_marks(manifest)]

    def _redact_scheduler_name(self, name: str) -> str:
        return name if adapter_for_scheduler(name) else super()._redact_scheduler_name(name)

    def redact_label_key(self, key: str) -> str:
        return key if key in _PUBLIC_KEYS else super().redact_label_key(key)

    def _redact_object_key(self, kind: str, key: str) -> str:
        namespace, _, name = key.partition("/")
        if kind == "ServiceAccount" and name == _DEFAULT_ACCOUNT:
            return f"{self.name(namespace)}/{name}"
        if is_status_subject(f"{kind}/{key}"):
            return key if namespace == DEFAULT_STATUS_NAMESPACE else f"{self.name(namespace)}/{name}"
        if kind == LEASE.kind.name and namespace == LEASE_NAMESPACE:
            return f"{namespace}/{self._redact_scheduler_name(name)}"
        uid, _, slot = name.rpartition(".")
        if kind == KUBE_EVENT.name and slot.isdecimal() and len(slot) == 1:
            return stored_event_key(self.name(namespace), self.name(uid.replace("_", "/")), int(slot))
        return super()._redact_object_key(kind, key)

    def _redact_label_value(self, key: str, value: Any) -> Any:
        if key in (*TOPOLOGY_ANNOTATIONS, KAI_PREFERRED) and isinstance(value, str):
            return self.redact_label_key(value)
        if key == POLICY and isinstance(value, str):
            return self._redact_published_policy(value)
        if key == REPLACED_SLICE and isinstance(value, str):
            return self._redact_object_key("Workload", value)
        if key in _KEYS_WITH_COUNTS and isinstance(value, str) and _COUNT.fullmatch(value):
            return value
        if key in _KEYS_WITH_PUBLIC_VALUES and isinstance(value, str):
            return value if _is_public_value(value) else self.name(value)
        return super()._redact_label_value(key, value)

    def _redact_published_policy(self, text: str) -> str:
        """Return the valid settings on a scheduler's Lease, with a pseudonym for its holder."""
        found = parse_published_policy(text)
        if found is None or (found.is_gpu and found.gpu_settings is None):
            return ""
        if not found.is_gpu:
            found = replace(found, order=None, hold_factor=None, hold_after=None)
        return msgspec.json.encode(replace(found, holder=self.name(found.holder))).decode()

    def _redact_field(self, field: str, value: Any) -> Any:
        if field == "notJudged":
            return [each if each == MINIMUM_OF_TASKS else self.name(each) for each in value]
        redacted = super()._redact_field(field, value)
        if field == "ownerReferences":
            for owner, hidden in zip(value, redacted, strict=True):
                hidden["kind"] = self._redact_kind(owner["kind"])
                if version := self._api_version_if_well_known(owner.get("apiVersion")):
                    hidden["apiVersion"] = version
        return redacted

    def _redact_kind(self, kind: str) -> str:
        """Replace an unknown kind with a pseudonym: a custom resource can be named for a company."""
        return kind if kind in _KINDS else self.name(kind)

    def _api_version_if_well_known(self, written: object) -> str | None:
        group, _, version = str(written).rpartition("/")
        return str(written) if group in GROUPS and _VERSION.fullmatch(version) else None

    def _redact_by_field_rule(self, value: Any, rule: Fields | FieldContent, field: str = "") -> Any:
        """Redact a JSON value recursively by each field's rule. Fields without a rule are dropped."""
        if isinstance(value, list):
            return [self._redact_by_field_rule(each, rule, field) for each in value]
        if isinstance(value, str):
            return self._redact_text_by_field_rule(value, rule, field)
        if field in _USER_AND_GROUP_IDS and isinstance(value, int):
            return min(value, 1)  # Pod Security asks only whether it is root
        if not isinstance(value, dict) or rule is FieldContent.PLAIN:
            return value
        if isinstance(rule, FieldContent):
            return self._redact_dict_by_field_rule(value, rule)
        redacted = {}
        for name, each in value.items():
            if (inner := rule.get(name, rule.get("*"))) is not None:
                redacted[name if name in rule else self._redact_message(name)] = self._redact_by_field_rule(
                    each, inner, name
                )
        return redacted

    def _redact_text_by_field_rule(self, text: str, rule: Fields | FieldContent, field: str) -> str:
        if rule is FieldContent.TEXT or (field in ("reason", "type") and not _REASON.fullmatch(text)):
            return self._redact_message(text)
        if field == "coveredResources":
            self.resources.add(text)
        if rule in (FieldContent.PLAIN, FieldContent.WORD) or (
            field.startswith("serviceAccount") and text == _DEFAULT_ACCOUNT
        ):
            return text
        if field == "image":
            return self._redact_image(text)
        if field == "schedulerName":
            return self._redact_scheduler_name(text)
        return (
            text
            if text in (self.redact_label_key(text), self._redact_priority_class(text))
            else self.name(text)
        )

    def _redact_dict_by_field_rule(self, value: dict[str, Any], rule: FieldContent) -> Any:
        try:
            match rule:
                case FieldContent.AMOUNTS:
                    self.resources.update(value)
                    return {self._redact_resource_name(name): amount for name, amount in value.items()}
                case FieldContent.NAMES_BY_RESOURCE:
                    return {
                        resource: self._redact_by_field_rule(name, FieldContent.NAME)
                        for resource, name in value.items()
                    }
                case FieldContent.NUMBERS_BY_NAME:
                    return {
                        self._redact_by_field_rule(name, FieldContent.NAME): number
                        for name, number in value.items()
                    }
                case FieldContent.LABELS:
                    return self._redact_mapping("labels", value)
                case FieldContent.SELECTOR:
                    return self._redact_fields(value)
                case FieldContent.POD_TEMPLATE | FieldContent.POD_PATCH:
                    return self._redact_pod_template(value)
                case _:
                    return {
                        self.name(name): self._redact_by_field_rule(each, rule)
                        for name, each in value.items()
                    }
        except AttributeError, LookupError, TypeError:
            return ""  # a part has the wrong type, and so has the whole now

    def _redact_pod_template(self, template: Mapping[str, Any]) -> dict[str, Any]:
        """Redact `template` as a Pod, but preserve the fields that decide whether it can be created."""
        redacted, spec = self._redact_fields(template), template.get("spec", {})
        hidden = redacted.get("spec", {})
        hidden |= self._redact_by_field_rule(spec, FOR_CREATION)
        for field in ("containers", "initContainers"):
            for container, each in zip(spec.get(field, ()), hidden.get(field, ()), strict=True):
                each |= self._redact_by_field_rule(container, {"securityContext": SECURITY_CONTEXT})
        if "volumes" in spec:  # of most, only the type remains, which a Pod would leave out
            hidden["volumes"] = list(map(self._redact_fields, spec["volumes"]))
        return redacted

    def _redact_resource_name(self, name: str) -> str:
        storage_class, found, rest = name.partition(_STORAGE_CLASS_INFIX)
        return f"{self.name(storage_class)}{found}{rest}" if found else name

    def _redact_message(self, text: str) -> str:
        return _TOKEN.sub(partial(self._redact_message_word, KnownNumbers(text)), text)

    def _redact_message_word(self, numbers: KnownNumbers, match: re.Match[str]) -> str:
        word, quoted = match[0], match[1]
        if quoted is not None:
            return word if _POD_SECURITY_LEVEL.fullmatch(quoted) else f'"{self._redact_image(quoted)}"'
        before = match.string[max(match.start() - len("Insufficient "), 0) : match.start()]
        if before.endswith("taint {"):
            return self.redact_label_key(word)
        if self._is_resource(word, before):
            return self._redact_resource_name(word)
        if _is_kubernetes_word(word) or numbers.has(match):
            return word
        kind, slash, name = word.partition("/")
        return f"{kind}/{self.name(name)}" if slash and kind in ("machine", "nodeclaim") else self.name(word)

    def _is_resource(self, word: str, before: str) -> bool:
        """Return whether a word of a message is a resource of Kubernetes or of the log, or a quota for it.

        Its form is not enough: `registry.example/gpu` can be an image. A plain word can also be a name.
        """
        quota = word.split(_STORAGE_CLASS_INFIX, 1)[-1]
        name = _BEFORE_RESOURCE.sub("", quota)
        if name == word and "/" not in word and before != "Insufficient ":
            return False
        is_native = name in _KINDS or _NATIVE_RESOURCE.fullmatch(name) is not None
        return is_native or word in self.resources or name in self.resources


def _fields_with_failed_conditions(declared: ReadKind, manifest: Mapping[str, Any]) -> Fields:
    """Return the fields to keep. The type and reason of a condition that no reader knows can have a name."""
    as_texts = fields(status=fields(conditions=fields(type=FieldContent.TEXT, reason=FieldContent.TEXT)))
    kept: Fields = merged_fields(merged_fields(STATUS_CONDITIONS, as_texts), declared.kept)
    if declared is POD_STATUS and manifest["status"].get("phase", "Running") == "Running":
        kept = merged_fields(kept, as_texts)
    return kept


def _has_reasons_in_message(verdict: VerdictObserved) -> bool:
    """Return True for kube-scheduler and queues. Any other verdict is free text, and is removed whole."""
    is_of_queue = verdict.condition == ADMITTED or is_over_kai_queue(verdict)
    return is_of_queue or _SCHEDULER_MESSAGE.search(verdict.message) is not None


def _is_public_value(value: str) -> bool:
    return _is_kubernetes_word(value) or _KUBERNETES_VERSION.fullmatch(value) is not None


def _is_kubernetes_word(word: str) -> bool:
    """Return whether a word is Kubernetes' own vocabulary, and so needs no redaction."""
    if word in MESSAGE_WORDS:
        return True
    return not word.islower() and all(part.lower() in MESSAGE_WORDS for part in _PARTS.findall(word))
