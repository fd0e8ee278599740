"""Job and CronJob. Source: Kubernetes 1.34, batch/v1 and the Job controller's manageJob.

The Job controller writes a Job's own `minCount` back to its PodGroup. So a remedy changes the Job, or the
Workload from which the PodGroup is made.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Any, Final, NamedTuple

from ganger.domain.errors import FieldError
from ganger.domain.kube.job_indexes import COMPLETION_INDEX, JOB_NAME, count_indexes
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import DISRUPTION_TARGET, Pod
from ganger.interpreting.admission import faults
from ganger.interpreting.workloads.jobs.group_requests import (
    BLOCK_OF_PODS,
    read_joined_workload,
    read_request_of_job,
)
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.interpreting.workloads.jobs.reader import (
    JOB_OWNER,
    JOINING_ANNOTATIONS,
    JobChild,
    JobFacts,
    JobReader,
    OperatorProgress,
    OperatorStatus,
    PodNaming,
    PodRole,
    is_active,
)
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.trimming.declaration import (
    CONDITIONS,
    MIN_PARALLELISM,
    FieldContent,
    ReadKind,
    fields,
)
from ganger.text.counts import parse_count

JOB_SPEC: Final = fields(
    "parallelism completions completionMode suspend activeDeadlineSeconds backoffLimit podReplacementPolicy "
    "backoffLimitPerIndex",
    "managedBy",
    podFailurePolicy=fields(rules=fields("action", onPodConditions=fields("type status"))),
    scheduling=BLOCK_OF_PODS,
    template=FieldContent.POD_TEMPLATE,
)


DEFAULT_BACKOFF_LIMIT: Final = 6
TEMPLATE_SUFFIX: Final = "-pgt-0"
"""Follows the name of a Job in the name of its PodGroup's template."""
_SUCCEEDED: Final = ("Complete", "SuccessCriteriaMet")
_FAILED: Final = ("Failed", "FailureTarget")
EXCLUSIVE_JOBS: Final = "alpha.jobset.sigs.k8s.io/exclusive-topology"
BY_NODE_SELECTOR: Final = "alpha.jobset.sigs.k8s.io/node-selector"
"""A JobSet passes these two annotations on to the templates of its Jobs."""


def wanted_pods_after_successes(parallelism: int, completions: int | None, succeeded: int) -> int:
    """Return how many Pods a Job wants now. Without `completions`, one success is enough."""
    if completions is None:
        return 0 if succeeded else parallelism
    return max(0, min(parallelism, completions - succeeded))


def parallel_pod_count(spec: ManifestSection, succeeded: int = 0, given_up: int = 0) -> int:
    return wanted_pods_after_successes(
        spec.number("parallelism", 1), _reachable_completions(spec, given_up), succeeded
    )


def _reachable_completions(spec: ManifestSection, given_up: int) -> int | None:
    completions = spec.number("completions", None)
    return None if completions is None else completions - given_up


class BatchJobCounts(NamedTuple):
    """The counters of a Job. `completions` excludes the failed indexes. `ended` is in RFC 3339."""

    parallelism: int
    completions: int | None
    succeeded: int
    failed_indexes: int
    ended: str | None


def read_job_counts(job: Mapping[str, Any]) -> BatchJobCounts:
    """Return the counters of a Job. Raise ValueError as `BatchJobReader.parse_job` does."""
    _, spec, status = name_spec_and_status(job)
    true = (each for each in status.items_of("conditions") if each.text("status") == "True")
    ends = (each.text("lastTransitionTime") for each in true if each.text("type") in _SUCCEEDED + _FAILED)
    failed, succeeded = _count_failed_indexes(status), status.number("succeeded", 0)
    ended = min(ends, default=job["metadata"].get("deletionTimestamp"))
    return BatchJobCounts(
        spec.number("parallelism", 1), _reachable_completions(spec, failed), succeeded, failed, ended
    )


def missing_pod_count(spec: ManifestSection, pods: Sequence[Pod], counted: int = 0, given_up: int = 0) -> int:
    """Return how many more active Pods a Job needs.

    `counted` is `status.succeeded`, which lags behind but includes deleted Pods.
    """
    succeeded = max(counted, sum(pod.phase == "Succeeded" for pod in pods))
    return max(0, parallel_pod_count(spec, succeeded, given_up) - sum(map(is_active, pods)))


def job_pod_naming(name: str, *, is_indexed: bool) -> PodNaming:
    """Return the name and label patterns for a Job's Pods, without the real names' random suffix."""
    index = [(COMPLETION_INDEX, "{index}")] if is_indexed else []
    return PodNaming(f"{name}-{{index}}", tuple(index))


def _with_groups(facts: JobFacts, job: ManifestSection, name: str, owner: tuple[str, str] | None) -> JobFacts:
    """Add the group that a Job, or a template of Jobs, asks for. `owner` is the Job's controller."""
    groups = read_request_of_job(
        job.at("spec"), name + TEMPLATE_SUFFIX, facts.roles[0], is_owned=owner is not None
    )
    is_stated = job.at("spec", "scheduling", "schedulingPolicy", "gang").fields.get("minCount") is not None
    minimum = groups[0].min_count if groups and is_stated else None
    return facts._replace(groups=groups, minimum=minimum, joins=read_joined_workload(job, owner))


def controller_of(job: ManifestSection) -> tuple[str, str] | None:
    """Return the kind and name of an object's controller."""
    owners = (
        each for each in job.at("metadata").items_of("ownerReferences") if each.path_if_true("controller")
    )
    return next(((each.text("kind"), each.text("name")) for each in owners), None)


def _do_pods_need_each_other(spec: ManifestSection) -> bool | None:
    """Return True if a Job asks for a gang, or runs all its indexes at once, as ranks do; else None."""
    has_gang = spec.at("scheduling", "schedulingPolicy").fields.get("gang") is not None
    is_sweep = spec.number("completions", 0) > spec.number("parallelism", 1)
    return has_gang or (spec.text("completionMode") == "Indexed" and not is_sweep) or None


def _count_survived_evictions(spec: ManifestSection, status: ManifestSection) -> int | None:
    """Return how many evicted Pods a Job survives; None if no limit is known. A failed index fails it."""
    for rule in spec.at("podFailurePolicy").items_of("rules"):
        if _matches_evicted_pods(rule):
            if rule.text("action") == "Count":
                break
            return None if rule.text("action") == "Ignore" else 0
    if spec.number("backoffLimitPerIndex", None) == 0:
        return 0
    limit = _backoff_limit(spec)
    return None if limit is None else max(limit - status.number("failed", 0), 0)


def _count_safe_evictions(spec: ManifestSection, status: ManifestSection) -> int:
    """Return how many of its Pods a Job is sure to replace if they are evicted at once."""
    rules = list(spec.at("podFailurePolicy").items_of("rules"))
    # The first rule that matches counts. One about exit codes may match, since an eviction kills containers.
    possible = list(takewhile(lambda rule: not _matches_evicted_pods(rule), rules))
    certain = rules[len(possible) :][:1]
    actions = {rule.text("action") for rule in possible} | {certain[0].text("action") if certain else "Count"}
    parallelism = spec.number("parallelism", 1)
    if actions == {"Ignore"}:
        return parallelism
    if not actions <= {"Ignore", "Count"}:
        return 0
    failed, per_index = status.number("failed", 0), spec.number("backoffLimitPerIndex", None)
    if per_index is not None and failed >= per_index:  # all failures may be of one index
        return 0
    limit = _backoff_limit(spec)
    return parallelism if limit is None else max(limit - failed, 0)


def _matches_evicted_pods(rule: ManifestSection) -> bool:
    return any(
        each.text("type") == DISRUPTION_TARGET and each.text("status") in ("", "True")
        for each in rule.items_of("onPodConditions")
    )


def _backoff_limit(spec: ManifestSection) -> int | None:
    has_limit_per_index = spec.number("backoffLimitPerIndex", None) is not None
    return spec.number("backoffLimit", None if has_limit_per_index else DEFAULT_BACKOFF_LIMIT)


def _count_failed_indexes(status: ManifestSection) -> int:
    """Count the indexes that have used up their backoffLimitPerIndex. They get no more Pods."""
    if (count := count_indexes(status.text("failedIndexes"))) is None:
        raise status.invalid_value_error("failedIndexes", "must be indexes such as 1,3-5")
    return count


class BatchJobReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="Job", group="batch", versions=("v1",), plural="jobs"),
            fields(
                spec=JOB_SPEC,
                status=fields("startTime ready succeeded failed failedIndexes", conditions=CONDITIONS),
            ),
            annotations=(MIN_PARALLELISM, *JOINING_ANNOTATIONS, EXCLUSIVE_JOBS, BY_NODE_SELECTOR),
            if_managed="ready",
        )
    )
    controller = "job-controller"
    name_label = JOB_NAME
    managers = ("kubernetes.io/job-controller",)
    public_labels = ("job-name",)
    uid_labels = ("batch.kubernetes.io/controller-uid", "controller-uid")
    unpredicted_labels = ()
    has_fixed_template = True
    is_managed_by_kueue = True
    returns_quota_early = True

    def possible_mistakes(self, manifest: Mapping[str, Any]) -> list[str]:
        has_no_time = ManifestSection(manifest).at("spec").number("activeDeadlineSeconds", None) == 0
        return ["its activeDeadlineSeconds is 0, so it may fail at once"] if has_no_time else []

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, status = name_spec_and_status(manifest)
        succeeded = status.number("succeeded", 0)
        number = parallel_pod_count(spec, succeeded, _count_failed_indexes(status))
        if failed := status.first_true_condition(self.controller, *_FAILED):
            number = parallel_pod_count(spec, succeeded)  # its failed indexes are still to be done
        suspended = spec.path_if_true("suspend")
        manager, ready = spec.non_default_managed_by(*self.managers), status.number("ready", 0)
        runs = OperatorStatus(OperatorProgress.RUNS, f"its status counts {count_noun(ready, 'ready Pod')}")
        role = spec.build_pod_role("main", number, {}, {JOB_NAME: name, "job-name": name})
        facts = JobFacts(
            (
                role._replace(
                    naming=job_pod_naming(name, is_indexed=spec.text("completionMode") == "Indexed")
                ),
            ),
            suspended=suspended,
            succeeded=status.first_true_condition(self.controller, *_SUCCEEDED),
            failed=failed,
            zero=spec.path_if_zero("parallelism"),
            deadline=None
            if suspended
            else status.time_after_start(spec.number("activeDeadlineSeconds", None)),
            manager=manager,
            operator_status=runs if manager and 0 < number <= ready else None,
            blocked=status.first_true_condition(self.controller, "SchedulingBlocked"),
            failed_pods=status.number("failed", 0),
            pods_need_each_other=_do_pods_need_each_other(spec),
            evictions_survived=_count_survived_evictions(spec, status),
            safe_evictions=0 if manager else _count_safe_evictions(spec, status),
        )
        whole = ManifestSection(manifest)
        return _with_groups(facts, whole, name, controller_of(whole))

    def kueue_webhook_errors(self, manifest: Mapping[str, Any], queue: str) -> Iterator[FieldError]:
        least = ManifestSection(manifest).at("metadata", "annotations").text(MIN_PARALLELISM)
        parallelism = ManifestSection(manifest).at("spec").number("parallelism", 1)
        if (count := parse_count(least)) is not None and not 0 < count < parallelism:
            rule = f"Kueue needs more than 0, and less than spec.parallelism ({parallelism})"
            yield faults.invalid(f"metadata.annotations[{MIN_PARALLELISM}]", least, rule)

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole]:
        _, spec, status = name_spec_and_status(manifest)
        number = missing_pod_count(spec, pods, status.number("succeeded", 0), _count_failed_indexes(status))
        return [facts.roles[0]._replace(number=number)]


class CronJobReader(JobReader):
    """Reads a CronJob. Only its unfinished Jobs count, or its latest Job if all have finished."""

    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="CronJob", group="batch", versions=("v1",), plural="cronjobs", short=("cj",)),
            fields(
                spec=fields(
                    "schedule timeZone suspend concurrencyPolicy startingDeadlineSeconds",
                    jobTemplate=fields(
                        metadata=fields(
                            annotations=fields("", " ".join(JOINING_ANNOTATIONS)), labels=FieldContent.LABELS
                        ),
                        spec=JOB_SPEC,
                    ),
                ),
                status=fields("lastScheduleTime lastSuccessfulTime", active=fields(names="name")),
            ),
        ),
        ".spec.jobTemplate.spec.managedBy",
        ".spec.jobTemplate.spec.suspend",
    )
    controller = "cronjob-controller"
    child_names = (("Job", r"(.+)-\d{8,}"),)  # with the minute for which it is made, counted from 1970
    unpredicted_labels = (*BatchJobReader.uid_labels, JOB_NAME, "job-name", COMPLETION_INDEX)
    repeats = True
    can_be_queued = False
    in_the_way = "its current Job"

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, _ = name_spec_and_status(manifest)
        job = spec.at("jobTemplate", "spec")
        role = job.build_pod_role("main", parallel_pod_count(job), {}, {})._replace(owner=JOB_OWNER)
        facts = JobFacts(
            (role,),
            suspended=spec.path_if_true("suspend"),
            zero=job.path_if_zero("parallelism"),
            makes={BatchJobReader.declared.name: 1},
            pods_need_each_other=_do_pods_need_each_other(job),
        )
        return _with_groups(facts, spec.at("jobTemplate"), name, (self.declared.kind.name, name))

    def current_children(self, children: Sequence[JobChild]) -> Sequence[JobChild]:
        return list(filter(_is_unfinished, children)) or sorted(children, key=_creation_sort_key)[-1:]

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        if not children:
            return () if has_last_run_succeeded(manifest) else facts.roles
        if any(child.missing is None for child in children):
            return None
        number = sum(role.number for child in children for role in child.missing or ())
        return [facts.roles[0]._replace(number=number)]


def has_last_run_succeeded(cron_job: Mapping[str, Any]) -> bool:
    """Whether a CronJob has succeeded since it was last scheduled. Raise ValueError for a bad time."""
    status = ManifestSection(cron_job).at("status")
    succeeded = status.time("lastSuccessfulTime")
    return succeeded is not None and succeeded >= (status.time("lastScheduleTime") or 0)


def _is_unfinished(job: JobChild) -> bool:
    return any(map(is_active, job.pods)) if job.part.facts is None else not job.part.facts.has_ended


def _creation_sort_key(job: JobChild) -> tuple[str, str]:
    metadata = (job.part.manifest or {}).get("metadata", {})
    return metadata.get("creationTimestamp") or "", job.part.ref.name
