"""Admission: turns a manifest into a complete object, or refuses it with Kubernetes' text.

The order is that of the API server: decoding (BadRequest), defaults, priority admission (Forbidden),
validation (Invalid, with all errors), conflicts (NotFound, AlreadyExists, Conflict). For an update, conflicts
come before validation. The caller passes time and uid.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Literal, Protocol

import msgspec

from ganger.domain.admission import groups
from ganger.domain.admission.api_types import meta
from ganger.domain.admission.api_types.core import Pod
from ganger.domain.admission.api_types.meta import DEFAULT_NAMESPACE, Object, ObjectMeta
from ganger.domain.admission.api_types.structs import Struct, decode, unknown_fields
from ganger.domain.admission.check_stored import check_followers
from ganger.domain.admission.claims.other_writers import OtherObjects
from ganger.domain.admission.faults import refusal
from ganger.domain.admission.rules_by_kind import RULES
from ganger.domain.errors import BadRequest, FieldError
from ganger.domain.kube import kinds
from ganger.domain.kube.alpha_groups import as_current
from ganger.domain.kube.kinds import POD, Kind, kind_of
from ganger.domain.kube.times import rfc3339
from ganger.domain.state.objects import TERMINAL_PHASES, PriorityClassFacts
from ganger.domain.state.stored_manifests import RUN_SECONDS, is_valid_run_seconds

UNKNOWN_FIELD = "unknown field "
"""The beginning of the warning for a field that Kubernetes does not have."""

Change = Literal["created", "configured", "unchanged"]

IGNORED_IN_POD_SPEC = {
    "runtimeClassName": "ganger has no RuntimeClasses; set overhead and nodeSelector in the Pod"
}


class AdmissionView(OtherObjects, Protocol):
    """The cluster as admission needs it, including earlier objects of the same batch."""

    def resource_version(self, kind: str, key: str) -> str | None:
        """The current resourceVersion of an object."""

    def priority_classes(self) -> Mapping[str, PriorityClassFacts]:
        """The PriorityClasses by name. The two that every cluster has may be missing."""

    def active_pods_of(self, group: str) -> bool:
        """Whether a Pod that has not ended refers to the PodGroup with this key."""

    def children_of(self, composite: str) -> bool:
        """Whether a group has the CompositePodGroup with this key as its parent."""


class Admitted(msgspec.Struct, frozen=True, kw_only=True):
    """An admitted object: complete, with defaults and canonical quantities.

    `gone`: the update removed the last finalizer of an object that is being deleted, which deletes it.
    """

    kind: Kind
    key: str
    object: dict[str, Any]
    change: Change
    warnings: tuple[str, ...]
    gone: bool = False


def create(
    world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None, now: int, uid: str
) -> Admitted:
    """Admit `manifest` as a new object. Raises a Refused if it is not valid.

    It gets the creation time `now` (microseconds) and `uid`, unless the manifest has its own: then it was
    observed in another cluster. `namespace` is that of the request; None: the default namespace.
    """
    kind = kind_of(manifest)
    return _create(world, kind, _decoded(kind, manifest), namespace=namespace, now=now, uid=uid)


def update(world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None) -> Admitted:
    """Replace an object by `manifest`. Raises a Refused if the change is not valid.

    Fields that admission or the scheduler has set remain if the manifest leaves them out. If the manifest has
    a resourceVersion, it must be the current one.
    """
    kind, made, key, stored = _existing(world, manifest, namespace)
    return _update(world, kind, made, key, stored, applied=False)


def apply(
    world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None, now: int, uid: str
) -> Admitted:
    """Create the object, or replace it by the whole manifest."""
    kind = kind_of(manifest)
    made = _decoded(kind, manifest)
    if not made.meta.name and made.meta.generate_name:
        raise BadRequest(f"from {made.meta.generate_name}: cannot use generate name with apply")
    key = _settle_namespace(kind, made.meta, namespace)
    stored = world.get(kind.name, key)
    if stored is None:
        return _create(world, kind, made, namespace=namespace, now=now, uid=uid)
    return _update(world, kind, made, key, stored, applied=True)


def as_applied(manifest: Mapping[str, Any], stored: Mapping[str, Any]) -> dict[str, Any]:
    """`manifest` with what controllers wrote into `stored`, so that `update` keeps that as `apply` does."""
    kind = kind_of(manifest)
    made, rules = _decoded(kind, manifest), RULES[kind.name]
    rules.keep_on_apply(made, rules.read(stored))
    return dict(made.dump())


def update_status(world: AdmissionView, manifest: Mapping[str, Any], *, namespace: str | None) -> Admitted:
    """Replace the observed status of an object by that of `manifest`.

    For groups, ganger sets the status, and it remains. Raises the same errors as `update`.
    """
    kind, made, key, stored = _existing(world, manifest, namespace)
    rules = RULES[kind.name]
    old = rules.read(stored)
    _check_identity(world, kind, key, made.meta, old.meta)
    warnings = _warnings(kind, made, made.dump())
    made_status = getattr(made, "status", None)
    made = rules.read(stored)
    if rules.observed:
        made.status = made_status
        rules.set_defaults(made)
    _refuse(kind, made.meta, rules.update_faults(made, old))
    return _admitted(world, kind, key, made, old, stored, warnings)


def _existing(
    world: AdmissionView, manifest: Mapping[str, Any], namespace: str | None
) -> tuple[Kind, Object, str, Mapping[str, Any]]:
    """Kind and key of the object that `manifest` replaces, the decoded manifest, and the stored object.

    Raises NotFound if the object does not exist, and a Refused if the manifest cannot be read.
    """
    kind = kind_of(manifest)
    made = _decoded(kind, manifest)
    key = _settle_namespace(kind, made.meta, namespace)
    stored = world.get(kind.name, key)
    if stored is None:
        raise kinds.not_found(kind, made.meta.name or "")
    return kind, made, key, stored


def _create(
    world: AdmissionView, kind: Kind, made: Object, *, namespace: str | None, now: int, uid: str
) -> Admitted:
    rules = RULES[kind.name]
    given = made.meta
    if not given.uid:
        given.uid = uid
    if given.creation_timestamp is None:
        given.creation_timestamp = rfc3339(now)
    if given.resource_version is not None:
        given.resource_version = None
    if not given.name and given.generate_name:
        given.name = meta.generated_name(given.generate_name, given.uid)
    key = _settle_namespace(kind, given, namespace)
    if not rules.observed:
        _drop_status(made)
    rules.set_defaults(made)
    _settle_deletion(made, None)
    given.generation = 1 if kind is kinds.POD else None
    rules.admit(world.priority_classes(), made)
    _refuse(kind, given, [*rules.admit_among(world, made), *rules.faults(made)])
    there = world.get(kind.name, key)
    if there is not None:
        terminating = there["metadata"].get("deletionTimestamp") is not None
        raise kinds.already_exists(kind, given.name or "", terminating=terminating)
    if made.api_version != kind.api_version:
        made.api_version = kind.api_version
    complete = made.dump()
    return Admitted(
        kind=kind, key=key, object=complete, change="created", warnings=_warnings(kind, made, complete)
    )


def _update(
    world: AdmissionView,
    kind: Kind,
    made: Object,
    key: str,
    stored: Mapping[str, Any],
    *,
    applied: bool,
) -> Admitted:
    rules = RULES[kind.name]
    old = rules.read(stored)
    rules.set_defaults(old)  # an observed or a planned object can lack them
    _check_identity(world, kind, key, made.meta, old.meta)
    _keep_meta(kind, made.meta, old.meta, keep_protection=applied or made.meta.finalizers is None)
    if applied:
        rules.keep_on_apply(made, old)
    _keep_status(made, old, observed=rules.observed)
    rules.set_defaults(made)
    rules.keep(world.priority_classes(), made, old)
    _settle_deletion(made, old.meta)
    _refuse(kind, made.meta, rules.update_faults(made, old))
    warnings = _warnings(kind, made, made.dump())
    return _admitted(world, kind, key, made, old, stored, warnings)


def _admitted(
    world: AdmissionView,
    kind: Kind,
    key: str,
    made: Object,
    old: Object,
    stored: Mapping[str, Any],
    warnings: tuple[str, ...],
) -> Admitted:
    made.api_version = kind.api_version
    complete = made.dump()
    if kind is kinds.POD and complete["spec"] != stored.get("spec"):
        complete["metadata"]["generation"] = (old.meta.generation or 0) + 1
    change: Change = "unchanged" if complete == old.dump() else "configured"
    gone = change == "configured" and _ends(world, kind, key, made, old)
    return Admitted(kind=kind, key=key, object=complete, change=change, warnings=warnings, gone=gone)


def _ends(world: AdmissionView, kind: Kind, key: str, made: Object, old: Object) -> bool:
    """Whether this update deletes an object that is being deleted."""
    if old.meta.deletion_timestamp is None or made.meta.finalizers:
        return False
    if isinstance(made, Pod):
        running = made.asked.node_name and made.meta.deletion_grace_period_seconds
        terminal = made.status is not None and made.status.phase in TERMINAL_PHASES
        return terminal or not running
    return not (kind is kinds.COMPOSITE_POD_GROUP and world.children_of(key))


def _decoded(kind: Kind, manifest: Mapping[str, Any]) -> Any:
    version = str(manifest["apiVersion"]).rpartition("/")[2]
    made = decode(RULES[kind.name].model, kind, version, as_current(kind, version, manifest))
    check_followers(kind, manifest)
    return made


def _settle_namespace(kind: Kind, given: ObjectMeta, namespace: str | None) -> str:
    """Set the namespace of the object, and return its key. Raises BadRequest if two are given."""
    if kind.namespaced:
        given.namespace = given.namespace or namespace or DEFAULT_NAMESPACE
        if namespace is not None and given.namespace != namespace:
            raise BadRequest(
                f"the namespace of the provided object ({given.namespace}) does not match the namespace "
                f"sent on the request ({namespace})"
            )
    return kind.key_of(given.namespace, given.name or "")


def _settle_deletion(made: Object, old: ObjectMeta | None) -> None:
    """Keep a deletion that was observed in another cluster, if something there will complete it.

    That is so for a Pod on a node, and for an object with finalizers. Otherwise the deletion fields of a
    manifest are ignored, as in Kubernetes.
    """
    given = made.meta
    before = None if old is None else old.deletion_timestamp
    observed = isinstance(made, Pod) and (made.asked.node_name or given.finalizers)
    if given.deletion_timestamp is None and given.deletion_grace_period_seconds is None:
        return
    if given.deletion_timestamp is None or (before is None and not observed):
        given.deletion_timestamp = given.deletion_grace_period_seconds = None
    elif given.deletion_grace_period_seconds is None and isinstance(made, Pod):
        spec = made.asked
        given.deletion_grace_period_seconds = spec.termination_grace_period_seconds if spec.node_name else 0


def _check_identity(world: AdmissionView, kind: Kind, key: str, given: ObjectMeta, old: ObjectMeta) -> None:
    """Raises Conflict if the manifest is for another object, or for an old version of it."""
    name = given.name or ""
    if given.uid and given.uid != old.uid:
        why = f"Precondition failed: UID in precondition: {given.uid}, UID in object meta: {old.uid}"
        raise kinds.conflict(kind, name, why)
    if given.resource_version and given.resource_version != world.resource_version(kind.name, key):
        raise kinds.conflict(
            kind,
            name,
            "the object has been modified; please apply your changes to the latest version and try again",
        )


def _keep_meta(kind: Kind, given: ObjectMeta, old: ObjectMeta, *, keep_protection: bool) -> None:
    given.uid = old.uid
    given.resource_version = None
    given.generation = old.generation
    given.creation_timestamp = given.creation_timestamp or old.creation_timestamp
    given.generate_name = given.generate_name or old.generate_name
    if given.deletion_timestamp is None or kind is not kinds.POD:
        given.deletion_timestamp = old.deletion_timestamp
    if given.deletion_grace_period_seconds is None or kind is not kinds.POD:
        given.deletion_grace_period_seconds = old.deletion_grace_period_seconds
    finalizers = given.finalizers or []
    protected = groups.PROTECTION in (old.finalizers or ())
    if keep_protection and protected and groups.PROTECTION not in finalizers:
        finalizers = [*finalizers, groups.PROTECTION]
    given.finalizers = finalizers or None


def _keep_status(made: Any, old: Any, *, observed: bool) -> None:
    """Replace the observed fields of the status; the others remain."""
    if not hasattr(old, "status"):
        return
    if made.status is None or not observed:
        made.status = old.status
    elif old.status is not None:
        made.status = type(old.status).read({**old.status.dump(), **made.status.dump()})


def _drop_status(made: Any) -> None:
    if getattr(made, "status", None) is not None:
        made.status = None


def _refuse(kind: Kind, given: ObjectMeta, faults: list[FieldError]) -> None:
    if faults:
        raise refusal(kind, given.name or "", faults)


def _warnings(kind: Kind, made: Struct, complete: Mapping[str, Any]) -> tuple[str, ...]:
    unknown = [f'{UNKNOWN_FIELD}"{path}"' for path in sorted(unknown_fields(made))]
    return (*unknown, *_notes_on_ignored(kind, complete))


def _notes_on_ignored(kind: Kind, manifest: Mapping[str, Any]) -> Iterator[str]:
    """A warning for each field of `manifest` that has no effect."""
    if kind is not POD:
        return
    seconds = (manifest["metadata"].get("annotations") or {}).get(RUN_SECONDS)
    if seconds is not None and not is_valid_run_seconds(seconds):
        path = f"metadata.annotations[{RUN_SECONDS}]"
        yield f'{path}: "{seconds}" is ignored: must be a whole number of seconds with at most ten digits'
    for field, why in IGNORED_IN_POD_SPEC.items():
        if (manifest.get("spec") or {}).get(field):
            yield f"spec.{field}: ignored: {why}"
