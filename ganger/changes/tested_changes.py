"""Which operations the trials can judge. A change counts as tested only if its kind declares the field."""

from collections.abc import Collection

from ganger.domain.kube.kinds import NAMESPACE
from ganger.interpreting.describing.operations import is_deletion_mark
from ganger.interpreting.findings.changes import SCHEDULER_CONFIGURATION, Action, Change, FieldPath, Operation
from ganger.interpreting.workloads.kind_traits import traits_of


def can_be_judged(operation: Operation, refusing_namespaces: Collection[str] = ()) -> bool:
    """Whether a trial shows the effect of each of its changes.

    In the `refusing_namespaces`, a webhook or policy has refused a job. It may select them by any label.
    """
    namespaces = {each.ref.name for each in operation.changes if each.kind == NAMESPACE.name and each.fields}
    return namespaces.isdisjoint(refusing_namespaces) and all(map(_is_evaluated, operation.changes))


def _is_evaluated(change: Change) -> bool:
    if change.action is Action.GREW or change.kind == SCHEDULER_CONFIGURATION:
        return True
    tested = traits_of(change.kind).tested
    if change.action in (Action.CREATED, Action.DELETED) or is_deletion_mark(change):
        return bool(tested)
    return any(_is_within(field.path, part) for field in change.fields[:1] for part in tested)


def _is_within(path: FieldPath, part: str) -> bool:
    """In `part`, the item of a list has its name or type: `status.conditions.Ready`."""
    names = [step if isinstance(step, str) else step.identity[0][1] for step in path]
    steps = part.split(".")
    return names[: len(steps)] == steps
