"""Narrows a change of the Pods of a tree to the groups that need it."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.findings.edits import RecreateObjects
from ganger.domain.findings.finding import Remedy
from ganger.why.counterfactuals.search_context import SearchContext, remedy_naming_pods
from ganger.why.counterfactuals.trials import Prover


def for_fewest_groups(context: SearchContext, prover: Prover, proved: Remedy) -> Remedy:
    """Return `proved`, which recreates Pods, for as few of their groups as are enough."""
    pods = [context.state.pods[key] for key in proved.pods]
    groups = list(dict.fromkeys(pod.group for pod in pods))
    owners = {context.workload_of(pod) or pod.group for pod in pods} if len(groups) > 1 else set()
    if len(owners) < 2:
        return proved  # the groups of one job can share a template
    (edit,) = proved.edits
    assert isinstance(edit, RecreateObjects)
    unnamed = replace(proved, phrase=proved.phrase[:1], subjects=(), misplaces=False)

    def remedy_for(chosen: Sequence[str | None]) -> Remedy:
        members = [pod for pod in pods if pod.group in chosen]
        edits = (context.recreate_pods_edit(members, edit.rewrite),)
        return remedy_naming_pods(replace(unnamed, edits=edits), members)

    return prover.find_fewest_items(groups, remedy_for) or proved
