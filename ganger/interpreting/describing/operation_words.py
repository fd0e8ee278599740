"""The one wording of an operation, for `why` and `changes`."""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Private, Ref, RefList
from ganger.domain.kube.wording import compress_names, count_noun, first_few
from ganger.interpreting.describing.change_words import Predicate, describe_action, describe_field, field_name
from ganger.interpreting.describing.operations import (
    OutageStage,
    grouped,
    is_deletion_mark,
    is_deletion_stage,
    outage_stage,
)
from ganger.interpreting.describing.recoveries import is_worsening
from ganger.interpreting.findings.changes import SCHEDULER_CONFIGURATION, Action, Change, Operation

_MOST_FIELDS: Final = 3
_STAGE_WORDS: Final = {
    OutageStage.CORDON: Predicate("was", "cordoned"),
    OutageStage.SCALE_DOWN: Predicate("was", "marked for removal by an autoscaler"),
    OutageStage.FAILURE: Predicate("became", "NotReady"),
    OutageStage.DELETION_MARK: Predicate("was", "marked for deletion"),
    OutageStage.DELETION: Predicate("was", "deleted"),
}


def describe_operation(operation: Operation, *, names_job: bool = True) -> Phrase:
    """Return a sentence without time, writer and position. A job's own answer need not name the job.

    A reader who may not see the object learns neither its name nor its values.
    """
    first = operation.changes[0]
    refs = tuple(sorted({each.ref for each in operation.changes}))
    if first.action is Action.RESUBMITTED:
        differences = "; ".join(str(describe_action(each)) for each in operation.changes)
        named = (first.ref, " was changed", Private(first.ref, f": {differences}", ""))
        return named if names_job else (differences,)
    if outage_stage(first):
        predicate = _describe_outage(operation, len(refs))
    elif is_deletion_stage(first):
        ends = [each for each in operation.changes if each.action is Action.DELETED]
        reached_by_all = ends[0] if len(ends) == len(refs) else first
        predicate = _join_predicates([describe_action(reached_by_all)], len(refs))
    else:
        predicate = _join_predicates(_describe_writes(operation.changes), len(refs))
    if first.kind == SCHEDULER_CONFIGURATION:
        return (f"the scheduler's configuration {predicate}",)
    if first.kind == "Node":
        return (_describe_nodes(operation.changes, predicate),)
    is_whole = first.action in (Action.CREATED, Action.DELETED) or is_deletion_stage(first)
    vague = predicate if is_whole else {Action.GREW: "grew"}.get(first.action, "changed")
    return (first.ref if len(refs) == 1 else RefList(refs), " ", Private(first.ref, predicate, vague))


def describe_change(change: Change) -> Phrase:
    return describe_operation(Operation((change,)), names_job=False)


def unnamed_changes(operation: Operation) -> list[Change]:
    """Return the changes whose field or values the words of `operation` leave out."""
    first = operation.changes[0]
    if first.action is not Action.UPDATED or outage_stage(first) or is_deletion_stage(first):
        return []
    named = _describe_writes(operation.changes)
    return [each for each in operation.changes if describe_action(each) not in named]


def _describe_nodes(changes: Sequence[Change], predicate: str) -> str:
    names = {each.ref.name for each in changes}
    if len(names) == 1:
        return f"node {changes[0].ref.name} {predicate}"
    pool = changes[0].pool
    with_pool = f" with {pool}" if pool and pool not in re.split("[ ,]", predicate) else ""
    sentence = f"{len(names)} nodes{with_pool} {predicate}: {_list_nodes(names)}"
    lasting = {each.ref.name for each in changes if each.taken_back is None}
    if lasting and lasting != names and changes[0].action is not Action.CREATED:
        return f"{sentence}; still in effect for {_list_nodes(lasting)}"
    return sentence


def _list_nodes(names: Iterable[str]) -> str:
    return first_few(compress_names(sorted(names, key=lambda name: (len(name), name))))


def _describe_outage(operation: Operation, nodes: int) -> str:
    """Name the stages that all nodes went through, and then count the nodes of each further stage."""
    by_nodes: dict[frozenset[Ref], list[Predicate]] = defaultdict(list)
    deleted = {each.ref for each in operation.changes if each.action is Action.DELETED}
    outage = [each for each in operation.changes if not (is_deletion_mark(each) and each.ref in deleted)]
    for changes in grouped(_without_shutdowns(outage), outage_stage):
        words = _describe_stage(changes, was_drained=operation.was_drained)
        by_nodes[frozenset(each.ref for each in changes)].append(words)
    clauses = []
    for refs, stages in by_nodes.items():
        predicate = _join_predicates(stages, len(refs))
        clauses.append(predicate if len(refs) == nodes else f"({len(refs)} of them {predicate})")
    return " ".join(clauses)


def _without_shutdowns(outage: Sequence[Change]) -> Sequence[Change]:
    """Leave out that a cordoned node was NotReady while it restarted, or before it was deleted."""
    if outage_stage(outage[0]) is OutageStage.FAILURE:
        return outage
    deleted = {each.ref for each in outage if each.action is Action.DELETED}
    return [
        each
        for each in outage
        if outage_stage(each) is not OutageStage.FAILURE or not (each.taken_back or each.ref in deleted)
    ]


def _describe_stage(changes: Sequence[Change], *, was_drained: bool) -> Predicate:
    stage = outage_stage(changes[0])
    assert stage is not None
    if stage is OutageStage.CORDON and was_drained:
        return Predicate("was", "drained")
    first_of_each_node = {each.ref: each for each in reversed(changes)}
    texts = set(map(describe_action, first_of_each_node.values()))
    return texts.pop() if len(texts) == 1 and stage is not OutageStage.SCALE_DOWN else _STAGE_WORDS[stage]


def _describe_writes(changes: Sequence[Change]) -> list[Predicate]:
    if changes[0].action is not Action.UPDATED:
        return list(dict.fromkeys(map(describe_action, changes)))
    by_field = grouped(changes, lambda change: change.fields[0].path)
    texts = list(dict.fromkeys(map(_describe_field_of_all, by_field[:_MOST_FIELDS])))
    if further := by_field[_MOST_FIELDS:]:
        texts.append(Predicate("changed", count_noun(len(further), "more field")))
    return texts


def _describe_field_of_all(changes: Sequence[Change]) -> Predicate:
    """Describe the changes of one field, without the values in which they differ."""
    field = changes[0].fields[0]
    has_one_result = all(each.fields[0].after == field.after for each in changes)
    if has_one_result and all(each.fields[0].before == field.before for each in changes):
        return describe_action(changes[0])
    match field.path:
        case ("metadata", "labels", key) if not has_one_result:
            return Predicate("got", f"new values of the label {key}")
        case ("metadata", "labels", key) if field.after is None:
            return Predicate("lost", f"the label {key}")
        case ("metadata", "labels", _):
            return describe_field(changes[0].kind, replace(field, before=None))
        case ("status", "allocatable", resource):
            return Predicate("lost" if is_worsening(field) else "gained", f"allocatable {resource}")
        case _:
            return Predicate("changed", field_name(field.path))


def _join_predicates(predicates: Sequence[Predicate], objects: int) -> str:
    """Return `were drained and deleted` for `was drained` and `was deleted`."""
    texts = []
    previous = ""
    for predicate in predicates:
        verb, rest = predicate
        if verb == previous and verb in ("was", "went", "got", "lost"):
            texts.append(rest)
        elif verb == "was" and objects > 1:
            texts.append(f"were {rest}")
        else:
            texts.append(str(predicate))
        previous = verb
    *leading, last = texts
    return f"{', '.join(leading)} and {last}" if leading else last
