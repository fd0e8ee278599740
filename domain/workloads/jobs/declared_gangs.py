"""The gangs that a job declares: those that the labels and annotations of its Pod templates name."""

from collections.abc import Iterator
from typing import Final

from ganger.domain.log.unchecked_names import sanitize_name
from ganger.domain.workloads.gang_systems.kueue import WORKLOAD_NAME
from ganger.domain.workloads.gang_systems.registry import ADAPTERS
from ganger.domain.workloads.jobs.manifests import ManifestSection
from ganger.domain.workloads.jobs.reader import JobFacts, PodRole
from ganger.domain.workloads.trimming.observed_manifests import decode_as
from ganger.domain.workloads.trimming.trimmed_objects import TrimmedPod

_MAX_UNITS: Final = 1_000


def declared_gang_names(facts: JobFacts) -> set[str]:
    """Return the names of the gangs that a job's Pods will name. Raises ValueError for a bad template."""
    pods = (pod for role in facts.roles for pod in _sample_pods(role))
    names = (adapter.gang_name_of(pod) for pod in pods for adapter in ADAPTERS)
    return {sanitize_name(name) for name in names if name}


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
