"""Whether the objects show that a Queue of Volcano or KAI holds a job. Guesses at that are left out then."""

from ganger.queries.stages.case import Case
from ganger.queries.stages.queue import kai, volcano


def is_held_by_gang_queue(case: Case) -> bool:
    return volcano.CHECK.holds(case) or kai.CHECK.holds(case)
