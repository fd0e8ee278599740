"""Applies manifests to a fork, also of kinds that are only read, and refuses changed immutable fields."""

from collections.abc import Container, Iterator, Mapping, Sequence
from itertools import count
from typing import Any, Final
from uuid import NAMESPACE_URL, uuid5

from msgspec import json

from ganger.domain.admission import faults
from ganger.domain.admission.admit import Change
from ganger.domain.admission.api_types.core import PodTemplateSpec
from ganger.domain.admission.api_types.go_types import WrongTypes
from ganger.domain.admission.api_types.meta import DEFAULT_NAMESPACE, generated_name
from ganger.domain.admission.claims.checks import Faults
from ganger.domain.admission.jobs import GENERATED_LABELS, INDEXED, NON_INDEXED, new_zone_faults
from ganger.domain.admission.templates import pod_of
from ganger.domain.errors import FieldError
from ganger.domain.findings.edits import PutObject
from ganger.domain.kube.kinds import NAMESPACE, POD
from ganger.domain.kube.node_selectors import label_selector_of, selects
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.log.envelope import USER
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.manifests import Section
from ganger.domain.workloads.jobs.pods_of_jobs import name_in, qualified_kind
from ganger.domain.workloads.jobs.registry import readers_in
from ganger.domain.workloads.kept.declaration import ReadKind
from ganger.domain.workloads.own_kinds import declaration_events, declarations_among, is_declaration
from ganger.domain.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.domain.workloads.read_kinds.keeping import only
from ganger.domain.workloads.read_scope import has_listed_all, lacks_other_namespaces
from ganger.whatif.applied_gangs import apply_gang, is_gang
from ganger.whatif.manifest_checks import check_manifest, refuse
from ganger.whatif.unknown_kinds import is_unknown_job
from ganger.why.trial.editing import declared_for, read_edit, ref_of
from ganger.why.trial.trial import Trial
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster


def apply_any(
    cluster: Cluster, manifests: Sequence[dict[str, Any]], accepted: Container[str] = ()
) -> list[RequestOutcome]:
    """Apply `manifests` to a fork, also those of kinds that are only read. Raises a Refused.

    Jobs of unknown kinds are left out. The API server has checked those whose subjects are `accepted`.
    JobKinds are logged first, and are not reported as changes.
    """
    if declared_now := declaration_events(cluster.state, declarations_among(manifests)):
        cluster.append(declared_now, actor=USER)
    manifests = [each for each in manifests if not is_declaration(each)]
    numbers, readers = count(), readers_in(cluster.state)
    named = [
        _with_name(cluster.state, each, numbers) for each in manifests if not is_unknown_job(each, readers)
    ]
    for manifest in named:
        check_manifest(manifest, readers, is_accepted=_subject_of(manifest) in accepted)
    _check_namespaces(cluster.state, named)
    named = [_as_stored(cluster, each) for each in named]
    outcomes = cluster.apply(
        [each for each in named if declared_for(each, readers) is None and not is_gang(each)]
    )
    for manifest in named:
        if is_gang(manifest):
            outcomes.append(apply_gang(cluster, manifest))
        elif (declared := declared_for(manifest, readers)) is not None:
            outcomes.append(_apply_read(cluster, declared, manifest, _subject_of(manifest) in accepted))
    return outcomes


def _subject_of(manifest: dict[str, Any]) -> str:
    metadata = own if isinstance(own := manifest.get("metadata"), dict) else {}
    return f"{manifest.get('kind')}/{metadata.get('namespace')}/{metadata.get('name')}"


def _with_name(state: State, manifest: dict[str, Any], numbers: Iterator[int]) -> dict[str, Any]:
    """`manifest` with a free name for its `generateName`. The same change gets the same names."""
    metadata = manifest.get("metadata")
    if not isinstance(metadata, dict) or metadata.get("name"):
        return manifest
    if not isinstance(prefix := metadata.get("generateName"), str) or not prefix:
        return manifest
    taken = state.read_objects.get(qualified_kind(manifest), state.pods)
    names = (generated_name(prefix, str(uuid5(NAMESPACE_URL, str(number)))) for number in numbers)
    name = next(
        each for each in names if f"{metadata.get('namespace') or DEFAULT_NAMESPACE}/{each}" not in taken
    )
    return {**manifest, "metadata": {**metadata, "name": name}}


def _check_namespaces(state: State, manifests: Sequence[dict[str, Any]]) -> None:
    """Raise BadRequest for a job or a Pod in a namespace that the cluster is known to lack."""
    known = set(state.other_objects.get(NAMESPACE.name, ()))
    if not known or not has_listed_all(state, NAMESPACE) or lacks_other_namespaces(state, for_certain=True):
        return
    known.update(name_in(each) for each in manifests if each.get("kind") == NAMESPACE.name)
    for each in manifests:
        if (
            qualified_kind(each) in (POD.name, *readers_in(state))
            and (namespace := _namespace_of(each)) not in known
        ):
            refuse(each, [faults.invalid("metadata.namespace", namespace, "the Namespace does not exist")])


def _namespace_of(manifest: dict[str, Any]) -> str:
    name_in(manifest)  # raises BadRequest if there is no metadata
    return str(manifest["metadata"].get("namespace") or DEFAULT_NAMESPACE)


def _as_stored(cluster: Cluster, manifest: dict[str, Any]) -> dict[str, Any]:
    """With what an API server adds, and `kubectl apply` leaves in place.

    A new Job without labels gets those of its template. A Pod that exists keeps its tolerations.
    """
    state, kind = cluster.state, qualified_kind(manifest)
    if kind not in ("Job.batch", POD.name):
        return manifest
    key, whole = f"{_namespace_of(manifest)}/{name_in(manifest)}", Section(manifest)
    if kind != POD.name:
        labels = (
            whole.at("metadata", "labels").fields or whole.at("spec", "template", "metadata", "labels").fields
        )
        is_new = key not in state.read_objects.get(kind, {})
        return (
            {**manifest, "metadata": {**manifest["metadata"], "labels": labels}}
            if is_new and labels
            else manifest
        )
    if state.observed is None or key not in state.pods or whole.at("spec").each("tolerations"):
        return manifest
    tolerations = cluster.manifest_at(state.pods[key].manifest)["spec"].get("tolerations")
    return (
        {**manifest, "spec": {**whole.at("spec").fields, "tolerations": tolerations}}
        if tolerations
        else manifest
    )


def _apply_read(
    cluster: Cluster, declared: ReadKind, manifest: dict[str, Any], is_accepted: bool
) -> RequestOutcome:
    state, key = cluster.state, ref_of(declared, manifest).key
    known = state.read_objects.get(declared.name, {}).get(key)
    if declared.kind.group == "batch":
        refuse(manifest, new_zone_faults(manifest, {} if known is None else known.manifest))
    minor = 0 if state.observed is None else state.observed.minor
    wanted, warnings = (
        (manifest, [])
        if known is None or is_accepted
        else as_updated(declared, manifest, known.manifest, minor)
    )
    uid = Trial(cluster, state, cluster.clock.now()).new_uid()
    cluster.append(read_edit(state, cluster.manifests_at, declared, PutObject(wanted), uid), actor=USER)
    change: Change = "created" if known is None else "configured"
    return RequestOutcome(declared.kind, key, change, manifest, tuple(warnings))


# What an API server says to the manifest of a Job, or of a kind of apps/v1, that exists already.
#
# The cluster's copy has only the kept fields, with defaults, and with what controllers have written. So the
# kept fields of both are compared, with the same defaults. Source: Kubernetes 1.37, ValidateJobSpecUpdate.


Json = Mapping[str, Any]

_RESIZES_SUSPENDED: Final = 36
"""The first minor version with the gate MutablePodResourcesForSuspendedJobs on by default."""
_PLACING: Final = ("nodeSelector", "tolerations", "schedulingGates")
"""Kueue writes them into the template of a Job that it admits."""


def as_updated(
    declared: ReadKind, manifest: dict[str, Any], stored: Json, minor: int
) -> tuple[dict[str, Any], list[str]]:
    """`manifest` as it replaces the `stored` object, and warnings.

    `minor` is the version of Kubernetes, or 0. Raises BadRequest if `manifest` changes an immutable field.
    """
    if declared.kind.group not in ("apps", "batch") or declared.kind.name == "CronJob":
        return manifest, []
    old = stored.get("spec")
    if not isinstance(old, dict) or (before := _template_of(old)) is None:
        return manifest, []
    new = only(json.decode(json.encode(manifest["spec"])), declared.kept["spec"], declared.annotations)
    if declared.kind.group == "apps":
        refuse(manifest, _set_faults(manifest["spec"], new, old, before))
        return manifest, []
    after = _template_of(new) or {}
    if old.get("suspend"):
        resizes = not 0 < minor < _RESIZES_SUSPENDED
        fixed = (_of_suspended(each, resizes=resizes) for each in (after, before))
        refuse(manifest, _job_faults(new, old, *fixed))
        if minor or _resources_of(after) == _resources_of(before):
            return manifest, []
        return manifest, [
            f"before Kubernetes 1.{_RESIZES_SUSPENDED}, a suspended Job cannot get other resources"
        ]
    if QUEUE_LABEL in (stored["metadata"].get("labels") or {}):
        for field in _PLACING:
            if field in before["spec"] and _is_part(after["spec"].get(field), before["spec"][field]):
                after["spec"][field] = before["spec"][field]
    refuse(manifest, _job_faults(new, old, after, before))
    warning = "this Job exists already: the API server refuses any change of its command, env or volumes"
    return {**manifest, "spec": {**manifest["spec"], "template": old["template"]}}, [warning]


def _is_part(part: Any, whole: Any) -> bool:
    if isinstance(part, dict):
        return bool(part.items() <= whole.items())
    return all(each in whole for each in part or ())


def _job_faults(new: Json, old: Json, after: Json, before: Json) -> Faults:
    completions = old.get("completions", None if "parallelism" in old else 1)
    is_elastic = new.get("completionMode") == INDEXED and new.get("completions") == new.get("parallelism", 1)
    if new.get("completions", completions) != completions and not is_elastic:
        yield _immutable("spec.completions", new["completions"])
    if (mode := new.get("completionMode", NON_INDEXED)) != old.get("completionMode", NON_INDEXED):
        yield _immutable("spec.completionMode", mode)
    for field in ("managedBy", "scheduling"):
        if field in new:
            for path, value in _differences(f"spec.{field}", new[field], old.get(field), stated=True):
                if not path.endswith(".gang.minCount"):
                    yield _immutable(path, value)
    for part, stated in (("metadata", True), ("spec", False)):
        found = _differences(
            f"spec.template.{part}", after.get(part, {}), before.get(part, {}), stated=stated
        )
        yield from (_immutable(path, value) for path, value in found)


def _set_faults(written: Json, new: Json, old: Json, before: Json) -> Faults:
    """The selector is not kept. But one that does not select the cluster's template is another one."""
    labels = before.get("metadata", {}).get("labels")
    if labels and not selects(label_selector_of(written["selector"]), labels):
        yield _immutable("spec.selector", written["selector"])
    if (policy := new.get("podManagementPolicy") or "OrderedReady") != (
        old.get("podManagementPolicy") or "OrderedReady"
    ):
        yield _immutable("spec.podManagementPolicy", policy)
    claims = [each.get("volumeClaimTemplates") or [] for each in (new, old)]
    for path, value in _differences("spec.volumeClaimTemplates", *claims, stated=True):
        yield _immutable(path, value)


def _immutable(path: str, value: Any) -> FieldError:
    rule = f"{faults.MUST_BE_IMMUTABLE}, and the object exists already: delete it first, or use another name"
    return faults.invalid(path, "..." if isinstance(value, dict | list) else value, rule)


def _template_of(spec: Json) -> dict[str, Any] | None:
    """The template with defaults, and without what is empty. None if it has no containers or wrong types."""
    try:
        pod = pod_of(PodTemplateSpec.read(spec.get("template")))
    except WrongTypes:
        return None
    asked = pod.asked
    asked.service_account_name, asked.service_account = (
        asked.service_account_name or asked.service_account,
        None,
    )
    asked.volumes = [  # other sources have defaults, and few of their fields are kept
        each for each in asked.volumes or () if each.persistent_volume_claim is not None
    ]
    labels = {key: value for key, value in (pod.meta.labels or {}).items() if key not in GENERATED_LABELS}
    template = {"metadata": {"labels": labels, "annotations": pod.meta.annotations}, "spec": asked.dump()}
    return _without_empty(template) if asked.containers else None


def _without_empty(value: Any) -> Any:
    if isinstance(value, list):
        return [_without_empty(each) for each in value]
    if not isinstance(value, dict):
        return value
    inner = {key: _without_empty(each) for key, each in value.items()}
    return {key: each for key, each in inner.items() if each}


def _of_suspended(template: Json, *, resizes: bool) -> Json:
    """The part of a template that is immutable also while its Job is suspended."""
    spec = {field: value for field, value in template["spec"].items() if field not in _PLACING}
    spec["affinity"] = {**spec.get("affinity", {}), "nodeAffinity": None}
    for field in ("containers", "initContainers") if resizes else ():
        spec[field] = [{**each, "resources": None} for each in spec.get(field, ())]
    return {"spec": _without_empty(spec)}


def _resources_of(template: Json) -> list[Any]:
    spec = template["spec"]
    return [each.get("resources") for each in (*spec["containers"], *spec.get("initContainers", ()))]


def _differences(path: str, new: Any, old: Any, *, stated: bool) -> Iterator[tuple[str, Any]]:
    """Where `new` is not `old`, with its value there. With `stated`, what it leaves out is no difference."""
    if isinstance(new, dict) and isinstance(old, dict):
        for field in sorted(new if stated else {*new, *old}):
            if field != "requests" or new.get("limits") == old.get("limits"):  # else they follow the limits
                yield from _differences(f"{path}.{field}", new.get(field), old.get(field), stated=stated)
    elif isinstance(new, list) and isinstance(old, list) and len(new) == len(old):
        for index, pair in enumerate(zip(new, old, strict=True)):
            yield from _differences(f"{path}[{index}]", *pair, stated=stated)
    elif new != old and not (".resources." in path and _are_equal_amounts(new, old)):
        yield path, new


def _are_equal_amounts(new: Any, old: Any) -> bool:
    try:
        return parse_quantity(str(new)) == parse_quantity(str(old))
    except ValueError:
        return False
