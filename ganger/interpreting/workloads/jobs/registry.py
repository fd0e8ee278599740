"""The kinds of job that have a reader: the built-in ones, and those that a log declares."""

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_kind import JOB_KIND, JobKind, read_job_kind
from ganger.interpreting.workloads.jobs.reader import JobReader
from ganger.interpreting.workloads.jobs.readers import (
    app_wrapper,
    apps,
    argo,
    batch,
    job_set,
    kubeflow,
    leader_worker_set,
    ray,
    spark,
    train_job,
    volcano,
)
from ganger.interpreting.workloads.jobs.readers.declared import JobKindReader
from ganger.interpreting.workloads.jobs.readers.general import GeneralReader, declare_generic_job_kind

_WRAPPABLE: Final[tuple[JobReader, ...]] = (
    batch.BatchJobReader(),
    batch.CronJobReader(),
    apps.DeploymentReader(),
    apps.ReplicaSetReader(),
    apps.StatefulSetReader(),
    job_set.JobSetReader(),
    leader_worker_set.LeaderWorkerSetReader(),
    *kubeflow.KUBEFLOW_READERS,
    train_job.TrainJobReader(),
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


class ReadersByKind(dict[str, JobReader]):
    """Job readers by qualified kind, such as `Job.batch`. An unknown kind gets a `GeneralReader`."""

    def __missing__(self, name: str) -> JobReader:
        kind, _, group = name.partition(".")
        return GeneralReader(declare_generic_job_kind(kind, group))


READER_OF: Final = ReadersByKind({reader.declared.name: reader for reader in READERS})
"""The built-in kinds alone. Where there is a State, use `readers_in`."""


def readers_with(declarations: Iterable[JobKind]) -> ReadersByKind:
    """Return the built-in readers, and one for each of a user's `declarations`."""
    own = {
        each.declared_kind.qualified_name: _declared_reader(each, is_of_user=True) for each in declarations
    }
    return ReadersByKind({**READER_OF, **{name: own[name] for name in sorted(own) if name not in READER_OF}})


def readers_in(state: State) -> ReadersByKind:
    """Return the built-in readers, and those of the kinds that the log of `state` declares."""
    logged = state.read_objects.get(JOB_KIND.name)
    return parse_declared_readers(*(each.body for each in list(logged.values()))) if logged else READER_OF


@bounded_cache(32, key_bytes=65536)
def parse_declared_readers(*bodies: bytes) -> ReadersByKind:
    """Return the built-in readers plus one for each logged JobKind. Skip JobKinds that do not parse.

    A JobKind may be redacted, or come from a later release. The general reader then reads its kind.
    """
    declarations = []
    for body in bodies:
        with suppress(ValueError):
            declarations.append(read_job_kind(msgspec.json.decode(body)))
    return readers_with(declarations)


_declared_reader: Final = bounded_cache(256, key_bytes=8192)(JobKindReader)


def kind_names(readers: Iterable[JobReader]) -> frozenset[str]:
    """Return the names of the readers' kinds without their API group, such as `Job`."""
    return frozenset(reader.declared.kind.name for reader in readers)


REPEATING_KINDS: Final = kind_names(each for each in READERS if each.repeats)
