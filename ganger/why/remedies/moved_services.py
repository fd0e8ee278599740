"""The remedy that moves a few Pods of services out of a job's way, to nodes that it names."""

from collections.abc import Sequence
from functools import cache
from typing import Final, NamedTuple

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.counterfactuals.search_context import as_user_manifest
from ganger.counterfactuals.shortfall import RoomShortfall
from ganger.counterfactuals.trials import minimal_subset
from ganger.domain.errors import Refused
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.phrase import Ref, join_first_few
from ganger.domain.kube.wording import count_noun, first_few
from ganger.domain.objects import Pod
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject, Edit, Manifest, PutObject
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.trial.trial import Trial
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import plan_job_with_all_pods

_MOST_MOVED: Final = 2


class _Move(NamedTuple):
    pods: list[Pod]
    targets: list[str]


def move_services_remedy(case: Case, later: Case, deletion: Remedy, budget: SearchBudget) -> Remedy | None:
    """Propose to move the fewest Pods of the one or two Deployments that `deletion` stops.

    The job must fit in `later`, and the Pods must fit on other nodes now. Of equally small moves, it takes
    one that starts the job now. Raises `BudgetExhausted`.
    """
    jobs = list(map(Ref.parse, deletion.subjects))
    if len(jobs) > _MOST_MOVED or any(job.kind != "Deployment" for job in jobs):
        return None
    every = _pods_nearest_to_room(case, later, jobs)
    moves = (_find_move(case, when, every, budget) for when in ([case] if later is case else [case, later]))
    move = min(filter(None, moves), key=lambda each: len(each.pods), default=None)
    if move is None:
        return None
    pods, targets = move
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


def _pods_nearest_to_room(case: Case, later: Case, services: Sequence[Ref]) -> list[str]:
    """Return the keys of the services' Pods, first those in the domain and on the nodes that lack least."""
    plan = plan_job_with_all_pods(later)
    root = None if plan.entity is None else plan.trial.state.group_of(plan.entity.name)
    key = None if root is None else root.topology_key
    today = RoomShortfall(case.state, plan.pods, len(plan.pods), key)
    nodes = RoomShortfall(later.state, plan.pods, len(plan.pods), key, today).nodes_nearest_to_fitting()
    rank = {node: index for index, node in enumerate(nodes)}
    pods = (pod for job in services for pod in later.for_other_job(job).job.bound if pod.node in rank)
    return [pod.key for pod in sorted(pods, key=lambda pod: (rank[str(pod.node)], pod.key))]


def _find_move(case: Case, when: Case, movable: Sequence[str], budget: SearchBudget) -> _Move | None:
    """Return the fewest of the `movable` Pods without which the job fits in `when`, with their new nodes."""

    @cache
    def nodes_of_job_without(keys: tuple[str, ...]) -> set[str]:
        budget.spend()
        after = when.after_edits([DeleteObject(POD.name, key) for key in keys])
        plan = None if after is None else plan_job_with_all_pods(after)
        if plan is None or plan.entity is None or plan.entity.gate is not None:
            return set()
        return {each.node for each in plan.trial.decide(plan.entity).bindings}

    keys = minimal_subset(movable, lambda some: bool(nodes_of_job_without(some)), guess=1)
    if not (pods := [case.state.pods[key] for key in keys]) or case.state.has_claims(pods):
        return None
    budget.spend()
    targets = _schedule_elsewhere(case, pods, nodes_of_job_without(keys))
    return None if targets is None else _Move(pods, targets)


def _schedule_elsewhere(case: Case, pods: Sequence[Pod], nodes_of_job: set[str]) -> list[str] | None:
    """Return the node that the scheduler gives to each Pod, outside `nodes_of_job`; None if one gets none."""
    trial = case.trial()
    targets = []
    try:
        trial.edit([ChangeObject(NODE.name, node, _cordon) for node in sorted(nodes_of_job)])
        for pod in pods:
            trial.edit(_move_edits(case, pod, None), at_once=True)
            target = _node_chosen_for(trial, pod.key)
            if target is None or target in nodes_of_job:  # a Pod can tolerate the cordon
                return None
            trial.edit(_move_edits(case, pod, target), at_once=True)
            targets.append(target)
    except Refused:  # the API server would not create the Pod again
        return None
    return targets


def _node_chosen_for(trial: Trial, key: str) -> str | None:
    entity = trial.state.entity_of(trial.state.pods[key])
    if entity is None or entity.gate is not None:
        return None
    return next((each.node for each in trial.decide(entity).bindings if each.pod == key), None)


def _cordon(node: Manifest) -> None:
    node.setdefault("spec", {})["unschedulable"] = True


def _move_edits(case: Case, pod: Pod, node: str | None) -> tuple[Edit, Edit]:
    """Return the edits that create `pod` again on `node`, or with None as a pending Pod."""
    manifest = as_user_manifest(dict(case.manifests_at([pod.manifest])[pod.manifest]))
    manifest["spec"].pop("nodeName", None)
    if node is not None:
        manifest["spec"]["nodeName"] = node
    return DeleteObject(POD.name, pod.key), PutObject(manifest)
