"""Refuses the manifests that kubectl or an API server would refuse, before `whatif` judges their Pods."""

import re
from collections.abc import Callable, Iterable, Mapping
from functools import reduce
from operator import getitem
from typing import Any, Final

from ganger.domain.admission import faults
from ganger.domain.admission.api_types import apps, batch
from ganger.domain.admission.api_types.core import Pod
from ganger.domain.admission.api_types.go_types import TypeFault, WrongTypes, as_plain
from ganger.domain.admission.api_types.meta import DEFAULT_NAMESPACE, Object, meta_faults
from ganger.domain.admission.api_types.opaque_fields import unknown_in_opaque
from ganger.domain.admission.api_types.structs import unknown_fields
from ganger.domain.admission.apps import deployment_faults, set_faults, stateful_set_faults
from ganger.domain.admission.claims.checks import Faults
from ganger.domain.admission.jobs import cron_job_faults, job_faults
from ganger.domain.admission.placeholders import COUNTS, placeholder_faults, values_in
from ganger.domain.admission.templates import runtime_faults
from ganger.domain.errors import BadRequest, FieldError
from ganger.domain.kube.kinds import POD
from ganger.domain.workloads.jobs.pods_of_jobs import MOST_PODS, qualified_kind
from ganger.domain.workloads.jobs.registry import READER_OF

_MOST_NAMED: Final = 3
_NEWER: Final = re.compile(r"(volumeMounts\[\d+\]\.bindMountOptions|spec\.defaultNetwork)$")
"""Fields behind the gates VolumeBindMountOptions and PodDefaultNetwork, which the structs do not have."""
_BUILT_IN: Final[Mapping[str, tuple[type[Object], Callable[[Any], Faults]]]] = {
    "CronJob.batch": (batch.CronJob, cron_job_faults),
    "DaemonSet.apps": (apps.DaemonSet, set_faults),
    "Deployment.apps": (apps.Deployment, deployment_faults),
    "Job.batch": (batch.Job, job_faults),
    "Pod": (Pod, lambda pod: runtime_faults(pod.asked)),  # the cluster that admits it checks the rest
    "ReplicaSet.apps": (apps.ReplicaSet, set_faults),
    "StatefulSet.apps": (apps.StatefulSet, stateful_set_faults),
}


def check_manifest(manifest: Mapping[str, Any]) -> None:
    """Raise BadRequest if `manifest` has a placeholder, is an invalid object of a built-in kind that makes
    Pods, or wants too many Pods."""
    for faults_in in (placeholder_faults, _built_in_faults, _size_faults):
        refuse(manifest, faults_in(manifest))


def refuse(manifest: Mapping[str, Any], found: Iterable[FieldError]) -> None:
    """Raise BadRequest with the first errors, if any were `found`."""
    if not (causes := list(found)):
        return
    metadata, kind = manifest.get("metadata"), str(manifest.get("kind"))
    name = str(metadata.get("name") or "") if isinstance(metadata, dict) else ""
    named, more = causes[:_MOST_NAMED], len(causes) - _MOST_NAMED
    text = "; ".join(map(str, named)) + (f"; and {more:,} more" if more > 0 else "")
    raise BadRequest(f'{kind} "{name}" is invalid: {text}', name=name, kind=kind, causes=named)


def _built_in_faults(manifest: Mapping[str, Any]) -> list[FieldError]:
    if (known := _BUILT_IN.get(qualified_kind(manifest))) is None:
        return []
    struct, faults_in = known
    group, slash, version = str(manifest.get("apiVersion")).rpartition("/")
    if version != "v1":
        return [faults.not_supported("apiVersion", manifest.get("apiVersion"), [f"{group}{slash}v1"])]
    try:
        made = struct.read({field: value for field, value in manifest.items() if field != "status"})
    except WrongTypes as wrong:
        return [_wrong_type(manifest, each) for each in wrong.faults]
    paths = (*unknown_fields(made), *unknown_in_opaque(made))
    if unknown := sorted(path for path in paths if not _NEWER.search(path)):
        rule = "unknown field: check its spelling and its indentation"
        return [faults.forbidden(path, rule) for path in unknown]
    made.meta.namespace = made.meta.namespace or DEFAULT_NAMESPACE
    return [*(() if struct is Pod else meta_faults(POD, made.meta)), *faults_in(made)]


def _wrong_type(manifest: Any, fault: TypeFault) -> FieldError:
    path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in fault.path)
    value = as_plain(reduce(getitem, fault.path, manifest))
    shown = "{...}" if isinstance(value, dict) else "[...]" if isinstance(value, list) else value
    return faults.invalid(path.removeprefix("."), shown, fault.rule)


def _size_faults(manifest: Mapping[str, Any]) -> list[FieldError]:
    if (reader := READER_OF.get(qualified_kind(manifest))) is None:
        return []
    try:
        number = sum(role.number for role in reader.facts({**manifest, "status": {}}).roles)
    except ValueError as error:
        field, _, rule = str(error).partition(": ")
        return [FieldError("FieldValueInvalid", rule, field)]
    if number <= MOST_PODS:
        return []
    counts = [
        (value, path)
        for path, _, field, value in values_in(manifest)
        if field in COUNTS - {"completions"} and isinstance(value, int)
    ]
    value, path = max(counts, default=(number, "spec"))
    return [
        faults.invalid(path, value, f"the job wants {number:,} Pods, and must want at most {MOST_PODS:,}")
    ]
