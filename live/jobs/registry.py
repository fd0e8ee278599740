"""The kinds of job that have a reader. Any other is known by owner references and Events alone."""

from typing import Final

from ganger.live.jobs.reader import JobReader
from ganger.live.jobs.readers import apps, batch, job_set, kubeflow, leader_worker_set, ray, spark, volcano

READERS: Final[tuple[JobReader, ...]] = (
    batch.BatchJobReader(),
    batch.CronJobReader(),
    apps.DeploymentReader(),
    apps.ReplicaSetReader(),
    apps.StatefulSetReader(),
    job_set.JobSetReader(),
    leader_worker_set.LeaderWorkerSetReader(),
    kubeflow.PyTorchJobReader(),
    kubeflow.MPIJobReader(),
    kubeflow.TrainJobReader(),
    ray.RayJobReader(),
    ray.RayClusterReader(),
    spark.SparkApplicationReader(),
    volcano.VolcanoJobReader(),
)

READER_OF: Final = {reader.declared.name: reader for reader in READERS}
"""By the name of the kind with its API group: `Job.batch`."""
