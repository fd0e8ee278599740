"""The jobs of Kubeflow's training-operator 1.9 and of its mpi-operator, which `kubeflow_kinds.json` declares.

That file is JSON, since a parser of YAML would slow down the start of every command. These kinds are not
resizable, since the Pods that exist retain the old size in WORLD_SIZE or TF_CONFIG.
"""

import pkgutil
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.workloads.jobs.job_kind import JobKind, read_job_kind
from ganger.domain.workloads.jobs.manifests import ManifestSection
from ganger.domain.workloads.jobs.operators import OperatorSignature
from ganger.domain.workloads.jobs.reader import CreationOrder, JobFacts
from ganger.domain.workloads.jobs.readers.declared import JobKindReader
from ganger.domain.workloads.trimming.declaration import fields, merged_fields

_LAUNCHER_LAST: Final = CreationOrder(
    "the launcher is created when all workers are ready", ("launcher",), "without launcherCreationPolicy"
)


class MPIJobReader(JobKindReader):
    """Reads an MPIJob, whose launcher is a Job and may wait for the workers."""

    child_names = (("Job", "(.+)-launcher"),)
    is_managed_by_kueue = True

    def __init__(self, declaration: JobKind) -> None:
        super().__init__(declaration)
        kept = merged_fields(self.declared.kept, fields(spec=fields("launcherCreationPolicy")))
        self.declared = self.declared._replace(kept=kept)

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        waits = ManifestSection(manifest).at("spec").text("launcherCreationPolicy") == "WaitForWorkersReady"
        return super().parse_job(manifest)._replace(order=_LAUNCHER_LAST if waits else None)

    def operator_signature(self, manifest: Mapping[str, Any] | None) -> OperatorSignature | None:
        """Return the name pattern of the operator. For v1, it also matches the training-operator."""
        is_v1 = (manifest or {}).get("apiVersion") == "kubeflow.org/v1"
        return (
            OperatorSignature("(?:mpi|training)-operator") if is_v1 else super().operator_signature(manifest)
        )


_DOCUMENTS: Final = msgspec.json.decode(pkgutil.get_data(__name__, "kubeflow_kinds.json") or b"")["items"]

KUBEFLOW_READERS: Final = tuple(
    (MPIJobReader if each.spec.kind == "MPIJob" else JobKindReader)(each)
    for each in map(read_job_kind, _DOCUMENTS)
)
