"""Gangs that another system gates: a simulation shows only whether there is room for them."""

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Final

from ganger.domain.kube.phrase import Ref
from ganger.queue.observed_queue import gated_gangs
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.kueue_admissions import AdmissionComparison
from ganger.why.case.case import Case
from ganger.why.doors.whatif import dry_run_once_admitted, unknown_room_reason

_MAX_GANGS: Final = 100


class HeldOutcome(WhatIfPart, frozen=True, kw_only=True):
    """A gang that another system keeps waiting, and whether it alone would fit at the end of each fork."""

    group: str
    job: str = ""
    """The job of the gang."""
    system: str
    """The system that keeps the gang waiting."""
    room_without: str
    """As `room`, but without the change."""
    room: str
    """Where it fits with the change, as in `3 Pods fit on n1, n2`. Empty if nowhere, or if `unknown`."""
    unknown_without: str
    """As `unknown`, but without the change."""
    unknown: str
    """Why ganger cannot tell whether it fits with the change. Empty if ganger can tell."""

    @property
    def affected(self) -> bool:
        """Whether the change makes room for it, or takes it, or may do so."""
        return bool(self.room) != bool(self.room_without) or bool(self.unknown) != bool(self.unknown_without)


def gated_gang_outcomes(
    without: Fork, changed: Fork, kueue: AdmissionComparison | None, job_of: Mapping[str, str]
) -> Iterator[HeldOutcome]:
    """Yield, for each gang gated in both forks, whether it would fit in each.

    Room starts no gang that the model of Kueue keeps waiting, so such gangs are left out. A gang that the
    model admits in both forks is named only if the change affects its room.
    """
    judged = kueue.judged_groups() if kueue else set()
    admitted = kueue.groups_with_due_admission() if kueue else set()
    gated = (
        gang
        for gang in gated_gangs(changed.cluster, changed.state)
        if without.state.group_of(gang.group.subject) is not None and gang.group.subject not in judged
    )
    for gang in islice(gated, _MAX_GANGS):
        subject = gang.group.subject
        room_without, unknown_without = _fit_text_and_unknown_reason(without, subject)
        room, unknown = _fit_text_and_unknown_reason(changed, subject)
        outcome = HeldOutcome(
            group=subject,
            job=job_of.get(subject, subject),
            system=gang.system.system,
            room_without=room_without,
            room=room,
            unknown_without=unknown_without,
            unknown=unknown,
        )
        if outcome.affected or subject not in admitted:
            yield outcome


def _fit_text_and_unknown_reason(fork: Fork, subject: str) -> tuple[str, str]:
    """Return two texts: where the group's Pods fit, and why that is unknown. Each may be empty."""
    case = Case(fork.cluster, fork.state, fork.clock.now(), Ref.parse(subject))
    opinion = dry_run_once_admitted(case).opinion
    if unknown := unknown_room_reason(case, opinion):
        return "", unknown.text
    if opinion is None or opinion.refuses:
        return "", ""
    return opinion.fitting_pods_text, ""
