"""Warnings for fields of a manifest that ganger does not support."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.kube.kinds import POD, Kind
from ganger.domain.state.stored_manifests import RUN_SECONDS, can_run_for

IGNORED_IN_POD_SPEC = {
    "runtimeClassName": "ganger has no RuntimeClasses; set overhead and nodeSelector in the Pod"
}


def notes(kind: Kind, manifest: Mapping[str, Any]) -> Iterator[str]:
    """A warning for each field of `manifest` that has no effect."""
    if kind is not POD:
        return
    seconds = (manifest["metadata"].get("annotations") or {}).get(RUN_SECONDS)
    if seconds is not None and not can_run_for(seconds):
        path = f"metadata.annotations[{RUN_SECONDS}]"
        yield f'{path}: "{seconds}" is ignored: must be a whole number of seconds with at most ten digits'
    for field, why in IGNORED_IN_POD_SPEC.items():
        if (manifest.get("spec") or {}).get(field):
            yield f"spec.{field}: ignored: {why}"
