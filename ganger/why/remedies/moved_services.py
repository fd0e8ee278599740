"""The remedy that moves a few Pods of services out of a job's way, to nodes that it names."""

from functools import cache
from typing import Final

from ganger.domain.findings.edits import DeleteObject, Edit, PutObject
from ganger.domain.findings.finding import Fix, Remedy
from ganger.domain.findings.phrase import Ref, join_first_few
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import count_noun, first_few
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.controllers.free_room import FreeRoom
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.counterfactuals.rivals import needs_only_resources
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.why.counterfactuals.search_context import as_user_manifest
from ganger.why.counterfactuals.trials import minimal_subset

_MOST_MOVED: Final = 2


def move_services_remedy(case: Case, later: Case, deletion: Remedy, budget: SearchBudget) -> Remedy | None:
    """Propose to move the fewest Pods of the one or two Deployments that `deletion` stops.

    The job must fit in `later`, and the Pods must fit on other nodes now. Raises `BudgetExhausted`.
    """
    jobs = list(map(Ref.parse, deletion.subjects))
    if len(jobs) > _MOST_MOVED or any(job.kind != "Deployment" for job in jobs):
        return None

    @cache
    def nodes_of_job_without(keys: tuple[str, ...]) -> set[str]:
        budget.spend()
        after = later.after_edits([DeleteObject(POD.name, key) for key in keys])
        plan = None if after is None else plan_job_with_all_pods(after)
        if plan is None or plan.entity is None or plan.entity.gate is not None:
            return set()
        return {each.node for each in plan.trial.decide(plan.entity).bindings}

    every = sorted((str(pod.node), pod.key) for job in jobs for pod in later.for_other_job(job).job.bound)
    keys = minimal_subset([key for _, key in every], lambda some: bool(nodes_of_job_without(some)))
    if not (pods := [case.state.pods[key] for key in keys]) or case.state.has_claims(pods):
        return None
    (room := FreeRoom(case.state)).exclude_nodes(nodes_of_job_without(keys))
    targets = [room.take_fullest_node(pod) if needs_only_resources(case.state, pod) else "" for pod in pods]
    if not all(targets):
        return None
    sources = first_few(sorted({str(pod.node) for pod in pods}))
    return Remedy(
        kind=Fix.MOVE_SERVICE,
        phrase=(
            f"move {count_noun(len(pods), 'Pod')} of ",
            *join_first_few((job,) for job in jobs),
            f" from {sources} to {first_few(sorted(set(targets)))}",
        ),
        edits=tuple(edit for move in zip(pods, targets, strict=True) for edit in _move_edits(case, *move)),
        subjects=deletion.subjects,
    )


def _move_edits(case: Case, pod: Pod, node: str) -> tuple[Edit, Edit]:
    manifest = as_user_manifest(dict(case.manifests_at([pod.manifest])[pod.manifest]))
    manifest["spec"]["nodeName"] = node
    return DeleteObject(POD.name, pod.key), PutObject(manifest)
