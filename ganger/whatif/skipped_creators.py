"""Turns "would not start" into "cannot tell", if skipped manifests may create all that a job lacks.

This runs where the manifests were read: they can have secrets, so a server never gets them.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.kinds import RESOURCE_CLAIM_TEMPLATE
from ganger.domain.kube.wording import first_few
from ganger.whatif.answer import WhatIf
from ganger.whatif.submitted_jobs import AbsentThing, SubmittedJob

_UNRELATED_GROUPS: Final = frozenset(
    {"bitnami.com", "cert-manager.io", "external-secrets.io", "monitoring.coreos.com", "networking.istio.io"}
)
"""Charts often have such objects under the name of the job. They are about Secrets, metrics and routes."""


def with_doubts_from_skipped(result: WhatIf, skipped: Sequence[Mapping[str, Any]]) -> WhatIf:
    creators = list(filter(_may_create_objects, skipped))
    return replace(result, submitted=tuple(_with_doubt(job, creators) for job in result.submitted))


def _may_create_objects(manifest: Mapping[str, Any]) -> bool:
    group = str(manifest.get("apiVersion")).rpartition("/")[0]
    is_custom = "." in group and not group.endswith(".k8s.io")
    return is_custom and group not in _UNRELATED_GROUPS and isinstance(manifest.get("metadata"), dict)


def _with_doubt(job: SubmittedJob, creators: Sequence[Mapping[str, Any]]) -> SubmittedJob:
    if job.starts is not False or not job.absent:
        return job
    doubts = []
    for lacked in job.absent:
        creator = next((each for each in creators if _may_create(each, lacked, job.namespace)), None)
        if creator is None:
            return job
        name = creator["metadata"].get("name") or "without a name"
        doubts.append(f"the skipped {creator['kind']} {name} may create {lacked}")
    return replace(
        job,
        starts=None,
        not_judged=f"{first_few(doubts)}, which the job needs. Apply what was skipped, and ask again",
        findings=(),
        would_help=(),
        would_help_cut_off=False,
        outlook=UNSET,
    )


def _may_create(manifest: Mapping[str, Any], lacked: AbsentThing, namespace: str) -> bool:
    """Return True if the manifest's spec has the name of `lacked`, or its own name is a part of that name.

    A ComputeDomain creates only the claim template that it names, in its own namespace.
    """
    metadata = manifest["metadata"]
    name = lacked.name.rpartition("/")[2]
    is_named = name in _texts_in(manifest.get("spec"))
    is_beside_job = (metadata.get("namespace") or namespace) == namespace
    if manifest["kind"] == "ComputeDomain":
        return is_named and is_beside_job and lacked.kind == RESOURCE_CLAIM_TEMPLATE.name
    return is_named or (is_beside_job and f"-{metadata.get('name')}-" in f"-{name}-")


def _texts_in(value: object) -> Iterator[str]:
    """Yield each string in `value`, without a prefix such as a namespace or the domain of a resource."""
    if isinstance(value, str):
        yield value.rpartition("/")[2]
    elif isinstance(value, dict):
        yield from _texts_in(list(value.values()))
    elif isinstance(value, list):
        for each in value:
            yield from _texts_in(each)
