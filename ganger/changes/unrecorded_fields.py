"""What a test of recorded Pods leaves open. The log keeps only those fields of a Pod that scheduling reads.

Admission also reads its security settings and its ServiceAccount. They passed when the Pod was created, so
only a later change of the namespace's Pod Security level, or a deleted ServiceAccount, leaves a doubt.
"""

from collections.abc import Hashable, Iterable, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import first_few
from ganger.interpreting.creation.pod_security import ENFORCE_LABEL
from ganger.interpreting.findings.changes import Action, Change, Operation
from ganger.interpreting.workloads.read_kinds.policies import SERVICE_ACCOUNT
from ganger.report.rows import JobRow

_LEVEL_PATH: Final = ("metadata", "labels", ENFORCE_LABEL)
_STRICTNESS: Final = {None: 0, "privileged": 0, "baseline": 1}
_OF_RESTRICTED: Final = 2


class AdmissionDoubt(NamedTuple):
    """A change in `namespace` that may refuse a Pod by a field which the log lacks, and the `reason`."""

    namespace: str
    reason: str

    def describe(self, trimmed_runs: Iterable[JobRow], changed_at: int) -> str:
        """Return a sentence about the runs that are older than the change; empty if there are none."""
        runs = (row for row in trimmed_runs if row.namespace == self.namespace and row.created <= changed_at)
        jobs = [row.ref.key for row in runs]
        return f"The next run of {first_few(jobs)} was not fully tested: {self.reason}." if jobs else ""


def admission_doubts(operations: Iterable[Operation], trimmed_runs: Sequence[JobRow]) -> dict[Hashable, str]:
    """Return a sentence for each change that may refuse the next of these runs, by the change's identity."""
    sentences = {}
    for operation in operations:
        for change in operation.changes:
            doubt = _doubt_of_change(change)
            if doubt is not None and (sentence := doubt.describe(trimmed_runs, change.at)):
                sentences[change.identity] = sentence
    return sentences


def _doubt_of_change(change: Change) -> AdmissionDoubt | None:
    if change.taken_back is not None:
        return None
    if change.kind == SERVICE_ACCOUNT.name and change.action is Action.DELETED:
        return doubt_of_deleted_account(change.ref)
    level = next((each for each in change.fields if each.path == _LEVEL_PATH), None)
    if change.kind != NAMESPACE.name or level is None:
        return None
    return doubt_of_new_level(change.ref.name, level.before, level.after)


def doubt_of_deleted_account(account: Ref) -> AdmissionDoubt:
    reason = f"the log does not say whether its Pods use the deleted ServiceAccount {account.name}"
    return AdmissionDoubt(account.namespace, reason)


def doubt_of_new_level(namespace: str, before: str | None, after: str | None) -> AdmissionDoubt | None:
    """Return None unless the level has become stricter. An unknown level counts as `restricted`."""
    if _STRICTNESS.get(after, _OF_RESTRICTED) <= _STRICTNESS.get(before, _OF_RESTRICTED):
        return None
    reason = (
        f"the log does not have the securityContext of its Pods, which the Pod Security level {after} checks"
    )
    return AdmissionDoubt(namespace, reason)
