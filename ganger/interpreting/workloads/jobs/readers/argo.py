"""Workflow. Source: Argo Workflows, argoproj.io/v1alpha1."""

import re
from collections.abc import Mapping
from itertools import islice
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.interpreting.workloads.jobs.reader import JobFacts, OperatorProgress, OperatorStatus
from ganger.interpreting.workloads.jobs.readers.general import GeneralReader
from ganger.interpreting.workloads.trimming.declaration import FieldContent, ReadKind, fields

_LOCKS: Final = ("semaphore", "mutex")
_MAX_STEPS: Final = 8
_POD_PENDING_REASON: Final = re.compile(r"[A-Z]\w+(?:: |$)")
"""The form in which a step repeats why its Pod is pending. Source: getPendingReason."""


def _is_step_blocked(step: Any) -> bool:
    """Whether a step is pending because its Pod was refused, or because it waits for a lock."""
    message = step.get("message") if isinstance(step, dict) and step.get("phase") == "Pending" else None
    return bool(message) and not _POD_PENDING_REASON.match(str(message))


def _trim_to_blocked_steps(status: dict[str, Any]) -> dict[str, Any]:
    """Drop all but a few blocked steps: a Workflow can have thousands, and each changes its status."""
    if not isinstance(steps := status.get("nodes"), dict):
        return status
    waiting = ((name, steps[name]) for name in sorted(steps) if _is_step_blocked(steps[name]))
    return {**status, "nodes": dict(islice(waiting, _MAX_STEPS))}


WORKFLOW: Final = ReadKind(
    Kind(name="Workflow", group="argoproj.io", versions=("v1alpha1",), plural="workflows", short=("wf",)),
    fields(
        spec=fields("suspend"),
        status=fields(
            "phase",
            message=FieldContent.TEXT,
            nodes={"*": fields("phase startedAt", message=FieldContent.TEXT)},
            synchronization={lock: fields(holding={lock: FieldContent.TEXT}) for lock in _LOCKS},
        ),
    ),
    narrow_status=_trim_to_blocked_steps,
)


class WorkflowReader(GeneralReader):
    """Reads an Argo Workflow, which reports a rejected Pod only in the status of the Pod's step."""

    can_be_queued = False
    unknown_pods = "the Pods of its steps were not checked"

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        held = name_spec_and_status(manifest)[2].at("synchronization")
        locks = (each.text(lock) for lock in _LOCKS for each in held.at(lock).items_of("holding"))
        return super().parse_job(manifest)._replace(locks=tuple(locks))

    def _operator_status(self, status: ManifestSection) -> OperatorStatus | None:
        steps = status.at("nodes")
        step = next(
            (each for each in map(steps.at, sorted(steps.fields)) if _is_step_blocked(each.fields)), None
        )
        if step is None:
            return None
        said = step.quote_status(self.controller, "Pending", step.text("message"), "startedAt")
        return OperatorStatus(OperatorProgress.WAITS, "one of its steps is pending, and has no Pod", said)
