"""Manifests of kinds that ganger does not know, and that request resources: it cannot tell if they start."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.kinds import KINDS, Kind
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.jobs.pods_of_jobs import manifest_name
from ganger.interpreting.workloads.jobs.registry import READER_OF, ReadersByKind
from ganger.interpreting.workloads.user_job_kinds import (
    describe_kind_mismatch,
    is_job_kind_manifest,
    job_kinds_among,
    logged_job_kinds,
    readers_after_apply,
)
from ganger.trial.editing import read_only_kind_of_manifest
from ganger.whatif.applied_gangs import is_third_party_pod_group
from ganger.whatif.submitted_jobs import SubmittedJob

_WITHOUT_CUSTOM_KINDS: Final = frozenset({"apiextensions.k8s.io", *(kind.group for kind in KINDS)})


def is_passed_to_whatif_unchanged(manifest: dict[str, Any], readers: ReadersByKind = READER_OF) -> bool:
    """Return True if `whatif` uses the manifest unchanged, while `apply` skips it or converts it to Pods."""
    return _is_known_kind(manifest, readers) or is_job_of_unknown_kind(manifest, readers)


def is_job_of_unknown_kind(manifest: dict[str, Any], readers: ReadersByKind = READER_OF) -> bool:
    """Whether `manifest` is a custom resource of an unknown kind that has containers or requests resources.

    Only API groups with a dot count as custom, so a misspelt built-in kind is still rejected.
    """
    kind, api_version = manifest.get("kind"), manifest.get("apiVersion")
    if not (isinstance(kind, str) and kind and isinstance(api_version, str)):
        return False
    group = api_version.rpartition("/")[0]
    if "." not in group or group in _WITHOUT_CUSTOM_KINDS or _is_known_kind(manifest, readers):
        return False
    return _has_pod_or_resource_fields({name: part for name, part in manifest.items() if name != "status"})


def results_for_unknown_job_kinds(manifests: Sequence[dict[str, Any]], state: State) -> list[SubmittedJob]:
    """Return "cannot tell" for each job of an unknown kind. Raises BadRequest if one has no name."""
    readers = readers_after_apply(state, manifests)
    return [
        SubmittedJob(
            name=manifest_name(each),
            kind=each["kind"],
            namespace=str(each["metadata"].get("namespace") or "default"),
            starts=None,
            findings=(),
            not_judged=_why_kind_is_unknown(each, [*logged_job_kinds(state), *job_kinds_among(manifests)]),
        )
        for each in manifests
        if is_job_of_unknown_kind(each, readers)
    ]


def _why_kind_is_unknown(manifest: dict[str, Any], declarations: Sequence[JobKind]) -> str:
    name, version = manifest["kind"], manifest["apiVersion"]
    kind = Kind(name=name, group=version.rpartition("/")[0], versions=(), plural=f"{name.lower()}s")
    if mismatch := next(filter(None, (describe_kind_mismatch(each, kind) for each in declarations)), ""):
        return f"{mismatch}. Correct its metadata.name or its spec.kind"
    return (
        f"ganger does not know which Pods the kind {name} of {version} creates. "
        "Declare the kind with --kinds, or give its Pods instead"
    )


def _is_known_kind(manifest: dict[str, Any], readers: ReadersByKind) -> bool:
    return (
        read_only_kind_of_manifest(manifest, readers) is not None
        or is_third_party_pod_group(manifest)
        or is_job_kind_manifest(manifest)
    )


def _has_pod_or_resource_fields(manifest: Mapping[str, Any]) -> bool:
    left: list[Any] = [manifest]
    while left:
        value = left.pop()
        if isinstance(value, list):
            left += value
        elif isinstance(value, dict):
            if any(_is_pod_or_resource_field(str(name).lower(), part) for name, part in value.items()):
                return True
            left += value.values()
    return False


def _is_pod_or_resource_field(name: str, value: Any) -> bool:
    """Return True for containers, Pod templates and requests, also with names like `workerPodTemplate`."""
    if isinstance(value, list):
        return name.endswith("containers") and any(isinstance(each, dict) for each in value)
    if not (isinstance(value, dict) and value):
        return False
    if name.endswith(("podtemplate", "podtemplatespec", "podspec")):
        return True
    return "resource" in name and bool(value.get("requests") or value.get("limits"))
