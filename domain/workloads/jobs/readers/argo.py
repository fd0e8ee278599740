"""Workflow. Source: Argo Workflows, argoproj.io/v1alpha1."""

import re
from collections.abc import Mapping
from itertools import islice
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.workloads.jobs.manifests import Section, sections_of
from ganger.domain.workloads.jobs.reader import JobFacts, OperatorStatus, Progress
from ganger.domain.workloads.jobs.readers.general import GeneralReader
from ganger.domain.workloads.kept.declaration import ReadKind, Value, fields

_LOCKS: Final = ("semaphore", "mutex")
_MOST_STEPS: Final = 8
_OF_ITS_POD: Final = re.compile(r"[A-Z]\w+(?:: |$)")
"""How a step repeats the reason for which its Pod is pending. Source: getPendingReason."""


def _waits(step: Any) -> bool:
    """The message is why its Pod was refused, or which lock it waits for."""
    message = step.get("message") if isinstance(step, dict) and step.get("phase") == "Pending" else None
    return bool(message) and not _OF_ITS_POD.match(str(message))


def _with_waiting_steps(status: dict[str, Any]) -> dict[str, Any]:
    """A Workflow can have thousands of steps, and each of them changes its status."""
    if not isinstance(steps := status.get("nodes"), dict):
        return status
    waiting = ((name, steps[name]) for name in sorted(steps) if _waits(steps[name]))
    return {**status, "nodes": dict(islice(waiting, _MOST_STEPS))}


WORKFLOW: Final = ReadKind(
    Kind(name="Workflow", group="argoproj.io", versions=("v1alpha1",), plural="workflows", short=("wf",)),
    fields(
        spec=fields("suspend"),
        status=fields(
            "phase",
            message=Value.TEXT,
            nodes={"*": fields("phase startedAt", message=Value.TEXT)},
            synchronization={lock: fields(holding={lock: Value.TEXT}) for lock in _LOCKS},
        ),
    ),
    narrow_status=_with_waiting_steps,
)


class WorkflowReader(GeneralReader):
    """Its conditions say nothing of its start. A Pod that is refused shows only in the status of its step."""

    can_be_queued = False
    unknown_pods = "the Pods of its steps were not checked"

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        held = sections_of(manifest)[2].at("synchronization")
        locks = (each.text(lock) for lock in _LOCKS for each in held.at(lock).each("holding"))
        return super().facts(manifest)._replace(locks=tuple(locks))

    def _word(self, status: Section) -> OperatorStatus | None:
        steps = status.at("nodes")
        step = next((each for each in map(steps.at, sorted(steps.fields)) if _waits(each.fields)), None)
        if step is None:
            return None
        said = step.quoted(self.controller, "Pending", step.text("message"), "startedAt")
        return OperatorStatus(Progress.WAITS, "one of its steps is pending, and has no Pod", said)
