"""Narrows a change of Pods to the groups and roles that need it."""

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from ganger.counterfactuals.search_context import SearchContext, remedy_naming_pods
from ganger.counterfactuals.trials import Prover
from ganger.domain.objects import Pod
from ganger.interpreting.findings.edits import RecreateObjects
from ganger.interpreting.findings.finding import Remedy

_MAX_OWNERS: Final = 8
"""In a tree of more jobs, the jobs with equal Pods are changed or left out together."""


def for_fewest_groups(
    context: SearchContext,
    prover: Prover,
    proved: Remedy,
    remedy_for: Callable[[Sequence[Pod]], Remedy] | None = None,
) -> Remedy:
    """Return `proved` without the groups and roles of Pods that need no change.

    `remedy_for` makes the same change for fewer Pods. A remedy that recreates its Pods does not need it.
    """
    pods = [context.state.pods[key] for key in proved.pods]
    templates = _templates_of(context, pods)
    make = remedy_for or partial(_recreating_only, context, proved)

    def remedy_for_templates(chosen: Sequence[Hashable]) -> Remedy:
        kept = set(chosen)
        return make([pod for pod in pods if templates[pod.key] in kept])

    return prover.without_needless_parts(
        proved, list(dict.fromkeys(templates.values())), remedy_for_templates
    )


def _templates_of(context: SearchContext, pods: Sequence[Pod]) -> dict[str, Hashable]:
    """Return a value for each Pod's key, which is equal for the Pods that may come from one template."""
    members = {pod.group: pod for pod in pods}
    owners = {group: context.workload_of(pod) or group for group, pod in members.items()}
    if len(set(owners.values())) > _MAX_OWNERS:
        owners = {}
    templates: dict[str, Hashable] = {}
    for pod in pods:
        shape = pod.spec.shape
        templates[pod.key] = (owners.get(pod.group), shape.requests, shape.node_selector, shape.required)
    return templates


def _recreating_only(context: SearchContext, proved: Remedy, pods: Sequence[Pod]) -> Remedy:
    (edit,) = proved.edits
    assert isinstance(edit, RecreateObjects)
    edits = (context.recreate_pods_edit(pods, edit.rewrite),)
    unnamed = replace(proved, edits=edits, subjects=(), misplaces=False)
    return remedy_naming_pods(unnamed, pods)
