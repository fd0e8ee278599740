"""Recreate the waiting object with a higher priority."""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.protected_pods import HIGHEST_USER_PRIORITY
from ganger.counterfactuals.search_context import SearchContext, leave_unchanged, remedy_naming_pods
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.phrase import ForExisting, Phrase, RefList
from ganger.domain.objects import PREEMPT_LOWER
from ganger.domain.state.labelled_manifests import is_derived_from_labels
from ganger.interpreting.findings.edits import Manifest, PutObject
from ganger.interpreting.findings.finding import Fix, Remedy


class _PriorityClass(NamedTuple):
    """A candidate PriorityClass; `known` is False if it has to be created first."""

    value: int
    name: str
    known: bool


def search_higher_priority(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy with the lowest PriorityClass that is enough, if possible an existing one.

    Before that, the same priority with preemption allowed is tried. None if the object would also start when
    recreated without a change, or with one class for all its parts: then its priority is not the reason.
    """
    if context.recreate_entity_edit(leave_unchanged) is None:
        return
    same = _PriorityClass(
        context.entity.priority, _unused_class_name(context, context.entity.priority + 1), known=False
    )
    level = prover.prove(_priority_remedy(context, [same], 1))
    if level is not None:
        if _never_preempts(context):
            equal = [each for each in _preempting_classes(context) if each.value == same.value]
            yield (equal and prover.prove(_priority_remedy(context, equal, 1))) or level
        return
    higher = [each for each in _preempting_classes(context) if each.value > same.value]
    for classes in (higher, _new_higher_classes(context)):
        found = prover.find_smallest_number(len(classes), partial(_priority_remedy, context, classes))
        if found is not None:
            yield found[1]
            return


def _never_preempts(context: SearchContext) -> bool:
    first = context.waiting_pods[0]
    own = context.groups[0].preemption_policy_with(first) if context.groups else first.spec.preemption_policy
    return own != PREEMPT_LOWER


def _preempting_classes(context: SearchContext) -> list[_PriorityClass]:
    return sorted(
        _PriorityClass(facts.value, name, known=True)
        for name, facts in context.state.priority_classes.items()
        if facts.value <= HIGHEST_USER_PRIORITY and facts.preemption_policy == PREEMPT_LOWER
    )


def _new_higher_classes(context: SearchContext) -> list[_PriorityClass]:
    """Return new PriorityClasses, each just above a running priority that the job cannot preempt."""
    values = {priority + 1 for priority in context.state.bound_priorities}
    values |= {priority + 1 for priority in context.state.group_priorities}
    taken = {facts.value for facts in context.state.priority_classes.values()}
    wanted = (value for value in values - taken if context.entity.priority < value <= HIGHEST_USER_PRIORITY)
    return sorted(_PriorityClass(value, _unused_class_name(context, value), known=False) for value in wanted)


def _unused_class_name(context: SearchContext, value: int) -> str:
    name = f"above-{value - 1}" if value > 0 else f"below-{1 - value}"
    while name in context.state.priority_classes:
        name += "-1"
    return name


def _priority_remedy(context: SearchContext, classes: Sequence[_PriorityClass], rank: int) -> Remedy:
    chosen = classes[rank - 1]

    def set_class(manifest: Manifest) -> None:
        spec = manifest["spec"]
        spec["priorityClassName"] = chosen.name
        spec.pop("priority", None)
        spec.pop("preemptionPolicy", None)

    recreated = context.recreate_entity_edit(set_class)
    assert recreated is not None, "looked at before"
    creation = () if chosen.known else (_create_class_edit(chosen),)
    words = higher_priority_text_prefix(chosen.name if chosen.known else "", chosen.value)
    if chosen.value == context.entity.priority:
        words = f"create a PriorityClass with value {chosen.value} that may preempt, and use it in"
        words = f"use PriorityClass {chosen.name}, which may preempt, in" if chosen.known else words
    remedy = Remedy(
        kind=Fix.RAISE_PRIORITY,
        action=words,
        edits=(*creation, recreated),
        subjects=(context.entity.name,),
        before=str(context.entity.priority),
        after=str(chosen.value),
    )
    if context.entity.is_pod:
        return remedy_naming_pods(remedy, context.waiting_pods)
    where: Phrase = (RefList.of(context.entity.name), " and all its members")
    if is_derived_from_labels(context.stored(context.entity.kind, context.entity.key)):
        where = ("its Pods",)
    remedy = remedy.reworded(words, (" ", *where), (ForExisting(", and create them again"),))
    return replace(remedy, pods=tuple(pod.key for pod in context.waiting_pods))


def higher_priority_text_prefix(existing: str, value: int) -> str:
    """Return the action of the advice to raise the priority. Its target is the Pods or the template."""
    if existing:
        return f"set a higher priority, such as PriorityClass {existing}, in"
    return f"create a PriorityClass with value {value}, and use it in"


def _create_class_edit(chosen: _PriorityClass) -> PutObject:
    return PutObject(
        {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": chosen.name},
            "value": chosen.value,
        }
    )
