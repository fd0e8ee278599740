"""What a cluster's objects show of its Job controller: the groups that it made, and its feature gates."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import batched, chain
from typing import Any, NamedTuple

from ganger.domain.kube.kinds import WORKLOAD
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, StoredObject
from ganger.domain.state.stored_manifests import MANIFESTS_AT_A_TIME
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader, controller_of
from ganger.why.case.case import Case


class MadeForJob(NamedTuple):
    """A Workload or PodGroup whose controller is `job`. A group has its Workload and template in `source`."""

    ref: Ref
    job: Ref
    source: tuple[str, str]


def objects_made_for_jobs(case: Case) -> list[MadeForJob]:
    """Return the Workloads and PodGroups of the Jobs in the case's namespace."""
    namespace = case.ref.namespace

    def read(_: Case) -> list[MadeForJob]:
        records = (each for each in _workloads_and_groups(case) if each.key.startswith(f"{namespace}/"))
        return list(_made_for_jobs(case, records))

    return case.cached_for_all_jobs(read, (objects_made_for_jobs, namespace))


def jobs_get_workloads(case: Case) -> bool:
    """Whether the gate WorkloadWithJob shows. Without it, the API server drops a Job's `spec.scheduling`."""
    return case.cached_for_all_jobs(_shows_workloads_of_jobs)


def _shows_workloads_of_jobs(case: Case) -> bool:
    if any(_made_for_jobs(case, _workloads_and_groups(case))):
        return True
    jobs = case.state.read_objects.get(BatchJobReader.declared.name, {}).values()
    return any((each.manifest.get("spec") or {}).get("scheduling") is not None for each in jobs)


def groups_get_preemption_policy(case: Case) -> bool | None:
    """Whether the gate PodGroupPreemptionPolicy is on, as the newest PodGroup shows; None without one."""
    last_real = case.state.position if case.forked_at is None else case.forked_at
    groups = (each for each in _native_groups(case) if each.manifest <= last_real)
    newest = max(groups, key=lambda each: (each.created_us, each.key), default=None)
    if newest is None:
        return None
    return bool(next(_manifests_of(case, [newest]))["spec"].get("preemptionPolicy"))


def _native_groups(case: Case) -> Iterator[Group]:
    return (each for each in case.state.groups.values() if not each.foreign)


def _workloads_and_groups(case: Case) -> Iterator[StoredObject | Group]:
    return chain(case.state.other_objects.get(WORKLOAD.name, {}).values(), _native_groups(case))


def _made_for_jobs(case: Case, records: Iterable[StoredObject | Group]) -> Iterator[MadeForJob]:
    for manifest in _manifests_of(case, records):
        whole, metadata = ManifestSection(manifest), manifest["metadata"]
        kind, job = controller_of(whole) or ("", "")
        source = whole.at("spec", "workloadRef")
        is_of_workload = manifest["kind"] == WORKLOAD.name or source.text("workloadName")
        if kind == BatchJobReader.declared.kind.name and is_of_workload:
            yield MadeForJob(
                Ref(manifest["kind"], metadata["namespace"], metadata["name"]),
                Ref(kind, metadata["namespace"], job),
                (source.text("workloadName"), source.text("templateName")),
            )


def _manifests_of(case: Case, records: Iterable[StoredObject | Group]) -> Iterator[Mapping[str, Any]]:
    for positions in batched((each.manifest for each in records), MANIFESTS_AT_A_TIME, strict=False):
        yield from map(case.manifests_at(positions).__getitem__, positions)
