"""The jobs of Kubeflow. Sources: its training-operator 1.9, mpi-operator and trainer 2."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.manifests import dotted, sections_of
from ganger.domain.workloads.jobs.owners import TRAINING_JOB_NAME
from ganger.domain.workloads.jobs.reader import (
    JobChild,
    JobFacts,
    JobReader,
    OperatorStatus,
    Order,
    PodRole,
    Progress,
)
from ganger.domain.workloads.kept.declaration import CONDITIONS, Fields, ReadKind, Value, fields

_REPLICAS: Final[Fields] = {"*": fields("replicas restartPolicy", template=Value.POD_TEMPLATE)}
_RUN_POLICY: Final = fields(
    "suspend activeDeadlineSeconds", "managedBy", schedulingPolicy=fields("minAvailable")
)
_TRAINING_OPERATOR: Final = "kubeflow.org/training-operator"
"""It also runs the MPIJobs of version v1."""
_STATUS: Final = fields("startTime", conditions=CONDITIONS)


class _ReplicaSpecsReader(JobReader):
    """A kind with a template for each type of replica, in the field `replica_specs`."""

    replica_specs: str
    keeps_its_size = True  # the Pods that exist keep the old size in WORLD_SIZE or TF_CONFIG
    retries_on_change = True
    routine_warning = re.compile(r"Set(?:ted)?PodTemplate|\w+ Error pod ")
    ends = True

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, status = sections_of(manifest)
        replicas, policy = spec.at(self.replica_specs), spec.at("runPolicy")
        if not replicas.fields:
            raise ValueError(f"{dotted(replicas.path)}: Required value")
        roles = tuple(
            replicas.at(role).role(
                role.lower(),
                replicas.at(role).number("replicas", self._default_replicas(role)),
                {"training.kubeflow.org/replica-type": role.lower()},
                {TRAINING_JOB_NAME: name},
            )
            for role in sorted(replicas.fields)
        )
        minimum = policy.at("schedulingPolicy").number("minAvailable", None)
        if (workers := spec.at("elasticPolicy").number("minReplicas", None)) is not None:
            elastic = sum(
                min(workers, each.number) if each.name == "worker" else each.number for each in roles
            )
            minimum = max(minimum or 0, elastic)
        suspended = policy.if_true("suspend")
        rule = "the launcher is created when all workers are ready"
        is_ordered = spec.text("launcherCreationPolicy") == "WaitForWorkersReady"
        manager = policy.manager(f"kubeflow.org/{self.controller}", _TRAINING_OPERATOR)
        runs = manager and status.condition(self.controller, "Running")
        return JobFacts(
            roles,
            minimum,
            suspended,
            succeeded=status.condition(self.controller, "Succeeded"),
            failed=status.condition(self.controller, "Failed"),
            deadline=None if suspended else policy.deadline(status.time("startTime")),
            manager=manager,
            operator_status=OperatorStatus(Progress.RUNS, "its condition Running is True") if runs else None,
            order=Order(rule, ("Launcher", "launcher"), "without launcherCreationPolicy")
            if is_ordered
            else None,
        )

    def _default_replicas(self, role: str) -> int:
        return 1


class PyTorchJobReader(_ReplicaSpecsReader):
    declared = ReadKind(
        Kind(name="PyTorchJob", group="kubeflow.org", versions=("v1",), plural="pytorchjobs"),
        fields(
            spec=fields(
                pytorchReplicaSpecs=_REPLICAS, runPolicy=_RUN_POLICY, elasticPolicy=fields("minReplicas")
            ),
            status=_STATUS,
        ),
    )
    controller = "training-operator"
    replica_specs = "pytorchReplicaSpecs"


class TrainingJobReader(_ReplicaSpecsReader):
    """The other kinds of the training-operator. They differ only in the name of the field."""

    controller = "training-operator"

    def __init__(self, kind: str, replica_specs: str) -> None:
        self.replica_specs = replica_specs
        spec = {replica_specs: _REPLICAS, "runPolicy": _RUN_POLICY, "elasticPolicy": fields("minReplicas")}
        self.declared = ReadKind(
            Kind(name=kind, group="kubeflow.org", versions=("v1",), plural=f"{kind.lower()}s"),
            fields(spec=spec, status=_STATUS),
        )


class MPIJobReader(_ReplicaSpecsReader):
    declared = ReadKind(
        Kind(name="MPIJob", group="kubeflow.org", versions=("v2beta1", "v1"), plural="mpijobs"),
        fields(
            spec=fields("launcherCreationPolicy", mpiReplicaSpecs=_REPLICAS, runPolicy=_RUN_POLICY),
            status=_STATUS,
        ),
    )
    controller = "mpi-operator"
    replica_specs = "mpiReplicaSpecs"

    def _default_replicas(self, role: str) -> int:
        return 1 if role == "Launcher" else 0


class TrainJobReader(JobReader):
    """Its templates are in a runtime, which is not read. So only its JobSet tells which Pods it wants."""

    declared = ReadKind(
        Kind(name="TrainJob", group="trainer.kubeflow.org", versions=("v1alpha1",), plural="trainjobs"),
        fields(
            spec=fields(
                "suspend", "managedBy", runtimeRef=fields("kind", "name"), trainer=fields("numNodes")
            ),
            status=fields(conditions=CONDITIONS),
        ),
    )
    controller = "trainjob-controller"

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        _, spec, status = sections_of(manifest)
        return JobFacts(
            (PodRole("node", spec.at("trainer").number("numNodes", 1), None),),
            suspended=spec.if_true("suspend"),
            succeeded=status.condition(self.controller, "Complete"),
            failed=status.condition(self.controller, "Failed"),
            manager=spec.manager("trainer.kubeflow.org/trainjob-controller"),
            unchecked=("the templates of its Pods are in its runtime, which was not read",),
        )

    def missing(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        for child in children:
            if child.missing is not None:
                return [role._replace(path=()) for role in child.missing]
        return super().missing(manifest, facts, pods, children)
