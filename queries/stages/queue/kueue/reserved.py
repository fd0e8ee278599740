"""The quota is there: the job waits for admission checks, for its victims, or for Kueue's next cycle."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Phrase, few_of
from ganger.queries.stages.case import Case
from ganger.queries.stages.check import Check
from ganger.queries.stages.queue.kueue.lookup import ticket_of
from ganger.queries.stages.queue.kueue.ticket import Ticket


class QueueReservedCheck(Check):
    codes = ("queue.admissionCheck", "queue.preempts", "queue.hasQuota")

    def run(self, case: Case) -> Iterator[Finding]:
        if (ticket := ticket_of(case)) is None:
            return
        if ticket.has_reservation:
            pending = {name: state for name, state in ticket.workload.checks.items() if state != "Ready"}
            if pending and ticket.condition("Admitted").get("status") != "True":
                clauses: list[Phrase] = [
                    (f"AdmissionCheck {name} is {state}",) for name, state in pending.items()
                ]
                clauses.append(("it holds its quota, and is admitted when all checks are Ready",))
                yield ticket.finding("admissionCheck", clauses, status=Effect.WAITS)
        elif ticket.admission.outcome in ("admitted", "preempts"):
            yield _passes(ticket)


def _passes(ticket: Ticket) -> Finding:
    found = ticket.admission
    flavors = ", ".join(sorted({name for each in found.flavors.values() for name in each.values()}))
    clauses: list[Phrase] = [
        (f"ClusterQueue {found.cluster_queue} has quota for it" + (f" in {flavors}" if flavors else ""),)
    ]
    if found.victims:
        clauses = [(*clauses[0], " once it has preempted ", *few_of((job,) for job in ticket.victims))]
    if (given := sum(found.counts.values())) < (
        wanted := sum(each.count for each in ticket.workload.pod_sets)
    ):
        clauses.append((f"it gets {given} of its {wanted} Pods",))
    clauses += ((f"AdmissionCheck {name} must then become Ready",) for name in found.checks)
    code = "preempts" if found.victims else "hasQuota"
    if not ticket.is_waiting:
        return replace(
            ticket.finding(code, clauses, status=Effect.CLEARED), summary=("Kueue would admit it",)
        )
    waits = ticket.finding(code, clauses, status=Effect.WAITS)
    if not ticket.is_disputed:
        return waits
    doubt = ("Kueue says otherwise: its message may be old, or its Configuration decides",)
    summary = ("ganger finds quota for it",)
    return replace(waits, status=Effect.UNKNOWN, summary=summary, clauses=(*clauses, doubt), agrees=False)


CHECK = QueueReservedCheck()
