"""Recreate Pods and groups without a rule that excludes nodes, or with a corrected selector."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.fewest_groups import for_fewest_groups
from ganger.counterfactuals.search_context import SearchContext, leave_unchanged, remedy_naming_pods
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.declared_features import RESTART_ALL, RESTART_ALL_ACTION
from ganger.domain.kube.label_difference import find_unmet_node_labels
from ganger.domain.kube.node_selectors import Requirement, equals_requirement, parse_term, selector_text
from ganger.domain.kube.phrase import Phrase, RefList
from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Group
from ganger.domain.state.gating import has_rules_of_ganger_schedule
from ganger.interpreting.findings.edits import Edit, Manifest
from ganger.interpreting.findings.finding import RECREATE, Fix, Remedy
from ganger.interpreting.findings.remedy_kinds import RemedyKind


class _DroppableRule(NamedTuple):
    """A scheduling constraint of Pods, with functions to detect it and to remove it from a manifest."""

    name: str
    has: Callable[[PodShape], bool]
    drop: Callable[[Manifest], object]
    kind: RemedyKind = Fix.DROP_CONSTRAINT
    condition: str = ""


def search_constraint_to_drop(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that drops the first rule without which the object starts; group rules first."""
    for candidate, as_it_was in (*_drop_topology_remedies(context), *_drop_pod_rule_remedies(context)):
        proved = prover.prove(candidate)
        if proved is not None and not prover.job_starts_after(as_it_was):
            yield _with_absent_labels_noted(context, for_fewest_groups(context, prover, proved))
            return


def _with_absent_labels_noted(context: SearchContext, remedy: Remedy) -> Remedy:
    """Mark a remedy that drops the node selector or affinity of Pods which select no node.

    A key that no node has does not tell one pool from another, so its removal misplaces no Pod.
    """
    if remedy.kind != Fix.DROP_PLACEMENT or not remedy.pods:
        return remedy
    nodes = [context.state.nodes.facts(name) for name in context.state.nodes.names()]
    differences = list(filter(None, (find_unmet_node_labels(shape, nodes) for shape in context.shapes)))
    if not differences:
        return remedy
    keys = {wanted.key for each in differences for wanted in (*each.lacked, *each.met)}
    chooses_among_nodes = any(key in node.labels for node in nodes for key in keys)
    return replace(remedy, drops_absent_label=True, misplaces=remedy.misplaces and chooses_among_nodes)


def _drop_topology_remedies(context: SearchContext) -> Iterator[tuple[Remedy, tuple[Edit, ...]]]:
    """Yield each remedy that drops a topology constraint, and control edits that recreate unchanged."""
    for group in context.groups:
        if group.topology_key is not None:
            recreated = context.recreate_entity_edit(partial(_drop_group_constraints, group))
            as_it_was = context.recreate_entity_edit(leave_unchanged)
            if recreated is not None and as_it_was is not None:
                what = describe_recreated_group(context, group)
                candidate = Remedy(
                    kind=Fix.DROP_PLACEMENT,
                    phrase=(
                        RECREATE,
                        *what,
                        f" without its topology constraint ({group.topology_key})",
                    ),
                    edits=(recreated,),
                    subjects=(group.subject,),
                    before=group.topology_key,
                    drops_topology=True,
                )
                yield candidate, (as_it_was,)


def describe_recreated_group(context: SearchContext, group: Group) -> Phrase:
    """Return what a user must create again to change the topology constraint of `group`."""
    if group.foreign and has_rules_of_ganger_schedule(context.state, group):
        return ("the job",)  # there may be no such object
    if len(context.groups) == 1:
        return RefList.of(group.subject), " and its Pods"
    if not group.foreign:
        return RefList.of(group.subject), " and its whole tree"
    root = context.groups[0]
    part = "" if group is root else f"subgroup {group.name.removeprefix(f'{root.name}.')} of "
    return part, RefList.of(f"PodGroup/{root.key}")


def _drop_group_constraints(group: Group, manifest: Manifest) -> None:
    if manifest["kind"] == group.kind and manifest["metadata"]["name"] == group.name:
        manifest["spec"].pop("schedulingConstraints", None)


def _drop_pod_rule_remedies(context: SearchContext) -> Iterator[tuple[Remedy, tuple[Edit, ...]]]:
    for rule in (_node_selector_rule(context.imposed), *_RULES):
        pods = [pod for pod in context.waiting_pods if rule.has(pod.spec.shape)]
        if pods:
            remedy = Remedy(
                kind=rule.kind,
                action=f"remove the {rule.name} from",
                edits=(context.recreate_pods_edit(pods, rule.drop),),
                before=rule.name,
                condition=rule.condition,
            )
            yield remedy_naming_pods(remedy, pods), (context.recreate_pods_edit(pods, leave_unchanged),)


def _node_selector_rule(imposed: Collection[tuple[str, str]]) -> _DroppableRule:
    """Return the rule that drops nodeSelector entries, except those that a queue would add again."""

    def drop(pod: Manifest) -> None:
        selector = pod["spec"].pop("nodeSelector", None) or {}
        if kept := {key: value for key, value in selector.items() if (key, value) in imposed}:
            pod["spec"]["nodeSelector"] = kept

    return _DroppableRule(
        "nodeSelector",
        lambda shape: any(each not in imposed for each in shape.node_selector),
        drop,
        kind=Fix.DROP_PLACEMENT,
        condition="other nodes will do",
    )


def _required_affinity_dropper(kind: str) -> Callable[[Manifest], object]:
    return lambda pod: ((pod["spec"].get("affinity") or {}).get(kind) or {}).pop(REQUIRED, None)


def _drop_hard_topology_spread(pod: Manifest) -> None:
    left = [
        constraint
        for constraint in pod["spec"].pop("topologySpreadConstraints", ())
        if constraint["whenUnsatisfiable"] != "DoNotSchedule"
    ]
    if left:
        pod["spec"]["topologySpreadConstraints"] = left


def _drop_host_ports(pod: Manifest) -> None:
    for container in (*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ())):
        for port in container.get("ports") or ():
            port.pop("hostPort", None)


def _drop_restart_all_rules(pod: Manifest) -> None:
    for container in (*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ())):
        rules = container.pop("restartPolicyRules", None) or ()
        if left := [each for each in rules if each.get("action") != RESTART_ALL_ACTION]:
            container["restartPolicyRules"] = left


def _affinity_terms_predicate(field: str) -> Callable[[PodShape], bool]:
    return lambda shape: bool(
        shape.peer is not None and shape.peer.terms is not None and getattr(shape.peer.terms, field)
    )


_RULES = (
    _DroppableRule(
        "required node affinity",
        lambda shape: shape.required is not None,
        _required_affinity_dropper("nodeAffinity"),
        kind=Fix.DROP_PLACEMENT,
    ),
    _DroppableRule(
        "topology spread constraints that say DoNotSchedule",
        lambda shape: any(constraint.hard for constraint in shape.spread),
        _drop_hard_topology_spread,
    ),
    _DroppableRule(
        "required pod affinity",
        _affinity_terms_predicate("affinity"),
        _required_affinity_dropper("podAffinity"),
    ),
    _DroppableRule(
        "required pod anti-affinity",
        _affinity_terms_predicate("anti_affinity"),
        _required_affinity_dropper("podAntiAffinity"),
    ),
    _DroppableRule("host ports", lambda shape: bool(shape.host_ports), _drop_host_ports),
    _DroppableRule(
        f"restart rules with the action {RESTART_ALL_ACTION}",
        lambda shape: RESTART_ALL in shape.features,
        _drop_restart_all_rules,
    ),
)


def search_selector_fix(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that corrects or removes the label requirements that no node meets.

    A requirement is only removed if others remain. `search_constraint_to_drop` removes a whole selector.
    """
    nodes = context.state.nodes
    changes: dict[Requirement, Requirement | None] = {}
    shapes = set()
    for shape in context.shapes:
        if (shape.node_selector or shape.required) and (
            found := find_unmet_node_labels(shape, map(nodes.facts, nodes.names()))
        ):
            changes |= {one: found.correct_typo(one) for one in found.lacked}
            shapes.add(shape)
            if not found.met and None in changes.values():
                return
    if not changes or any(equals_requirement(*each) in changes for each in context.imposed):
        return
    old, new = selector_text(tuple(changes)), selector_text(tuple(filter(None, changes.values())))
    remedy = Remedy(kind=Fix.DROP_PLACEMENT, action=f"remove {old} from", before=old)
    if any(changes.values()):
        remedy = Remedy(kind=Fix.CORRECT_VALUE, action=f"replace {old} with {new} in", before=old, after=new)
    pods = [pod for pod in context.waiting_pods if pod.spec.shape in shapes]
    edits = (context.recreate_pods_edit(pods, partial(_replace_node_requirements, changes)),)
    if (proved := prover.prove(remedy_naming_pods(replace(remedy, edits=edits), pods))) is not None:
        yield _with_absent_labels_noted(context, proved)


def _replace_node_requirements(changes: Mapping[Requirement, Requirement | None], pod: Manifest) -> None:
    def apply_changes(asked: Iterable[Requirement]) -> list[Requirement]:
        return [new for old in asked if (new := changes.get(old, old)) is not None]

    spec = pod["spec"]
    if selector := spec.get("nodeSelector"):
        kept = apply_changes(equals_requirement(key, value) for key, value in selector.items())
        spec["nodeSelector"] = {one.key: one.values[0] for one in kept}
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    for term in (affinity.get(REQUIRED) or {}).get("nodeSelectorTerms") or ():
        was, kept = parse_term(term).labels, apply_changes(parse_term(term).labels)
        term["matchExpressions"] = [
            {"key": one.key, "operator": one.operator, "values": [*one.values]} for one in kept
        ]
        if was and not kept and not term.get("matchFields"):
            affinity.pop(REQUIRED, None)  # every node meets this term now, but an empty term would match none
