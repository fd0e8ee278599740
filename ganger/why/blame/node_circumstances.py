"""What else has happened to the nodes of a blame: bad conditions, and changes that bear on the job."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.times import SECOND
from ganger.explaining.bad_conditions import bad_conditions_by_node
from ganger.interpreting.describing.operations import is_note
from ganger.interpreting.findings.changes import Action, Blame, Change
from ganger.why.blame.node_changes import alters_worth_of_node
from ganger.why.blame.operations import lasting_changes
from ganger.why.blame.undoing import current_manifests
from ganger.why.case.case import Case

_SAME_TIME_US: Final = 900 * SECOND


def with_circumstances(case: Case, blame: Blame, job: Case) -> Blame:
    """Give each blamed update of a node the node's bad conditions, and its other changes of that time.

    Only the changes that bear on the `job` are given.
    """
    nodes = [each.ref.name for each in blame.changes if _is_update_of_node(each)]
    if not nodes:
        return blame
    conditions = bad_conditions_by_node(case.state, case.manifests_at, nodes)
    others = _unblamed_updates_by_node(case, blame)
    today = current_manifests(case, [(NODE.name, name) for name in nodes])
    deleted = {each.ref: each.manifest for each in blame.changes if each.action is Action.DELETED}

    def bears_on_job(other: Change, blamed: Change) -> bool:
        node = today[NODE.name, other.ref.name] or deleted.get(other.ref)
        alters_worth = node is not None and alters_worth_of_node(job, node, other)
        return alters_worth or _may_explain_lost_devices(other, blamed)

    def complete(change: Change) -> Change:
        if not _is_update_of_node(change):
            return change
        node = change.ref.name
        near = (each for each in others[node] if abs(each.at - change.at) <= _SAME_TIME_US)
        meanwhile = tuple(each for each in _last_of_each_field(near) if bears_on_job(each, change))
        return replace(change, bad_conditions=conditions.get(node, ()), meanwhile=meanwhile)

    return replace(blame, changes=tuple(map(complete, blame.changes)))


def _is_update_of_node(change: Change) -> bool:
    return change.kind == NODE.name and change.action is Action.UPDATED


def _may_explain_lost_devices(other: Change, blamed: Change) -> bool:
    """Whether a node lost devices, and `other` is about a label or resource of their vendor, as for MIG."""
    match blamed.fields[0].path, other.fields[0].path:
        case ("status", "allocatable" | "capacity", str(resource)), (_, _, str(name)):
            vendor, slash, _ = resource.partition("/")
            return bool(slash) and name.startswith(f"{vendor}/")
        case _:
            return False


def _unblamed_updates_by_node(case: Case, blame: Blame) -> defaultdict[str, list[Change]]:
    """Return the lasting updates of other fields than the blamed ones. Conditions are shown apart."""
    shown = (each for operation in blame.operations for each in operation.changes)
    named = {(each.ref, field.path) for each in shown for field in each.fields}
    by_node = defaultdict(list)
    for change in filter(_is_update_of_node, lasting_changes(case, lambda: None).changes):
        path = change.fields[0].path
        if not ((change.ref, path) in named or is_note(change) or path[:2] == ("status", "conditions")):
            by_node[change.ref.name].append(change)
    return by_node


def _last_of_each_field(changes: Iterable[Change]) -> tuple[Change, ...]:
    return tuple({each.fields[0].path: each for each in changes}.values())
