"""Any kind of job, by the conventions of Kubernetes' API: conditions, a phase, `suspend`, and what it owns.

It cannot know how many Pods a job wants, unless the job has made objects of kinds that say so.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.manifests import Section, sections_of
from ganger.domain.workloads.jobs.reader import (
    UNKNOWN_CONTROLLER,
    JobChild,
    JobFacts,
    JobReader,
    OperatorStatus,
    PodRole,
    Progress,
    is_active,
)
from ganger.domain.workloads.kept.declaration import CONDITIONS, ReadKind, Value, fields

_KEPT: Final = fields(
    spec=fields("suspend", runPolicy=fields("suspend")),
    status=fields("phase state reason", message=Value.TEXT, conditions=CONDITIONS),
)
_SUCCEEDED: Final = ("Succeeded", "Complete", "Completed")
_FAILED: Final = ("Failed", "Error")
_WAITING: Final = ("Pending", "Queued", "Waiting")
_WELL: Final = ("Ready", "Available")
_FAULT: Final = re.compile(r"(?<!No)(?<!Not)(?:Fail|Error|Invalid|Stalled)")


def _without_nested_state(status: dict[str, Any]) -> dict[str, Any]:
    """Many kinds have an object of their own in `state`, which may hold anything."""
    return {name: value for name, value in status.items() if name != "state" or isinstance(value, str)}


def general_kind(name: str, group: str, version: str = "") -> ReadKind:
    """The declaration of a kind that `GeneralReader` reads. Without a `version`, it reads any."""
    kind = Kind(name=name, group=group, versions=(version,), plural=f"{name.lower()}s")
    return ReadKind(kind, _KEPT, narrow_status=_without_nested_state)


class GeneralReader(JobReader):
    has_general_status = True
    unknown_pods: ClassVar[str] = "ganger does not know which Pods its controller will make"

    def __init__(self, declared: ReadKind, controller: str = UNKNOWN_CONTROLLER) -> None:
        self.declared, self.controller = declared, controller

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        _, spec, status = sections_of(manifest)
        phase = (status.text("phase") or status.text("state")).capitalize()
        said = status.quoted(self.controller, status.text("reason") or phase, status.text("message"))
        failed, word = status.condition(self.controller, "Failed"), self._word(status)
        if phase in _FAILED and (said.message or failed is None):
            failed = said if said.message or word is None else word.said
        succeeded = said if phase in _SUCCEEDED else status.condition(self.controller, *_SUCCEEDED)
        suspended = spec.if_true("suspend") or spec.at("runPolicy").if_true("suspend")
        if word is None and phase in _WAITING and said.message:
            word = OperatorStatus(Progress.WAITS, f"its phase is {phase}", said)
        return JobFacts(
            (PodRole("main", 0, None),),
            suspended=suspended,
            succeeded=None if failed else succeeded,
            failed=failed,
            operator_status=word,
            unchecked=(self.unknown_pods,),
        )

    def is_new(self, manifest: Mapping[str, Any]) -> bool:
        """Whether its status shows that it has made nothing, not even a child that was not read."""
        return False

    def _word(self, status: Section) -> OperatorStatus | None:
        """A condition that tells of a fault; else one which says that the job is not ready."""
        unready = None
        for each in status.each("conditions"):
            name, value, reason = each.text("type"), each.text("status"), each.text("reason")
            said = each.quoted(self.controller, reason or name, each.text("message"))
            if value == "True" if _FAULT.search(name) else value == "False" and _FAULT.search(reason):
                return OperatorStatus(
                    Progress.WAITS, "a condition in its status reports a fault", said, is_fault=True
                )
            if value == "False" and name in _WELL and unready is None:
                unready = OperatorStatus(Progress.WAITS_FOR_READY, f"its condition {name} is False", said)
        return unready

    def missing(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        """What its children lack. That they lack nothing counts only while they have all its active Pods."""
        is_known = facts.roles and all(role.template for role in facts.roles)
        if is_known and not children and self.is_new(manifest):
            return super().missing(manifest, facts, pods, children)
        lacking = [role._replace(path=()) for child in children for role in child.missing or ()]
        counted = sum(is_active(pod) for child in children if child.missing is not None for pod in child.pods)
        return lacking if lacking or 0 < counted == sum(map(is_active, pods)) else None
