"""PreBind: what an assumed Pod waits for, and how the waiting ends. Source: kube-scheduler 1.37."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from ganger.domain.events import BindingCompleted, BindingFailed, DevicesDeallocated
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.plugins.claims.claim_cycle import PodRefused
from ganger.domain.nodes.plugins.registry import enabled_claim_plugins
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated

BIND_TIMEOUT_US: Final = 600 * SECOND


class BindingBlocker(NamedTuple):
    """The reason why a Pod cannot be bound yet. `waits_for` is None if it has failed, with `error`."""

    waits_for: str | None
    error: str


def find_binding_blocker(state: State, pod: Pod) -> BindingBlocker | None:
    """Return why the assumed `pod` cannot be bound now; None if it can."""
    if pod.node not in state.node_records:
        return BindingBlocker(None, f'node "{pod.node}" not found')
    claimant, node = claims_that_can_be_evaluated(state, pod), state.nodes.facts(pod.node)
    for plugin in enabled_claim_plugins(state.profile_for([pod])):
        running = f'running PreBind plugin "{plugin.name}"'
        try:
            waits_for = plugin.describe_prebind_wait(claimant, node, state.claims.cluster)
        except PodRefused as refusal:
            return BindingBlocker(None, f"{running}: {refusal}")
        if waits_for is not None:
            return BindingBlocker(waits_for, f"{running}: {plugin.timeout}")
    return None


def assumed_pods(state: State) -> list[Pod]:
    """Return the Pods that wait to be bound, oldest first, without those that are being deleted."""
    pods = (state.pods[key] for key in state.assumed)
    return sorted((pod for pod in pods if pod.deletion is None), key=lambda pod: pod.arrival)


def bind_deadline_of(pod: Pod) -> int:
    assert pod.assumed is not None
    return pod.assumed + BIND_TIMEOUT_US


def next_bind_deadline(state: State) -> int | None:
    return min(map(bind_deadline_of, assumed_pods(state)), default=None) if state.assumed else None


def binding_outcome_events(
    state: State, now: int
) -> Iterator[BindingCompleted | BindingFailed | DevicesDeallocated]:
    """Yield events that complete or fail the bindings of assumed Pods, and free the failed Pods' devices."""
    failed = set()
    for pod in assumed_pods(state):
        node, blocker = str(pod.node), find_binding_blocker(state, pod)
        if blocker is None:
            yield BindingCompleted(group=pod.group, node=node, pod=pod.key, uid=pod.uid)
        elif blocker.waits_for is None or bind_deadline_of(pod) <= now:
            failed.add(pod.uid)
            yield BindingFailed(group=pod.group, message=blocker.error, node=node, pod=pod.key, uid=pod.uid)
    if failed:
        yield from _deallocation_events(state, failed)


def _deallocation_events(state: State, failed: set[str]) -> Iterator[DevicesDeallocated]:
    """Yield an event that frees each ResourceClaim reserved only for Pods whose binding has failed."""
    for key, claim in sorted(state.devices.claims.items()):
        consumers = {consumer.uid for consumer in claim.reserved_for}
        if claim.allocation is not None and consumers and consumers <= failed:
            yield DevicesDeallocated(claim=key)
