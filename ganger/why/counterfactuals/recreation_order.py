"""Recreate Pods without a change, so that others of their group are tried before them."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.wording import pods_named
from ganger.why.counterfactuals.changes import unchanged
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover

_MOST_SHAPES = 4


def reorder(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """The Pods of one shape that must be tried after the others."""
    if len(context.shapes) < 2:
        return
    for shape in context.shapes[:_MOST_SHAPES]:
        pods = [pod for pod in context.waiting if pod.spec.shape == shape]
        candidate = Remedy(
            kind="reorder",
            phrase=(f"recreate {pods_named(pods)}, to be tried after the others",),
            edits=(context.recreated_pods(pods, unchanged),),
            subjects=tuple(pod.subject for pod in pods),
        )
        proved = prover.prove(candidate)
        if proved is not None:
            yield proved
            return
