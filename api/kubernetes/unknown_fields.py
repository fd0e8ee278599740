"""Ignores, warns of or refuses unknown fields, according to a request's `fieldValidation`.

Source: k8s.io/apiserver, endpoints/handlers, create and patch.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace

from ganger.api.kubernetes.resource import Resource
from ganger.domain.errors import BadRequest, Invalid, Refused
from ganger.domain.kube.alpha_groups import to_stored_version
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.admit import describe_unknown_field
from ganger.interpreting.admission.api_types.structs import decode, unknown_field_paths
from ganger.interpreting.admission.rules_by_kind import RULES
from ganger.worker.batch import RequestOutcome

MODES = ("Ignore", "Strict", "Warn")


@dataclass(frozen=True)
class FieldValidation:
    """Applies one request's `fieldValidation` mode to unknown fields. `patch` is set only for a PATCH."""

    resource: Resource
    mode: str
    patch: str | None = None

    def reject_unknown_if_strict(
        self, manifest: Mapping[str, Any], before: Mapping[str, Any] | None = None
    ) -> None:
        """In `Strict` mode, raise BadRequest (Invalid for a patch) if the manifest has unknown fields.

        Unknown fields that the object already had before a patch are ignored.
        """
        if self.mode != "Strict":
            return
        kind, rules = self.resource.kind, RULES[self.resource.kind.name]
        there = () if before is None else unknown_field_paths(rules.decode_stored_object(before))
        version = self.resource.version
        made = decode(rules.model, kind, version, to_stored_version(kind, version, manifest))
        new = sorted(set(unknown_field_paths(made)).difference(there))
        if new:
            raise self._strict_decoding_error(new)

    def filter_warnings(self, outcome: RequestOutcome) -> RequestOutcome:
        """Return `outcome`, without the warnings of unknown fields if the mode is `Ignore`."""
        if self.mode != "Ignore":
            return outcome
        unwanted = set(map(describe_unknown_field, outcome.unknown_fields))
        return replace(outcome, warnings=tuple(text for text in outcome.warnings if text not in unwanted))

    def _strict_decoding_error(self, unknown: Sequence[str]) -> Refused:
        listed = ", ".join(map(describe_unknown_field, unknown[: faults.MAX_ERRORS]))
        if len(unknown) > faults.MAX_ERRORS:
            listed += f", and {len(unknown) - faults.MAX_ERRORS:,} more"
        message = f"strict decoding error: {listed}"
        if self.patch is None:
            kind = self.resource.kind.name
            version = self.resource.version
            return BadRequest(f'{kind} in version "{version}" cannot be handled as a {kind}: {message}')
        fault = faults.invalid("patch", self.patch, message)
        return Invalid(f' "" is invalid: {fault}', causes=[fault])


def parse_field_validation(text: str | None) -> str:
    """The mode that `fieldValidation` selects. Raises BadRequest for an unknown one."""
    if not text:
        return "Warn"
    if text not in MODES:
        listed = ", ".join(f'"{mode}"' for mode in MODES)
        raise BadRequest(f'fieldValidation: Unsupported value: "{text}": supported values: {listed}')
    return text
