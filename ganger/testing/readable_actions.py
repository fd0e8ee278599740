"""Actions that Hypothesis prints in one line each, and not with their whole manifests."""

from collections.abc import Iterator
from typing import Any

from ganger.testing.actions import Action, Apply, ConfigureScheduler
from ganger.testing.manifests import Manifest, key_of


class _ReadableApply(Apply):
    def _repr_pretty_(self, printer: Any, _: bool) -> None:
        printer.text(f"<apply {'; '.join(map(_summarize_manifest, self.manifests))}>")


class _ReadableConfiguration(ConfigureScheduler):
    def _repr_pretty_(self, printer: Any, _: bool) -> None:
        policy = (self.document.get("ganger") or {}).get("policy", "kube-scheduler")
        printer.text(f"<configure the scheduler with the policy {policy}>")


def with_short_repr(action: Action) -> Action:
    """Return an equivalent action that Hypothesis prints in one line, without whole manifests."""
    if type(action) is Apply:
        return _ReadableApply(action.manifests)
    return _ReadableConfiguration(action.document) if type(action) is ConfigureScheduler else action


def _summarize_manifest(manifest: Manifest) -> str:
    return f"{manifest['kind']} {key_of(manifest).removeprefix('default/')}{_format_main_fields(manifest)}"


def _format_main_fields(manifest: Manifest) -> str:
    """Summarize a manifest as a suffix such as ` (cpu 2, priorityClassName high)`; may be empty."""
    facts = ", ".join(_main_field_texts(manifest))
    return f" ({facts})" if facts else ""


def _main_field_texts(manifest: Manifest) -> Iterator[str]:
    spec = manifest.get("spec") or {}
    containers = spec.get("containers") or ()
    for amounts in (
        (manifest.get("status") or {}).get("allocatable"),
        *((each.get("resources") or {}).get("requests") for each in containers),
        (spec.get("schedulingPolicy") or {}).get("gang"),
    ):
        yield from (f"{name} {amount}" for name, amount in (amounts or {}).items())
    for field in ("priorityClassName", "nodeName", "parentCompositePodGroupName", "unschedulable"):
        if field in spec:
            yield f"{field} {spec[field]}"
    yield from (f"taint {each['key']}" for each in spec.get("taints") or ())
