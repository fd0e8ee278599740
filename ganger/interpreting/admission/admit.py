"""Admission: turns a manifest into a complete object, or refuses it with Kubernetes' text.

The order is that of the API server: decoding (BadRequest), defaults, priority admission (Forbidden),
validation (Invalid, with its errors), conflicts (NotFound, AlreadyExists, Conflict). For an update, conflicts
come before validation. The caller passes time and uid.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import Any, Literal, NamedTuple, Protocol

import msgspec

from ganger.domain.errors import BadRequest, FieldError
from ganger.domain.kube import kinds
from ganger.domain.kube.alpha_groups import to_stored_version
from ganger.domain.kube.kinds import POD, Kind, kind_of
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.domain.objects import TERMINAL_PHASES, PriorityClassFacts
from ganger.domain.state.stored_manifests import RUN_SECONDS, is_valid_run_seconds
from ganger.interpreting.admission import groups
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.core import Pod
from ganger.interpreting.admission.api_types.meta import DEFAULT_NAMESPACE, Object, ObjectMeta
from ganger.interpreting.admission.api_types.structs import Struct, decode, unknown_field_paths
from ganger.interpreting.admission.check_stored import validate_follower_pods_field
from ganger.interpreting.admission.claims.other_writers import OtherObjects
from ganger.interpreting.admission.faults import faults_to_report, invalid_object_error
from ganger.interpreting.admission.rules_by_kind import RULES, rules_in_version

"""The beginning of the warning for a field that Kubernetes does not have."""

Change = Literal["created", "configured", "unchanged"]

IGNORED_IN_POD_SPEC = {
    "runtimeClassName": "ganger has no RuntimeClasses; set overhead and nodeSelector in the Pod"
}


class AdmissionView(OtherObjects, Protocol):
    """Read access to the cluster for admission, including objects admitted earlier in the same batch."""

    def kubernetes_version(self) -> ClusterVersion:
        """The version whose rules apply."""

    def resource_version(self, kind: str, key: str) -> str | None:
        """The current resourceVersion of an object."""

    def priority_classes(self) -> Mapping[str, PriorityClassFacts]:
        """The PriorityClasses by name. The two that every cluster has may be missing."""

    def has_active_pods(self, group: str) -> bool:
        """Whether a Pod that has not ended refers to the PodGroup with this key."""

    def has_child_groups(self, composite: str) -> bool:
        """Whether a group has the CompositePodGroup with this key as its parent."""


class Admitted(msgspec.Struct, frozen=True):
    """An admitted object: complete, with defaults and canonical quantities.

    `gone`: the update removed the last finalizer of an object that is being deleted, which deletes it.
    `unknown_fields`: the paths of the request's fields that its kind lacks. Each has one of the `warnings`.
    """

    kind: Kind
    key: str
    object: dict[str, Any]
    change: Change
    warnings: tuple[str, ...]
    unknown_fields: tuple[str, ...]
    gone: bool = False


class _FieldWarnings(NamedTuple):
    warnings: tuple[str, ...]
    unknown_fields: tuple[str, ...]


def create(
    world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None, now: int, uid: str
) -> Admitted:
    """Default and validate `manifest` as a new object. Raises Refused if it is invalid.

    `now` (microseconds) and `uid` become its creation time and uid, unless the manifest already has them, as
    one observed in another cluster does. `namespace` is the request's namespace; None means the default.
    """
    kind = kind_of(manifest)
    return _admit_decoded_create(
        world, kind, _decode_manifest(kind, manifest), namespace=namespace, now=now, uid=uid
    )


def update(world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None) -> Admitted:
    """Replace an object by `manifest`. Raises a Refused if the change is not valid.

    Fields that admission or the scheduler has set remain if the manifest leaves them out. If the manifest has
    a resourceVersion, it must be the current one.
    """
    kind, decoded, key, stored = _find_update_target(world, manifest, namespace)
    return _admit_decoded_update(world, kind, decoded, key, stored, applied=False)


def apply(
    world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None, now: int, uid: str
) -> Admitted:
    """Create the object, or replace it by the whole manifest."""
    kind = kind_of(manifest)
    decoded = _decode_manifest(kind, manifest)
    if not decoded.meta.name and decoded.meta.generate_name:
        raise BadRequest(f"from {decoded.meta.generate_name}: cannot use generate name with apply")
    key = _default_namespace_and_get_key(kind, decoded.meta, namespace)
    stored = world.get(kind.name, key)
    if stored is None:
        return _admit_decoded_create(world, kind, decoded, namespace=namespace, now=now, uid=uid)
    return _admit_decoded_update(world, kind, decoded, key, stored, applied=True)


def merge_controller_written_fields(manifest: Mapping[str, Any], stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the manifest plus the fields that controllers set on the stored object, as `apply` does."""
    kind = kind_of(manifest)
    made, rules = _decode_manifest(kind, manifest), RULES[kind.name]
    rules.keep_on_apply(made, rules.decode_stored_object(stored))
    return dict(made.dump())


def update_status(world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None) -> Admitted:
    """Admit an update of only an object's status. Raises the same errors as `update`.

    The status of a group stays unchanged, since ganger computes it itself.
    """
    kind, decoded, key, stored = _find_update_target(world, manifest, namespace)
    rules = rules_in_version(kind, world.kubernetes_version())
    old = rules.decode_stored_object(stored)
    _check_uid_and_version(world, kind, key, decoded.meta, old.meta)
    warnings = _field_warnings(kind, decoded, decoded.dump())
    made_status = getattr(decoded, "status", None)
    decoded = rules.decode_stored_object(stored)
    if rules.observed:
        decoded.status = made_status
        rules.set_defaults(decoded)
    _raise_if_invalid(kind, decoded.meta, rules.update_faults(decoded, old))
    return _build_update_result(world, kind, key, decoded, old, stored, warnings)


def _find_update_target(
    world: AdmissionView, manifest: Mapping[str, Any], namespace: str | None
) -> tuple[Kind, Object, str, Mapping[str, Any]]:
    """Look up the object to be updated; return its kind, its key, the decoded manifest and the stored one.

    Raises NotFound if the object does not exist, and a Refused if the manifest cannot be read.
    """
    kind = kind_of(manifest)
    decoded = _decode_manifest(kind, manifest)
    key = _default_namespace_and_get_key(kind, decoded.meta, namespace)
    stored = world.get(kind.name, key)
    if stored is None:
        raise kinds.not_found_error(kind, decoded.meta.name or "")
    return kind, decoded, key, stored


def _admit_decoded_create(
    world: AdmissionView, kind: Kind, decoded: Object, *, namespace: str | None, now: int, uid: str
) -> Admitted:
    rules = rules_in_version(kind, world.kubernetes_version())
    metadata = decoded.meta
    if not metadata.uid:
        metadata.uid = uid
    if metadata.creation_timestamp is None:
        metadata.creation_timestamp = rfc3339(now)
    if metadata.resource_version is not None:
        metadata.resource_version = None
    if not metadata.name and metadata.generate_name:
        metadata.name = meta.generated_name(metadata.generate_name, metadata.uid)
    key = _default_namespace_and_get_key(kind, metadata, namespace)
    if not rules.observed:
        _drop_status(decoded)
    rules.set_defaults(decoded)
    _normalize_deletion_fields(decoded, None)
    metadata.generation = 1 if kind is kinds.POD else None
    rules.admit(world.priority_classes(), decoded)
    _raise_if_invalid(kind, metadata, chain(rules.admit_among(world, decoded), rules.faults(decoded)))
    there = world.get(kind.name, key)
    if there is not None:
        terminating = there["metadata"].get("deletionTimestamp") is not None
        raise kinds.already_exists_error(kind, metadata.name or "", terminating=terminating)
    if decoded.api_version != kind.api_version:
        decoded.api_version = kind.api_version
    complete = decoded.dump()
    return Admitted(kind, key, complete, "created", *_field_warnings(kind, decoded, complete))


def _admit_decoded_update(
    world: AdmissionView,
    kind: Kind,
    decoded: Object,
    key: str,
    stored: Mapping[str, Any],
    *,
    applied: bool,
) -> Admitted:
    rules = rules_in_version(kind, world.kubernetes_version())
    old = rules.decode_stored_object(stored)
    rules.set_defaults(old)  # an observed or a planned object can lack them
    _check_uid_and_version(world, kind, key, decoded.meta, old.meta)
    _carry_over_metadata(
        kind, decoded.meta, old.meta, keep_protection=applied or decoded.meta.finalizers is None
    )
    if applied:
        rules.keep_on_apply(decoded, old)
    _merge_status(decoded, old, observed=rules.observed)
    rules.set_defaults(decoded)
    rules.keep(world.priority_classes(), decoded, old)
    _normalize_deletion_fields(decoded, old.meta)
    _raise_if_invalid(kind, decoded.meta, rules.update_faults(decoded, old))
    warnings = _field_warnings(kind, decoded, decoded.dump())
    return _build_update_result(world, kind, key, decoded, old, stored, warnings)


def _build_update_result(
    world: AdmissionView,
    kind: Kind,
    key: str,
    decoded: Object,
    old: Object,
    stored: Mapping[str, Any],
    warnings: _FieldWarnings,
) -> Admitted:
    decoded.api_version = kind.api_version
    complete = decoded.dump()
    if kind is kinds.POD and complete["spec"] != stored.get("spec"):
        complete["metadata"]["generation"] = (old.meta.generation or 0) + 1
    change: Change = "unchanged" if complete == old.dump() else "configured"
    gone = change == "configured" and _update_finishes_deletion(world, kind, key, decoded, old)
    return Admitted(kind, key, complete, change, *warnings, gone=gone)


def _update_finishes_deletion(
    world: AdmissionView, kind: Kind, key: str, decoded: Object, old: Object
) -> bool:
    if old.meta.deletion_timestamp is None or decoded.meta.finalizers:
        return False
    if isinstance(decoded, Pod):
        running = decoded.ensured_spec.node_name and decoded.meta.deletion_grace_period_seconds
        terminal = decoded.status is not None and decoded.status.phase in TERMINAL_PHASES
        return terminal or not running
    return not (kind is kinds.COMPOSITE_POD_GROUP and world.has_child_groups(key))


def _decode_manifest(kind: Kind, manifest: Mapping[str, Any]) -> Any:
    version = str(manifest["apiVersion"]).rpartition("/")[2]
    made = decode(RULES[kind.name].model, kind, version, to_stored_version(kind, version, manifest))
    validate_follower_pods_field(kind, manifest)
    return made


def _default_namespace_and_get_key(kind: Kind, metadata: ObjectMeta, namespace: str | None) -> str:
    """Default the namespace and return the object's key. Raises BadRequest on a namespace mismatch."""
    if kind.namespaced:
        metadata.namespace = metadata.namespace or namespace or DEFAULT_NAMESPACE
        if namespace is not None and metadata.namespace != namespace:
            raise BadRequest(
                f"the namespace of the provided object ({metadata.namespace}) does not match the namespace "
                f"sent on the request ({namespace})"
            )
    return kind.key_of(metadata.namespace, metadata.name or "")


def _normalize_deletion_fields(decoded: Object, old: ObjectMeta | None) -> None:
    """Clear a manifest's deletionTimestamp and grace period, as Kubernetes does, with two exceptions.

    They stay if the stored object is already being deleted, or if the object is a Pod with a node or
    finalizers: another cluster will complete that deletion. A Pod's missing grace period is then filled in.
    """
    new = decoded.meta
    before = None if old is None else old.deletion_timestamp
    observed = isinstance(decoded, Pod) and (decoded.ensured_spec.node_name or new.finalizers)
    if new.deletion_timestamp is None and new.deletion_grace_period_seconds is None:
        return
    if new.deletion_timestamp is None or (before is None and not observed):
        new.deletion_timestamp = new.deletion_grace_period_seconds = None
    elif new.deletion_grace_period_seconds is None and isinstance(decoded, Pod):
        spec = decoded.ensured_spec
        new.deletion_grace_period_seconds = spec.termination_grace_period_seconds if spec.node_name else 0


def _check_uid_and_version(
    world: AdmissionView, kind: Kind, key: str, new: ObjectMeta, old: ObjectMeta
) -> None:
    """Raise Conflict if the manifest's uid or resourceVersion differs from the stored object's."""
    name = new.name or ""
    if new.uid and new.uid != old.uid:
        why = f"Precondition failed: UID in precondition: {new.uid}, UID in object meta: {old.uid}"
        raise kinds.conflict_error(kind, name, why)
    if new.resource_version and new.resource_version != world.resource_version(kind.name, key):
        raise kinds.conflict_error(
            kind,
            name,
            "the object has been modified; please apply your changes to the latest version and try again",
        )


def _carry_over_metadata(kind: Kind, new: ObjectMeta, old: ObjectMeta, *, keep_protection: bool) -> None:
    new.uid = old.uid
    new.resource_version = None
    new.generation = old.generation
    new.creation_timestamp = new.creation_timestamp or old.creation_timestamp
    new.generate_name = new.generate_name or old.generate_name
    if new.deletion_timestamp is None or kind is not kinds.POD:
        new.deletion_timestamp = old.deletion_timestamp
    if new.deletion_grace_period_seconds is None or kind is not kinds.POD:
        new.deletion_grace_period_seconds = old.deletion_grace_period_seconds
    finalizers = new.finalizers or []
    protected = groups.PROTECTION_FINALIZER in (old.finalizers or ())
    if keep_protection and protected and groups.PROTECTION_FINALIZER not in finalizers:
        finalizers = [*finalizers, groups.PROTECTION_FINALIZER]
    new.finalizers = finalizers or None


def _merge_status(decoded: Any, old: Any, *, observed: bool) -> None:
    """Merge the stored status into an update. New values win only for kinds whose status is observed."""
    if not hasattr(old, "status"):
        return
    if decoded.status is None or not observed:
        decoded.status = old.status
    elif old.status is not None:
        decoded.status = type(old.status).read({**old.status.dump(), **decoded.status.dump()})


def _drop_status(made: Any) -> None:
    if getattr(made, "status", None) is not None:
        made.status = None


def _raise_if_invalid(kind: Kind, metadata: ObjectMeta, faults: Iterable[FieldError]) -> None:
    if reported := faults_to_report(faults):
        raise invalid_object_error(kind, metadata.name or "", reported)


def describe_unknown_field(path: str) -> str:
    return f'unknown field "{path}"'


def _field_warnings(kind: Kind, decoded: Struct, complete: Mapping[str, Any]) -> _FieldWarnings:
    unknown = tuple(sorted(unknown_field_paths(decoded)))
    warnings = (*map(describe_unknown_field, unknown), *_ignored_field_warnings(kind, complete))
    return _FieldWarnings(warnings, unknown)


def _ignored_field_warnings(kind: Kind, manifest: Mapping[str, Any]) -> Iterator[str]:
    if kind is not POD:
        return
    seconds = (manifest["metadata"].get("annotations") or {}).get(RUN_SECONDS)
    if seconds is not None and not is_valid_run_seconds(seconds):
        path = f"metadata.annotations[{RUN_SECONDS}]"
        yield f'{path}: "{seconds}" is ignored: must be a whole number of seconds with at most ten digits'
    for field, why in IGNORED_IN_POD_SPEC.items():
        if (manifest.get("spec") or {}).get(field):
            yield f"spec.{field}: ignored: {why}"
