"""A Pod of the job itself was deleted and does not stop, so it is a lost member."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.wording import number_of
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.pod_faults import LONGEST_REPLACEMENT_US, pods_needed
from ganger.why.checks.scheduling.stuck_holders import steps_for_stuck, why_stuck
from ganger.why.trial.overdue_pods import is_given_up, is_overdue


class StuckMembers(Check):
    codes = (Code.SCHEDULING_MEMBER_STUCK,)

    def run(self, case: Case) -> Iterator[Finding]:
        state, job = case.state, case.job
        stuck = [pod for pod in job.bound if is_given_up(state, pod)]
        if job.missing and state.observed is not None:  # under any scheduler, its controller may wait for it
            stuck = [pod for pod in job.bound if is_overdue(state, pod, case.now)]
        if not stuck:
            return
        working = sum(pod.deletion is None for pod in job.bound)
        wants_more = job.missing or job.pending or not job.parts
        if not wants_more or working >= (pods_needed(job) or len(job.bound)):
            return
        deleted = max(pod.deletion.at for pod in stuck if pod.deletion is not None)
        is_unreplaced = bool(job.missing) and case.now > deleted + LONGEST_REPLACEMENT_US
        them, count = number_of(len(stuck), "it", "them"), len(stuck)
        then = f"ganger counts {them} as lost, and does not wait for {them}"
        if job.missing:
            have = number_of(count, "it has", "they have")
            then = f"its controller has not replaced {them}, and may wait until {have} ended"
        who = "it" if case.ref.kind == "Pod" and len(job.pods) == 1 else f"{count} of its Pods"
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS if is_unreplaced else Effect.WAITS,
            summary=(f"{who} {number_of(count, 'is', 'are')} stuck in Terminating",),
            clauses=(why_stuck(state, stuck), (then,)),
            objects=tuple(Ref.of(pod.subject) for pod in stuck[:3]),
            remedies=steps_for_stuck(state, stuck),
        )
