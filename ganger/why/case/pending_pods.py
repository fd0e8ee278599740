"""A Pod or a group, and the Pods that wait for nodes with it."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from ganger.domain.kube.alpha_groups import WorkloadRef, workload_ref_of
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.state import State
from ganger.trial.dry_run_scheduler import group_of_record, queue_entity_of
from ganger.trial.trial import Trial
from ganger.worker.cluster_view import ClusterView


@dataclass(frozen=True)
class PendingPods:
    """A Pod or group (`record`) and the Pods that wait with it. `is_fork` is True in a simulation."""

    trial: Trial
    record: Pod | Group
    now: int
    is_fork: bool = False

    @property
    def cluster(self) -> ClusterView:
        return self.trial.cluster

    @property
    def state(self) -> State:
        return self.trial.state

    @cached_property
    def entity(self) -> Entity | None:
        return queue_entity_of(self.state, self.record)

    @cached_property
    def pods(self) -> tuple[Pod, ...]:
        return () if self.entity is None else tuple(self.state.pending_pods_of(self.entity))

    @cached_property
    def group(self) -> Group | None:
        return group_of_record(self.state, self.record)

    @property
    def scheduler(self) -> str:
        return self.pods[0].spec.scheduler

    @property
    def workload_ref(self) -> WorkloadRef | None:
        """The `workloadRef` by which the waiting Pods name their gang in Kubernetes 1.35, or None."""
        return workload_ref_of(self.manifest_of(self.pods[0])) if self.pods else None

    def manifest_of(self, record: Pod | Group) -> Mapping[str, Any]:
        return self.trial.manifest_at(record.manifest)
