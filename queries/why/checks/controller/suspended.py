"""A job, or a part of it, is suspended, and no queue will resume it."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Phrase, few_of
from ganger.live.jobs.manifests import dotted
from ganger.live.jobs.reader import FieldPath, JobPart
from ganger.live.jobs.registry import READER_OF
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.check import Check
from ganger.queries.why.checks.controller.parts import going_parts, is_general, is_suspended_by_queue, setting


class SuspendedCheck(Check):
    codes = ("controller.suspended", "controller.childSuspended")

    def run(self, case: Case) -> Iterator[Finding]:
        going = list(going_parts(case))
        suspended = [(part, facts.suspended) for part, facts in going if facts.suspended]
        others: list[tuple[JobPart, FieldPath]] = []
        if suspended and (top := suspended[0][0]) is case.job.parts[0]:
            assert top.declared is not None
            if READER_OF[top.declared.name].can_be_queued or not (going[1:] or case.job.bound):
                others, suspended = suspended[1:], suspended[:1]  # its controller suspends and resumes those
            else:
                del suspended[0]  # it only makes no more children
        if not suspended or is_suspended_by_queue(case, suspended[0][0]):
            return
        part, path = suspended[0]
        is_top = part is case.job.parts[0]
        names: Phrase = few_of((each.ref,) for each, _ in suspended)
        resumes = [setting("resume", (), each, at, old=True, new=False) for each, at in suspended]
        follow = [setting("resume", (), each, at, old=True, new=False) for each, at in others]
        remedy = setting("resume", ("resume ", *names), part, path, old=True, new=False)
        assert part.declared is not None
        can_be_queued = READER_OF[part.declared.name].can_be_queued
        can_test = case.job.wanted is not None or not is_general(part)  # else its Pods are not known
        no_queue = [("no queue is known that would resume it",)] if can_be_queued else []
        yield Finding(
            code="controller.suspended" if is_top else "controller.childSuspended",
            status=Effect.BLOCKS,
            summary=("it is suspended",) if is_top else ("a part of it is suspended",),
            clauses=((f"{dotted(path)} is true in ", *names), *no_queue),
            remedies=(
                replace(
                    remedy,
                    edits=tuple(edit for each in (*resumes, *follow) for edit in each.edits if can_test),
                    commands=tuple(command for each in resumes for command in each.commands),
                ),
            ),
        )


CHECK = SuspendedCheck()
