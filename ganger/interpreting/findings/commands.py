"""The kubectl commands of remedies. They are printed and never run; every word is quoted for a shell.

The kind of a Ref is ambiguous without its API `group`: Volcano has a Job, too.
"""

import json
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from ganger.domain.kube.phrase import Ref


def kubectl(*words: str, namespace: str = "") -> str:
    """Return the shell-quoted text of a kubectl command with these `words`."""
    return shlex.join(("kubectl", *words, *(("-n", namespace) if namespace else ())))


def kubectl_on_object(verb: str, ref: Ref, *options: str, group: str = "") -> str:
    """Return the text of a kubectl command on one object, such as `kubectl label node n1 zone=a`."""
    kind = ".".join(filter(None, (ref.kind.lower(), group)))
    return kubectl(verb, kind, ref.name, *options, namespace=ref.namespace)


def kubectl_delete(ref: Ref, *, group: str = "") -> str:
    return kubectl_on_object("delete", ref, group=group)


def kubectl_patch(ref: Ref, patch: Mapping[str, Any], *, group: str = "") -> str:
    """Return the command for a merge patch: None removes a field, and a list replaces the whole list."""
    return kubectl_on_object("patch", ref, "--type=merge", "-p", _compact_json(patch), group=group)


def kubectl_set_field(ref: Ref, path: Sequence[str | int], value: object, *, group: str = "") -> str:
    """Return a `kubectl patch` command that sets one field, or removes it if `value` is None.

    If the path leads through a list index, the field must already exist.
    """
    if any(isinstance(step, int) for step in path):
        step = {"op": "remove"} if value is None else {"op": "replace", "value": value}
        return kubectl_on_object(
            "patch",
            ref,
            "--type=json",
            "-p",
            _compact_json([{**step, "path": _json_pointer(path)}]),
            group=group,
        )
    patch: Any = value
    for name in reversed(path):
        patch = {name: patch}
    return kubectl_patch(ref, patch, group=group)


def kubectl_replace_fields(
    ref: Ref, values: Mapping[tuple[str | int, ...], object], *, group: str = ""
) -> str:
    """Return a `kubectl patch` command that replaces existing fields, given as a map of path to value."""
    steps = [{"op": "replace", "path": _json_pointer(path), "value": value} for path, value in values.items()]
    return kubectl_on_object("patch", ref, "--type=json", "-p", _compact_json(steps), group=group)


def _json_pointer(path: Sequence[str | int]) -> str:
    return "".join("/" + str(step).replace("~", "~0").replace("/", "~1") for step in path)


def _compact_json(patch: object) -> str:
    return json.dumps(patch, separators=(",", ":"))
