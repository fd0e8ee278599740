"""Divide resources differently: each PodGroup of a tree gets its minimum before any gets more."""

from collections.abc import Iterator

from ganger.domain.admission.configuration.write import configuration_of
from ganger.domain.findings.edits import Configure
from ganger.domain.findings.finding import Remedy
from ganger.domain.state.objects import COMPOSITE
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover


def divide_lean(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Configure `siblings: lean`, if a tree waits and it is not set."""
    config = context.state.config
    if context.entity.kind != COMPOSITE or config.siblings == "lean":
        return
    document = configuration_of(config)
    document["ganger"] = {**document["ganger"], "siblings": "lean"}
    candidate = Remedy(
        kind="configure",
        phrase=("configure siblings: lean (each group gets its minimum before any group gets more)",),
        edits=(Configure(document),),
        subjects=("KubeSchedulerConfiguration",),
        before=config.siblings,
        after="lean",
    )
    proved = prover.prove(candidate)
    if proved is not None:
        yield proved
