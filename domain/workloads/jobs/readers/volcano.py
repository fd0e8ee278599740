"""Volcano's Job. Source: batch.volcano.sh/v1alpha1."""

import re
import shlex
from collections.abc import Mapping
from typing import Any

from ganger.domain.kube.kinds import Kind
from ganger.domain.workloads.jobs.manifests import Section, sections_of
from ganger.domain.workloads.jobs.reader import JobFacts, JobReader, Order, PodRole
from ganger.domain.workloads.jobs.unchecked_fields import with_unchecked
from ganger.domain.workloads.kept.declaration import ReadKind, Value, fields


class VolcanoJobReader(JobReader):
    declared = with_unchecked(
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
                    "minAvailable",
                    "schedulerName priorityClassName",
                    tasks=fields(
                        "replicas minAvailable",
                        "name",
                        dependsOn=fields(names="name"),
                        template=Value.POD_TEMPLATE,
                    ),
                ),
                status=fields(state=fields("phase reason lastTransitionTime", message=Value.TEXT)),
            ),
        ),
        ".spec.volumes",
        ".spec.tasks[*].partitionPolicy",
        ".spec.tasks[*].topologyPolicy",
    )
    controller = "vc-controller-manager"
    name_label = "volcano.sh/job-name"
    makes_first = "PodGroup"
    routine_warning = re.compile("PodGroupPending ")
    ends = True

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, status = sections_of(manifest)
        tasks, state = spec.required("tasks"), status.at("state")
        phase = state.text("phase")
        said = state.quoted(self.controller, state.text("reason") or phase, state.text("message"))
        minimum = sum(task.number("minAvailable", task.number("replicas", 0)) for task in tasks)
        roles = tuple(_role(name, spec, task, index) for index, task in enumerate(tasks))
        later = tuple(
            role.name for role, task in zip(roles, tasks, strict=True) if task.at("dependsOn").fields
        )
        rule = "a task is created when those that it depends on are ready"
        namespace = Section(manifest).at("metadata").text("namespace") or "default"
        resume = shlex.join(("vcctl", "job", "resume", "-N", name, "-n", namespace))
        return JobFacts(
            roles,
            spec.number("minAvailable", 0) or minimum,
            succeeded=said if phase in ("Completing", "Completed") else None,
            failed=said if phase in ("Aborting", "Aborted", "Terminating", "Terminated", "Failed") else None,
            order=Order(rule, later, "without dependsOn") if later else None,
            minimum_at=("spec", "minAvailable"),
            resume=resume if phase in ("Aborting", "Aborted") else "",
        )


def _role(name: str, spec: Section, task: Section, index: int) -> PodRole:
    """The scheduler and the priority of the Job are the defaults of its Pods."""
    called = task.text("name") or f"default{index}"
    role = task.role(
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
