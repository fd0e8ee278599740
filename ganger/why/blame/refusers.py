"""The webhooks, admission policies and admission checks that a job's refusal names, and their changes."""

import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from ganger.history.lives import log_subject_of_job
from ganger.interpreting.findings.changes import Action, Change, FieldChange, ListItem
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.interpreting.workloads.creation.refusals import parse_creation_refusal
from ganger.interpreting.workloads.read_kinds.kueue import ADMISSION_CHECK, CLUSTER_QUEUE
from ganger.interpreting.workloads.read_kinds.policies import (
    ADMISSION_POLICY,
    ADMISSION_POLICY_BINDING,
    WEBHOOK_CONFIGURATIONS,
)
from ganger.interpreting.workloads.reporters.disruptions import may_precede_admission
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.retries import deactivation_time


class Refuser(NamedTuple):
    """An object that has refused a job, or the `item` of an object: a webhook, or a queue's check."""

    kind: ReadKind
    name: str
    """Empty if the record lacks the object."""
    item: str = ""
    item_fields: tuple[str, ...] = ()
    """The fields that list such items."""

    def changes_among(self, oldest_first: Sequence[Change]) -> list[Change]:
        """Return the changes that made it what it is. Those before an item was added are of other items."""
        own: list[Change] = []
        for change in oldest_first:
            if (change.kind, change.ref.name) != (self.kind.name, self.name):
                continue
            if change.action is Action.CREATED or any(map(self._is_added_by, change.fields)):
                own = [change]
            elif any(map(self._is_edited_by, change.fields)):
                own.append(change)
        return own

    def _is_added_by(self, field: FieldChange) -> bool:
        is_new = _has_item(field.after, self.item) and not _has_item(field.before, self.item)
        return is_new and self._is_in_list_of_items(field)

    def _is_edited_by(self, field: FieldChange) -> bool:
        if field.path == self.kind.kind.traits.edit_sign:
            return True
        if not self.item:
            return field.path[0] != "metadata"
        is_of_item = ListItem((("name", self.item),)) in field.path
        return is_of_item and self._is_in_list_of_items(field)

    def _is_in_list_of_items(self, field: FieldChange) -> bool:
        return any(name in field.path for name in self.item_fields)


def _has_item(value: Any, name: str) -> bool:
    if isinstance(value, dict):
        return _has_item(value.get("name") or list(value.values()), name)
    if isinstance(value, list):
        return any(_has_item(each, name) for each in value)
    return bool(value == name)


def refusers_of(case: Case, findings: Sequence[Finding]) -> list[Refuser]:
    """Return what refuses a job by rules that ganger does not know."""
    refusers = [each for finding in findings for each in _named_by_api_server(case, finding)]
    if any(each.is_blocking and each.stage in (Stage.CONTROLLER, Stage.QUEUE) for each in findings):
        refusers += _named_by_kueue(case)
    return refusers


def first_refusal_time(case: Case, refusers: Sequence[Refuser], after: int) -> int:
    """Return when the `refusers` first refused the job after a position. A later change is not the cause."""
    names = "|".join(re.escape(name) for each in refusers if (name := each.item or each.name))
    naming = re.compile(rf"""(?:webhook \\"|Policy ')(?:{names})[\\']""".encode())
    job = case.job.parts[0].ref if case.job.parts else case.ref
    for event in case.cluster.log.history(log_subject_of_job(job), after=after, until=case.state.position):
        if naming.search(event.line):
            return event.at
    return deactivation_time(case) or case.now


def _named_by_api_server(case: Case, finding: Finding) -> Iterator[Refuser]:
    if finding.said is None or not finding.needs_change:
        return
    refusal = parse_creation_refusal(finding.said)
    if refusal is None:
        return
    if refusal.code == Code.CREATION_POLICY_DENIED:
        yield Refuser(ADMISSION_POLICY, refusal.name)
        yield Refuser(ADMISSION_POLICY_BINDING, refusal.words.get("binding", ""))
    elif refusal.code in (Code.CREATION_WEBHOOK_DENIED, Code.CREATION_WEBHOOK_FAILED):
        configurations = [
            Refuser(kind, each["metadata"]["name"], refusal.name, ("webhooks",))
            for kind in WEBHOOK_CONFIGURATIONS
            for each in case.objects(kind)
            if _has_item(each.get("webhooks"), refusal.name)
        ]
        yield from configurations or (Refuser(kind, "") for kind in WEBHOOK_CONFIGURATIONS)


def _named_by_kueue(case: Case) -> Iterator[Refuser]:
    """Kueue resets the state of a check when it evicts the Workload. Then only a message names the check."""
    queued = queued_workload(case)
    if queued is None:
        return
    evicted = queued.condition("Evicted")
    is_by_check = evicted.get("status") == "True" and may_precede_admission(evicted.get("reason", ""))
    without_remarks = re.sub(r"\(.*?\)", "", evicted.get("message", ""))
    named = re.findall(r"[\w.-]+", without_remarks.partition(":")[2]) if is_by_check else []
    states = queued.workload.checks
    for name in sorted({*states, *(each["metadata"]["name"] for each in case.objects(ADMISSION_CHECK))}):
        if states.get(name) not in ("Rejected", "Retry") and name not in named:
            continue
        yield Refuser(ADMISSION_CHECK, name)
        if queued.queue is not None:
            fields = ("admissionChecks", "admissionChecksStrategy")
            yield Refuser(CLUSTER_QUEUE, queued.queue.name, name, fields)
