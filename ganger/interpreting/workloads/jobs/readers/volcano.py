"""Volcano's Job. Source: batch.volcano.sh/v1alpha1."""

import re
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.interpreting.workloads.jobs.reader import (
    CreationOrder,
    JobFacts,
    JobReader,
    LifecyclePolicy,
    PodRole,
)
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.trimming.declaration import FieldContent, ReadKind, fields

_PLUGINS_WITH_PORTS: Final = ("mpi", "pytorch", "ray")
_POLICIES: Final = fields("action event events exitCode")
_DEFAULT_MAX_RETRY: Final = 3
_ABORTED: Final = ("Aborting", "Aborted")
_TERMINATED: Final = ("Terminating", "Terminated")


def _with_resume_count(status: dict[str, Any]) -> dict[str, Any]:
    """Add `resumeCount`, since `retryCount` also counts resumptions. The conditions are too many to store."""
    conditions = status.get("conditions")
    if not isinstance(conditions, list):
        return status
    phases = (each.get("status") for each in conditions if isinstance(each, dict))
    resumes = sum(before in _ABORTED and after == "Restarting" for before, after in pairwise(phases))
    return status | {"resumeCount": resumes} if resumes else status


class VolcanoJobReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(
                name="Job",
                group="batch.volcano.sh",
                versions=("v1alpha1",),
                plural="jobs",
                short=("vcjob", "vj"),
            ),
            fields(
                spec=fields(
                    "maxRetry minAvailable",
                    "schedulerName priorityClassName",
                    plugins=dict.fromkeys(_PLUGINS_WITH_PORTS, fields()),
                    policies=_POLICIES,
                    tasks=fields(
                        "replicas minAvailable",
                        "name",
                        dependsOn=fields(names="name"),
                        policies=_POLICIES,
                        template=FieldContent.POD_TEMPLATE,
                    ),
                ),
                status=fields(
                    "resumeCount retryCount",
                    state=fields("phase reason lastTransitionTime", message=FieldContent.TEXT),
                ),
            ),
            narrow_status=_with_resume_count,
        ),
    )
    controller = "vc-controller-manager"
    name_label = "volcano.sh/job-name"
    makes_first = "PodGroup"
    routine_warning = re.compile("PodGroupPending ")
    ends = True
    replaces_deleted_pods = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, status = name_spec_and_status(manifest)
        tasks, state = spec.required_items("tasks"), status.at("state")
        phase = state.text("phase")
        state_report = state.quote_status(
            self.controller, state.text("reason") or phase, state.text("message")
        )
        minimum = sum(task.number("minAvailable", task.number("replicas", 0)) for task in tasks)
        roles = tuple(_task_role(name, spec, task, index) for index, task in enumerate(tasks))
        later = tuple(
            role.name for role, task in zip(roles, tasks, strict=True) if task.at("dependsOn").fields
        )
        rule = "a task is created only when those that it depends on are ready"
        namespace = ManifestSection(manifest).at("metadata").text("namespace") or "default"
        resume = Command("vcctl", "job", ("resume", "-N", name), namespace)
        return JobFacts(
            roles,
            spec.number("minAvailable", 0) or minimum,
            succeeded=state_report if phase in ("Completing", "Completed") else None,
            failed=state_report if phase in (*_ABORTED, *_TERMINATED, "Failed") else None,
            order=CreationOrder(rule, later, "without dependsOn") if later else None,
            minimum_at=("spec", "minAvailable"),
            other_gang="spec.minAvailable",
            resume=resume if phase in _ABORTED else None,
            adds_ports=any(each in spec.at("plugins").fields for each in _PLUGINS_WITH_PORTS),
            ending_policies=_ending_policies(spec, status),
            used_retries=_used_retries(spec, status),
        )


def _used_retries(spec: ManifestSection, status: ManifestSection) -> int:
    """Return `retryCount` if the Job has failed for reaching `maxRetry`; else 0."""
    retries = status.number("retryCount", 0)
    limit = spec.number("maxRetry", 0) or _DEFAULT_MAX_RETRY
    return retries if status.at("state").text("phase") == "Failed" and retries >= limit else 0


def _ending_policies(spec: ManifestSection, status: ManifestSection) -> tuple[LifecyclePolicy, ...]:
    phase = status.at("state").text("phase")
    if phase in _ABORTED:
        verb = "Abort"
    elif phase in _TERMINATED:
        verb = "Terminate"
    elif _used_retries(spec, status):
        verb = "Restart"
    else:
        return ()
    policies = (policy for owner in (*spec.items_of("tasks"), spec) for policy in _policies_of(owner))
    return tuple(dict.fromkeys(policy for policy in policies if policy.action.startswith(verb)))


def _policies_of(owner: ManifestSection) -> Iterator[LifecyclePolicy]:
    """Yield a policy for each event and exit code in the `policies` of a Job's spec or of a task."""
    for policy in owner.items_of("policies"):
        events = policy.fields.get("events") or []
        if not (isinstance(events, list) and all(isinstance(each, str) for each in events)):
            raise policy.invalid_value_error("events", "must be a list of strings")
        for event in filter(None, (policy.text("event"), *events)):
            yield LifecyclePolicy(policy.text("action"), event)
        # Volcano also accepts a negative code, which `number` refuses.
        if isinstance(code := policy.fields.get("exitCode"), int) and code:
            yield LifecyclePolicy(policy.text("action"), exit_code=code)


def _task_role(name: str, spec: ManifestSection, task: ManifestSection, index: int) -> PodRole:
    """Build the PodRole of a task. Its scheduler and PriorityClass default to those of the Volcano Job."""
    called = task.text("name") or f"default{index}"
    role = task.build_pod_role(
        called,
        task.number("replicas", 0),
        {"volcano.sh/task-spec": called},
        {VolcanoJobReader.name_label: name},
    )
    defaults = {"schedulerName": spec.text("schedulerName") or "volcano"}
    if spec.text("priorityClassName"):
        defaults["priorityClassName"] = spec.text("priorityClassName")
    return role._replace(
        template={**(role.template or {}), "spec": {**defaults, **task.at("template", "spec").fields}}
    )
