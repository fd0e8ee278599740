"""The Cases of many jobs at one moment, and what each job asks for.

The Cases share a copy of the State, and the findings of equal jobs.
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from ganger.domain.describing.contention import waiting_since
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Ref
from ganger.domain.gpus.cards import Gpus
from ganger.domain.gpus.counts import total_of
from ganger.domain.kube.resources import amounts_of
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.objects import Pod
from ganger.domain.state.reducer import fork_as_observed_only
from ganger.domain.state.state import State
from ganger.domain.workloads.creation.as_created import as_created
from ganger.domain.workloads.creation.missing_pods import creation_of
from ganger.domain.workloads.jobs.reader import is_active
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import first_equal
from ganger.why.case.job_gpus import Counted, counts_in, of_pods, of_template
from ganger.why.checks.runner import findings_of
from ganger.why.checks.started import failing_containers, runs, runs_on_lost_node
from ganger.why.checks.told_cause import with_told_cause
from ganger.why.trial.admitted_gangs import why_not_planned
from ganger.why.trial.dry_run_scheduler import SharedCopy
from ganger.worker.cluster import Cluster


class ManyJobs:
    """`state` must not change. `for_headlines` is as for a SharedCopy."""

    def __init__(self, cluster: Cluster, state: State, now: int, *, for_headlines: bool = False) -> None:
        self._cluster, self._state, self._now = cluster, state, now
        self._shared = SharedCopy(cluster, state, now, for_headlines=for_headlines)

    def case_of(self, ref: Ref) -> Case:
        return Case(self._cluster, self._state, self._now, ref, shared=self._shared)

    def checked(self, case: Case) -> tuple[Case, list[Finding]]:
        """The findings of a job, and the Case that they are about."""
        if case.waits_for_other_schedulers:
            return self._given_back.checked(self._given_back.case_of(case.ref))
        return case, with_told_cause(case, findings_of(case))

    @cached_property
    def _given_back(self) -> "ManyJobs":
        return ManyJobs(self._cluster, fork_as_observed_only(self._state), self._now)


class Demand(NamedTuple):
    """`unknown` names the resources whose share of a card is a guess."""

    gpus: Gpus
    unknown: tuple[str, ...]


def demand_of(case: Case) -> Demand:
    """That of the Pods that it has and lacks. A Pod whose requests are not known counts with no GPUs."""
    return (case if case.job.pods else first_equal(case)).once(_demand)


def _demand(case: Case) -> Demand:
    job = case.job
    counted = list(_said_by_groups(case) if job.wanted is None and not job.pods else _wanted(case))
    return Demand(total_of(counted), tuple(sorted({name for _, each in counted for name in each.unknown})))


def _wanted(case: Case) -> Iterator[Counted]:
    """With the missing Pods that it could start without, and the later ones that a queue admits at once."""
    job = case.job._replace(needed=None)
    top = job.parts[0] if job.parts else None
    if top and top.reader and top.manifest and top.facts and top.facts.suspended and not job.pods:
        reserved = top.reader.reserved(top.manifest, top.facts)
        if reserved != top.facts.roles:
            job = job._replace(missing=tuple(reserved))
    yield from of_pods(case, list(filter(is_active, job.pods)))
    for each in creation_of(case.state, job).pods:
        yield of_template(case, each.role.number, {**(each.role.template or {}), "spec": each.spec})


def _said_by_groups(case: Case) -> Iterator[Counted]:
    """A Workload of Kueue has the templates of its Pods, and a PodGroup of Volcano their sum."""
    for group in case.job.groups:
        spec = case.manifests_at([group.manifest])[group.manifest]["spec"]
        if not spec.get("podSets"):
            yield 1, counts_in(case.state).of_amounts(amounts_of(spec.get("requests") or {}))
        elif not why_not_planned(case.cluster, case.state, group):
            for pods in spec["podSets"]:
                yield of_template(case, pods["number"], as_created(case.state, group.namespace, pods))


def waits_since(case: Case, headline: Finding) -> int | None:
    """When the job began to wait, in microseconds; None if its objects do not show that.

    A job that has Pods may have run for months before it lost one. So its own age counts only without Pods.
    """
    job, state = case.job, case.state
    stopped = (pod for pod in filter(is_active, job.pods) if not runs(case, pod))
    times = [_stopped_at(case, pod) for pod in stopped if not runs_on_lost_node(case, pod)]
    if case.record is not None and (since := waiting_since(state, case.record)) is not None:
        times.append(since)
    if headline.said is not None and headline.code != Code.STARTUP_CRASHED:  # that quote is as old as its Pod
        times.append(headline.said.since)
    manifest = job.parts[0].manifest if job.parts and not job.pods else None
    if manifest is not None and (created := manifest["metadata"].get("creationTimestamp")):
        with suppress(ValueError):  # a file can have any text there, which then tells nothing
            times.append(parse_rfc3339(created))
    return min(filter(None, times), default=None)


def _stopped_at(case: Case, pod: Pod) -> int:
    """A Pod that has crashed may have run for long before. Its wait begins at the restart."""
    held = failing_containers(case, pod) if pod.phase == "Running" else []
    restarts = (each.began or ((last := each.failure or each.before) and last.began) for each in held)
    return min(filter(None, restarts), default=pod.created_us)
