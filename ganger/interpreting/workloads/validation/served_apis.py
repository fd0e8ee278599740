"""Finds the kinds and fields in a manifest that a cluster does not serve, or may not serve.

The version of the API server is certain, and so is the discovery of a running cluster. Kubelets and the API
versions of saved objects give only the oldest version that the cluster can have. A dump or a record lacks
a kind that was not served, but also one that was left out. Without any sign, all counts as served.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.version_rules import NEWEST
from ganger.domain.state.state import State
from ganger.interpreting.admission import faults
from ganger.interpreting.workloads.api_history import FIELDS, KIND_VERSIONS, RUNTIME, UNRELEASED, ServedApi
from ganger.interpreting.workloads.jobs.manifests import format_path
from ganger.interpreting.workloads.jobs.pods_of_jobs import qualified_kind
from ganger.interpreting.workloads.jobs.reader import FieldPath, JobReader
from ganger.interpreting.workloads.jobs.registry import READER_OF, readers_in
from ganger.interpreting.workloads.read_scope import is_live, may_have_turned_off
from ganger.interpreting.workloads.validation.manifest_faults import embedded_objects, pod_template_paths


class ApiUse(NamedTuple):
    """A place in a manifest that only some clusters serve: a field, or an `apiVersion` with its value."""

    path: FieldPath
    api: ServedApi
    api_version: str = ""


class UnservedUse(NamedTuple):
    """A use that a cluster may not serve. `reason` completes a sentence about it: "needs Kubernetes …"."""

    use: ApiUse
    reason: str
    is_certain: bool

    @property
    def fault(self) -> FieldError:
        path = format_path(self.use.path)
        if self.use.api_version:
            return faults.invalid(path, self.use.api_version, self.reason)
        return faults.forbidden(path, self.reason)

    @property
    def doubt(self) -> str:
        """Completes a sentence about the object: "uses spec.scheduling, which needs …"."""
        path = self.use.path
        field = f"{format_path(path[1:])} of its runtime" if path[0] == RUNTIME else format_path(path)
        return f"uses {self.use.api_version or field}, which {self.reason}"


def find_unserved_uses(manifest: Mapping[str, Any], state: State) -> Iterator[UnservedUse]:
    """Yield what the cluster of `state` may not serve of a valid manifest, and of the objects in it."""
    for use in _api_uses(manifest, readers_in(state)):
        if unserved := _unserved_by_version(use, state) or _unserved_by_discovery(use, state):
            yield unserved


def describe_dropped_field(written: Mapping[str, Any], returned: Mapping[str, Any]) -> str:
    """Return a clause on the first field that a dry run has lost; empty if there is none.

    An API server silently drops a field whose feature gate is off.
    """
    kept = {use.path for use in _api_uses(returned, READER_OF)}
    for use in _api_uses(written, READER_OF):
        if use.path not in kept:
            field = f"{format_path(use.path)} of this {written['kind']}"
            return f"the API server drops {field}, so its feature gate is probably off"
    return ""


def _unserved_by_version(use: ApiUse, state: State) -> UnservedUse | None:
    version, api = state.kubernetes_version, use.api
    if api.last is not None and version.minor > api.last:
        reason = f"was removed in Kubernetes 1.{api.last + 1} ({version.evidence_clause})"
        return UnservedUse(use, reason, is_certain=True)
    if not version.minor or version.minor >= api.first:
        return None
    if api.first == UNRELEASED:
        rule = f"is in no release of Kubernetes up to 1.{NEWEST}"
    else:
        rule = f"needs Kubernetes 1.{api.first}"
    if version.evidence == "server":
        return UnservedUse(use, f"{rule} ({version.evidence_clause})", is_certain=True)
    evidence = f"{version.evidence_clause}, and the version of the API server is not known"
    return UnservedUse(use, f"{rule} ({evidence})", is_certain=False)


def _unserved_by_discovery(use: ApiUse, state: State) -> UnservedUse | None:
    kind = use.api.kind
    if not may_have_turned_off(state, kind):
        return None
    if is_live(state):
        reason = f"needs an API that is turned off: the cluster does not serve {kind.resource}"
        return UnservedUse(use, reason, is_certain=True)
    reason = f"needs an API that may be turned off: the cluster did not list {kind.resource}"
    return UnservedUse(use, reason, is_certain=False)


def _api_uses(manifest: Mapping[str, Any], readers: Mapping[str, JobReader]) -> Iterator[ApiUse]:
    for path, whole in embedded_objects(manifest):
        kind, api_version = qualified_kind(whole), str(whole.get("apiVersion"))
        if api := KIND_VERSIONS.get((kind, api_version.rpartition("/")[2])):
            yield ApiUse((*path, "apiVersion"), api, api_version)
        if kind != POD.name:  # a Pod is among the templates
            yield from _field_uses(manifest, path, kind)
    for path in pod_template_paths(manifest, readers):
        yield from _field_uses(manifest, path, POD.name)


def _field_uses(manifest: Mapping[str, Any], path: FieldPath, kind: str) -> Iterator[ApiUse]:
    """Yield the uses of the fields of `kind` by the object or template at `path`."""
    for pattern, api in FIELDS.get(kind, {}).items():
        for found in _paths_that_are_set(manifest, (*path, *pattern.split("."))):
            yield ApiUse(found, api)


def _paths_that_are_set(value: Any, steps: Sequence[str | int], path: FieldPath = ()) -> Iterator[FieldPath]:
    """Yield the paths that match `steps`. As in Go, an empty list is unset, and an empty struct is set."""
    if not steps:
        if value not in (None, []):
            yield path
    elif isinstance(value, Mapping):
        yield from _paths_that_are_set(value.get(steps[0]), steps[1:], (*path, steps[0]))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            if steps[0] in ("*", index):
                yield from _paths_that_are_set(item, steps[1:], (*path, index))
