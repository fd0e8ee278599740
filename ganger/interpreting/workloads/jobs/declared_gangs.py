"""The gangs that a job declares: those that the labels and annotations of its Pod templates name."""

from collections.abc import Container, Iterator, Mapping
from typing import Any, Final

from ganger.domain.events.unchecked_names import sanitize_name
from ganger.domain.state.gating import GANG_NAME
from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
from ganger.interpreting.workloads.gang_systems.kueue import WORKLOAD_NAME
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.pods_of_jobs import ExpandedJob
from ganger.interpreting.workloads.jobs.reader import JobFacts, PodRole
from ganger.interpreting.workloads.jobs.unchecked_fields import unchecked_gang_requests
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod

_MAX_UNITS: Final = 1_000


def declared_gang_names(facts: JobFacts) -> set[str]:
    """Return the names of the gangs that a job's Pods will name. Raises ValueError for a bad template."""
    pods = (pod for role in facts.roles for pod in _sample_pods(role))
    names = (adapter.gang_name_of(pod) for pod in pods for adapter in ADAPTERS)
    return {sanitize_name(name) for name in names if name}


def describe_ignored_gang(job: ExpandedJob) -> str:
    """Name what asks for a gang that a simulated cluster does not form; empty if nothing does."""
    facts = job.facts
    basic = {
        each["metadata"]["name"]
        for each in job.objects
        if "basic" in each["spec"].get("schedulingPolicy", ())
    }
    loose = [pod for pod in job.pods if not _is_in_simulated_gang(pod, basic)]
    if len(job.pods) + len(job.later_roles) < 2 or not loose:
        return ""
    if paths := unchecked_gang_requests(facts.unchecked_paths):
        return paths[0]
    if facts.other_gang:
        return facts.other_gang
    if any(GANG_NAME in pod["metadata"]["labels"] for pod in loose):
        return f"the label {GANG_NAME} together with a spec.scheduling that is not a gang"
    systems = (adapter.system for pod in loose for adapter in ADAPTERS if _asks_scheduler_of(adapter, pod))
    return next((f"the gang of {system} that they name" for system in systems), "")


def _is_in_simulated_gang(pod: Mapping[str, Any], basic_groups: Container[str]) -> bool:
    """A PodGroup that a Pod names goes before its labels. The user's own PodGroup is taken for a gang."""
    match pod["spec"]:
        case {"schedulingGroup": {"podGroupName": str(name)}}:
            return name not in basic_groups
        case _:
            return "workloadRef" in pod["spec"] or GANG_NAME in pod["metadata"]["labels"]


def _asks_scheduler_of(adapter: GangSystemAdapter, pod: Mapping[str, Any]) -> bool:
    """The labels of a LeaderWorkerSet ask for nothing. Admission refuses a label that is no string."""
    metadata = ManifestSection(pod).at("metadata")
    texts = {
        part: {key: str(value) for key, value in metadata.at(part).fields.items()}
        for part in ("labels", "annotations")
    }
    trimmed = decode_as({"metadata": {"name": "pod", **texts}}, TrimmedPod)
    return bool(adapter.kinds) and bool(adapter.gang_name_of(trimmed))


def _sample_pods(role: PodRole) -> Iterator[TrimmedPod]:
    """Yield a Pod without labels, which names the gang above KAI's subgroups, and a Pod of each unit."""
    metadata = ManifestSection(role.template or {}).at("metadata")
    annotations = dict(metadata.at("annotations").fields)
    annotations.pop(WORKLOAD_NAME, None)  # Kueue adds it when it admits a Workload
    labels = metadata.at("labels").fields
    for each in ({}, *({**labels, **added} for added in _labels_of_units(role))):
        yield decode_as({"metadata": {"name": "pod", "labels": each, "annotations": annotations}}, TrimmedPod)


def _labels_of_units(role: PodRole) -> Iterator[dict[str, str]]:
    """Yield the labels that the controller adds in each unit, such as a group of a LeaderWorkerSet."""
    yield {}
    naming = role.naming
    if naming is not None and naming.size:
        for first in range(0, role.number, naming.size)[:_MAX_UNITS]:
            yield {key: naming.fill_pattern(pattern, first) for key, pattern in naming.labels}
