"""The Pods that belong to their nodes: those of DaemonSets, and static Pods. A new node gets them, too."""

from collections.abc import Hashable, Iterable

from ganger.domain.events import PodUpdated, Wait
from ganger.domain.objects import Pod
from ganger.domain.state.pending_daemons import required_node_of
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import controller_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup


def daemon_pods_among(pods: Iterable[Pod], makers: OwnerLookup) -> list[Pod]:
    """Return the Pods that belong to their nodes. Of Pods with equal labels, only one owner is read."""
    alike: dict[Hashable, list[Pod]] = {}
    for pod in pods:
        if pod.group is None:
            alike.setdefault((pod.namespace, pod.labels or pod.name), []).append(pod)
    candidates = [equal for equal in alike.values() if not controller_of(equal[0])]
    owners = (owner for _, owner in makers.pair_with_owners([equal[0] for equal in candidates]))
    daemons = (equal for equal, owner in zip(candidates, owners, strict=True) if owner.belongs_to_node)
    return [pod for equal in daemons for pod in equal]


def daemon_wait_events(state: State, makers: OwnerLookup, scheduler: str) -> list[PodUpdated]:
    """Return the waits that `ganger schedule` would have logged for the DaemonSet Pods of other schedulers.

    With them, a copy of an observed cluster leaves room for these Pods (`state/pending_daemons.py`).
    """
    single = (state.pods[entity.key] for entity in state.queue.entities.values() if entity.is_pod)
    pinned = [pod for pod in single if pod.spec.scheduler != scheduler and required_node_of(pod.spec.shape)]
    return [
        PodUpdated(key=pod.key, wait=Wait(since=pod.created_us)) for pod in daemon_pods_among(pinned, makers)
    ]
