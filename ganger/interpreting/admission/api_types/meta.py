"""ObjectMeta, label selectors, and their validation on create and update.

Source: k8s.io/apimachinery, apis/meta/v1 and api/validation.
"""

from collections.abc import Callable, Iterator

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import Kind
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.go_types import Int64, Opaque, Strings, Time
from ganger.interpreting.admission.api_types.structs import Struct

DEFAULT_NAMESPACE = "default"

_SUFFIX_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
_SUFFIX_LENGTH = 5
MAX_GENERATED_PREFIX = 63 - _SUFFIX_LENGTH
_STANDARD_FINALIZERS = ("kubernetes", "orphan", "foregroundDeletion")


class OwnerReference(Struct):
    api_version: str | None = None
    kind: str | None = None
    name: str | None = None
    uid: str | None = None
    controller: bool | None = None
    block_owner_deletion: bool | None = None


class ObjectMeta(Struct):
    name: str | None = None
    """The name. Either it or `generateName` is required."""
    generate_name: str | None = None
    """A prefix from which the server makes the name."""
    namespace: str | None = None
    """The namespace; by default that of the request."""
    self_link: str | None = None
    uid: str | None = None
    resource_version: str | None = None
    """A position of the event log. An update that names an outdated position is refused."""
    generation: Int64 | None = None
    creation_timestamp: Time | None = None
    deletion_timestamp: Time | None = None
    deletion_grace_period_seconds: Int64 | None = None
    labels: Strings | None = None
    """The labels, which selectors match."""
    annotations: Strings | None = None
    owner_references: list[OwnerReference] | None = None
    finalizers: list[str] | None = None
    managed_fields: Opaque = None


class LabelSelectorRequirement(Struct):
    key: str | None = None
    operator: str | None = None
    values: list[str] | None = None


class LabelSelector(Struct):
    match_labels: Strings | None = None
    match_expressions: list[LabelSelectorRequirement] | None = None


class Object(Struct):
    """An object of any kind: type and metadata."""

    api_version: str | None = None
    kind: str | None = None
    metadata: ObjectMeta | None = None

    @property
    def meta(self) -> ObjectMeta:
        """The metadata, created if it is missing."""
        if self.metadata is None:
            self.metadata = ObjectMeta()
        return self.metadata


def generated_name(prefix: str, uid: str) -> str:
    """Return a name for `generateName`: the prefix plus five characters.

    Kubernetes uses a random suffix. Here it is computed from the uid, which is random.
    """
    number = int.from_bytes(uid.encode(), "big") % 1_000_000_007
    suffix = ""
    for _ in range(_SUFFIX_LENGTH):
        number, digit = divmod(number, len(_SUFFIX_ALPHABET))
        suffix += _SUFFIX_ALPHABET[digit]
    return prefix[:MAX_GENERATED_PREFIX] + suffix


def generated_prefix(name: str) -> str | None:
    """Return the `generateName` from which `name` seems to come; None if a person may have chosen it.

    The prefix must end in a separator, unless the API server has cut it.
    """
    prefix = name[:-_SUFFIX_LENGTH]
    is_prefix = prefix.endswith(("-", ".")) or len(prefix) == MAX_GENERATED_PREFIX
    return prefix if is_prefix and is_generated_suffix(name[-_SUFFIX_LENGTH:]) else None


def is_generated_suffix(suffix: str) -> bool:
    """Whether an API server can make this suffix. Source: `alphanums` in k8s.io/apimachinery, util/rand."""
    return len(suffix) == _SUFFIX_LENGTH and set(suffix) <= set(_SUFFIX_ALPHABET)


def meta_faults(
    kind: Kind, meta: ObjectMeta, name_form: Callable[[str], tuple[str, ...]] = names.subdomain_errors
) -> Iterator[FieldError]:
    """The errors in a new object's metadata, in Kubernetes' order."""
    if not meta.name:
        yield faults.required("metadata.name", "name or generateName is required")
    else:
        yield from [faults.invalid("metadata.name", meta.name, text) for text in name_form(meta.name)]
    if not kind.namespaced:
        if meta.namespace:
            yield faults.forbidden("metadata.namespace", "not allowed on this type")
    elif meta.namespace != DEFAULT_NAMESPACE:
        namespace = meta.namespace or ""
        yield from [
            faults.invalid("metadata.namespace", namespace, text)
            for text in names.dns_label_errors(namespace)
        ]
    if (meta.generation or 0) < 0:
        yield faults.below_minimum("metadata.generation", meta.generation, 0)
    yield from _common_metadata_faults(meta)


def meta_update_faults(meta: ObjectMeta, old: ObjectMeta) -> Iterator[FieldError]:
    """Validate an update's metadata. The caller must first copy omitted fields from the old metadata."""
    if old.deletion_timestamp is not None:
        added = sorted(set(meta.finalizers or ()) - set(old.finalizers or ()))
        if added:
            text = "no new finalizers can be added if the object is being deleted, found new finalizers"
            yield faults.forbidden("metadata.finalizers", f"{text} {_format_go_string_slice(added)}")
    for path, new_value, old_value in (
        ("metadata.creationTimestamp", meta.creation_timestamp, old.creation_timestamp),
        ("metadata.deletionTimestamp", meta.deletion_timestamp, old.deletion_timestamp),
        (
            "metadata.deletionGracePeriodSeconds",
            meta.deletion_grace_period_seconds,
            old.deletion_grace_period_seconds,
        ),
    ):
        if old_value is not None and new_value != old_value:
            yield faults.invalid(path, new_value, faults.MUST_BE_IMMUTABLE)
    yield from _common_metadata_faults(meta)


def label_selector_faults(path: str, selector: LabelSelector | None) -> Iterator[FieldError]:
    if selector is None:
        return
    yield from names.labels_faults(f"{path}.matchLabels", selector.match_labels)
    for index, expression in enumerate(selector.match_expressions or ()):
        yield from _label_requirement_faults(f"{path}.matchExpressions[{index}]", expression)


def selector_operator_faults(path: str, operator: str, values: list[str]) -> list[FieldError]:
    """Validate the operators that label and node selectors share: In, NotIn, Exists, DoesNotExist."""
    if operator in ("In", "NotIn"):
        text = "must be specified when `operator` is 'In' or 'NotIn'"
        return [] if values else [faults.required(f"{path}.values", text)]
    if operator in ("Exists", "DoesNotExist"):
        text = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
        return [faults.forbidden(f"{path}.values", text)] if values else []
    return [faults.invalid(f"{path}.operator", operator, "not a valid selector operator")]


def _label_requirement_faults(path: str, requirement: LabelSelectorRequirement) -> Iterator[FieldError]:
    key, values = requirement.key or "", requirement.values or []
    yield from selector_operator_faults(path, requirement.operator or "", values)
    yield from [faults.invalid(f"{path}.key", key, text) for text in names.qualified_name_errors(key)]
    for index, value in enumerate(values):
        yield from [
            faults.invalid(f"{path}.values[{index}]", value, text) for text in names.label_value_errors(value)
        ]


def _common_metadata_faults(meta: ObjectMeta) -> Iterator[FieldError]:
    yield from names.labels_faults("metadata.labels", meta.labels)
    yield from names.annotations_faults("metadata.annotations", meta.annotations)
    for index, owner in enumerate(meta.owner_references or ()):
        for field, value in (
            ("apiVersion", owner.api_version),
            ("kind", owner.kind),
            ("name", owner.name),
            ("uid", owner.uid),
        ):
            if not value:
                path = f"metadata.ownerReferences[{index}].{field}"
                yield faults.invalid(path, "", "must not be empty")
    for finalizer in meta.finalizers or ():
        yield from [
            faults.invalid("metadata.finalizers", finalizer, text)
            for text in _finalizer_name_errors(finalizer)
        ]


def _finalizer_name_errors(name: str) -> tuple[str, ...]:
    wrong = names.qualified_name_errors(name)
    if not wrong and "/" not in name and name not in _STANDARD_FINALIZERS:
        return ("name is neither a standard finalizer name nor is it fully qualified",)
    return wrong


def _format_go_string_slice(values: list[str]) -> str:
    quoted = ", ".join(f'"{value}"' for value in values)
    return f"[]string{{{quoted}}}"
