"""Whether the objects show that a Queue of Volcano or KAI blocks a job. If so, guesses are left out."""

from ganger.domain.kube.phrase import Phrase
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.why.case.case import Case
from ganger.why.case.same_cause import causes_in_messages
lazy from ganger.why.checks.queue.kai import KaiQueueCheck
lazy from ganger.why.checks.queue.volcano import VolcanoQueueCheck


def is_blocked_by_gang_queue(case: Case) -> bool:
    if not case.state.read_objects:
        return False
    return VolcanoQueueCheck().blocks_job(case) or KaiQueueCheck().blocks_job(case)


def passes_gang_queue_after_change(case: Case) -> bool:
    """Return True if, in a what-if, the Volcano or KAI Queue admits a job that is new or was blocked."""
    before = case.original
    if before is None or not case.state.read_objects:
        return False
    check = next((each for each in (KaiQueueCheck(), VolcanoQueueCheck()) if each.applies(case)), None)
    if check is None or check.read_queues_and_gang(case) is None or check.run(case):
        return False
    if before.unit is None:  # it is new, so its scheduler has reported nothing
        return True
    blames_quota = CauseKind.QUOTA in causes_in_messages(before.unit.reported.messages)
    return check.blocks_job(before) or (isinstance(check, KaiQueueCheck) and not blames_quota)


def borrowing_queue_clauses(case: Case) -> tuple[Phrase, ...]:
    """Return clauses naming the Volcano Queues that exceed their share of the resource the job needs."""
    if not case.state.read_objects:
        return ()
    return tuple(VolcanoQueueCheck().borrower_clauses(case))
