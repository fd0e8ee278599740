"""Volcano's Job. Source: batch.volcano.sh/v1alpha1."""

import re
import shlex
from collections.abc import Mapping
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.domain.workloads.jobs.reader import CreationOrder, JobFacts, JobReader, PodRole
from ganger.domain.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.domain.workloads.trimming.declaration import FieldContent, ReadKind, fields

_PLUGINS_WITH_PORTS: Final = ("mpi", "pytorch", "ray")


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
                    "minAvailable",
                    "schedulerName priorityClassName",
                    plugins=dict.fromkeys(_PLUGINS_WITH_PORTS, fields()),
                    tasks=fields(
                        "replicas minAvailable",
                        "name",
                        dependsOn=fields(names="name"),
                        template=FieldContent.POD_TEMPLATE,
                    ),
                ),
                status=fields(state=fields("phase reason lastTransitionTime", message=FieldContent.TEXT)),
            ),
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
        rule = "a task is created when those that it depends on are ready"
        namespace = ManifestSection(manifest).at("metadata").text("namespace") or "default"
        resume = shlex.join(("vcctl", "job", "resume", "-N", name, "-n", namespace))
        return JobFacts(
            roles,
            spec.number("minAvailable", 0) or minimum,
            succeeded=state_report if phase in ("Completing", "Completed") else None,
            failed=state_report
            if phase in ("Aborting", "Aborted", "Terminating", "Terminated", "Failed")
            else None,
            order=CreationOrder(rule, later, "without dependsOn") if later else None,
            minimum_at=("spec", "minAvailable"),
            resume=resume if phase in ("Aborting", "Aborted") else "",
            adds_ports=any(each in spec.at("plugins").fields for each in _PLUGINS_WITH_PORTS),
        )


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
