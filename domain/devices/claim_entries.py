"""The ResourceClaims that a Pod or a PodGroup names."""

from collections.abc import Mapping
from typing import Any

import msgspec

ENTRY_ANNOTATION = "resource.kubernetes.io/pod-claim-name"
"""On a claim that was made from a template: the name of the entry for which it was made."""


class ClaimEntry(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """An entry of `spec.resourceClaims`, which names either a `claim` or a `template`.

    An entry of a Pod means the claim of its PodGroup if that has an equal entry.
    """

    name: str
    claim: str | None = None
    template: str | None = None


def claim_entries(spec: Mapping[str, Any]) -> tuple[ClaimEntry, ...]:
    """The entries in the `spec` of a Pod or a PodGroup."""
    return tuple(
        ClaimEntry(one.get("name") or "", one.get("resourceClaimName"), one.get("resourceClaimTemplateName"))
        for one in spec.get("resourceClaims") or ()
    )


def generated_claims(status: Mapping[str, Any]) -> dict[str, str | None]:
    """The names of the claims that were made from templates, by entry. None means that it needs no claim."""
    made = status.get("resourceClaimStatuses") or ()
    return {one.get("name") or "": one.get("resourceClaimName") for one in made}
