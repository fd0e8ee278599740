"""The kinds of job that have a reader. Any other is known by owner references and Events alone."""

from typing import Final

from ganger.live.jobs.reader import JobReader
from ganger.live.jobs.readers import batch, kubeflow

READERS: Final[tuple[JobReader, ...]] = (
    batch.BatchJobReader(),
    batch.CronJobReader(),
    kubeflow.PyTorchJobReader(),
    kubeflow.MPIJobReader(),
    kubeflow.TrainJobReader(),
)

READER_OF: Final = {reader.declared.name: reader for reader in READERS}
"""By the name of the kind with its API group: `Job.batch`."""
