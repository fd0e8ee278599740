"""A replica puts its own configuration into the log once, and never over a change made since it started.

So replicas with different configuration files do not keep overwriting each other.
"""

import logging
from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.kube.profile import DEFAULT_PROFILE
from ganger.domain.log.events import Event, SchedulerConfigured
from ganger.domain.state.state import State
from ganger.worker.cluster import Cluster

log = logging.getLogger("ganger.recorder")


class Configuring:
    """Applies `wanted` for a process that starts now. With None, the log's configuration stays."""

    def __init__(self, cluster: Cluster, wanted: SchedulerConfigured | None) -> None:
        self._cluster = cluster
        self._wanted = wanted
        self._at_start = cluster.state.config
        self._has_changed = False
        cluster.listen(self._on_events)

    def due(self) -> list[SchedulerConfigured]:
        """What a leader must commit before it decides."""
        wanted, found = self._wanted, self._cluster.state.config
        if wanted is None or _effect(wanted) == _effect(found):
            self._wanted = None
        elif self._has_changed or found != self._at_start:  # pruning can hide a change's event
            log.warning(
                "the configuration has changed since this replica started, so it keeps that of the log, "
                "with the policy %s; restart it to apply its own",
                found.policy,
            )
            self._wanted = None
        return [] if self._wanted is None else [self._wanted]

    def _on_events(self, _: State, events: Sequence[Event]) -> None:
        if self._wanted is not None and any(isinstance(each.payload, SchedulerConfigured) for each in events):
            self._has_changed = True


def _effect(config: SchedulerConfigured) -> object:
    """Equal for configurations that decide alike. In a real cluster, only `--name` chooses the Pods."""
    profiles = {name: config.profile(name) for name in config.scheduler_names}
    own = {name: profile for name, profile in profiles.items() if profile != DEFAULT_PROFILE}
    return replace(config, scheduler_names=(), profiles=()), own
