"""A RayJob reports that it runs, but its submitter has ended."""

from collections.abc import Iterator
from typing import Final

from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import format_gpus, gpu_noun
from ganger.domain.objects import Pod
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import SUBMIT_AGAIN, Effect, Finding, Fix, Remedy, Topic
from ganger.interpreting.gpus.cards import to_card_count
from ganger.interpreting.workloads.jobs.reader import JobPart, OperatorProgress
from ganger.interpreting.workloads.jobs.readers.ray import RayJobReader, is_ray_head
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.reporters.kubelet import container_reports
from ganger.why.case.case import Case
from ganger.why.case.job_gpus import total_gpus_of_pods
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import metadata_of, parsed_top_level_job
from ganger.why.checks.common.stop_cures import cure_for

_STATUS_DELAY_US: Final = 60 * SECOND
"""KubeRay waits up to 30 s for the job's result after the submitter's end."""


class LostRayJobCheck(Check):
    """The submitter of a RayJob has ended, although it follows the job's log until the job ends.

    - `controller.jobLost`: The head of a RayJob was restarted or replaced, and its submitter has ended, so
      the status `RUNNING` is out of date. If the head is intact, the job may still run, and gets only a note.

    Source: KubeRay, checkSubmitterAndUpdateStatusIfNeeded in rayjob_controller.go.
    """

    codes = (Code.CONTROLLER_JOB_LOST, "controller.note")

    def applies(self, case: Case) -> bool:
        facts = parsed_top_level_job(case)
        if facts is None or facts.suspended or not facts.reports_progress(OperatorProgress.RUNS):
            return False
        return isinstance(case.job.parts[0].reader, RayJobReader)

    def run(self, case: Case) -> Iterator[Finding]:
        submitter = next((part for part in case.job.parts if part.ref.kind == "Job"), None)
        if submitter is None or submitter.facts is None or (end := submitter.facts.succeeded) is None:
            return
        ended = ("its submitter, ", submitter.ref, f", finished at {rfc3339(end.since)}")
        submitted = _last_submission_time(case, submitter)
        if loss := _describe_head_loss(case, submitted):
            yield _lost_job_finding(case, loss, ended, submitted)
        elif case.now - end.since > _STATUS_DELAY_US:
            yield Finding(
                code="controller.note",
                status=Effect.CLEARED,
                topic=Topic.NOTE,
                summary=("its jobStatus RUNNING may be out of date",),
                clauses=(ended, ("`ray job list` on its head shows whether it is still running",)),
            )


def _last_submission_time(case: Case, submitter: JobPart) -> int:
    """Return when the submitter's last Pod was created. Each Pod submits the job if the head lacks it."""
    created = creation_time_or(metadata_of(submitter), case.now)
    own = (pod for pod in case.job.pods if (JOB_NAME, submitter.ref.name) in pod.labels)
    return max((pod.created_us for pod in own), default=created)


def _describe_head_loss(case: Case, submitted: int) -> Phrase:
    """Return how the head was lost since the submission; empty if nothing shows that it was."""
    for pod in filter(is_ray_head, case.job.pods):
        head = ("its head, ", Ref.parse(pod.subject))
        if pod.created_us > submitted:
            return *head, f", replaced an earlier head at {rfc3339(pod.created_us)}"
        if (ended := _last_exit_of_ray(case, pod)) > submitted:
            return *head, f", went down at {rfc3339(ended)}"
    return ()


def _last_exit_of_ray(case: Case, head: Pod) -> int:
    """Return when the head's first container, which runs Ray, last ended; 0 if it never did."""
    name = case.manifests_at([head.manifest])[head.manifest]["spec"]["containers"][0].get("name")
    for container in container_reports(stored_trouble_status(case.state, head) or {}):
        if container.name == name and (ended := container.failure or container.before):
            return ended.ended
    return 0


def _lost_job_finding(case: Case, loss: Phrase, ended: Phrase, submitted: int) -> Finding:
    remedy = Remedy(kind=Fix.RESUBMIT, phrase=("delete ", case.job.parts[0].ref, SUBMIT_AGAIN))
    heads = {pod.uid for pod in case.job.pods if is_ray_head(pod)}
    if stops := [stop for stop in case.stops.stops if stop.pod_uid in heads and stop.at > submitted]:
        cure = cure_for(case, stops[0])
        phrase = ("for its head, ", *cure.phrase, ", and then ", *remedy.phrase)
        remedy = Remedy(kind=Fix.RESUBMIT, phrase=phrase, commands=cure.commands)
    stale = "its jobStatus RUNNING is out of date"
    if gpus := to_card_count(total_gpus_of_pods(case, case.job.bound)):
        stale += f", and its Pods keep {format_gpus(gpus)} {gpu_noun(gpus)} idle"
    return Finding(
        code=Code.CONTROLLER_JOB_LOST,
        status=Effect.BLOCKS,
        summary=("its Ray job was lost when the Ray head went down",),
        clauses=(loss, (*ended, ", so nothing submits the job again"), (stale,)),
        remedies=(remedy,),
    )
