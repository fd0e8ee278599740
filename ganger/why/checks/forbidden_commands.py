"""Leaves out the commands that the API server would refuse to the user who asks."""

import re
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import NODE
from ganger.domain.state.state import State
from ganger.interpreting.findings.finding import Finding, Remedy
from ganger.interpreting.workloads.read_scope import is_listing_forbidden, readable_namespaces

_ABOUT_NODES: Final = re.compile(r"kubectl (?:\w+ nodes?\b|cordon|uncordon|drain)")
_CHANGES_NODES: Final = re.compile(r"kubectl (?:(?:label|patch|taint) nodes?\b|cordon|uncordon|drain)")
_NAMESPACE: Final = re.compile(r" -n ([\w-]+)")


def without_forbidden_commands(state: State, findings: Sequence[Finding]) -> list[Finding]:
    """Strip the commands of each remedy that the user may not run, and address it to an administrator."""
    if not readable_namespaces(state) and not is_listing_forbidden(state, NODE):
        return list(findings)
    return [
        replace(each, remedies=tuple(delegate_if_forbidden(state, remedy) for remedy in each.remedies))
        for each in findings
    ]


def delegate_if_forbidden(state: State, remedy: Remedy) -> Remedy:
    namespaces, lacks_nodes = readable_namespaces(state), is_listing_forbidden(state, NODE)

    def is_forbidden_command(command: str) -> bool:
        is_elsewhere = "-A" in command.split() or not namespaces.issuperset(_NAMESPACE.findall(command))
        is_beyond_own = is_elsewhere or _CHANGES_NODES.match(command)
        return bool((namespaces and is_beyond_own) or (lacks_nodes and _ABOUT_NODES.match(command)))

    if not any(map(is_forbidden_command, remedy.commands)):
        return remedy
    return replace(remedy, phrase=("for your administrator: ", *remedy.phrase), commands=())
