"""The kinds of job that have a reader. Any other gets the general one."""

from typing import Final

from ganger.domain.workloads.jobs.reader import JobReader
from ganger.domain.workloads.jobs.readers import (
    app_wrapper,
    apps,
    argo,
    batch,
    job_set,
    kubeflow,
    leader_worker_set,
    ray,
    spark,
    volcano,
)
from ganger.domain.workloads.jobs.readers.general import GeneralReader, general_kind

_WRAPPABLE: Final[tuple[JobReader, ...]] = (
    batch.BatchJobReader(),
    batch.CronJobReader(),
    apps.DeploymentReader(),
    apps.ReplicaSetReader(),
    apps.StatefulSetReader(),
    job_set.JobSetReader(),
    leader_worker_set.LeaderWorkerSetReader(),
    kubeflow.PyTorchJobReader(),
    kubeflow.MPIJobReader(),
    kubeflow.TrainingJobReader("TFJob", "tfReplicaSpecs"),
    kubeflow.TrainingJobReader("XGBoostJob", "xgbReplicaSpecs"),
    kubeflow.TrainingJobReader("PaddleJob", "paddleReplicaSpecs"),
    kubeflow.TrainingJobReader("JAXJob", "jaxReplicaSpecs"),
    kubeflow.TrainJobReader(),
    ray.RayJobReader(),
    ray.RayClusterReader(),
    spark.SparkApplicationReader(),
    volcano.VolcanoJobReader(),
)

READERS: Final[tuple[JobReader, ...]] = (
    *_WRAPPABLE,
    argo.WorkflowReader(argo.WORKFLOW, "workflow-controller"),
    ray.RayServiceReader(),
    app_wrapper.AppWrapperReader(_WRAPPABLE),
)


class _Readers(dict[str, JobReader]):
    def __missing__(self, name: str) -> JobReader:
        kind, _, group = name.partition(".")
        return GeneralReader(general_kind(kind, group))


READER_OF: Final = _Readers({reader.declared.name: reader for reader in READERS})
"""By the name of the kind with its API group: `Job.batch`. For other names, `[]` gives a general reader."""
