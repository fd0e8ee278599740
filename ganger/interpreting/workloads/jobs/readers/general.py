"""Any kind of job, by the conventions of Kubernetes' API: conditions, a phase, `suspend`, and what it owns.

It cannot know how many Pods a job wants, unless the job has made objects of kinds that say so.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.objects import Pod
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.interpreting.workloads.jobs.reader import (
    UNKNOWN_CONTROLLER,
    JobChild,
    JobFacts,
    JobReader,
    OperatorProgress,
    OperatorStatus,
    PodRole,
    is_active,
)
from ganger.interpreting.workloads.trimming.declaration import CONDITIONS, FieldContent, ReadKind, fields

_RETAINED_FIELDS: Final = fields(
    spec=fields("suspend", runPolicy=fields("suspend")),
    status=fields("phase state reason", message=FieldContent.TEXT, conditions=CONDITIONS),
)
_SUCCEEDED: Final = ("Succeeded", "Complete", "Completed")
_FAILED: Final = ("Failed", "Error")
_WAITING: Final = ("Pending", "Queued", "Waiting")
_READY_CONDITIONS: Final = ("Ready", "Available")
_FAULT: Final = re.compile(r"(?<!No)(?<!Not)(?:Fail|Error|Invalid|Stalled)")


def _without_non_string_state(status: dict[str, Any]) -> dict[str, Any]:
    """Drop `state` unless it is a string: many kinds have an object there, which may contain anything."""
    return {name: value for name, value in status.items() if name != "state" or isinstance(value, str)}


def declare_generic_job_kind(name: str, group: str, version: str = "") -> ReadKind:
    """The declaration of a kind that `GeneralReader` reads. Without a `version`, it reads any."""
    kind = Kind(name=name, group=group, versions=(version,), plural=f"{name.lower()}s")
    return ReadKind(kind, _RETAINED_FIELDS, narrow_status=_without_non_string_state)


class GeneralReader(JobReader):
    has_general_status = True
    unknown_pods: ClassVar[str] = "ganger does not know which Pods its controller will create"

    def __init__(self, declared: ReadKind, controller: str = UNKNOWN_CONTROLLER) -> None:
        self.declared, self.controller = declared, controller

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        _, spec, status = name_spec_and_status(manifest)
        phase = (status.text("phase") or status.text("state")).capitalize()
        phase_report = status.quote_status(
            self.controller, status.text("reason") or phase, status.text("message")
        )
        failed, operator_status = (
            status.first_true_condition(self.controller, "Failed"),
            self._operator_status(status),
        )
        if phase in _FAILED and (phase_report.message or failed is None):
            failed = phase_report if phase_report.message or operator_status is None else operator_status.said
        succeeded = (
            phase_report if phase in _SUCCEEDED else status.first_true_condition(self.controller, *_SUCCEEDED)
        )
        suspended = spec.path_if_true("suspend") or spec.at("runPolicy").path_if_true("suspend")
        if operator_status is None and phase in _WAITING and phase_report.message:
            operator_status = OperatorStatus(
                OperatorProgress.WAITS, f"its controller reports the phase {phase}", phase_report
            )
        return JobFacts(
            (PodRole("main", 0, None),),
            suspended=suspended,
            succeeded=None if failed else succeeded,
            failed=failed,
            operator_status=operator_status,
            unchecked=(self.unknown_pods,),
        )

    def has_created_no_children(self, manifest: Mapping[str, Any]) -> bool:
        """Whether the job's status shows that it has created no child, not even an unread one."""
        return False

    def _operator_status(self, status: ManifestSection) -> OperatorStatus | None:
        """Report the first condition that shows a fault, else one that shows the job unready, or None."""
        unready = None
        for each in status.items_of("conditions"):
            name, value, reason = each.text("type"), each.text("status"), each.text("reason")
            said = each.quote_status(self.controller, reason or name, each.text("message"))
            if value == "True" if _FAULT.search(name) else value == "False" and _FAULT.search(reason):
                fault = f"its condition {name} is {value}" + (f" with the reason {reason}" if reason else "")
                return OperatorStatus(OperatorProgress.WAITS, fault, said, is_fault=True)
            if value == "False" and name in _READY_CONDITIONS and unready is None:
                unready = OperatorStatus(
                    OperatorProgress.WAITS_FOR_READY, f"its condition {name} is False", said
                )
        return unready

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        """Return the Pods that the job's child objects lack; None if that is unknown.

        The result is empty only if children with known counts own all of the job's active Pods.
        """
        is_known = facts.roles and all(role.template for role in facts.roles)
        if is_known and not children and self.has_created_no_children(manifest):
            return super().missing_pods(manifest, facts, pods, children)
        lacking = [role._replace(path=()) for child in children for role in child.missing or ()]
        counted = sum(is_active(pod) for child in children if child.missing is not None for pod in child.pods)
        return lacking if lacking or 0 < counted == sum(map(is_active, pods)) else None
