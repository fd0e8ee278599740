"""The jobs that wait with and without a change, grouped by cause."""

from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.objects import POD_GROUP, Pod
from ganger.explaining.explain import explain
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.findings.shown import render_finding
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.kueue_cycles import case_in_fork
from ganger.whatif.submissions import Submission
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.waiting.failed_checks import CheckGuard

_MOST_DIAGNOSES: Final = 20
"""A diagnosis reads the whole cluster, so only so many are made for one list, unless all are asked for."""
_LOSES_ITS_TURN: Final = "other Workloads would get the free quota first"


class StillWaiting(WhatIfPart, frozen=True, kw_only=True):
    """A group or single Pod that the change does not start."""

    entity: str
    verdict: str
    because: str | None
    """The main cause in words, or None."""


class WaitingForCause(WhatIfPart, frozen=True, kw_only=True):
    """Jobs that wait for one cause."""

    code: str | None
    """The code of the cause. None for the jobs that were not examined."""
    because: str
    """The cause of the first job, in words."""
    jobs: tuple[str, ...]


class _Cause(NamedTuple):
    code: str
    resource: str | None
    because: str | None


class WaitingJobs:
    """The jobs that still wait at the end of a fork. `stopped` are those that got no Pods.

    `every` lifts the limit on diagnoses. Grouping stops diagnosing once `late()` returns True.
    """

    def __init__(
        self,
        fork: Fork,
        stopped: Mapping[Ref, Iterable[Finding] | None],
        *,
        every: bool,
        late: Callable[[], bool],
    ) -> None:
        self._every, self._late = every, late
        self._fork = fork
        self._stopped = {ref.subject: findings for ref, findings in stopped.items()}
        self._causes: dict[str, _Cause] = {}
        self._pods: dict[str, list[Pod]] = {}
        for pod in fork.state.pods.values():
            if (
                pod.bound_to is None
                and not pod.terminal
                and (not pod.group or pod.group in fork.state.groups)
            ):
                self._pods.setdefault(f"{POD_GROUP}/{pod.group}" if pod.group else pod.subject, []).append(
                    pod
                )

    def waiting_subjects_except(self, affected: Collection[str]) -> list[str]:
        """Return the names of the waiting jobs not in `affected`: Pod-less jobs, groups, then Pods."""
        rest = (each for each in self._pods if each not in affected)
        return [*self._stopped, *sorted(rest, key=lambda each: (not each.startswith(POD_GROUP), each))]

    def verdict_and_cause_of(self, entity: str) -> StillWaiting:
        return StillWaiting(
            entity=entity, verdict=self._verdict_of(entity), because=self._main_cause(entity).because
        )

    def group_by_cause(
        self, entities: Iterable[str], job_of: Mapping[str, str], *, merge: bool = True
    ) -> list[WaitingForCause]:
        """Group waiting jobs by cause, the most frequent first. Identical jobs share one diagnosis.

        With `merge`, different jobs also share a group if their causes have the same code and resource.
        Causes without a resource, such as taints, must have the same words.
        """
        alike: dict[Hashable, dict[str, str]] = {}
        seen: set[Hashable] = set()
        for entity in entities:
            job, demand = job_of.get(entity, entity), self._demand_key(entity)
            if (job, demand) not in seen:
                seen.add((job, demand))
                is_plain = self._verdict_of(entity) == VerdictKind.UNSCHEDULABLE
                alike.setdefault(demand if is_plain else (job, demand), {})[job] = entity
        groups: dict[Hashable, tuple[str | None, str, dict[str, str]]] = {}
        for index, jobs in enumerate(sorted(alike.values(), key=len, reverse=True)):
            first = next(iter(jobs.values()))
            if first in self._causes or ((self._every or index < _MOST_DIAGNOSES) and not self._late()):
                code, resource, because = self._main_cause(first)
                key = (code, resource or because) if merge else first
                groups.setdefault(key, (code, because or code, {}))[2].update(jobs)
            else:
                groups.setdefault(None, (None, "the cause was not looked up", {}))[2].update(jobs)
        causes = (
            WaitingForCause(code=code, because=why, jobs=(*jobs,)) for code, why, jobs in groups.values()
        )
        return sorted(causes, key=lambda each: (each.code is None, -len(each.jobs)))

    def _demand_key(self, entity: str) -> Hashable:
        """Return a key that is equal for entities with the same demands on the scheduler."""
        pods = self._pods.get(entity, [])
        if not pods or self._fork.state.has_claims(pods):
            return entity
        group = self._fork.state.groups.get(pods[0].group or "")
        rules = group and (group.min_count, group.priority, group.topology_key, group.parent and group.key)
        specs = frozenset(
            (replace(pod.spec.shape, images=()), pod.spec.priority, pod.spec.scheduler) for pod in pods
        )
        return len(pods), rules, specs

    def _verdict_of(self, entity: str) -> str:
        if entity in self._stopped:
            return str(VerdictKind.GATED)
        kind, _, key = entity.partition("/")
        return str(explain(self._fork.state, kind, key, now=self._fork.clock.now()).verdict)

    def _main_cause(self, entity: str) -> _Cause:
        if entity not in self._causes:
            ref = Ref.parse(entity)
            with CheckGuard(ref) as guard:
                findings = self._stopped.get(entity) or findings_of(case_in_fork(self._fork, ref))
            first = guard.failure or next(iter(findings), None)
            if first is None:
                self._causes[entity] = _Cause(self._verdict_of(entity), None, None)
            elif not guard.failure and entity in self._stopped and _has_quota_if_alone(findings):
                self._causes[entity] = _Cause(Code.QUEUE_BEHIND_ANOTHER, None, _LOSES_ITS_TURN)
            else:
                because = render_finding(first, Audience(ref.namespace)).summary
                self._causes[entity] = _Cause(first.code, first.resource, because)
        return self._causes[entity]


def _has_quota_if_alone(findings: Iterable[Finding]) -> bool:
    """The checks see only Kueue's next cycle. In its later cycles, other Workloads can take the quota."""
    return any(each.code == Code.QUEUE_HAS_QUOTA for each in findings)


def jobs_still_without_pods(released: Iterable[Submission], log: Case) -> dict[Ref, Sequence[Finding]]:
    """Return the findings of the resubmitted jobs that get their Pods neither by the change nor in the `log`.

    `log` is the real cluster at the end of the simulation.
    """
    return {
        each.ref: each.findings
        for each in released
        if each.is_blocked_before_scheduling and log.for_other_job(each.ref).job.missing
    }
