"""Hands a cluster's log over between a recorder that only watches and a recorder that also schedules."""

import logging
import time
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, Protocol

from msgspec.structs import replace

from ganger.domain.errors import Forbidden
from ganger.domain.events import Payload
from ganger.domain.state.state import State
from ganger.record.arrivals import Arrival
from ganger.record.obstacles import Obstacle
from ganger.record.writer import Reconciler
from ganger.store.leases import UNSETTLED, acquire, read_lease_status, release
from ganger.worker.cluster_view import ClusterView
from ganger.worker.peers import TTL_S, Peers, new_process_name

LEASE_POLL_S: Final = 0.25
"""How often a process checks a lease that another process has."""

log = logging.getLogger("ganger.recorder")


class SchedulerRole(NamedTuple):
    """The role in which ganger binds the Pods whose schedulerName is `name`."""

    name: str
    evicts_others: bool = False
    single_zone_node_groups: bool = False


class SchedulerHook(Protocol):
    """The steps that a scheduler adds to each iteration of the recorder's loop, while it is the leader.

    `epoch` is the epoch of its lease. If the log is empty, `first_events` are written with its first event.
    """

    role: SchedulerRole
    epoch: int
    reconciler: Reconciler
    first_events: Sequence[Payload]

    def on_arrivals(self, arrivals: Sequence[Arrival]) -> None:
        """Take note of the `arrivals` that the recorder has just written to the log."""

    def reconcile_once(self, commit: Callable[[Sequence[Payload]], None]) -> float | Obstacle:
        """Make and apply due scheduling decisions. Return the seconds until the next call, or an Obstacle."""


def role_change_events(state: State, role: SchedulerRole | None) -> Sequence[Payload]:
    """Return the events that make ganger the scheduler in `role`; with None, it only watches.

    ganger no longer schedules the Pods of an earlier scheduler name.
    """
    assert state.observed is not None, "a recorder has begun the log"
    changed = replace(
        state.observed,
        schedules=() if role is None else (role.name,),
        evicts_others=role is not None and role.evicts_others,
        single_zone_node_groups=role is not None and role.single_zone_node_groups,
    )
    return [] if changed == state.observed else [changed]


def warn_of_dropped_flags(state: State, role: SchedulerRole) -> None:
    """Name the flags that the log's last scheduler had, and `role` lacks. They are never inherited."""
    before = state.observed
    assert before is not None, "a recorder has begun the log"
    for flag, was_given, is_given in (
        ("--preempt-others", before.evicts_others, role.evicts_others),
        ("--single-zone-node-groups", before.single_zone_node_groups, role.single_zone_node_groups),
    ):
        if was_given and not is_given:
            log.warning("the last scheduler of this log ran with %s, and this one runs without it", flag)


def require_no_scheduler(cluster: ClusterView) -> None:
    """Raise Forbidden if a live scheduler writes this log. Releases the lease of a dead one."""
    store, stream, observed = cluster.log.store, cluster.log.stream, cluster.state.observed
    if observed is None or not observed.schedules:
        return
    first, peers = read_lease_status(store, stream), Peers()
    if first is None or first.holder is None:
        return
    if not peers.has_process_ended(first.holder, first.beat):
        log.warning(
            "waiting up to %.0fs to see whether the scheduler that writes this log is still running", TTL_S
        )
    while not peers.has_process_ended(first.holder, first.beat):
        time.sleep(LEASE_POLL_S)
        lease = read_lease_status(store, stream)
        if lease is None or lease.holder is None:
            return
        if (lease.epoch, lease.beat) != (first.epoch, first.beat):
            raise Forbidden(
                f"cluster {stream!r} has a running scheduler, which records it too ({lease.holder}): "
                "stop that first"
            )
    release(store, {acquire(store, stream, new_process_name(), abandoned=first.epoch): UNSETTLED})
