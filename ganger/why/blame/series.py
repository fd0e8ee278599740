"""Decides which runs are of the same job: those with the same name, or with the same `generateName`."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.admission.api_types.meta import MAX_GENERATED_PREFIX, generated_prefix
from ganger.domain.findings.phrase import Ref


def series_of(ref: Ref, manifest: Mapping[str, Any] | None) -> Ref:
    """Return a key that is equal for all runs of a job: `ref`, with only the prefix of a generated name.

    Older logs lack `generateName`. Without it, or without a `manifest`, the form of the name decides.
    """
    recorded = (manifest or {}).get("metadata", {}).get("generateName")
    prefix = recorded[:MAX_GENERATED_PREFIX] if recorded else generated_prefix(ref.name)
    return Ref(ref.kind, ref.namespace, prefix or ref.name)
