"""The Cases of many jobs at one moment, and what each job asks for.

The Cases share a copy of the State, and the findings of equal jobs.
"""

from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import NamedTuple

from ganger.domain.handlers.observed import fork_as_observed_only
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.gpus.cards import Gpus
from ganger.interpreting.gpus.counts import total_gpus
from ganger.interpreting.workloads.creation.missing_pods import pending_creation_of
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.trial.admitted_gangs import unplannable_group_reason
from ganger.trial.dry_run_scheduler import SharedStateCopy
from ganger.why.case.absent_members import gang_shortfall
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.equal_jobs import representative_case
from ganger.why.case.job_gpus import (
    PodCountAndGpus,
    gpu_counter_for,
    gpus_of_template,
    gpus_per_pod,
    total_gpus_of_pods,
)
from ganger.why.checks.reported_cause import with_reported_cause
from ganger.why.checks.runner import findings_of
from ganger.worker.cluster_view import ClusterView


class ManyJobs:
    """Builds the Cases of many jobs on one unchanging State. The flags are those of SharedStateCopy."""

    def __init__(
        self,
        cluster: ClusterView,
        state: State,
        now: int,
        *,
        for_headlines: bool = False,
        has_few_jobs: bool = False,
        common: dict[object, object] | None = None,
    ) -> None:
        self._cluster, self._state, self._now = cluster, state, now
        self._shared = SharedStateCopy(
            cluster, state, now, for_headlines=for_headlines, has_few_jobs=has_few_jobs
        )
        self._common = {} if common is None else common

    def case_of(self, ref: Ref) -> Case:
        return Case(self._cluster, self._state, self._now, ref, shared=self._shared, common=self._common)

    def run_checks(self, case: Case) -> tuple[Case, list[Finding]]:
        """Run all checks on a job. Return the Case that they ran on, and the findings."""
        if case.waits_for_other_schedulers:
            return self._observe_only_copy.run_checks(self._observe_only_copy.case_of(case.ref))
        return case, with_reported_cause(case, findings_of(case))

    @cached_property
    def _observe_only_copy(self) -> ManyJobs:
        return ManyJobs(
            self._cluster,
            fork_as_observed_only(self._state),
            self._now,
            has_few_jobs=self._shared.has_few_jobs,
        )


def is_counted_by_its_jobs(case: Case) -> bool:
    """Return True for a tree or gang that several jobs share. Lists have those jobs instead, as `report` has.

    It counts itself if it also has Pods of no job, or if it lacks members that none of its jobs misses.
    """
    if not _is_gang_without_owner(case):
        return False
    jobs = {case.job_of(pod) for pod in case.job.pods} or _jobs_that_will_join(case)
    if not jobs or case.ref in jobs:
        return False
    return gang_shortfall(case) is None or any(case.for_other_job(job).job.missing for job in jobs)


def _jobs_that_will_join(case: Case) -> set[Ref]:
    """Return the jobs whose missing Pods name a PodGroup of the tree or gang."""
    by_group = case.cached_for_all_jobs(_jobs_by_named_group, (_jobs_by_named_group, case.ref.namespace))
    leaves = case.state.leaf_group_keys(case.ref.kind, case.ref.key)
    return {job for leaf in leaves for job in by_group.get(leaf, ())}


def _jobs_by_named_group(case: Case) -> dict[str, set[Ref]]:
    jobs: dict[str, set[Ref]] = {}
    for ref in ownership_index_for(case.state, case.makers, case.ref.namespace).jobs:
        for role in view_of(case.state, case.manifests_at, ref, case.makers).missing:
            match role.template:
                case {"spec": {"schedulingGroup": {"podGroupName": str(name)}}}:
                    jobs.setdefault(f"{ref.namespace}/{name}", set()).add(ref)
                case _:
                    pass
    return jobs


def counted_pods(case: Case, pods: Iterable[Pod]) -> list[Pod]:
    """Return those of a listed job's `pods` that no other job in the list has."""
    if not _is_gang_without_owner(case):
        return list(pods)
    return [pod for pod in pods if case.job_of(pod).kind in SCHEDULED_KINDS]


def _is_gang_without_owner(case: Case) -> bool:
    return bool(case.job.groups) and not case.job.parts


class GpuDemand(NamedTuple):
    """The GPUs that a job requests. `unknown` names the resources whose share of a card is a guess."""

    gpus: Gpus
    unknown: tuple[str, ...]


def gpu_demand_of(case: Case) -> GpuDemand:
    """Return the GPUs of the job's existing and missing Pods. Unknown requests count as none."""
    return (case if case.job.pods else representative_case(case)).cached(_compute_gpu_demand)


class GpuSplit(NamedTuple):
    """The GPUs that a job has on nodes, and those that it still lacks. No GPU is in both."""

    in_use: Gpus
    waiting: Gpus


def gpu_split_of(case: Case, *, awaits_missing_pods: bool) -> GpuSplit:
    """Split a job's GPUs as `report` does. A Pod that terminates has its GPUs until it has ended."""
    pods = counted_pods(case, (pod for pod in case.job.pods if not pod.terminal))
    placed = [pod for pod in pods if pod.node is not None]
    pending = [pod for pod in pods if pod.node is None and is_active(pod)]
    in_use = total_gpus_of_pods(case, placed)
    wanted = total_gpus_of_pods(case, [*placed, *pending]) if pending else in_use
    if awaits_missing_pods:
        wanted = max(wanted, gpu_demand_of(case).gpus)
    return GpuSplit(in_use, wanted - in_use)


def _compute_gpu_demand(case: Case) -> GpuDemand:
    job = case.job
    counted = list(
        _gpus_declared_by_groups(case) if job.wanted is None and not job.pods else _gpus_of_wanted_pods(case)
    )
    return GpuDemand(
        total_gpus(counted), tuple(sorted({name for _, each in counted for name in each.unknown}))
    )


def _gpus_of_wanted_pods(case: Case) -> Iterator[PodCountAndGpus]:
    """Yield the GPU requests of a job's active and missing Pods, even optional or later ones."""
    job = case.job._replace(needed=None)
    top = job.parts[0] if job.parts else None
    if top and top.reader and top.manifest and top.facts and top.facts.suspended and not job.pods:
        reserved = top.reader.roles_for_quota(top.manifest, top.facts)
        if reserved != top.facts.roles:
            job = job._replace(missing=tuple(reserved))
    yield from gpus_per_pod(case, counted_pods(case, filter(is_active, job.pods)))
    for each in pending_creation_of(case.state, job).pods:
        yield gpus_of_template(case, each.role.number, {**(each.role.template or {}), "spec": each.spec})


def _gpus_declared_by_groups(case: Case) -> Iterator[PodCountAndGpus]:
    """Yield the GPUs in the templates of a Kueue Workload, or in the sum of a Volcano PodGroup."""
    for group in case.job.groups:
        spec = case.manifests_at([group.manifest])[group.manifest]["spec"]
        if not spec.get("podSets"):
            yield 1, gpu_counter_for(case.state).of_summed_requests(parse_amounts(spec.get("requests") or {}))
        elif not unplannable_group_reason(case.cluster, case.state, group):
            for pods in spec["podSets"]:
                yield gpus_of_template(
                    case, pods["number"], template_as_created(case.state, group.namespace, pods)
                )
