"""Chooses the scheduling policy of forks: that of a scheduler's Lease, or that of the user."""

from collections.abc import Collection, Sequence
from itertools import product

from ganger.domain.events import SchedulerConfigured
from ganger.domain.events.envelope import USER
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy_events
from ganger.whatif.forking.forks import (
    Fork,
)


def apply_policies(forks: Sequence[Fork], drained: Collection[str], *, configured: Fork | None) -> None:
    """Let the forks schedule by the policy on a scheduler's Lease, if any Pod needs a node from it.

    The fork `configured` uses the configuration that the user gave it, also without a Lease.
    """
    pods = (pod for fork in forks for pod in fork.state.pods.values() if not pod.terminal)
    names = sorted({pod.spec.scheduler for pod in pods if pod.node is None or pod.node in drained})
    for fork, name in product(forks, names):
        events = published_policy_events(fork.state, name, *(each for each in names if each != name))
        if fork is configured:
            events = [each for each in events if not isinstance(each, SchedulerConfigured)]
        if events:
            fork.cluster.append(events, actor=USER)
    if configured is not None:
        _apply_configured_policy(configured)


def _apply_configured_policy(fork: Fork) -> None:
    """Make ganger the scheduler of all Pods, since the policy `gpu` is off where ganger only observes."""
    state = fork.state
    if state.observed is None or state.schedules or state.config.gpu is None:
        return
    names = {pod.spec.scheduler for pod in state.pods.values()}
    # For the Pods that do not exist yet.
    names.update(state.config.with_implied_names().scheduler_names)
    names.update(name for system in ADAPTERS if system.schedules for name in system.schedulers)
    fork.cluster.append(state.observed.scheduler_change_events(tuple(sorted(names))), actor=USER)
