"""Leaves out the commands that the API server would refuse to the user who asks."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import NODE
from ganger.domain.state.state import State
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.finding import Finding, Remedy
from ganger.interpreting.workloads.read_scope import is_listing_forbidden, readable_namespaces

_CHANGING_VERBS: Final = frozenset({"label", "patch", "taint", "uncordon"})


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

    def is_forbidden_command(command: Command) -> bool:
        is_about_nodes = command.kind == "Node"
        if is_about_nodes and lacks_nodes:
            return True
        if not namespaces:  # the user is not limited to some
            return False
        is_elsewhere = command.spans_cluster or command.namespace not in ("", *namespaces)
        return is_elsewhere or (is_about_nodes and command.verb in _CHANGING_VERBS)

    if not any(map(is_forbidden_command, remedy.commands)):
        return remedy
    return replace(remedy, phrase=("for your administrator: ", *remedy.phrase), commands=())
