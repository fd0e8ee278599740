"""The requests of `kubectl apply` to an API server, and the meaning of the answers to its dry run.

Source: runs of kubectl with `-v=8` against kube-apiserver 1.34.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from msgspec import DecodeError, json

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.admission import faults
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.controllers import kueue
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.pods_of_jobs import manifest_name, qualified_kind
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.interpreting.workloads.read_scope import is_crd_not_installed
from ganger.interpreting.workloads.validation.batch_rules import GENERATED_LABELS
from ganger.interpreting.workloads.validation.manifest_faults import raise_if_invalid

_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_MERGE_KEYS: Final[Mapping[str, tuple[str, ...]]] = {
    **dict.fromkeys(("containers", "initContainers", "env", "volumes", "imagePullSecrets"), ("name",)),
    **dict.fromkeys(("resourceClaims", "schedulingGates", "secrets", "webhooks"), ("name",)),
    "hostAliases": ("ip",),
    "ownerReferences": ("uid",),
    "ports": ("containerPort", "port"),
    "topologySpreadConstraints": ("topologyKey",),
    "volumeDevices": ("devicePath",),
    "volumeMounts": ("mountPath",),
}
"""The lists that a strategic patch merges, each with the field that names its items."""
_GENERATED_LETTERS: Final = 5
_REFUSALS: Final = frozenset({400, 401, 403, 404, 405, 413, 422})
"""With any other status, such as that for a webhook that is down, the server has not judged the manifest."""
_OF_STORAGE: Final = ("creationTimestamp", "generation", "managedFields", "resourceVersion", "uid")
_MISSING_RIGHT: Final = re.compile(
    r'\S+( "[^"]*")? is forbidden: User ".*?" cannot (?P<verb>\w+) resource "(?P<plural>[^"]*)" '
    r'in API group "(?P<group>[^"]*)" (in the namespace "(?P<namespace>[^"]*)"|at the cluster scope)'
)
_ECHOED_PATCH: Final = re.compile(r'^.*?patch: Invalid value: "(?:[^"\\]|\\.)*": ')
_ECHOED_TEMPLATE: Final = re.compile(r"(?<=spec\.template: Invalid value: ).*?\}(?=: field is immutable)")


def validated_ref_of(manifest: Manifest, namespace: str) -> Ref:
    """Return a manifest's kind, namespace and name as a Ref. Raise BadRequest if one is bad or missing."""
    for field in ("apiVersion", "kind"):
        if not isinstance(manifest.get(field), str):
            raise BadRequest(f"{field}: Required value: a manifest must have an apiVersion and a kind")
    manifest_name(manifest)  # raises BadRequest if there is no name
    metadata = manifest["metadata"]
    name, namespace = (
        metadata.get("name") or metadata["generateName"],
        str(metadata.get("namespace") or namespace),
    )
    ref = Ref(manifest["kind"], namespace, name)
    if any(each in (".", "..") or "/" in each for each in (namespace, name)):
        raise _refusal_error(ref, "a name or a namespace may not be '.' or '..', and may not contain '/'")
    return ref


def with_generate_name(manifest: Manifest) -> Manifest:
    """Replace a manifest's name with a `generateName` that gives names of equal length, if possible."""
    name = manifest["metadata"]["name"]
    prefix = name[:-_GENERATED_LETTERS].rstrip(".") or name
    return {**manifest, "metadata": {**manifest["metadata"], "name": "", "generateName": prefix}}


def with_last_applied(manifest: Manifest) -> Manifest:
    """Return `manifest` with the annotation that shows the next `kubectl apply` which fields it set."""
    metadata = manifest["metadata"]
    if not isinstance(annotations := metadata.get("annotations") or {}, dict):
        return manifest
    own = {key: value for key, value in annotations.items() if key != _LAST_APPLIED}
    plain = {**manifest, "metadata": {**metadata, "annotations": own}}
    text = json.encode(plain, order="sorted").decode() + "\n"
    return {**manifest, "metadata": {**metadata, "annotations": {**own, _LAST_APPLIED: text}}}


def build_apply_patch(manifest: Manifest, stored: Manifest, *, is_strategic: bool) -> Any:
    """Return a patch that sets the fields of `manifest`, and removes those that only the last apply set.

    Only built-in kinds take a strategic patch. The other form is a JSON merge patch.
    """
    last = None
    with suppress(DecodeError):  # an object that was not made by `kubectl apply` has no such annotation
        last = json.decode(ManifestSection(stored).at("metadata", "annotations").text(_LAST_APPLIED))
    return _diff_to_patch(last, with_last_applied(manifest), "", is_strategic)


def _diff_to_patch(last: Any, new: Any, field: str, is_strategic: bool) -> Any:
    if isinstance(new, dict):
        old = last if isinstance(last, dict) else {}
        patch = dict.fromkeys(old) | {
            key: _diff_to_patch(old.get(key), new[key], key, is_strategic) for key in new
        }
        is_other_choice = is_strategic and field == "strategy" and new and new != old
        return {**patch, "$retainKeys": sorted(new)} if is_other_choice else patch
    if is_strategic and isinstance(last, list) and isinstance(new, list):
        for key in _MERGE_KEYS.get(field, ()):
            if all(isinstance(each, dict) and isinstance(each.get(key), str | int) for each in (*last, *new)):
                old = {each[key]: each for each in last}
                items = [_diff_to_patch(old.pop(each[key], None), each, "", is_strategic) for each in new]
                return [*items, *({key: name, "$patch": "delete"} for name in old)]
    return new


def manifest_from_dry_run(
    written: Manifest, returned: Manifest, *, is_new: bool
) -> tuple[Manifest, list[str]]:
    """Return a dry run's result without server-generated fields such as `uid`, and a list of warnings.

    For a Node, return the user's manifest, since the server taints a Node until its kubelet reports. Do the
    same for an existing Pod, since the log lacks most of the fields that would be compared.
    """
    if written["kind"] == NODE.name or (written["kind"] == POD.name and not is_new):
        return written, []
    metadata = {key: value for key, value in returned["metadata"].items() if key not in _OF_STORAGE}
    metadata.get("annotations", {}).pop(_LAST_APPLIED, None)
    manifest = {key: value for key, value in returned.items() if key != "status"} | {"metadata": metadata}
    if returned["apiVersion"] == "batch/v1" and returned["spec"].get("manualSelector") is False and is_new:
        spec = returned["spec"]
        spec.pop("selector", None)
        for labelled in (metadata, spec["template"]["metadata"]):
            labels = labelled.get("labels", {})
            labelled["labels"] = {key: labels[key] for key in labels if key not in GENERATED_LABELS}
    manifest |= {"status": written["status"]} if "status" in written else {}
    if is_new and kueue.is_ignored_by_kueue(manifest):
        queue = metadata["labels"].pop(QUEUE_LABEL)
        return manifest, [
            f"it names the queue {queue}, but no webhook of Kueue stops it, so it is not queued"
        ]
    return manifest, []


def is_secret(ref: Ref) -> bool:
    """Whether the object is a Secret. Server messages about it are hidden, as they can quote its data."""
    return ref.kind.endswith("Secret")


class ServerRefusal(NamedTuple):
    """The answer to the dry run of an object, with an HTTP `status` that is no success."""

    ref: Ref
    status: int
    message: str

    @property
    def is_verdict(self) -> bool:
        """Whether the server has judged the object. It has not if a webhook is down, or has no dry run."""
        return self.status in _REFUSALS and "does not support dry run" not in self.message

    @property
    def missing_right_clause(self) -> str:
        """Names the right that the user lacks; empty if that is not the reason."""
        if not (right := _MISSING_RIGHT.match(self.message)):
            return ""
        resource = ".".join(filter(None, right.group("plural", "group")))
        place = f"in namespace {right['namespace']}" if right["namespace"] else "in the cluster"
        return f"the dry run needs the right to {right['verb']} {resource} {place}"

    def why_apply_may_succeed(self, earlier: Sequence[Manifest], *, deletes: bool) -> str:
        """Explain why a real apply may succeed though the dry run failed; else raise BadRequest.

        It may depend on the `earlier` manifests, which a dry run does not store, or on objects being deleted.
        """
        message = _ECHOED_TEMPLATE.sub("{...}", _ECHOED_PATCH.sub("", self.message))
        shown = (
            f"status {self.status}; its message is not shown for a Secret" if is_secret(self.ref) else message
        )
        if self.missing_right_clause:
            return self.missing_right_clause
        for each in earlier if re.search(r"(not|was) found", message) else ():
            kind, name = each["kind"], each["metadata"].get("name")
            if name and kind.lower() in message.lower() and re.search(rf'[" ]{re.escape(name)}[" ]', message):
                return _needs_uncreated_object_clause(each)
        if "exceeded quota" in message and (
            deletes or any(each["kind"] == "ResourceQuota" for each in earlier)
        ):
            return f"a dry run sees the quota as it is before the change: {shown}"
        if not self.is_verdict:
            return f"the dry run failed: {shown}"
        raise _refusal_error(self.ref, shown)


def missing_crd_clause_or_raise(ref: Ref, manifest: Manifest, earlier: Sequence[Manifest]) -> str:
    """Explain that a kind needs a CRD from an earlier manifest. Raise BadRequest if there is no such CRD."""
    if (definition := find_crd(manifest, earlier)) is not None:
        return _needs_uncreated_object_clause(definition)
    raise _refusal_error(ref, f'no matches for kind "{ref.kind}" in version "{manifest["apiVersion"]}"')


def validate_kinds_installed(state: State, manifests: Sequence[Manifest], others: Sequence[Manifest]) -> None:
    """Raise BadRequest for a job whose CRD is neither installed nor among the other manifests."""
    for each in manifests:
        reader = readers_in(state).get(qualified_kind(each))
        if reader and is_crd_not_installed(state, reader.declared.kind) and not find_crd(each, others):
            rule = f"the kind is not installed: the cluster does not serve {reader.declared.kind.resource}"
            raise_if_invalid(each, [faults.invalid("kind", each["kind"], rule)])


def find_crd(manifest: Manifest, others: Sequence[Mapping[str, Any]]) -> Mapping[str, Any] | None:
    for each in (each for each in others if each.get("kind") == "CustomResourceDefinition"):
        with suppress(KeyError, TypeError):  # the server may not have checked it
            served = {f"{each['spec']['group']}/{one['name']}" for one in each["spec"]["versions"]}
            if each["spec"]["names"]["kind"] == manifest["kind"] and manifest["apiVersion"] in served:
                return each
    return None


def _needs_uncreated_object_clause(manifest: Mapping[str, Any]) -> str:
    return f"it needs {manifest['kind']} {manifest_name(manifest)}, which a dry run does not create"


def _refusal_error(ref: Ref, message: str) -> BadRequest:
    return BadRequest(f'the API server refuses {ref.kind} "{ref.name}": {message}')
