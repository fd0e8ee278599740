"""Submits the next run of one job, alone on a copy, and tells whether it could start.

The job's own object is submitted if it says which Pods it makes. Otherwise the Pods of its last run are.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final, NamedTuple

from msgspec import structs
from msgspec.json import decode

from ganger.domain.errors import Refused
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.resources import parse_amounts
from ganger.interpreting.creation.pod_security import with_restricted_security_contexts
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.findings.finding import Effect, Finding, Outlook, Stage, Topic
from ganger.interpreting.workloads.controllers.kueue import queue_name_of
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.policies import RESOURCE_QUOTA
from ganger.trial.job_removal import gang_system_of, is_implied_by_pods
from ganger.trial.repeated_runs import (
    GROUP_KINDS,
    RunObject,
    create_job_again,
    create_pods_again,
    without_flavor_labels,
)
from ganger.trial.trial import Trial
from ganger.why.answer.outlook import lasting_cause_first
from ganger.why.blame.past_runs import facts_if_valid
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.checks.submitted_job import findings_at_stages
from ganger.why.next_runs.logged_runs import LoggedRun, last_started_job_of
from ganger.why.next_runs.past_jobs import CRON_JOB, PastJob
from ganger.why.outlook.prospect import (
    ends_of_other_jobs,
    findings_left_for_job_alone,
    prospect_of,
    prospect_on,
)

_JOB_COUNT: Final = "count/jobs.batch"
_STAGES_BEFORE_PODS: Final = (Stage.QUEUE, Stage.CREATION)
_FIELDS_OF_CREATED_PODS: Final = ("nodeName", "overhead", "priority", "preemptionPolicy", "schedulingGroup")


class TestedRun(NamedTuple):
    """The result for a next run. Only a run that cannot start has a `case`, on its copy, and `findings`.

    `doubt` says why ganger cannot tell. With `is_stand_in`, `case` is of a made-up job for bare Pods.
    `unread` are the findings about kinds that were not read, for a run that passes all other checks.
    """

    case: Case | None = None
    findings: Sequence[Finding] = ()
    doubt: Phrase = ()
    is_stand_in: bool = False
    unread: Sequence[Finding] = ()

    @property
    def cause(self) -> Finding | None:
        """The cause that the end of other jobs does not lift; None unless the run cannot start."""
        return next(iter(self.shown_findings), None)

    @property
    def shown_findings(self) -> list[Finding]:
        """The findings of a run that cannot start, with its `cause` first."""
        if self.case is None:
            return []
        prospect = prospect_of(self.case, self.findings)
        as_submitted = [structs.replace(self.findings[0], status=Effect.BLOCKS), *self.findings[1:]]
        findings = lasting_cause_first(self.case, as_submitted, prospect)
        return [each for each in findings if each.topic is not Topic.NO_CAUSE]


class Resubmission:
    """The next run of `job`, whose last run is in the log of `logged`."""

    def __init__(self, logged: Case, job: PastJob) -> None:
        self._logged = logged
        self._job = job
        self._run = None if job.last_run is None else LoggedRun(logged, job.last_run)
        self.has_used_trimmed_pods = False
        """Whether a test had only the run's Pods, which lack fields that admission reads."""

    @property
    def has_earlier_pods(self) -> bool:
        return self._run is not None and self._run.has_earlier_pods

    def test_on(self, cluster: Case) -> TestedRun:
        """Submit the run on a copy of `cluster`, which may be a changed copy itself."""
        result = TestedRun(doubt=_doubt_about_kept_jobs(replace(cluster, ref=self._job.ref)))
        try:
            for tested in self._tests(cluster):
                if tested.case is not None:
                    return tested
                if tested.doubt or not result.doubt:
                    result = tested
        except Refused as error:
            return TestedRun(doubt=(str(error),))
        return result

    def _tests(self, cluster: Case) -> Iterator[TestedRun]:
        if (job := self._job_object) is not None:
            trial = cluster.trial()
            create_job_again(trial, job, self._companions_of(job))
            case = _case_on(
                cluster, trial, self._job.ref, has_run_before=self._has_run_with_scheduler_of(job)
            )
            if _says_what_it_needs(case):
                tested = _judge(case)
                if tested.case is not None or not self._has_pods_that_tell_more(case, tested):
                    yield tested
                    return
        if self._run is None or not self._run.pods:
            yield TestedRun(doubt=("the log does not say which Pods it needs",))
        else:
            yield from self._tests_of_pods(cluster, self._run)

    @cached_property
    def _last_job(self) -> RunObject | None:
        if self._run is not None:
            return self._run.job
        return last_started_job_of(self._logged, self._job.ref)

    @cached_property
    def _job_object(self) -> RunObject | None:
        last = self._last_job
        state = self._logged.state
        if self._job.ref.kind == CRON_JOB.kind.name:
            manifest = state.read_objects[CRON_JOB.name][self._job.ref.key].manifest
            manifest["metadata"]["labels"] = _labels_of_next_job(manifest, last)
            return RunObject(CRON_JOB.name, self._job.ref.key, manifest)
        if last is None or (facts := facts_if_valid(readers_in(state)[last.kind], last.manifest)) is None:
            return None
        is_admitted = queue_name_of(last.manifest) and not facts.suspended
        return without_flavor_labels(state, last) if is_admitted else last

    def _has_run_with_scheduler_of(self, job: RunObject) -> bool:
        """Only a CronJob can lack a last run, or name another scheduler than that run."""
        if job.kind != CRON_JOB.name:
            return True
        last = self._last_job
        template = ManifestSection(job.manifest).at("spec", "jobTemplate")
        return last is not None and _scheduler_of(template) == _scheduler_of(ManifestSection(last.manifest))

    def _companions_of(self, job: RunObject) -> list[RunObject]:
        """Return what was deleted with the job, and its group if ganger cannot make that group itself."""
        if self._run is None or job.kind == CRON_JOB.name:
            return []
        groups = [each for each in self._run.groups if _is_real_group(each)]
        leaves = [each for each in groups if each.kind == POD_GROUP.name]
        state = self._logged.state
        facts = facts_if_valid(readers_in(state)[job.kind], job.manifest, state)
        if len(leaves) > 1 or (facts is not None and facts.groups):
            groups = []
        return [*groups, *self._run.deleted_companions([job, *groups])]

    def _has_pods_that_tell_more(self, case: Case, tested: TestedRun) -> bool:
        """Return True for a gang with several groups or jobs, or whose test has left a doubt."""
        if self._run is None or self._job.ref.kind == CRON_JOB.kind.name:
            return False
        groups = [each for each in self._run.groups if each.kind in GROUP_KINDS and not _is_of_kueue(each)]
        if not groups:
            return False
        return bool(tested.doubt) or len(groups) > 1 or len(self._run.pods) > (case.job.wanted or 0)

    def _tests_of_pods(self, cluster: Case, run: LoggedRun) -> Iterator[TestedRun]:
        groups = [each for each in run.groups if not _is_of_kueue(each)]
        keys = {each.key for each in groups}
        pods = [pod if pod.group in keys else pod._replace(group=None) for pod in run.pods]
        is_queued = len(groups) < len(run.groups) or bool(queue_name_of(pods[0].manifest))
        if is_queued:
            state = self._logged.state
            pods = [
                pod if pod.manifest["spec"].get("schedulingGates") else without_flavor_labels(state, pod)
                for pod in pods
            ]
        companions = run.deleted_companions([*pods, *groups])
        if cluster.state.observed is not None:
            self.has_used_trimmed_pods = True
            yield self._test_creation(cluster, pods, companions)
        single = {canonical_json(_template_of(pod)): pod for pod in pods if pod.group is None}
        trial = cluster.trial()
        members = [pod for pod in pods if pod.group is not None]
        for ref in create_pods_again(trial, [*members, *single.values()], [*groups, *companions]):
            yield _judge(_case_on(cluster, trial, ref))

    def _test_creation(
        self, cluster: Case, pods: Sequence[RunObject], companions: Sequence[RunObject]
    ) -> TestedRun:
        """Test bare Pods against quotas and admission. These checks need a job that lacks its Pods."""
        assert self._job.last_run is not None
        if len({pod.group for pod in pods}) == 1:
            pods = pods[: self._job.last_run.needs]
        job = _stand_in_job(self._job.ref, pods)
        trial = cluster.trial()
        create_job_again(trial, job, companions)
        case = _case_on(cluster, trial, Ref.parse(job.subject))
        is_queued = bool(queue_name_of(job.manifest))
        if not is_queued and not any(each.needs_change for each in findings_at_stages(case, Stage.CREATION)):
            return TestedRun()
        tested = _judge(case)
        if tested.case is None:
            return tested
        cause = prospect_of(tested.case, tested.findings).remains
        is_early = cause is not None and cause.stage in _STAGES_BEFORE_PODS
        return tested._replace(is_stand_in=True) if is_queued or is_early else TestedRun()


def _scheduler_of(batch_job: ManifestSection) -> str:
    return batch_job.at("spec", "template", "spec").text("schedulerName") or DEFAULT_SCHEDULER


def _labels_of_next_job(cron_job: Manifest, last: RunObject | None) -> dict[str, str]:
    """Return the labels that name the queue. Older logs have only those of the last Job."""
    template = (cron_job.get("spec") or {}).get("jobTemplate") or {}
    labels: dict[str, str] = {}
    for manifest in (last.manifest if last else {}, template):
        labels |= (manifest.get("metadata") or {}).get("labels") or {}
    return labels


def _doubt_about_kept_jobs(case: Case) -> Phrase:
    """A CronJob keeps its finished Jobs, but its copy has none. The log lacks their time to live."""
    if case.ref.kind != CRON_JOB.kind.name:
        return ()
    reader = readers_in(case.state)[BatchJobReader.declared.name]
    for quota in case.objects(RESOURCE_QUOTA):
        limit = parse_amounts(quota.get("spec", {}).get("hard") or {}).get(_JOB_COUNT)
        jobs = filter(None, (facts_if_valid(reader, each) for each in case.objects(reader.declared)))
        if limit is not None and sum(each.has_ended for each in jobs) >= limit:
            ref = Ref(RESOURCE_QUOTA.kind.name, case.ref.namespace, quota["metadata"]["name"])
            if not limit:
                return (ref, f" allows no Job: its {_JOB_COUNT} is 0")
            return (ref, f" has no {_JOB_COUNT} left, unless finished Jobs are deleted before then")
    return ()


def _is_of_kueue(group: RunObject) -> bool:
    return gang_system_of(group.manifest) == "Kueue"


def _is_real_group(group: RunObject) -> bool:
    return not (_is_of_kueue(group) or is_implied_by_pods(group.manifest))


def _says_what_it_needs(case: Case) -> bool:
    job = case.job
    facts = job.parts[0].facts
    if facts is None:
        return False
    if facts.absent or facts.zero or facts.manager:
        return True  # it gets no Pods in this cluster
    return bool(job.missing) and all(role.template for role in job.missing)


def _case_on(cluster: Case, trial: Trial, ref: Ref, *, has_run_before: bool = True) -> Case:
    """Return the Case of a new job. Its `original` has no job, so no message about the last run counts."""
    nothing = Ref("Job", ref.namespace, "")
    original = replace(cluster.original or cluster, ref=nothing, shared=None)
    case = replace(
        cluster.in_trial_state(trial), ref=ref, level=0, original=original, has_run_before=has_run_before
    )
    return case.with_foreign_pods_queued()


def _judge(case: Case) -> TestedRun:
    left = [each for each in findings_left_for_job_alone(case, ()) if each.code != Code.SCHEDULING_MINIMUM]
    causes = [each for each in left if each.needs_change]
    doubts = [each for each in left if each.leaves_placement_open]
    passed = TestedRun(unread=[each for each in left if each.is_about_unread])
    if not (causes or doubts):
        return passed
    if not causes and _was_not_placed(case, doubts):
        return _doubtful(doubts[0])
    findings = [*causes, *(each for each in left if not each.needs_change)]
    prospect = prospect_of(case, findings) if causes else prospect_on(case, ())
    if prospect.outlook is Outlook.STUCK and prospect.blocker is None:
        return TestedRun(case, findings)
    if prospect.outlook is Outlook.UNKNOWN:
        reason = prospect.doubt or next(iter(doubts), None) or prospect.remains or causes[0]
        return _doubtful(reason)
    return passed


def _was_not_placed(case: Case, doubts: Sequence[Finding]) -> bool:
    """Return True if Pods or devices were not placed. The last run's start settles other doubts."""
    if any("resourceClaims" in each.not_judged for each in doubts):
        return True
    if not any(each.code == Code.SCHEDULING_ROOM for each in doubts):
        return False
    specs = (ManifestSection(role.template or {}).at("spec").fields for role in case.job.missing)
    lacks_devices = not case.state.devices.pools.slices and any(each.get("resourceClaims") for each in specs)
    return lacks_devices or not case.state.node_records or plan_job_with_all_pods(case).entity is None


def _doubtful(reason: Finding) -> TestedRun:
    details = reason.facts[1:]
    return TestedRun(doubt=(*reason.summary, " (", *details[0], ")") if details else reason.summary)


def in_detail(blocked: TestedRun) -> TestedRun:
    """Test a blocked run again, with the details and the remedies that the checks leave out in a search."""
    if blocked.case is None:
        return blocked
    detailed = _judge(replace(blocked.case, level=1, common={}))
    return blocked if detailed.case is None else detailed._replace(is_stand_in=blocked.is_stand_in)


def without_stuck_jobs(blocked: TestedRun) -> TestedRun:
    """Test a blocked run again without the jobs that keep nodes or quota, and never start.

    The same change has often left those jobs half started. They would end if it were undone.
    """
    if (case := blocked.case) is None:
        return blocked
    ends = ends_of_other_jobs(case, blocked.findings[0])
    stuck = [job for job in ends.doubtful_jobs if job != case.ref and ends.cause_of_stuck_job(job)]
    if not stuck:
        return TestedRun()
    later = ends.last_copy_with(case.ref).after_end_of(case, stuck)
    return _judge(later.case_of(case))._replace(is_stand_in=blocked.is_stand_in)


def _template_of(pod: RunObject) -> Manifest:
    spec = {key: value for key, value in pod.manifest["spec"].items() if key not in _FIELDS_OF_CREATED_PODS}
    return {"spec": {**spec, "schedulerName": DEFAULT_SCHEDULER}}


def _stand_in_job(ref: Ref, pods: Sequence[RunObject]) -> RunObject:
    """Return a JobSet that needs `pods` all at once. What the log lacks of them is taken to be allowed."""
    roles: list[Manifest] = []
    for written, number in Counter(canonical_json(_template_of(pod)) for pod in pods).items():
        template = {"spec": with_restricted_security_contexts(decode(written)["spec"])}
        spec = {"parallelism": number, "completions": number, "template": template}
        roles.append({"name": f"pods{len(roles) or ''}", "replicas": 1, "template": {"spec": spec}})
    labels = pods[0].manifest["metadata"].get("labels") or {}
    manifest = {
        "apiVersion": "jobset.x-k8s.io/v1alpha2",
        "kind": "JobSet",
        "metadata": {"name": ref.name, "namespace": ref.namespace, "labels": labels},
        "spec": {"replicatedJobs": roles},
    }
    return RunObject("JobSet.jobset.x-k8s.io", ref.key, manifest)
