"""The object of a job is deleted, or is being deleted."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.kube.times import rfc3339
from ganger.domain.log.events import ObjectGone
from ganger.history.history import newest_of
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import metadata_of


def deletion_of(case: Case) -> str | None:
    """When the job was deleted; None if it was not."""
    top = case.job.parts[0]
    if top.manifest is not None:
        return metadata_of(top).get("deletionTimestamp")
    until = case.state.position if case.forked_at is None else case.forked_at
    gone = newest_of(case.cluster.log, ObjectGone.__name__, top.ref.subject, after=0, until=until)
    return None if gone is None else rfc3339(gone.at)


class DeletedCheck(Check):
    codes = (Code.CONTROLLER_DELETED,)

    def applies(self, case: Case) -> bool:
        return bool(case.job.parts) and case.job.parts[0].ref == case.ref

    def run(self, case: Case) -> Iterator[Finding]:
        if (when := case.once(deletion_of)) is not None:
            yield Finding(
                code=Code.CONTROLLER_DELETED,
                status=Effect.BLOCKS,
                summary=("it is deleted",),
                clauses=((case.ref, f" was deleted at {when}"),),
                remedies=(Remedy(kind="resubmit", phrase=("submit it again",)),),
            )
