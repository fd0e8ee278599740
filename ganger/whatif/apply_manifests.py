"""Applies manifests to a fork, also of kinds that are only read, and refuses changed immutable fields."""

from collections.abc import Container, Iterator, Sequence
from itertools import count
from typing import Any, Final
from uuid import NAMESPACE_URL, uuid5

from ganger.domain.errors import BadRequest
from ganger.domain.events.envelope import USER
from ganger.domain.kube.kinds import NAMESPACE, POD, Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.admit import Change
from ganger.interpreting.admission.api_types.meta import DEFAULT_NAMESPACE, generated_name
from ganger.interpreting.findings.edits import ChangeObject, PutObject
from ganger.interpreting.workloads.creation.missing_pods import decode_pod_spec
from ganger.interpreting.workloads.creation.template_defaults import with_admission_defaults
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.pods_of_jobs import manifest_name, qualified_kind
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.kueue import ADMISSION_CHECK
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.interpreting.workloads.read_scope import has_listed_all, is_redacted, lacks_other_namespaces
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.interpreting.workloads.user_job_kinds import (
    is_job_kind_manifest,
    job_kind_events,
    job_kinds_among,
)
from ganger.interpreting.workloads.validation.batch_rules import cron_time_zone_faults
from ganger.interpreting.workloads.validation.manifest_faults import raise_if_invalid, unknown_field_warnings
from ganger.interpreting.workloads.validation.operators.registry import check_update_of_running_job
from ganger.interpreting.workloads.validation.updates import validate_update
from ganger.trial.editing import (
    events_for_read_only_edit,
    job_before_edit,
    read_only_kind_of_manifest,
    ref_from_manifest,
)
from ganger.trial.trial import Trial
from ganger.whatif.applied_gangs import apply_pod_group, is_third_party_pod_group
from ganger.whatif.deleted_jobs import append_with_garbage
from ganger.whatif.manifest_checks import validate_submitted_manifest
from ganger.whatif.source_doubts import check_cluster_serves
from ganger.whatif.unknown_kinds import is_job_of_unknown_kind
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster

_NEEDS_NEW_JOB: Final = (
    "this change may take effect only if you delete the job first, so ganger simulated that"
)
_ACTIVE: Final = {"conditions": [{"type": "Active", "status": "True"}]}


def apply_to_fork(
    cluster: Cluster, manifests: Sequence[dict[str, Any]], accepted: Container[str] = ()
) -> list[RequestOutcome]:
    """Apply `manifests` to a fork, including kinds that ganger only reads; return an outcome per object.

    Raises Refused for one that is invalid, or that the cluster does not serve. Jobs of unknown kinds are
    skipped. `accepted` names the objects that passed the API server's dry run. JobKinds are logged first, and
    get no outcome.
    """
    if declared_now := job_kind_events(cluster.state, job_kinds_among(manifests)):
        cluster.append(declared_now, actor=USER)
    manifests = [each for each in manifests if not is_job_kind_manifest(each)]
    numbers, readers = count(), readers_in(cluster.state)
    named = [
        _with_generated_name(cluster.state, each, numbers)
        for each in manifests
        if not is_job_of_unknown_kind(each, readers)
    ]
    named = [
        validate_submitted_manifest(
            each,
            readers,
            is_accepted=_subject_of(each) in accepted,
            is_running=_is_running_job(cluster, each),
        )
        for each in named
    ]
    _validate_namespaces(cluster.state, named)
    # LimitRanges come first, since they give defaults to the Pods among the other manifests.
    limit_ranges = [each for each in named if qualified_kind(each) == LIMIT_RANGE.name]
    applied = list(_apply_each(cluster, limit_ranges, accepted))
    others = [_with_server_defaults(cluster, each) for each in named if each not in limit_ranges]
    applied += _apply_each(cluster, others, accepted)
    return [
        check_cluster_serves(cluster.state, manifest, outcome, is_accepted=_subject_of(manifest) in accepted)
        for manifest, outcome in applied
    ]


def _apply_each(
    cluster: Cluster, manifests: Sequence[dict[str, Any]], accepted: Container[str]
) -> Iterator[tuple[dict[str, Any], RequestOutcome]]:
    """Apply the kinds that ganger stores as one batch, and then the others; yield each with its outcome."""
    readers = readers_in(cluster.state)
    stored = [
        each
        for each in manifests
        if read_only_kind_of_manifest(each, readers) is None and not is_third_party_pod_group(each)
    ]
    yield from zip(stored, cluster.apply(stored), strict=True)
    for manifest in manifests:
        if is_third_party_pod_group(manifest):
            yield manifest, apply_pod_group(cluster, manifest)
        elif (declared := read_only_kind_of_manifest(manifest, readers)) is not None:
            is_accepted = _subject_of(manifest) in accepted
            yield manifest, _apply_read_only_kind(cluster, declared, manifest, is_accepted)


def _is_running_job(cluster: Cluster, manifest: dict[str, Any]) -> bool:
    """Return whether the cluster has this job, with a Pod on a node."""
    kind = qualified_kind(manifest)
    if not is_job_kind(kind) or not (jobs := cluster.state.read_objects.get(kind)):
        return False
    ref = Ref(manifest["kind"], _namespace_of(manifest), manifest_name(manifest))
    return ref.key in jobs and bool(view_of(cluster.state, cluster.manifests_at, ref).bound)


def _subject_of(manifest: dict[str, Any]) -> str:
    metadata = own if isinstance(own := manifest.get("metadata"), dict) else {}
    return f"{manifest.get('kind')}/{metadata.get('namespace')}/{metadata.get('name')}"


def _with_generated_name(state: State, manifest: dict[str, Any], numbers: Iterator[int]) -> dict[str, Any]:
    """Return `manifest` with an unused, deterministic name if it has only a `generateName`."""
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


def _validate_namespaces(state: State, manifests: Sequence[dict[str, Any]]) -> None:
    """Raise BadRequest for a job or a Pod in a namespace that the cluster is known to lack."""
    namespaces = set(state.other_objects.get(NAMESPACE.name, ()))
    if (
        not namespaces
        or is_redacted(state)
        or not has_listed_all(state, NAMESPACE)
        or lacks_other_namespaces(state, for_certain=True)
    ):
        return
    namespaces.update(manifest_name(each) for each in manifests if each.get("kind") == NAMESPACE.name)
    for each in manifests:
        if (
            qualified_kind(each) in (POD.name, *readers_in(state))
            and (namespace := _namespace_of(each)) not in namespaces
        ):
            raise_if_invalid(
                each, [faults.invalid("metadata.namespace", namespace, "the Namespace does not exist")]
            )


def _namespace_of(manifest: dict[str, Any]) -> str:
    manifest_name(manifest)  # raises BadRequest if there is no metadata
    return str(manifest["metadata"].get("namespace") or DEFAULT_NAMESPACE)


def _with_server_defaults(cluster: Cluster, manifest: dict[str, Any]) -> dict[str, Any]:
    """Return `manifest` with the fields that an API server adds, and `kubectl apply` leaves in place.

    A new Job without labels gets those of its template. A Pod that exists retains its tolerations.
    """
    state, kind = cluster.state, qualified_kind(manifest)
    if kind not in ("Job.batch", POD.name):
        return manifest
    key, whole = f"{_namespace_of(manifest)}/{manifest_name(manifest)}", ManifestSection(manifest)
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
    if state.observed is not None and key not in state.pods and whole.at("spec").fields.get("resources"):
        return _with_pod_level_defaults(state, manifest)
    if state.observed is None or key not in state.pods or whole.at("spec").items_of("tolerations"):
        return manifest
    tolerations = cluster.manifest_at(state.pods[key].manifest)["spec"].get("tolerations")
    return (
        {**manifest, "spec": {**whole.at("spec").fields, "tolerations": tolerations}}
        if tolerations
        else manifest
    )


def _with_pod_level_defaults(state: State, pod: dict[str, Any]) -> dict[str, Any]:
    """Complete a Pod's `spec.resources` now, since ganger's admission would do it without the LimitRanges."""
    try:
        decode_pod_spec(pod["spec"])
        created = with_admission_defaults(state, _namespace_of(pod), pod)
    except BadRequest, ValueError:
        return pod  # admission, or the check of the LimitRanges, names the wrong value
    return {**pod, "spec": {**pod["spec"], "resources": created["spec"]["resources"]}}


def is_new_check(kind: Kind, change: str) -> bool:
    """Return whether this creates an AdmissionCheck. A fork has no controller that would activate it."""
    return kind == ADMISSION_CHECK.kind and change == "created"


def _apply_read_only_kind(
    cluster: Cluster, declared: ReadKind, manifest: dict[str, Any], is_accepted: bool
) -> RequestOutcome:
    state, key = cluster.state, ref_from_manifest(declared, manifest).key
    existing = state.read_objects.get(declared.name, {}).get(key)
    change: Change = "created" if existing is None else "configured"
    if declared.kind.group == "batch":
        raise_if_invalid(
            manifest, cron_time_zone_faults(manifest, {} if existing is None else existing.manifest)
        )
    minor = 0 if state.observed is None else state.observed.minor
    wanted, warnings = (
        (manifest, [])
        if existing is None or is_accepted
        else validate_update(declared, manifest, existing.manifest, minor)
    )
    uid = Trial(cluster, state, cluster.clock.now()).new_uid()
    job = job_before_edit(state, cluster.manifests_at, declared, key)
    cluster.append(
        events_for_read_only_edit(state, cluster.manifests_at, declared, PutObject(wanted), uid), actor=USER
    )
    if is_new_check(declared.kind, change):
        activation = ChangeObject(declared.name, key, lambda check: check.update(status=_ACTIVE))
        cluster.append(
            events_for_read_only_edit(cluster.state, cluster.manifests_at, declared, activation, uid),
            actor=USER,
        )
    updated = cluster.state.read_objects[declared.name][key]
    if job is not None:
        if job.is_replaced_by_update(cluster.state):
            warnings = [*warnings, _NEEDS_NEW_JOB]
        append_with_garbage(cluster, job.events_of_update(cluster.state))
    if existing is not None:
        old, new = existing.manifest, updated.manifest
        warnings = [*warnings, *check_update_of_running_job(manifest, old, new, is_accepted=is_accepted)]
    ignored = unknown_field_warnings(manifest, readers_in(state))
    return RequestOutcome(declared.kind, key, change, manifest, (*warnings, *ignored))
