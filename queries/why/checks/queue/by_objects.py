"""Whether the objects show that a Queue of Volcano or KAI holds a job. Guesses at that are left out then."""

from ganger.domain.findings.phrase import Phrase
from ganger.queries.why.case.case import Case


def is_held_by_gang_queue(case: Case) -> bool:
    if not case.state.read_objects:
        return False
    from ganger.queries.why.checks.queue import kai, volcano

    return volcano.CHECK.holds(case) or kai.CHECK.holds(case)


def borrowed_by_other_queues(case: Case) -> tuple[Phrase, ...]:
    """Clauses on the Queues of Volcano that have more than their share of what the job waits for."""
    if not case.state.read_objects:
        return ()
    from ganger.queries.why.checks.queue import volcano

    return tuple(volcano.CHECK.borrowed(case))
