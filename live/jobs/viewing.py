"""Puts together the view of what was asked about."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias

from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import POD
from ganger.domain.state.state import State
from ganger.live.jobs.view import JobView

ManifestsAt: TypeAlias = Callable[[Sequence[int]], Mapping[int, Mapping[str, Any]]]


def view_of(state: State, manifests_at: ManifestsAt, ref: Ref) -> JobView:
    """The view of a Pod or a group."""
    if ref.kind == POD.name:
        return JobView(ref, pods=(state.pods[ref.key],), wanted=1, needed=1)
    leaves = set(state.leaves_of(ref.kind, ref.key))
    pods = tuple(pod for pod in state.pods.values() if pod.group in leaves)
    return JobView(ref, pods=pods, groups=(state.groups_of(ref.kind)[ref.key],))
