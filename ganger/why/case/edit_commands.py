"""The kubectl commands for edits of Nodes, Pods and groups, read from what each edit changes."""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any, Final

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.taints import is_condition_taint, parse_taint
from ganger.domain.nodes.plugins.node_unschedulable import CORDON
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.interpreting.findings.commands import (
    Command,
    kubectl,
    kubectl_append,
    kubectl_mark,
    kubectl_on_object,
    kubectl_patch,
)
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject, Edit, Manifest
from ganger.why.case.case import Case
from ganger.worker.object_views import record_of

_SCHEDULING: Final = "scheduling.k8s.io"


class _NoCommandError(Exception):
    """kubectl cannot make an edit, or ganger does not know the object as it is in the cluster."""


def kubectl_commands_for(case: Case, edits: Sequence[Edit]) -> tuple[Command, ...]:
    """Return the commands that make all of `edits`; none if one edit has no command."""
    try:
        return tuple(dict.fromkeys(command for edit in edits for command in _commands_for_edit(case, edit)))
    except _NoCommandError:
        return ()


def _commands_for_edit(case: Case, edit: Edit) -> Iterator[Command]:
    if not isinstance(edit, ChangeObject | DeleteObject):
        raise _NoCommandError
    ref = Ref.parse(f"{edit.kind}/{edit.key}")
    if edit.kind == "Node" and isinstance(edit, ChangeObject) and edit.key in case.state.node_records:
        yield from _node_commands(
            ref, *_manifest_before_and_after(case, case.state.node_records[edit.key].manifest, edit)
        )
        return
    record = record_of(case.state, edit.kind, edit.key) if edit.kind.endswith(("Pod", POD_GROUP)) else None
    if not isinstance(record, Pod | Group) or (isinstance(record, Group) and record.foreign):
        raise _NoCommandError
    if isinstance(edit, DeleteObject):
        yield kubectl_on_object("delete", ref, group="" if isinstance(record, Pod) else _SCHEDULING)
        return
    old, new = _manifest_before_and_after(case, record.manifest, edit)
    if old["metadata"] != new["metadata"]:
        raise _NoCommandError
    for field in _differing_keys(old["spec"], new["spec"]):
        value = new["spec"].get(field)
        if field == "tolerations":
            yield _add_tolerations_command(ref, old["spec"].get(field) or [], value)
        elif field == "schedulingGates":
            yield kubectl_patch(ref, {"spec": {field: value or None}})
        elif field == "schedulingPolicy" and edit.kind == POD_GROUP:
            yield kubectl_patch(ref, {"spec": {field: value}}, group=_SCHEDULING)
        else:
            raise _NoCommandError


def _manifest_before_and_after(case: Case, position: int, edit: ChangeObject) -> tuple[Manifest, Manifest]:
    old = {"spec": {}, **case.manifests_at([position])[position]}
    edit.rewrite(new := deepcopy(old))
    return old, new


def _differing_keys(old: Mapping[str, Any], new: Mapping[str, Any]) -> list[str]:
    return [name for name in {**old, **new} if old.get(name) != new.get(name)]


def _node_commands(ref: Ref, old: Manifest, new: Manifest) -> Iterator[Command]:
    if new["metadata"]["name"] != ref.name or old.get("status") != new.get("status"):
        raise _NoCommandError
    if old["spec"].get("unschedulable") and not new["spec"].get("unschedulable"):
        yield kubectl("uncordon", ref.name, targets=[ref])
    for taint in old["spec"].get("taints") or ():
        is_cordon = taint["key"] == CORDON.key
        if taint in (new["spec"].get("taints") or ()) or (is_cordon and old["spec"].get("unschedulable")):
            continue
        if is_condition_taint(parse_taint(taint)):  # it comes back until its cause is repaired
            raise _NoCommandError
        yield kubectl_on_object("taint", ref, f"{taint['key']}:{taint['effect']}-")
    had, has = (each["metadata"].get("labels") or {} for each in (old, new))
    if labels := [f"{key}={has[key]}" if key in has else f"{key}-" for key in _differing_keys(had, has)]:
        yield kubectl_mark("label", [ref], *labels, "--overwrite")


def _add_tolerations_command(pod: Ref, old: Sequence[Manifest], new: Sequence[Manifest]) -> Command:
    """Return a patch that appends the new tolerations, since a Pod's old ones cannot be removed."""
    if not old:
        return kubectl_patch(pod, {"spec": {"tolerations": new}})
    return kubectl_append(pod, ("spec", "tolerations"), [each for each in new if each not in old])
