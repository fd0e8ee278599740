"""Pod garbage collection: Pods on a deleted node end after some time.

Pods that were imported from another cluster stay: if their node is missing there, that is a recorded fact.
Source: Kubernetes 1.37, pkg/controller/podgc.

The seconds are counted from the log, so a fork or a restarted process ends the Pods at the same time.
Kubernetes takes 40 to 80 seconds, also removes finished Pods, and writes `DisruptionTarget`. `ganger test`
runs this only on request, since real schedulers were recorded without it.
"""

from ganger.domain.events.envelope import IMPORT, decode_line
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import NodeAbsence
from ganger.domain.state.state import State
from ganger.store.log_reader import LogReader
from ganger.worker.batch import Batch
from ganger.worker.kubelet import pod_status_of

ACTOR = "podgc"

QUARANTINE = 40 * SECOND
"""If a node is created again within this time, its Pods stay."""


class PodGC:
    """A simulated Pod garbage collector, which deletes the Pods of deleted nodes after a delay."""

    def __init__(self, log: LogReader | None) -> None:
        """Without a `log`, no event counts as imported."""
        self._log = log
        self._imported: dict[int, bool] = {}
        """Whether an event was imported from another cluster, by its position."""

    def next_due(self, state: State) -> int | None:
        """Return when the Pods of the next missing node end, in microseconds; None if none is missing."""
        gone = self._missing_nodes(state)
        return min((since.at + QUARANTINE for since in gone.values()), default=None)

    def delete_pods_of_next_node(self, state: State, batch: Batch) -> int:
        """Delete the Pods of the longest-missing node; return the log position of the node's deletion."""
        node, since = min(self._missing_nodes(state).items(), key=lambda each: (each[1].at, each[0]))
        for pod in [each for each in state.pods.values() if each.node == node and not each.terminal]:
            if pod.has_finalizers:
                batch.set_pod_status(pod.key, pod_status_of(pod, "Failed", batch.now))
            batch.delete(POD, pod.key, grace=0)
        return since.position

    def _missing_nodes(self, state: State) -> dict[str, NodeAbsence]:
        """The missing nodes, except those that were missing in an imported cluster."""
        if not state.absent or self._log is None:
            return state.absent
        positions = (since.position for since in state.absent.values())
        unknown = [position for position in positions if position not in self._imported]
        for stored in self._log.events_at_positions(unknown):
            self._imported[stored.position] = decode_line(stored.line).actor == IMPORT
        return {node: since for node, since in state.absent.items() if not self._imported[since.position]}
