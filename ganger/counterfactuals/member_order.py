"""Change the order in which the members of a group or a tree get their nodes."""

from collections.abc import Iterator

from ganger.counterfactuals.search_context import SearchContext, leave_unchanged
from ganger.counterfactuals.trials import Prover
from ganger.domain.default_configuration import with_gpu_policy
from ganger.domain.kube.wording import format_pod_names
from ganger.domain.objects import COMPOSITE
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.findings.edits import Configure
from ganger.interpreting.findings.finding import RECREATE, Fix, Remedy

_MAX_SHAPES = 4


def search_scheduler_settings(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield the smaller of the two settings with which the scheduler finds a placement that it misses."""
    yield from list(_search_siblings_lean(context, prover)) or _search_policy_gpu(context, prover)


def _search_policy_gpu(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    state = context.state
    members_differ = context.entity.kind == COMPOSITE or len(context.shapes) > 1
    if state.policy is not None or state.is_observe_only or not members_differ:
        return
    how = "use --policy gpu" if state.schedules else "configure policy: gpu"
    candidate = Remedy(
        kind=Fix.SWITCH_TO_POLICY_GPU,
        phrase=(f"{how}, which searches for a placement",),
        edits=(Configure(dump_configuration(with_gpu_policy(state.config))),),
        subjects=("KubeSchedulerConfiguration",),
    )
    # A failed `prove` would make it a candidate for pairs of changes.
    if prover.job_starts_after(candidate.edits) and (proved := prover.prove(candidate)) and not proved.evicts:
        yield proved


def _search_siblings_lean(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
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
            phrase=(
                RECREATE,
                f"{format_pod_names(pods)}, so that the scheduler places the others first",
            ),
            edits=(context.recreate_pods_edit(pods, leave_unchanged),),
            subjects=tuple(pod.subject for pod in pods),
        )
        proved = prover.prove(candidate)
        if proved is not None:
            yield proved
            return
