"""Warnings for fields of a manifest that ganger does not support."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.kube.kinds import POD, Kind
from ganger.domain.state.stored_manifests import RUN_SECONDS, can_run_for

_RUNTIME = "ignored: ganger has no RuntimeClasses; set overhead and nodeSelector in the Pod"


def notes(kind: Kind, manifest: Mapping[str, Any]) -> list[str]:
    """A warning for each field of `manifest` that has no effect."""
    spec = manifest.get("spec") or {}
    has_runtime_class = kind is POD and spec.get("runtimeClassName")
    return _run_time_notes(kind, manifest) + (
        [f"spec.runtimeClassName: {_RUNTIME}"] if has_runtime_class else []
    )


def _run_time_notes(kind: Kind, manifest: Mapping[str, Any]) -> list[str]:
    seconds = (manifest["metadata"].get("annotations") or {}).get(RUN_SECONDS)
    if kind is not POD or seconds is None or can_run_for(seconds):
        return []
    path = f"metadata.annotations[{RUN_SECONDS}]"
    return [f'{path}: "{seconds}" is ignored: must be a whole number of seconds with at most ten digits']
