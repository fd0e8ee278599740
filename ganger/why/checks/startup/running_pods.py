"""Enough Pods of a job run, but some of its Pods are not ready, or have restarted."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.objects import Pod
from ganger.interpreting.findings.finding import Effect, Finding, Topic
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status, unready_since
from ganger.interpreting.workloads.reporters.kubelet import ContainerReport, container_reports
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.case.warnings import RECENT_US, warnings_after_start
from ganger.why.checks.check import Check
from ganger.why.checks.started import enough_pods_run, failing_containers, is_pod_running


class _Restarts(NamedTuple):
    """A Pod whose containers have restarted, with the container that has restarted most often."""

    pod: Pod
    container: ContainerReport


class RunningPodsCheck(Check):
    """The job has started, but not all its Pods are well. These notes do not change the exit code.

    - `startup.notReady`: A Pod is on a node, and is not ready. A record shows this after two minutes.
    - `startup.restarted`: A container has restarted, and no known [stop](stops.md) accounts for that.
    """

    codes = ("startup.notReady", "startup.restarted")
    tells_equal_jobs_apart = True

    def applies(self, case: Case) -> bool:
        """Return False on a copy of the cluster, where no kubelet writes a status."""
        return case.forked_at is None and bool(case.job.bound) and case.cached(enough_pods_run)

    def run(self, case: Case) -> Iterator[Finding]:
        if unready := _unready_pods(case):
            yield _unready_pods_note(self.codes[0], case, unready)
        restarts = list(_restarts(case))
        stopped = {uid for stop in case.stops.stops for uid in stop.uids} if restarts else ()
        if unexplained := [each for each in restarts if each.pod.uid not in stopped]:
            yield _restarts_note(self.codes[1], unexplained)


def has_current_complaints(case: Case) -> bool:
    """Whether a job that has started has a warning, a Pod that is not ready, or a recent restart."""
    restarted = (each.container.began or case.now for each in _restarts(case))
    is_recent = max(restarted, default=0) > case.now - RECENT_US
    return is_recent or bool(_unready_pods(case) or warnings_after_start(case))


def _note(code: str, summary: Phrase, further: str) -> Finding:
    return Finding(
        code=code,
        status=Effect.CLEARED,
        topic=Topic.NOTE,
        summary=summary,
        clauses=((further,),) if further else (),
    )


def _unready_pods(case: Case) -> list[Pod]:
    """Return the bound Pods that are not ready, without those that are being deleted or just created."""
    return [pod for pod in case.job.bound if pod.deletion is None and _is_unready(case, pod)]


def _is_unready(case: Case, pod: Pod) -> bool:
    if pod.phase == "Running":
        return not is_pod_running(case, pod) or unready_since(case.state, pod) is not None
    return stored_trouble_status(case.state, pod) is not None


def _unready_pods_note(code: str, case: Case, pods: Sequence[Pod]) -> Finding:
    names = join_first_few((Ref.parse(pod.subject),) for pod in pods)
    since = [time for pod in pods if (time := unready_since(case.state, pod))]
    lasted = case.now - min(since, default=case.now)
    if lasted < SECOND:
        state = by_count(len(pods), " is not ready", " are not ready")
    else:
        state = by_count(len(pods), " has not been ready for ", " have not been ready for up to ")
        state += format_duration(lasted)
    waiting = next((each for pod in pods for each in failing_containers(case, pod) if each.waits), None)
    further = "" if waiting is None else f"container {waiting.name} is in {waiting.waits}"
    return _note(code, (*names, state), further)


def _restarts(case: Case) -> Iterator[_Restarts]:
    for pod in case.job.bound:
        containers = container_reports(stored_trouble_status(case.state, pod) or {})
        if restarted := [each for each in containers if each.restarts]:
            yield _Restarts(pod, max(restarted, key=lambda each: each.restarts))


def _restarts_note(code: str, restarts: Sequence[_Restarts]) -> Finding:
    pod, container = max(restarts, key=lambda each: each.container.restarts)
    often = "once" if container.restarts == 1 else f"{container.restarts} times"
    last, others = container.before, len(restarts) - 1
    ending = "" if last is None else f", most recently after exit code {last.code}"
    summary = (
        f"container {container.name} of ",
        Ref.parse(pod.subject),
        f" has restarted {often}{ending}",
        f" ({last.reason})" if last and last.reason else "",
    )
    return _note(code, summary, f"{count_noun(others, 'other Pod')} had restarts, too" if others else "")
