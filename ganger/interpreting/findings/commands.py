"""The commands of remedies. They are printed and never run; every word is quoted for a shell.

The kind of a Ref is ambiguous without its API `group`: Volcano has a Job, too.
"""

import json
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from ganger.domain.kube.phrase import Ref


class PatchedField(NamedTuple):
    """A field that a patch sets, or removes if `value` is None. `appends` adds the value to a list."""

    path: tuple[str | int, ...]
    value: object
    appends: bool = False


@dataclass(frozen=True)
class Command:
    """A command line, and what it does. Only `text` is for readers, and no code parses it."""

    program: str
    verb: str
    arguments: tuple[str, ...] = ()
    namespace: str = ""
    targets: tuple[Ref, ...] = ()
    kind: str = ""
    """The kind of the targets, or of the objects that it lists."""
    spans_cluster: bool = False
    """Whether it reads or affects all namespaces."""
    patch: tuple[PatchedField, ...] = field(default=(), compare=False)  # the arguments have it, too
    marks: tuple[str, ...] = ()
    """The labels or annotations that it sets, each as `key=value`."""

    @property
    def text(self) -> str:
        scope = ("-n", self.namespace) if self.namespace else ()
        return shlex.join((self.program, self.verb, *self.arguments, *scope))


def kubectl(
    verb: str, *arguments: str, namespace: str = "", targets: Sequence[Ref] = (), kind: str = ""
) -> Command:
    """Return a kubectl command. The `arguments` name its `targets`, which give it namespace and kind."""
    if targets:
        namespace, kind = targets[0].namespace, targets[0].kind
    return Command("kubectl", verb, arguments, namespace, tuple(targets), kind, "-A" in arguments)


def kubectl_on_objects(verb: str, refs: Sequence[Ref], *options: str, group: str = "") -> Command:
    """Return a command on objects of one kind and namespace, such as `kubectl label node n1 n2 zone=a`."""
    resource = ".".join(filter(None, (refs[0].kind.lower(), group)))
    return kubectl(verb, resource, *(ref.name for ref in refs), *options, targets=refs)


def kubectl_on_object(verb: str, ref: Ref, *options: str, group: str = "") -> Command:
    return kubectl_on_objects(verb, [ref], *options, group=group)


def kubectl_mark(verb: str, refs: Sequence[Ref], *options: str, group: str = "") -> Command:
    """Return `kubectl label` or `kubectl annotate`. An option is `key=value`, `key-` or a flag."""
    marks = tuple(each for each in options if "=" in each)
    return replace(kubectl_on_objects(verb, refs, *options, group=group), marks=marks)


def kubectl_describe_node(name: str) -> Command:
    return kubectl_on_object("describe", Ref("Node", "", name))


def kubectl_logs(ref: Ref, *options: str) -> Command:
    name = ref.name if ref.kind == "Pod" else f"{ref.kind.lower()}/{ref.name}"
    return kubectl("logs", name, *options, targets=[ref])


def kubectl_delete(ref: Ref, *, group: str = "") -> Command:
    return kubectl_on_object("delete", ref, group=group)


def kubectl_patch(ref: Ref, patch: Mapping[str, Any], *, group: str = "") -> Command:
    """Return the command for a merge patch: None removes a field, and a list replaces the whole list."""
    return _patch_command(ref, "merge", patch, tuple(_merged_fields(patch, ())), group)


def kubectl_set_field(ref: Ref, path: Sequence[str | int], value: object, *, group: str = "") -> Command:
    """Return a `kubectl patch` command that sets one field, or removes it if `value` is None.

    If the path leads through a list index, the field must already exist.
    """
    if any(isinstance(step, int) for step in path):
        step = {"op": "remove"} if value is None else {"op": "replace", "value": value}
        steps = [{**step, "path": _json_pointer(path)}]
        return _patch_command(ref, "json", steps, [PatchedField(tuple(path), value)], group)
    patch: Any = value
    for name in reversed(path):
        patch = {name: patch}
    return kubectl_patch(ref, patch, group=group)


def kubectl_replace_fields(
    ref: Ref, values: Mapping[tuple[str | int, ...], object], *, group: str = ""
) -> Command:
    """Return a `kubectl patch` command that replaces existing fields, given as a map of path to value."""
    steps = [{"op": "replace", "path": _json_pointer(path), "value": value} for path, value in values.items()]
    return _patch_command(ref, "json", steps, [PatchedField(*each) for each in values.items()], group)


def kubectl_append(ref: Ref, path: tuple[str, ...], items: Sequence[object]) -> Command:
    """Return a `kubectl patch` command that adds `items` to a list that exists."""
    steps = [{"op": "add", "path": _json_pointer((*path, "-")), "value": each} for each in items]
    return _patch_command(ref, "json", steps, [PatchedField(path, each, appends=True) for each in items], "")


def _patch_command(ref: Ref, form: str, body: object, fields: Sequence[PatchedField], group: str) -> Command:
    text = json.dumps(body, separators=(",", ":"))
    command = kubectl_on_object("patch", ref, f"--type={form}", "-p", text, group=group)
    return replace(command, patch=tuple(fields))


def _merged_fields(patch: Mapping[str, Any], above: tuple[str, ...]) -> Iterator[PatchedField]:
    for name, value in patch.items():
        if isinstance(value, dict) and value:
            yield from _merged_fields(value, (*above, name))
        else:
            yield PatchedField((*above, name), value)


def _json_pointer(path: Sequence[str | int]) -> str:
    return "".join("/" + str(step).replace("~", "~0").replace("/", "~1") for step in path)
