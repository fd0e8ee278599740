"""Lower minCount, which can be changed, or minGroupCount, for which the tree is recreated."""

from collections.abc import Iterator
from functools import partial

from ganger.domain.findings.edits import ChangeObject, Edit, Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.state.objects import POD_GROUP, Group
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover

_FIELDS = {POD_GROUP: "minCount", "CompositePodGroup": "minGroupCount"}
_MOST_GROUPS = 8


def lower_minimum(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """The highest lower minimum that is enough. Of several groups, the lowest ones in the tree are tried
    first. In the alpha versions of 1.35 and 1.36, minCount cannot change."""
    if len(context.to_place) > len(context.waiting):
        return  # the leader would start without room for its followers
    leaves_first = sorted(context.groups, key=lambda group: group.kind != POD_GROUP)
    gangs = [group for group in leaves_first if group.min_count > 1 and group.alpha is None]
    for group in gangs[:_MOST_GROUPS]:
        if _edit(context, group, 1) is None:
            continue
        guess = context.shortfall.missing if len(context.groups) == 1 else 0
        found = prover.least(group.min_count - 1, partial(_lower, context, group), guess=guess)
        if found is not None:
            yield found[1]
            return


def _lower(context: SearchContext, group: Group, by: int) -> Remedy:
    minimum = group.min_count - by
    field = _FIELDS[group.kind]
    alone = len(context.groups) == 1
    what = f"lower {field}" if alone else f"lower {field} of {group.kind} {group.key}"
    if group.kind != POD_GROUP:
        what = f"recreate the tree of {context.entity.kind} {context.entity.key} with {field} of {group.name}"
    edit = _edit(context, group, minimum)
    assert edit is not None, "whether it can be recreated does not depend on the minimum"
    return Remedy(
        kind="lowerMinimum",
        phrase=(f"{what} {'to' if group.kind == POD_GROUP else 'lowered to'} {minimum}",),
        edits=(edit,),
        subjects=(group.subject,),
        before=str(group.min_count),
        after=str(minimum),
    )


def _edit(context: SearchContext, group: Group, minimum: int) -> Edit | None:
    def lower(manifest: Manifest) -> None:
        if manifest["kind"] == group.kind and manifest["metadata"]["name"] == group.name:
            manifest["spec"]["schedulingPolicy"]["gang"][_FIELDS[group.kind]] = minimum

    if group.kind == POD_GROUP:
        return ChangeObject(group.kind, group.key, lower)
    return context.all_recreated(lower)
