"""The metrics of a running scheduler that its log does not have."""

from collections.abc import Callable
from dataclasses import dataclass, field

from ganger.domain.events import GroupAttempted
from ganger.record.obstacles import Obstacle
from ganger.worker.cluster_view import ClusterView


@dataclass
class SchedulerMetrics:
    """The scheduler's metrics. Only its main loop writes them; any thread may read or add `timers`."""

    cluster: ClusterView
    leads: Callable[[], bool] = lambda: False
    obstacle: Callable[[], Obstacle | None] = lambda: None
    """Why the leader cannot bind Pods, or why a standby could not take over."""
    doubts_bindings: bool = False
    """Whether a binding has failed, and since then neither another binding nor a probe has passed."""
    short_gangs: int = 0
    status_failures: int = 0
    dropped_events: int = 0
    timers: list[Callable[[GroupAttempted, float], None]] = field(default_factory=list)

    def record_attempt_duration(self, attempt: GroupAttempted, seconds: float) -> None:
        """Report a scheduling attempt's duration, up to its commit, to each registered timer callback."""
        for timer in self.timers:
            timer(attempt, seconds)
