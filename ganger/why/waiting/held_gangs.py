"""Gangs that another system holds before they have Pods, so that they are in no scheduling queue."""

from collections.abc import Iterator
from typing import NamedTuple

from ganger.advising.scheduler_verdicts import admission_of, refusal_of, system_of
from ganger.domain.log.events import VerdictObserved
from ganger.domain.state.objects import Group
from ganger.domain.state.state import State
from ganger.domain.workloads.foreign.adapter import Adapter
from ganger.worker.cluster import Cluster


class HeldGang(NamedTuple):
    """A `group` without Pods that `system` does not let go on. `said` is why, as far as it is known."""

    group: Group
    system: Adapter
    said: VerdictObserved


def held_gangs(cluster: Cluster, state: State) -> Iterator[HeldGang]:
    """The gangs in `state` that have no Pods because their system holds them, by name."""
    if state.observed is None:
        return
    with_pods = {pod.group for pod in state.pods.values()}
    for _, group in sorted({**state.groups, **state.composites}.items()):
        if not group.foreign or state.forest.chain(group.kind, group.key).root not in (None, group):
            continue
        if not with_pods.isdisjoint(state.leaves_of(group.kind, group.key)):
            continue
        system = system_of(cluster, group)
        admission = admission_of(cluster, state, group)
        if system is None or admission is None or admission.status != "False":
            continue
        refusal = refusal_of(cluster, state, group)
        yield HeldGang(group, system, admission if refusal is None else refusal.words)
