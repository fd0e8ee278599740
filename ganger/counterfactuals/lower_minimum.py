"""Lower minCount or minGroupCount. Before Kubernetes 1.38, a tree is recreated for a new minGroupCount."""

from collections import Counter
from collections.abc import Hashable, Iterator
from functools import partial

from ganger.counterfactuals.search_context import SearchContext
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import ChangeObject, Edit, Manifest
from ganger.interpreting.findings.finding import RECREATE, Fix, Remedy

_FIELDS = {POD_GROUP: "minCount", "CompositePodGroup": "minGroupCount"}
_MAX_GROUPS = 8


def search_lower_minimum(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that lowers a gang's minimum by as little as is enough. PodGroups are tried first.

    In the alpha versions of 1.35 and 1.36, minCount cannot change.
    """
    if len(context.pods_to_place) > len(context.waiting_pods):
        return  # the leader would start without room for its followers
    leaves_first = sorted(context.groups, key=lambda group: group.kind != POD_GROUP)
    gangs = [group for group in leaves_first if group.min_count > 1 and group.alpha is None]
    for group in gangs[:_MAX_GROUPS]:
        if _set_minimum_edit(context, group, 1) is None:
            continue
        guess = context.shortfall.missing if len(context.groups) == 1 else 0
        found = prover.find_smallest_number(
            group.min_count - 1, partial(_lower_minimum_remedy, context, group), guess=guess
        )
        if found is not None:
            yield found[1]
            return


def _lower_minimum_remedy(context: SearchContext, group: Group, by: int) -> Remedy:
    minimum = group.min_count - by
    field = _FIELDS[group.kind]
    alone = len(context.groups) == 1
    what: Phrase = (f"lower {field}" if alone else f"lower {field} of {group.kind} {group.key}",)
    is_mutable = _has_mutable_minimum(context.state, group)
    if not is_mutable:
        tree = f"the tree of {context.entity.kind} {context.entity.key}"
        what = (RECREATE, f"{tree} with {field} of {group.name}")
    edit = _set_minimum_edit(context, group, minimum)
    assert edit is not None, "whether it can be recreated does not depend on the minimum"
    kind = Fix.LOWER_MINIMUM if group.kind == POD_GROUP else Fix.DROP_GROUPS
    condition = ""
    if roles := _differing_children(context.state, group):
        kind = Fix.DROP_ROLES
        condition = f"it can work with only {minimum} of its roles {first_few(roles)}"
    return Remedy(
        kind=kind,
        condition=condition,
        phrase=(
            *what,
            f" {'to' if is_mutable else 'lowered to'} {minimum}",
        ),
        edits=(edit,),
        subjects=(group.subject,),
        before=str(group.min_count),
        after=str(minimum),
    )


def _has_mutable_minimum(state: State, group: Group) -> bool:
    return group.kind == POD_GROUP or (state.kubernetes_version.has_beta_trees and not group.foreign)


def _differing_children(state: State, group: Group) -> list[str]:
    """Return the names of a composite's groups if they are no replicas: their Pods or their nodes differ."""

    def pod_kinds(child: Group) -> frozenset[Hashable]:
        members = map(state.members_of, state.leaf_group_keys(child.kind, child.key))
        shapes = (state.pods[key].spec.shape for each in members for key in (*each.pending, *each.bound))
        return frozenset(Counter((shape.requests, shape.node_selector) for shape in shapes).items())

    children = [child.group for child in state.forest.tree(group).children]
    return [child.name for child in children] if len(set(map(pod_kinds, children))) > 1 else []


def _set_minimum_edit(context: SearchContext, group: Group, minimum: int) -> Edit | None:
    def set_minimum(manifest: Manifest) -> None:
        if manifest["kind"] == group.kind and manifest["metadata"]["name"] == group.name:
            manifest["spec"]["schedulingPolicy"]["gang"][_FIELDS[group.kind]] = minimum

    if _has_mutable_minimum(context.state, group):
        return ChangeObject(group.kind, group.key, set_minimum)
    return context.recreate_entity_edit(set_minimum)
