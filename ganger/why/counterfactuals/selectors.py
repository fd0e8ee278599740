"""Recreate Pods with the labels that were probably meant, or without the few that no node has."""

from collections.abc import Iterable, Iterator, Mapping
from functools import partial

from msgspec.structs import replace

from ganger.domain.findings.edits import Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.label_difference import label_difference
from ganger.domain.kube.node_selectors import Requirement, equality, selector_text, term_of
from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.why.counterfactuals.changes import of_pods
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover


def correct_selector(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """A requirement is only removed if others remain. `loosen` removes a whole selector."""
    nodes = context.state.nodes
    changes: dict[Requirement, Requirement | None] = {}
    shapes = set()
    for shape in context.shapes:
        if (shape.node_selector or shape.required) and (
            found := label_difference(shape, map(nodes.facts, nodes.names()))
        ):
            changes |= {one: found.meant(one) for one in found.lacked}
            shapes.add(shape)
            if not found.met and None in changes.values():
                return
    if not changes or any(equality(*each) in changes for each in context.imposed):
        return
    old, new = selector_text(tuple(changes)), selector_text(tuple(filter(None, changes.values())))
    remedy = Remedy(kind="dropConstraint", phrase=(f"remove {old} from",), before=old)
    if any(changes.values()):
        remedy = Remedy(kind="correctValue", phrase=(f"replace {old} with {new} in",), before=old, after=new)
    pods = [pod for pod in context.waiting if pod.spec.shape in shapes]
    edits = (context.recreated_pods(pods, partial(_rewrite, changes)),)
    if (proved := prover.prove(of_pods(replace(remedy, edits=edits), pods))) is not None:
        yield proved


def _rewrite(changes: Mapping[Requirement, Requirement | None], pod: Manifest) -> None:
    def changed(asked: Iterable[Requirement]) -> list[Requirement]:
        return [new for old in asked if (new := changes.get(old, old)) is not None]

    spec = pod["spec"]
    if selector := spec.get("nodeSelector"):
        kept = changed(equality(key, value) for key, value in selector.items())
        spec["nodeSelector"] = {one.key: one.values[0] for one in kept}
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    for term in (affinity.get(REQUIRED) or {}).get("nodeSelectorTerms") or ():
        was, kept = term_of(term).labels, changed(term_of(term).labels)
        term["matchExpressions"] = [
            {"key": one.key, "operator": one.operator, "values": [*one.values]} for one in kept
        ]
        if was and not kept and not term.get("matchFields"):
            affinity.pop(REQUIRED, None)  # every node meets this term now, but an empty term would match none
