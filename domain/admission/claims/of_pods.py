"""Validates the volumes and resource claims of a Pod.

Source: Kubernetes 1.37, pkg/apis/core/validation.
"""

from collections.abc import Sequence

from ganger.domain.admission import faults, names
from ganger.domain.admission.api_types.core import (
    PersistentVolumeClaimSpec,
    PodResourceClaim,
    PodSpec,
    ResourceClaim,
    VolumeSource,
)
from ganger.domain.admission.claims.checks import Faults, items_at, optional_name, required_name, unique
from ganger.domain.admission.claims.volume_claims import claim_spec_faults
from ganger.domain.admission.claims.volume_sources import source_faults, sources_in


def pod_volume_faults(spec: PodSpec) -> Faults:
    if not spec.volumes:
        return
    for at, volume in items_at("spec.volumes", spec.volumes):
        yield from source_faults(at, sources_in(volume, VolumeSource))
        if volume.ephemeral is not None and (template := volume.ephemeral.volume_claim_template) is not None:
            claim = template.spec or PersistentVolumeClaimSpec()
            yield from claim_spec_faults(f"{at}.ephemeral.volumeClaimTemplate.spec", claim)
        yield from required_name(f"{at}.name", volume.name, names.label)
    yield from unique("spec.volumes", [volume.name for volume in spec.volumes], ".name")


def pod_claim_faults(spec: PodSpec) -> Faults:
    if not spec.resource_claims:
        return
    for at, claim in items_at("spec.resourceClaims", spec.resource_claims):
        yield from required_name(f"{at}.name", claim.name, names.label)
        yield from _reference_faults(at, claim)
    yield from unique("spec.resourceClaims", [claim.name for claim in spec.resource_claims], ".name")


def used_claim_faults(path: str, used: Sequence[ResourceClaim], spec: PodSpec) -> Faults:
    """The errors in the claims that a container uses: they must be claims of its Pod."""
    known = sorted({claim.name for claim in spec.resource_claims or () if claim.name})
    for at, claim in items_at(path, used):
        if not claim.name:
            yield faults.required(at)
        elif claim.name not in known:
            listed = f": {', '.join(known)}" if known else " which is empty"
            yield faults.not_found(
                at, claim.name, f"must be one of the names in pod.spec.resourceClaims{listed}"
            )
    yield from unique(path, [f"{each.name}/{each.request}" if each.request else each.name for each in used])


def _reference_faults(path: str, claim: PodResourceClaim) -> Faults:
    name, template = claim.resource_claim_name, claim.resource_claim_template_name
    shown = {"Name": claim.name or "", "ResourceClaimName": name, "ResourceClaimTemplateName": template}
    if name is None and template is None:
        yield faults.invalid(
            path, shown, "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
        )
    if name is not None and template is not None:
        text = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
        yield faults.invalid(path, shown, text)
    yield from optional_name(f"{path}.resourceClaimName", name, names.subdomain)
    yield from optional_name(f"{path}.resourceClaimTemplateName", template, names.subdomain)
