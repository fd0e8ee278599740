"""The jobs of Kubeflow's training-operator 1.9 and of its mpi-operator, which `kubeflow_kinds.json` declares.

That file is JSON, since a parser of YAML would slow down the start of every command. These kinds are not
resizable, since the Pods that exist retain the old size in WORLD_SIZE or TF_CONFIG.
"""

import pkgutil
from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from ganger.interpreting.workloads.jobs.job_kind import read_job_kind
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, format_path
from ganger.interpreting.workloads.jobs.operators import OperatorSignature
from ganger.interpreting.workloads.jobs.reader import JOB_OWNER, CreationOrder, JobFacts
from ganger.interpreting.workloads.jobs.readers.declared import JobKindReader
from ganger.interpreting.workloads.trimming.declaration import fields

_LAUNCHER_LAST: Final = CreationOrder(
    "the launcher is created only when all workers are ready", ("launcher",), "without launcherCreationPolicy"
)

_MAIN_CONTAINERS: Final = {
    "JAXJob": "jax",
    "PaddleJob": "paddle",
    "PyTorchJob": "pytorch",
    "TFJob": "tensorflow",
    "XGBoostJob": "xgboost",
}


class TrainingJobReader(JobKindReader):
    """Reads a job whose Pods get a port and a rank from the training-operator."""

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Parse a job. Whatever `minAvailable` is, it needs all ranks unless it is elastic or a TFJob."""
        whole = ManifestSection(manifest)
        facts = super().parse_job(manifest)._replace(adds_ports=True, other_gang=_gang_field_of(whole))
        is_elastic = whole.at("spec", "elasticPolicy").number("minReplicas", None) is not None
        if facts.minimum is None or is_elastic or self.declared.kind.name == "TFJob":
            return facts
        return facts._replace(minimum=max(facts.minimum, sum(role.number for role in facts.roles)))

    def possible_mistakes(self, manifest: Mapping[str, Any]) -> Iterator[str]:
        main = _MAIN_CONTAINERS[self.declared.kind.name]
        for role in self.parse_job({**manifest, "status": {}}).roles:
            containers = ManifestSection(role.template or {}).at("spec").items_of("containers")
            if all(each.text("name") != main for each in containers):
                yield f"its operator requires a container called {main}, and its {role.name} Pods have none"


class MPIJobReader(JobKindReader):
    """Reads an MPIJob, whose launcher is a Job and may wait for the workers."""

    child_names = (("Job", "(.+)-launcher"),)
    is_managed_by_kueue = True
    further_fields = fields("launcherCreationPolicy")

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        waits = ManifestSection(manifest).at("spec").text("launcherCreationPolicy") == "WaitForWorkersReady"
        facts = super().parse_job(manifest)
        owners = {} if manifest.get("apiVersion") == "kubeflow.org/v1" else {"launcher": JOB_OWNER}
        roles = tuple(role._replace(owner=owners.get(role.name)) for role in facts.roles)
        gang = _gang_field_of(ManifestSection(manifest))
        return facts._replace(roles=roles, order=_LAUNCHER_LAST if waits else None, other_gang=gang)

    def operator_signature(self, manifest: Mapping[str, Any] | None) -> OperatorSignature | None:
        """Return the name pattern of the operator. For v1, it also matches the training-operator."""
        is_v1 = (manifest or {}).get("apiVersion") == "kubeflow.org/v1"
        return (
            OperatorSignature("(?:mpi|training)-operator") if is_v1 else super().operator_signature(manifest)
        )


def _gang_field_of(job: ManifestSection) -> str:
    """Any `schedulingPolicy` is meant for a gang. Without `minAvailable`, that gang has all the Pods."""
    policy = job.at("spec", "runPolicy", "schedulingPolicy")
    if "minAvailable" in policy.fields:
        return format_path((*policy.path, "minAvailable"))
    return format_path(policy.path) if policy.fields else ""


_DOCUMENTS: Final = msgspec.json.decode(pkgutil.get_data(__name__, "kubeflow_kinds.json") or b"")["items"]

KUBEFLOW_READERS: Final = tuple(
    (MPIJobReader if each.spec.kind == "MPIJob" else TrainingJobReader)(each)
    for each in map(read_job_kind, _DOCUMENTS)
)
