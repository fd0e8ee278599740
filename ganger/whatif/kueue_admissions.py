"""The Workloads with which Kueue would do something else after a change, and whether their Pods then fit.

In the changed fork, evicted Workloads lose their Pods at once, and admitted ones get theirs. What Kueue would
do in both forks is done in neither.

If the forks then repeat a record, they get the recorded decisions of Kueue. The model runs once more at the
end, to tell which Workloads still wait.

If all Pod templates of a job name the same LocalQueue, the job enters that LocalQueue, as if it had the
label itself.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.reader import PodRole
from ganger.interpreting.workloads.queues.kueue.reading import has_cluster_queues, kueue_reading
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_GROUP
from ganger.trial.job_removal import pod_deleted_event
from ganger.whatif.deleted_jobs import append_with_garbage
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.kueue_cycles import KueueDecisions, case_in_fork, has_quota_reserved, simulate_kueue_cycles
from ganger.whatif.submissions import KueueAdmissionDecision, Submission, job_manifests_among, submit_job
from ganger.why.submitted.pod_dry_run import PodDryRun
from ganger.worker.batch import RequestOutcome

ASSUMED_LATER_ADMISSIONS: Final = (
    "Kueue is simulated only at the time of the change. Later admissions and evictions are taken from the log"
)
_DIFFERS_AT_END: Final = (
    "it is still waiting at the end of the log, where the change would alter Kueue's decision"
)


class WorkloadOutcome(WhatIfPart, frozen=True, kw_only=True):
    """What happens to a Workload of Kueue with the change."""

    workload: str
    """The key of the Workload, `namespace/name`."""
    job: str | None
    """The owner of the Workload, or None."""
    reserved: bool | None
    """Whether it has quota. None if ganger cannot tell."""
    cluster_queue: str | None = None
    flavors: Mapping[str, Mapping[str, str]] = {}
    """For each pod set, the flavor of each resource."""
    counts: Mapping[str, int] = {}
    """For each pod set, the number of Pods."""
    victims: Mapping[str, str] = {}
    """Kueue's reason for each Workload that it preempts."""
    evicted: str | None = None
    """If it is evicted itself, Kueue's reason."""
    preempted_by: str | None = None
    fits: bool | None = None
    """Whether its Pods get nodes once it has quota. None if ganger cannot tell."""
    because: str = ""
    """Why ganger cannot tell, or why the Pods do not fit."""


class AdmissionComparison:
    """Compares Kueue's decisions in two forks after a change."""

    def __init__(
        self, without: Fork, changed: Fork, outcomes: Sequence[RequestOutcome], server: PodDryRun | None
    ) -> None:
        self._without, self._changed, self._server = without, changed, server
        touched = any(each.kind.group == KUEUE_GROUP for each in outcomes)
        edited = self._written = job_manifests_among(outcomes)
        before, turns = simulate_kueue_cycles(without), simulate_kueue_cycles(changed, edited)
        self._turns, self._stored = turns, kueue_reading(changed.state).stored
        # Cycles that stop early in both forks do not show that a change has no effect.
        may_differ = touched or (turns.is_cut_off and turns.objects.workloads != before.objects.workloads)
        self._differing = {
            key: None
            for key in (*turns.admitted, *turns.objects.workloads)
            if turns.comparison_key(key) != before.comparison_key(key)
            or (may_differ and key in turns.unknown)
            or turns.jobs.get(key) in edited
        }
        self._submissions: dict[str, Submission] = {}
        self._last = turns
        self._differing_at_end: list[str] = []
        self._reported = set(self._differing)

    @staticmethod
    def is_kueue_involved(changed: Fork, outcomes: Sequence[RequestOutcome]) -> bool:
        return has_cluster_queues(changed.state) or any(each.kind.group == KUEUE_GROUP for each in outcomes)

    def evict_and_admit(self, may_submit: Callable[[], bool]) -> dict[Ref, Submission | None]:
        """Carry out in the changed fork the evictions and admissions that differ between the forks.

        Returns the jobs that must not be submitted again, each with its Submission, or None if it has none.
        """
        turns, fork = self._turns, self._changed
        pods = [
            pod for key in self._differing if key in turns.evicted for pod in _member_pods(fork.state, key)
        ]
        append_with_garbage(fork.cluster, list(map(pod_deleted_event, pods)))
        with_quota = {key for key, each in turns.objects.workloads.items() if has_quota_reserved(each)} - {
            *turns.evicted
        }
        for key in self._differing:
            if (ref := self._job_ref(key, turns)) is not None and (
                key in turns.admitted or key not in turns.evicted
            ):
                if not may_submit():
                    self._submissions[key] = Submission.skipped(ref)
                    continue
                answer = self._admission_decision(key, has_quota=key in with_quota)
                self._submissions[key] = submit_job(
                    self._without, fork, ref, answer, written=self._written.get(ref), server=self._server
                )
        settled = (key for key in turns.jobs if key not in with_quota or key in self._submissions)
        return {turns.jobs[key]: self._submissions.get(key) for key in settled}

    def decide_again(self) -> None:
        """Run the model at the end of the forks, after they have repeated the later events of a record."""
        before = simulate_kueue_cycles(self._without)
        self._last = last = simulate_kueue_cycles(self._changed, self._written)
        # A job that had no Workload at the time of the change has got one with another name since.
        jobs = {self._turns.jobs.get(key) for key in self._differing}
        self._reported.update(key for key, job in last.jobs.items() if job in jobs)
        differing = (last.admitted.keys() ^ before.admitted.keys()) & last.objects.workloads.keys()
        self._differing_at_end = sorted(differing - self._reported)
        self._reported.update(self._differing_at_end)

    def judged_groups(self) -> set[str]:
        """Return the groups for which the model has the answer, whatever room the nodes have."""
        last = self._last
        waiting = last.objects.workloads.keys() - last.unknown.keys() - last.admitted.keys()
        return {f"{POD_GROUP}/{key}" for key in waiting | self._reported}

    def groups_with_due_admission(self) -> set[str]:
        """Return the groups that Kueue is about to admit. If it does so in both forks, they get no Pods."""
        return {f"{POD_GROUP}/{key}" for key in self._last.admitted}

    def jobs_still_without_quota(self) -> Iterator[Ref]:
        last = self._last
        for key, each in sorted(last.objects.workloads.items()):
            is_out = each.finished or each.reservation or key in last.admitted or key in self._reported
            if not is_out and (ref := self._job_ref(key, last)) is not None:
                yield ref

    def workload_outcomes(self, *, complete: bool) -> Iterator[WorkloadOutcome]:
        """Yield an outcome for each Workload whose admission or fit differs between the two forks."""
        turns = self._turns
        changed, without = self._changed.state.member_counts(), self._without.state.member_counts()
        for key, workload in sorted(turns.objects.workloads.items()):
            granted, lost = turns.admitted.get(key), turns.evicted.get(key)
            quota = granted or (
                workload.reservation if has_quota_reserved(workload) and lost is None else None
            )
            wanted = sum(quota.counts.values()) if quota else 0
            fits: bool | None = changed.placed(key) >= wanted
            if key not in self._differing and fits == (without.placed(key) >= wanted):
                continue
            because = turns.unknown.get(key, "")
            if quota and key in self._submissions:
                result = self._submissions[key].final_result(self._changed, complete=complete)
                fits, because = result.starts, "" if result.starts else result.cause
            yield WorkloadOutcome(
                workload=key,
                job=turns.jobs[key].subject if key in turns.jobs else None,
                reserved=None if key in turns.unknown else quota is not None,
                cluster_queue=quota.cluster_queue if quota else None,
                flavors=quota.flavors if quota else {},
                counts=quota.counts if quota else {},
                victims={each.workload: each.reason for each in granted.victims} if granted else {},
                evicted=lost.reason if lost else None,
                preempted_by=lost.by if lost else None,
                fits=fits if quota else None,
                because=because,
            )
        for key in self._differing_at_end:
            job = self._last.jobs[key].subject if key in self._last.jobs else None
            yield WorkloadOutcome(workload=key, job=job, reserved=None, because=_DIFFERS_AT_END)

    def _job_ref(self, key: str, turns: KueueDecisions) -> Ref | None:
        group = Ref.parse(f"{POD_GROUP}/{key}") if key in self._changed.state.groups else None
        return turns.jobs.get(key) or group

    def _admission_decision(self, key: str, *, has_quota: bool) -> KueueAdmissionDecision:
        turns = self._turns
        if (granted := turns.admitted.get(key)) is None:
            return KueueAdmissionDecision(has_quota, doubt=turns.unknown.get(key, ""))
        if granted.checks:
            checks = ", ".join(f"AdmissionCheck {name}" for name in granted.checks)
            return KueueAdmissionDecision(False, doubt=f"it would get quota, and then wait for {checks}")
        job = case_in_fork(self._changed, turns.jobs[key]).job if key in turns.jobs else None
        facts = job.parts[0].facts if job and job.parts else None
        job_roles = {role.name.lower(): role for role in (facts.roles if facts else ()) if role.template}
        has_pods = any(pod.deletion is None for pod in _member_pods(self._changed.state, key))
        is_gated = has_pods and key not in turns.evicted
        roles = [
            job_roles[name]._replace(name=name, number=count)
            if name in job_roles
            else PodRole(name, count, {"spec": self._stored[key].specs[name]})
            for name, count in ({} if is_gated else granted.counts).items()
        ]
        return KueueAdmissionDecision(
            True, roles, turns.flavor_additions_by_pod_set(key), sum(granted.counts.values())
        )


def _member_pods(state: State, key: str) -> list[Pod]:
    members = state.members_of(key)
    return [state.pods[each] for each in (*members.bound, *members.pending, *members.foreign)]
