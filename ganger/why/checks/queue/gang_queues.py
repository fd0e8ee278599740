"""A gang that a Queue of Volcano or KAI gates, as the objects show.

The configuration of their schedulers is not in the objects. So a finding states what it assumes, if another
configuration would change it.
"""

from abc import abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from difflib import get_close_matches
from typing import ClassVar, Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import (
    OwnQueue,
    Phrase,
    Private,
    Ref,
    join_first_few,
    join_phrases,
    name_of_queue,
)
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.kube.resources import CPU
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.findings.quota_shortage import QuotaHolder, QuotaRow, QuotaShortage, deciding_rows
from ganger.interpreting.findings.shortage import Horizon
from ganger.interpreting.quota.gang_queues import GangQueues, QueuedGang, QuotaOverrun
from ganger.interpreting.quota.kai import GPU
from ganger.interpreting.quota.volcano import CLUSTER, OVERCOMMIT, SHARE
from ganger.interpreting.workloads.queues.gang_queues import GangQueueReader
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.text.ages import for_duration_suffix
from ganger.why.case.case import Case
from ganger.why.case.same_cause import causes_in_messages
from ganger.why.checks.awaited.quota_users import (
    MAX_EXAMINED_JOBS,
    should_examine_other_jobs,
    with_quota_user_advice,
)
from ganger.why.checks.check import Check
lazy from ganger.why.checks.queue.kueue.remedies import set_fields_remedy

UNREADABLE: Final = "queue.unreadable"
_OF_CLUSTER: Final = (CLUSTER, OVERCOMMIT)
_CHANGING: Final = (SHARE, OVERCOMMIT)
"""The rules whose limits can rise when other jobs end."""

_ASK_FOR_A_QUEUE = "ask your administrator which queue to use"


class GangQueueCheck(Check):
    """The base class of the checks of Volcano's and KAI's Queues.

    - `queue.overLimit`: The gang would exceed a limit of its Volcano or KAI Queue, or of a parent Queue.
      Under Volcano, an `Inqueue` PodGroup counts against the limit even if it never gets
      Pods. See docs/reference/quota.md#volcano-and-kai.
    - `queue.unusable`: The Volcano or KAI Queue is not open, has child Queues, or has another
      `kai.scheduler/node-pool` than the PodGroup. Or the Queue or its parent does not exist.
      Before 0.13, KAI also skips a Queue that names no parent.
    - `queue.unreadable`: A Volcano or KAI Queue has an invalid value, or its parents form a cycle.
    """

    codes: ClassVar[tuple[str, ...]] = (Code.QUEUE_OVER_LIMIT, Code.QUEUE_UNUSABLE, UNREADABLE)
    reader: ClassVar[GangQueueReader]

    def applies(self, case: Case) -> bool:
        unit = case.unit
        if (
            unit is None
            or unit.reported.gang_system is None
            or unit.reported.gang_system.system != self.reader.system
        ):
            return False
        return unit.reported.gating_system is not None or unit.entity is not None

    def run(self, case: Case) -> list[Finding]:
        return case.cached(self._compute_findings, key=type(self))

    def blocks_job(self, case: Case) -> bool:
        return self.applies(case) and any(each.is_blocking for each in self.run(case))

    @abstractmethod
    def findings_for_gang(self, case: Case, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        """Yield the findings for a gang whose queue exists."""

    def read_queues_and_gang(self, case: Case) -> tuple[GangQueues, QueuedGang] | None:
        """Return all queues and the job's gang; None if the gang, its queue or an ancestor was not read."""
        unit, kind = case.unit, self.reader.queue_kind
        is_whole = case.has_read_kind(kind)
        if unit is None or unit.group is None or not (is_whole or any(case.objects(kind))):
            return None
        tree = self.reader.read(case.state, case.manifests_at)
        if (before := case.original) is not None:
            tree = tree.with_reported_usage_adjusted(self.reader.read(before.state, before.manifests_at))
        if (gang := tree.gangs.get(unit.group.uid)) is None:
            return None
        return (tree, gang) if is_whole or not any(self._broken_hierarchy_findings(tree, gang)) else None

    def _compute_findings(self, case: Case) -> list[Finding]:
        if (unit := case.unit) is None or (read := self.read_queues_and_gang(case)) is None:
            return []
        tree, gang = read
        found = list(self._broken_hierarchy_findings(tree, gang)) or list(
            self.findings_for_gang(case, tree, gang)
        )
        agrees = CauseKind.QUOTA in causes_in_messages(unit.reported.messages) or None
        return [
            replace(each, said=unit.reported.refusal_quote, agrees=agrees if each.is_blocking else None)
            for each in found
        ]

    def _broken_hierarchy_findings(self, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        chain = tree.path_to_root(gang.queue)
        name = chain[-1].parent if chain else gang.queue
        if name is None:
            return
        if name in tree.problems or name in tree.queues:
            cycle = f"its ancestors are {', '.join(each.name for each in tree.path_to_root(name))}"
            trouble = " has an invalid value" if name in tree.problems else " is its own ancestor"
            yield Finding(
                code=UNREADABLE,
                status=Effect.UNKNOWN,
                summary=("ganger cannot check its quota, because ", own_queue(name), trouble),
                clauses=((tree.problems.get(name, cycle),),),
                not_judged=("Queue",),
            )
        elif not name:
            yield self.unusable_queue_finding(
                ("its PodGroup names no Queue",), ("submit it again with the name of a Queue",)
            )
        elif not chain:
            leaves = [each for each in sorted(tree.queues) if not tree.children(each)]
            remedy: Phrase = ("create ", queue_ref(name))
            if meant := get_close_matches(name, leaves, 1, 0.8):
                likely = f"use Queue {meant[0]}, which was probably meant, or "
                remedy = (Private(queue_ref(meant[0]), likely, f"{_ASK_FOR_A_QUEUE}, or "), *remedy)
            elif leaves:
                remedy = (*remedy, ", or ", _choice_of_queues("use one of", leaves))
            finding = self.unusable_queue_finding((own_queue(name), " does not exist"), remedy)
            yield replace(finding, absent=(queue_ref(name),))
        else:
            child = f"its Queue {gang.queue}" if len(chain) == 1 else f"Queue {chain[-1].name}"
            why = (own_queue(name), f", the parent of {child}, does not exist")
            finding = self.unusable_queue_finding(why, ("create ", queue_ref(name)))
            yield replace(finding, absent=(queue_ref(name),))

    def unusable_queue_finding(self, why: Phrase, remedy: Phrase, *commands: Command) -> Finding:
        return Finding(
            code=Code.QUEUE_UNUSABLE,
            status=Effect.BLOCKS,
            summary=why,
            remedies=(Remedy(kind=Fix.CHANGE_QUEUE, phrase=remedy, commands=commands),),
        )

    def non_leaf_queue_findings(self, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        if children := tree.children(gang.queue):
            why = (
                own_queue(gang.queue),
                f" has child Queues, and {self.reader.system} accepts jobs only in leaf Queues",
            )
            yield self.unusable_queue_finding(
                why, (_choice_of_queues("use one of its child Queues", children),)
            )

    def over_limit_findings(
        self, case: Case, tree: GangQueues, gang: QueuedGang, overruns: Sequence[QuotaOverrun]
    ) -> Iterator[Finding]:
        """Yield one finding for all exceeded limits, if there are any."""
        if not overruns:
            return
        overruns = sorted(overruns, key=lambda each: gpus_first_key(each.resource))
        rows = [self._make_row(case, tree, gang, over) for over in overruns]
        shortage = QuotaShortage(rows=deciding_rows(rows))
        named = [over for over, row in zip(overruns, rows, strict=True) if row in shortage.rows]
        ancestors = dict.fromkeys(
            over.queue for over in named if over.queue != gang.queue and over.rule not in _OF_CLUSTER
        )
        clauses: list[Phrase] = [
            (own_queue(name), f" is an ancestor of its Queue {gang.queue}") for name in ancestors
        ]
        remedies: list[Remedy] = []
        for over in overruns:
            remedies += self.lift_limit_remedies(case, tree, gang, over)
        finding = Finding(
            code=Code.QUEUE_OVER_LIMIT,
            status=Effect.BLOCKS,
            summary=(),
            clauses=(*clauses, *self.assumptions_behind(gang, named)),
            remedies=tuple({each.phrase: each for each in remedies}.values()),
            never=any(over.asked > over.limit and over.rule not in _CHANGING for over in overruns),
        )
        yield _with_jobs_to_wait_for(case, finding.with_shortage(shortage), rows)

    def _make_row(self, case: Case, tree: GangQueues, gang: QueuedGang, over: QuotaOverrun) -> QuotaRow:
        own = sum(amount for each, amount in over.holders if each.uid == gang.uid)
        room = {Horizon.NOW: max(over.limit - over.used, 0)}
        if over.rule not in _CHANGING and (not own or len(gang.bound) < (case.job.needed or 0)):
            room[Horizon.IF_EMPTY] = over.limit - own
        owner: Phrase = (f"{self.reader.system}'s ", own_queue(over.queue))
        if over.rule in _OF_CLUSTER:
            owner = (f"{self.reader.system}'s cluster-wide limit",)
        return QuotaRow(
            owner=owner,
            resource=over.resource,
            counted_as=CPU if over.resource == GPU else over.resource,
            needed=over.asked,
            own=own,
            room=room,
            limit=over.limit,
            used=over.used,
            rule=self.describe_rule(tree, over),
            holders=_find_holders(case, gang, over),
        )

    def assumptions_behind(self, gang: QueuedGang, overruns: Sequence[QuotaOverrun]) -> Iterable[Phrase]:
        """Return a clause for each assumed setting of the scheduler on which the `overruns` depend."""
        return ()

    @abstractmethod
    def describe_rule(self, tree: GangQueues, over: QuotaOverrun) -> Phrase:
        """Name the exceeded limit, such as `the Queue's spec.capability`."""

    @abstractmethod
    def lift_limit_remedies(
        self, case: Case, tree: GangQueues, gang: QueuedGang, over: QuotaOverrun
    ) -> Iterator[Remedy]:
        """Yield the remedies that would get the gang past one exceeded queue limit."""


def merge_raise_remedies(raises: Sequence[Remedy]) -> Remedy:
    """Merge the remedies that each raise one limit into one, since a gang must pass all limits."""
    return replace(
        raises[0],
        phrase=join_phrases((each.phrase for each in raises), ", and "),
        edits=tuple(edit for each in raises for edit in each.edits),
        subjects=tuple(dict.fromkeys(each.subjects[0] for each in raises)),
        commands=tuple(each.commands[0] for each in raises),
    )


def raise_queue_field_remedy(
    kind: ReadKind, queue: str, path: tuple[str, ...], before: object, after: object
) -> Remedy:
    phrase = (f"raise {'.'.join(path)} of ", queue_ref(queue), f" from {before} to {after}")
    return replace(
        set_fields_remedy(Fix.RAISE_QUOTA, phrase, kind, queue, (path, after)),
        before=str(before),
        after=str(after),
    )


def _with_jobs_to_wait_for(case: Case, finding: Finding, rows: Sequence[QuotaRow]) -> Finding:
    """Add to `finding` which jobs must end to free enough quota."""
    if not (finding.is_contention and should_examine_other_jobs(case)):
        return finding
    jobs = list(dict.fromkeys(job for row in rows for job in row.holders))
    return with_quota_user_advice(
        case, finding, jobs, lambda ended: all(row.fits_without(ended) for row in rows)
    )


def _other_gangs(gang: QueuedGang, over: QuotaOverrun) -> list[tuple[QueuedGang, int]]:
    """Return the other gangs that count against a limit, with their amounts, the largest first."""
    others = ((each, amount) for each, amount in over.holders if each.uid != gang.uid)
    return sorted(others, key=lambda usage: -usage[1])


def _find_holders(case: Case, gang: QueuedGang, over: QuotaOverrun) -> dict[Ref, QuotaHolder]:
    holders: dict[Ref, QuotaHolder] = {}
    examined = MAX_EXAMINED_JOBS if case.shared is None else 0
    for index, (other, amount) in enumerate(_other_gangs(gang, over)):
        job = Ref.parse(other.job)
        pod = other.bound[0][0] if other.bound else next(iter(other.needed), None)
        if pod is not None and index < examined:  # the owner of a PodGroup may be only a part of a job
            job = case.job_of(case.state.pods[pod])
        holders[job] = QuotaHolder(
            amount=amount + (holders[job].amount if job in holders else 0),
            age=for_duration_suffix(other.since, case.now),
            remark="without Pods" if other.is_abandoned else "",
        )
    return holders


def queue_ref(name: str) -> Ref:
    return Ref("Queue", "", name)


def own_queue(name: str) -> OwnQueue:
    return OwnQueue(queue_ref(name))


def amount_text(resource: str, amount: int) -> str:
    """Format an amount of `resource`. KAI's GPUs are in thousandths, as cpu is."""
    return format_amount(CPU if resource == GPU else resource, amount)


def _choice_of_queues(advice: str, names: Sequence[str]) -> Private:
    """A tenant sees only the queues that it has used, so it may have to ask for a name."""
    choice = join_first_few((name_of_queue("Queue", name),) for name in names)
    return Private(queue_ref(names[0]), (f"{advice}: ", *choice), _ASK_FOR_A_QUEUE)
