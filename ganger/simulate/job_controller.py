"""The controller of the jobs in `simulate` and `plan`: it follows their Pods and their use of GPUs.

An evicted Pod is made again, under its name, as soon as it has gone. It then runs from its beginning.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import count

from ganger.domain import events as ev
from ganger.domain.state.state import State
from ganger.interpreting.gpus.cards import Gpus
from ganger.interpreting.gpus.counts import GpuCounts
from ganger.interpreting.job_life import JobLifecycle, job_state_of
from ganger.worker.clocks import VirtualClock
from ganger.worker.cycle_worker import Worker


@dataclass(eq=False, slots=True)
class SimulatedJob:
    """A simulated job, which starts once enough of its Pods have nodes. Finished Pods count too."""

    life: JobLifecycle
    needs: int
    on_nodes: int

    def add_pods_on_nodes(self, more_on_nodes: int, at: int) -> None:
        """Change the count of bound Pods and update the job's stage. Simulated Pods run once bound."""
        self.on_nodes += more_on_nodes
        self.life.move_to(job_state_of(self.needs, self.on_nodes, self.on_nodes), at)


def ascending_uids() -> Iterator[str]:
    """Yield deterministic uids. They break ties between preemption victims, so they must not be random."""
    return (f"00000000-0000-4000-8000-{number:012x}" for number in count())


class JobController[JobT: SimulatedJob](ABC):
    """Runs simulated jobs in virtual time, beginning with the empty cluster of `worker`.

    A subclass makes the Pods, and enters them in `_job_of`.
    """

    def __init__(self, worker: Worker, clock: VirtualClock) -> None:
        self.use = GpuUse(worker.cluster.state)
        self.attempts = 0
        self._worker, self._clock = worker, clock
        self._job_of: dict[str, JobT] = {}
        """By the key of each Pod that has not ended."""
        self._victims: list[str] = []
        worker.cluster.listen(self._track_pods_and_nodes)

    def advance_to_arrival(self, at: int) -> None:
        """Run the simulation up to the time when the next job arrives.

        The policy `gpu` decides nothing at that time until all simultaneous jobs have arrived, so that it
        orders them itself, whatever their order in the trace.
        """
        if self._worker.cluster.state.policy is None:
            self.run_until(at)
        elif at > self._clock.now():
            self.run_until(at - 1)
            self._clock.advance_to(at)

    def run_until(self, until: int | None) -> None:
        """Run the simulation up to the given time; with None, until no work is left."""
        while (due := self._run_due_work()) is not None and (until is None or due <= until):
            self._clock.advance_to(due)
        if until is not None:
            self._clock.advance_to(until)

    def _run_due_work(self) -> int | None:
        """Do all that is due now. Returns the next time at which something is due."""
        while self._worker.step():
            self._append_follow_up_events()
        return self._worker.next_due()

    def _append_follow_up_events(self) -> None:
        """Log reactions to the last events, such as recreated Pods. A log listener must not do that."""
        if self._victims:
            victims, self._victims = self._victims, []
            self._recreate_pods(victims)

    def _track_pods_and_nodes(self, state: State, events: Sequence[ev.Event]) -> None:
        for event in events:
            match event.payload:
                case ev.PodUpdated(key=key):
                    pod = state.pods.get(key)
                    if (
                        pod
                        and pod.terminal
                        and self.use.stop_counting_pod(key, event.at)
                        and key in self._job_of
                    ):
                        self._on_pod_ended(self._job_of.pop(key), key)
                case ev.GroupAttempted():
                    self.attempts += 1
                case ev.PodBound(pod=key) | ev.PodAdded(key=key, node=str()):
                    self.use.start_counting_pod(key, event.at)
                    if (job := self._job_of.get(key)) is not None:
                        job.add_pods_on_nodes(1, event.at)
                        self._on_pod_bound(job, key)
                case ev.PodDeleted(key=key):
                    if self.use.stop_counting_pod(key, event.at) and key in self._job_of:
                        self._job_of[key].add_pods_on_nodes(-1, event.at)
                        self._victims.append(key)
                case ev.PodEvicted() as evicted:
                    self._on_pod_evicted(evicted)
                case ev.NodeAdded(key=name) | ev.NodeUpdated(key=name) | ev.NodeDeleted(key=name):
                    self.use.update_allocatable_gpus(name, event.at)
                case _:
                    pass

    @abstractmethod
    def _recreate_pods(self, keys: list[str]) -> None:
        """Recreate the deleted Pods with these keys as pending Pods."""

    @abstractmethod
    def _on_pod_bound(self, job: JobT, key: str) -> None: ...

    @abstractmethod
    def _on_pod_ended(self, job: JobT, key: str) -> None:
        """Handle a Pod that has run to its end, or to its deadline."""

    def _on_pod_evicted(self, evicted: ev.PodEvicted) -> None:
        return None


# The GPU use of a simulation: the part of the allocatable GPU time that Pods on nodes have.
#
# As in a report, the period lasts from the first event to the last.


class GpuUse:
    """Sums up GPU time. Call it for each change of a node, and for each Pod that gets or leaves a node."""

    def __init__(self, state: State) -> None:
        self._state, self._counts = state, GpuCounts(state)
        self._of_nodes: dict[str, Gpus] = {}
        self._of_pods: dict[str, Gpus] = {}
        # GPUs that come at the time t add (end - t) each. So it is enough to sum up their products with t.
        self._allocated = self._allocatable = 0

    def update_allocatable_gpus(self, name: str, at: int) -> None:
        self._counts.invalidate((name,))
        gpus = self._counts.of_node(name).total
        self._allocatable -= (gpus - self._of_nodes.get(name, 0)) * at
        self._of_nodes[name] = gpus

    def start_counting_pod(self, key: str, at: int) -> None:
        self._of_pods[key] = gpus = self._counts.of_pod(self._state.pods[key]).own
        self._allocated -= gpus * at

    def stop_counting_pod(self, key: str, at: int) -> bool:
        """Stop counting the Pod's GPUs; return False if it had no node."""
        if (gpus := self._of_pods.pop(key, None)) is not None:
            self._allocated += gpus * at
        return gpus is not None

    def gpu_time_until(self, end: int) -> tuple[int, int]:
        """The allocated and the allocatable GPU time."""
        return (
            self._allocated + sum(self._of_pods.values()) * end,
            self._allocatable + sum(self._of_nodes.values()) * end,
        )
