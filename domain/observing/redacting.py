"""Redaction of what is only read. The `Value` of a field says what becomes of it.

Checks take causes from messages. So a message keeps the words that Kubernetes writes, and each other word
gets the pseudonym that it has as a name.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.kube.kinds import EVENT
from ganger.domain.log.envelope import canonical_json
from ganger.domain.log.events import ObjectGone, ObjectObserved
from ganger.domain.redaction.message_words import MESSAGE_WORDS
from ganger.domain.redaction.redaction import Redactor
from ganger.domain.state.stored_manifests import KAI_PREFERRED, KAI_TOPOLOGY_NAME
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.domain.workloads.gang_systems.registry import ADAPTERS
from ganger.domain.workloads.jobs.registry import READERS
from ganger.domain.workloads.needed_kinds import DECLARED, GROUPS, OWN
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT, slot_key
from ganger.domain.workloads.read_kinds.pod_status import POD_STATUS
from ganger.domain.workloads.read_kinds.pod_templates import FOR_CREATION, SECURITY_CONTEXT
from ganger.domain.workloads.trimming.declaration import (
    ADMISSION_GATES,
    MIN_PARALLELISM,
    REPLACED_SLICE,
    SLICE_LAYERS,
    TOPOLOGY_ANNOTATIONS,
    Fields,
    Value,
)

_BY_NAME: Final = {each.name: each for each in (*DECLARED.values(), KUBE_EVENT, POD_STATUS)}
_KNOWN: Final = (*OWN.values(), *(each.kind for each in DECLARED.values()), EVENT)
_KINDS: Final = frozenset(
    {
        *(name for kind in _KNOWN for name in (kind.name, kind.qualified, kind.resource)),
        *(f"{kind.lower()}s.{group}" for adapter in ADAPTERS for group, kind in adapter.kinds),
    }
)
_WITH_COMMON_VALUES: Final = frozenset(
    {
        MIN_PARALLELISM,
        "pod-security.kubernetes.io/enforce",
        "pod-security.kubernetes.io/enforce-version",
        "training.kubeflow.org/replica-type",
    }
)
_OF_PROJECTS: Final = _WITH_COMMON_VALUES | {
    *TOPOLOGY_ANNOTATIONS,
    KAI_PREFERRED,
    KAI_TOPOLOGY_NAME,
    ADMISSION_GATES,
    REPLACED_SLICE,
    SLICE_LAYERS,
    "kai.scheduler/node-pool",
    "kueue.x-k8s.io/multikueue",
    "kueue.x-k8s.io/priority-class",
    "kueue.x-k8s.io/queue-name",
    *(key for reader in READERS for key in reader.public_keys),
}
"""Keys of labels and names of controllers that are the same in every cluster."""

_TOKEN: Final = re.compile(r'"([^"]*)"|[^\s,;:=()\[\]{}"\'<>\\]+(?<!\.)')
_PARTS: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[^./-]")
_FIGURE: Final = re.compile(r"-?\d{1,4}(?:\.\d+)?-?|\d+(?:\.\d+)?(?:[kmMGT]|[KMGTPE]i)|(?:\d+[hms])+|v1\.\d+")
_RESOURCE: Final = re.compile(r"(?:requests\.|limits\.|count/|OutOf)\S+|\S+/gpu")
_LEVEL: Final = re.compile(r"(?:baseline|restricted):(?:latest|v1\.\d+)")
_REASON: Final = re.compile(r"[A-Z][A-Za-z]*")
_VERSION: Final = re.compile(r"v\d+(?:(?:alpha|beta)\d+)?")
_OF_CLASS: Final = ".storageclass.storage.k8s.io/"
_DEFAULT: Final = "default"
"""The ServiceAccount of a Pod that names none."""


class ReadRedactor(Redactor):
    """Keeps what the checks need of the declared kinds, of Events, and of the trouble of Pods."""

    def _only_read(self, payload: ObjectObserved | ObjectGone) -> dict[str, Any]:
        declared = _BY_NAME.get(payload.kind)
        if declared is None:
            return super()._only_read(payload)
        key = self._key(declared.kind.name, payload.key)
        if isinstance(payload, ObjectGone):
            return {"key": key}
        manifest = msgspec.json.decode(payload.object)
        redacted = self._kept(
            manifest, {**declared.kept, SUMMARY: Value.PLAIN, "apiVersion": {}, "kind": {}, "metadata": {}}
        )
        redacted["metadata"] = {**self._fields(manifest["metadata"]), "name": key.split("/", 1)[-1]}
        if "kind" in manifest:
            version = self._api_version(manifest.get("apiVersion")) or declared.kind.api_version
            redacted |= {"apiVersion": version, "kind": declared.kind.name}
        if declared is KUBE_EVENT:
            redacted["by"] = self._message(manifest["by"])
            redacted["about"]["kind"] = self._kind(manifest["about"]["kind"])
        parts = (each.partition("/") for each in payload.about)
        about = tuple(f"{self._kind(kind)}/{self._key(kind, name)}" for kind, _, name in parts)
        return {"about": about, "key": key, "object": msgspec.Raw(canonical_json(redacted))}

    def key(self, key: str) -> str:
        return key if key in _OF_PROJECTS else super().key(key)

    def _key(self, kind: str, key: str) -> str:
        namespace, _, name = key.partition("/")
        if kind == "ServiceAccount" and name == _DEFAULT:
            return f"{self.name(namespace)}/{name}"
        uid, _, slot = name.rpartition(".")
        if kind == KUBE_EVENT.name and slot.isdecimal() and len(slot) == 1:
            return slot_key(self.name(namespace), self.name(uid.replace("_", "/")), int(slot))
        return super()._key(kind, key)

    def _value(self, key: str, value: Any) -> Any:
        if key in (*TOPOLOGY_ANNOTATIONS, KAI_PREFERRED) and isinstance(value, str):
            return self.key(value)
        if key == REPLACED_SLICE and isinstance(value, str):
            return self._key("Workload", value)
        is_common = key in _WITH_COMMON_VALUES and isinstance(value, str) and _is_common(value)
        return value if is_common else super()._value(key, value)

    def _field(self, field: str, value: Any) -> Any:
        redacted = super()._field(field, value)
        if field == "ownerReferences":
            for owner, hidden in zip(value, redacted, strict=True):
                hidden["kind"] = self._kind(owner["kind"])
                if version := self._api_version(owner.get("apiVersion")):
                    hidden["apiVersion"] = version
        return redacted

    def _kind(self, kind: str) -> str:
        """The name of a custom resource can be that of a company."""
        return kind if kind in _KINDS else self.name(kind)

    def _api_version(self, written: object) -> str | None:
        group, _, version = str(written).rpartition("/")
        return str(written) if group in GROUPS and _VERSION.fullmatch(version) else None

    def _kept(self, value: Any, kept: Fields | Value, field: str = "") -> Any:
        """`value`, which is in `field`. What is not declared is left out."""
        if isinstance(value, list):
            return [self._kept(each, kept, field) for each in value]
        if isinstance(value, str):
            return self._kept_text(value, kept, field)
        if not isinstance(value, dict) or kept is Value.PLAIN:
            return value
        if isinstance(kept, Value):
            return self._kept_whole(value, kept)
        found = {}
        for name, each in value.items():
            if (inner := kept.get(name, kept.get("*"))) is not None:
                found[name if name in kept else self._message(name)] = self._kept(each, inner, name)
        return found

    def _kept_text(self, text: str, kept: Fields | Value, field: str) -> str:
        if kept is Value.TEXT or (field in ("reason", "type") and not _REASON.fullmatch(text)):
            return self._message(text)
        if kept is Value.PLAIN or (field.startswith("serviceAccount") and text == _DEFAULT):
            return text
        if field == "image":
            return self._image(text)
        if field == "schedulerName":
            return self._scheduler(text)
        return text if text in (self.key(text), self._class_name(text)) else self.name(text)

    def _kept_whole(self, value: dict[str, Any], kept: Value) -> Any:
        try:
            match kept:
                case Value.AMOUNTS:
                    return {self._resource(name): amount for name, amount in value.items()}
                case Value.NAMES_BY_RESOURCE:
                    return {resource: self._kept(name, Value.NAME) for resource, name in value.items()}
                case Value.NUMBERS_BY_NAME:
                    return {self._kept(name, Value.NAME): number for name, number in value.items()}
                case Value.LABELS:
                    return self._mapping("labels", value)
                case Value.SELECTOR:
                    return self._fields(value)
                case Value.POD_TEMPLATE | Value.POD_PATCH:
                    return self._template(value)
                case _:
                    return {self.name(name): self._kept(each, kept) for name, each in value.items()}
        except (AttributeError, LookupError, TypeError):
            return ""  # a part has the wrong type, and so has the whole now

    def _template(self, template: Mapping[str, Any]) -> dict[str, Any]:
        """As a Pod, with the fields that decide its creation."""
        redacted, spec = self._fields(template), template.get("spec", {})
        hidden = redacted.get("spec", {})
        hidden |= self._kept(spec, FOR_CREATION)
        for field in ("containers", "initContainers"):
            for container, each in zip(spec.get(field, ()), hidden.get(field, ()), strict=True):
                each |= self._kept(container, {"securityContext": SECURITY_CONTEXT})
        if "volumes" in spec:  # of most, only the type is kept, which a Pod would leave out
            hidden["volumes"] = list(map(self._fields, spec["volumes"]))
        return redacted

    def _resource(self, name: str) -> str:
        storage_class, found, rest = name.partition(_OF_CLASS)
        return f"{self.name(storage_class)}{found}{rest}" if found else name

    def _message(self, text: str) -> str:
        return _TOKEN.sub(self._token, text)

    def _token(self, found: re.Match[str]) -> str:
        word, quoted = found[0], found[1]
        if quoted is not None:
            return word if _LEVEL.fullmatch(quoted) else f'"{self._image(quoted)}"'
        before = found.string[max(found.start() - len("Insufficient "), 0) : found.start()]
        if _OF_CLASS in word or _RESOURCE.fullmatch(word) or before == "Insufficient ":
            return self._resource(word)
        if _is_common(word) or (word.isdecimal() and before.endswith("=")):
            return word
        kind, slash, name = word.partition("/")
        return f"{kind}/{self.name(name)}" if slash and kind in ("machine", "nodeclaim") else self.name(word)


def _is_common(word: str) -> bool:
    """Whether Kubernetes writes `word`. Names can be made of common words, but have no capital letters."""
    if word in MESSAGE_WORDS or _FIGURE.fullmatch(word):
        return True
    return not word.islower() and all(part.lower() in MESSAGE_WORDS for part in _PARTS.findall(word))
