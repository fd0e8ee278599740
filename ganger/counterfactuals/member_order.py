"""Change the order in which the members of a group or a tree get their nodes."""

from collections.abc import Iterator

from ganger.counterfactuals.search_context import SearchContext, leave_unchanged
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.wording import format_pod_names
from ganger.domain.objects import COMPOSITE
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.findings.edits import Configure
from ganger.interpreting.findings.finding import Fix, Remedy

_MAX_SHAPES = 4


def search_siblings_lean_setting(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that sets `siblings: lean`: all sibling groups get their minimum before extra Pods."""
    config = context.state.config
    if context.entity.kind != COMPOSITE or config.siblings == "lean":
        return
    document = dump_configuration(config)
    document["ganger"] = {**document["ganger"], "siblings": "lean"}
    candidate = Remedy(
        kind=Fix.CONFIGURE,
        phrase=("configure siblings: lean (each group gets its minimum before any group gets more)",),
        edits=(Configure(document),),
        subjects=("KubeSchedulerConfiguration",),
        before=config.siblings,
        after="lean",
    )
    proved = prover.prove(candidate)
    if proved is not None:
        yield proved


def search_member_reordering(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that recreates the Pods of one shape, so that they are tried after the others."""
    if len(context.shapes) < 2:
        return
    for shape in context.shapes[:_MAX_SHAPES]:
        pods = [pod for pod in context.waiting_pods if pod.spec.shape == shape]
        candidate = Remedy(
            kind=Fix.REORDER,
            phrase=(f"recreate {format_pod_names(pods)}, so that the scheduler places the others first",),
            edits=(context.recreate_pods_edit(pods, leave_unchanged),),
            subjects=tuple(pod.subject for pod in pods),
        )
        proved = prover.prove(candidate)
        if proved is not None:
            yield proved
            return
