"""Validates a new Job or CronJob. Source: Kubernetes 1.37, pkg/apis/batch/validation."""

from collections.abc import Collection, Mapping
from typing import Any, Final

from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.core import Pod
from ganger.interpreting.admission.claims.checks import Faults, items_with_paths
from ganger.interpreting.workloads.validation.batch import (
    BatchJob,
    CronJob,
    CronJobSpec,
    JobSpec,
    JobTemplateSpec,
)
from ganger.interpreting.workloads.validation.cron import ZONED_SCHEDULE, parse_cron_schedule
from ganger.interpreting.workloads.validation.scheduling_blocks import scheduling_block_faults
from ganger.interpreting.workloads.validation.templates import (
    enum_faults,
    negative_value_faults,
    pod_from_template,
    pod_selector_faults,
    template_faults,
)

GENERATED_LABELS: Final = frozenset(
    prefix + name for prefix in ("", "batch.kubernetes.io/") for name in ("controller-uid", "job-name")
)
"""The labels that the API server writes into the template of a Job."""

INDEXED: Final = "Indexed"
NON_INDEXED: Final = "NonIndexed"

_ACTIONS: Final = ("Count", "FailIndex", "FailJob", "Ignore")
_LONGEST_CRON_JOB_NAME: Final = 52


def job_faults(job: BatchJob) -> Faults:
    """Yield the validation errors of a new Job. A selector copied from `kubectl get` output is valid."""
    spec, name = job.spec or JobSpec(), job.meta.name or ""
    pod = pod_from_template(spec.template)
    yield from job_spec_faults("spec", spec, pod)
    if spec.manual_selector:
        yield from pod_selector_faults("spec", spec.selector, pod)
    elif spec.selector is not None and not GENERATED_LABELS.issuperset(spec.selector.match_labels or ()):
        rule = "`selector` not auto-generated: remove it, or set manualSelector"
        yield faults.invalid("spec.selector", spec.selector.dump(), rule)
    if names.subdomain_errors(name):
        return
    if not spec.manual_selector:  # the name becomes the value of a label
        yield from (faults.invalid("metadata.name", name, text) for text in names.label_value_errors(name))
    host = f"{name}-{(spec.completions or 0) - 1}"
    if spec.completion_mode == INDEXED and (spec.completions or 0) > 0 and names.dns_label_errors(host):
        yield faults.invalid("metadata.name", name, f"the hostname of its last Pod is no DNS label: {host}")


def cron_job_faults(cron_job: CronJob) -> Faults:
    spec, name = cron_job.spec or CronJobSpec(), cron_job.meta.name or ""
    if not spec.schedule:
        yield faults.required("spec.schedule")
    else:
        try:
            parse_cron_schedule(
                zoned[2] if (zoned := ZONED_SCHEDULE.fullmatch(spec.schedule)) else spec.schedule
            )
        except ValueError as error:
            yield faults.invalid("spec.schedule", spec.schedule, str(error))
    yield from negative_value_faults("spec", spec)
    yield from enum_faults("spec.concurrencyPolicy", spec.concurrency_policy, ("Allow", "Forbid", "Replace"))
    job = (spec.job_template or JobTemplateSpec()).spec or JobSpec()
    yield from job_spec_faults("spec.jobTemplate.spec", job, pod_from_template(job.template))
    if job.selector is not None:
        rule = "`selector` will be auto-generated"
        yield faults.invalid("spec.jobTemplate.spec.selector", job.selector.dump(), rule)
    if len(name) > _LONGEST_CRON_JOB_NAME:
        yield faults.invalid(
            "metadata.name", name, f"must be no more than {_LONGEST_CRON_JOB_NAME} characters"
        )


def cron_time_zone_faults(new: Mapping[str, Any], old: Mapping[str, Any]) -> Faults:
    """Yield an error if a CronJob's schedule newly uses TZ, or uses it together with `timeZone`."""
    schedule, before = (str((each.get("spec") or {}).get("schedule")) for each in (new, old))
    if "TZ" in schedule and ("TZ" not in before or new["spec"].get("timeZone")):
        yield faults.invalid("spec.schedule", schedule, "cannot use TZ or CRON_TZ: set spec.timeZone instead")


def job_spec_faults(path: str, spec: JobSpec, pod: Pod, claim_volumes: Collection[str] = ()) -> Faults:
    yield from negative_value_faults(path, spec)
    yield from _completion_mode_faults(path, spec)
    yield from _failure_policy_faults(path, spec)
    yield from _scheduling_faults(f"{path}.scheduling", spec)
    at, policy = f"{path}.template.spec.restartPolicy", pod.ensured_spec.restart_policy
    yield from (each for each in template_faults(f"{path}.template", pod, claim_volumes) if each.field != at)
    if policy == "Always":
        yield faults.required(at, 'valid values: "OnFailure", "Never"')
    elif policy == "OnFailure" and spec.pod_failure_policy is not None:
        yield faults.invalid(at, policy, 'only "Never" is supported when podFailurePolicy is specified')
    else:
        yield from enum_faults(at, policy, ("OnFailure", "Never"))


def _completion_mode_faults(path: str, spec: JobSpec) -> Faults:
    yield from enum_faults(f"{path}.completionMode", spec.completion_mode, (NON_INDEXED, INDEXED))
    if spec.max_failed_indexes is not None and spec.backoff_limit_per_index is None:
        yield faults.required(f"{path}.backoffLimitPerIndex", "when maxFailedIndexes is specified")
    if spec.completion_mode != INDEXED:
        given = spec.dump()
        for field in ("backoffLimitPerIndex", "maxFailedIndexes", "successPolicy"):
            if field in given:
                yield faults.invalid(f"{path}.{field}", given[field], "requires indexed completion mode")
    elif spec.completions is None and spec.parallelism is not None:  # without both, both are 1
        yield faults.required(f"{path}.completions", f"when completion mode is {INDEXED}")
    elif spec.completions is not None and (spec.max_failed_indexes or 0) > spec.completions:
        rule = "must be less than or equal to completions"
        yield faults.invalid(f"{path}.maxFailedIndexes", spec.max_failed_indexes, rule)


def _failure_policy_faults(path: str, spec: JobSpec) -> Faults:
    policy = spec.pod_failure_policy
    supported = ("Failed", "TerminatingOrFailed") if policy is None else ("Failed",)
    yield from enum_faults(f"{path}.podReplacementPolicy", spec.pod_replacement_policy, supported)
    for at, rule in items_with_paths(f"{path}.podFailurePolicy.rules", policy.rules if policy else None):
        if rule.action not in _ACTIONS:
            yield faults.not_supported(f"{at}.action", rule.action or "", _ACTIONS)
        elif rule.action == "FailIndex" and spec.backoff_limit_per_index is None:
            yield faults.invalid(f"{at}.action", rule.action, "requires the backoffLimitPerIndex to be set")
        members = {"onExitCodes": rule.on_exit_codes, "onPodConditions": rule.on_pod_conditions}
        yield from faults.exactly_one_faults(
            at, [name for name, each in members.items() if each], list(members)
        )


def _scheduling_faults(path: str, spec: JobSpec) -> Faults:
    if spec.scheduling is None:
        return
    yield from scheduling_block_faults(spec.scheduling.dump(), path)
    policy = spec.scheduling.scheduling_policy
    if policy is None or policy.gang is None or policy.gang.min_count is None:
        return
    parallelism = 1 if spec.parallelism is None else spec.parallelism
    if policy.gang.min_count > parallelism:
        rule = f"must not be greater than parallelism ({parallelism})"
        yield faults.invalid(f"{path}.schedulingPolicy.gang.minCount", policy.gang.min_count, rule)
