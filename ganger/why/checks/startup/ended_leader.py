"""A worker has not started, and its master, launcher or head, or its whole job, has already ended."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from msgspec import structs

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.objects import Pod
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_logs
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Topic
from ganger.interpreting.workloads.jobs.reader import JobFacts, is_active
from ganger.why.case.case import Case
from ganger.why.checks.awaited.stalled_jobs import diagnose_ended_job_leftovers
from ganger.why.checks.check import Check
from ganger.why.checks.common.first_failure import first_failure
from ganger.why.checks.common.stop_cures import cure_for
from ganger.why.checks.started import enough_pods_run, is_pod_running

_LEADER_ROLES: Final = ("chief", "driver", "head", "launcher", "leader", "master", "mpimaster")


class EndedLeaderCheck(Check):
    """Pods have outlived their leader or their job.

    - `startup.leaderEnded`: A worker does not run, and its master, launcher, head or whole job has already
      ended. Read the leader's log: often the program is not distributed.
    - `startup.podsLeftOver`: The job has succeeded, but some of its Pods still use resources.
    """

    codes = (Code.STARTUP_LEADER_ENDED, "startup.podsLeftOver")
    tells_equal_jobs_apart = True

    def run(self, case: Case) -> Iterator[Finding]:
        if case.forked_at is not None or not (active := list(filter(is_active, case.job.pods))):
            return
        whole = case
        if case.ref.kind == POD.name and case.state.read_objects and not is_pod_running(case, active[0]):
            whole = replace(case, ref=case.job_of(active[0]))
        if (facts := whole.job.parts[0].facts if whole.job.parts else None) is None:
            return
        if whole is case and facts.has_ended:
            if facts.succeeded and (left := diagnose_ended_job_leftovers(case)):
                yield Finding(
                    code=self.codes[1],
                    status=Effect.CLEARED,
                    topic=Topic.NOTE,
                    summary=("some of its Pods are still active",),
                    clauses=(left.clause,),
                )
            return
        leader = _find_ended_leader(whole, facts)
        if (leader or facts.has_ended) and not (
            case.cached(enough_pods_run) or all(is_pod_running(case, pod) for pod in active)
        ):
            yield self._leader_ended_finding(whole, facts, leader)

    def _leader_ended_finding(self, whole: Case, facts: JobFacts, leader: tuple[str, Pod] | None) -> Finding:
        summary = f"its job has already {_describe_end(bool(facts.succeeded))}"
        clauses: list[Phrase] = []
        remedies: list[Remedy] = []
        if leader is not None:
            role, pod = leader
            ref = Ref.parse(pod.subject)
            summary = (
                f"its {role} has already {_describe_end(pod.phase == 'Succeeded')}, so no worker can reach it"
            )
            clauses.append((f"the {role} was ", ref, f", whose phase is {pod.phase}"))
            remedies.append(_remedy_for_ended_leader(whole, pod))
        if (left := diagnose_ended_job_leftovers(whole)) is not None:
            clauses.append(left.clause)
            remedies += [structs.replace(left.deletion, edits=())] if left.deletion else []
        elif facts.has_ended:
            clauses.append((whole.ref, f" has {'succeeded' if facts.succeeded else 'failed'}"))
        may_be_replaced = not facts.has_ended and leader is not None and leader[1].phase == "Failed"
        return Finding(
            code=self.codes[0],
            status=Effect.WAITS if may_be_replaced else Effect.BLOCKS,
            summary=(summary,),
            clauses=tuple(clauses),
            remedies=tuple(remedies),
        )


def _describe_end(has_succeeded: bool) -> str:
    return "finished" if has_succeeded else "failed"


def _remedy_for_ended_leader(case: Case, leader: Pod) -> Remedy:
    """Advise the leader's log, unless the leader has only followed the failure of another member."""
    stop = case.cached(first_failure) if leader.phase == "Failed" else None
    if stop is not None and stop.pod != leader.name and leader.name in stop.pods:
        return cure_for(case, stop)
    phrase = ("read the log of ", Ref.parse(leader.subject), " to see why it exited without its workers")
    logs = kubectl_logs(Ref.parse(leader.subject))
    return Remedy(kind=Fix.READ_LOGS, phrase=phrase, commands=(logs,))


def _find_ended_leader(case: Case, facts: JobFacts) -> tuple[str, Pod] | None:
    """Return the name and last Pod of a leading role (master, head) whose Pods have all ended, or None.

    A role that runs before the other roles may be meant to end first.
    """
    for role in facts.roles if len(facts.roles) > 1 else ():
        runs_first = facts.order is not None and role.name not in facts.order.later
        if role.name in _LEADER_ROLES and role.marks and (facts.has_ended or not runs_first):
            pods = [pod for pod in case.job.pods if set(role.marks).issubset(pod.labels)]
            if pods and all(pod.terminal for pod in pods):
                return role.name, max(pods, key=lambda pod: (pod.created_us, pod.key))
    return None
