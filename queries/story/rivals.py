"""The jobs that were in the way of a job while it waited, and those that came later and started first."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

import msgspec

from ganger.domain.findings.phrase import Listed, Phrase
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.domain.log.events import ObjectObserved
from ganger.domain.log.upcasters import CURRENT
from ganger.domain.quota.objects import QuotaNode
from ganger.domain.quota.tree import QuotaTree
from ganger.domain.state.state import State
from ganger.live.jobs.owners import owner_of
from ganger.live.queues.kueue.reading import kueue_reading
from ganger.live.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.queries.past.admissions import job_of_workload
from ganger.queries.waiting.wait import wait_of
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload

_MOST_READ: Final = 200_000
"""Events that are searched for one wait."""


@dataclass
class Rivals:
    """Subjects in the order in which they were found. Either there are no others, or it `is_cut_off`."""

    in_the_way: list[str] = field(default_factory=list)
    overtakers: list[str] = field(default_factory=list)
    is_cut_off: bool = False

    def distinct(self) -> tuple[list[str], list[str]]:
        """Those that were only in the way, and the overtakers. Each job is there once."""
        overtakers = dict.fromkeys(self.overtakers)
        return [each for each in dict.fromkeys(self.in_the_way) if each not in overtakers], list(overtakers)

    def add(self, other: "Rivals") -> None:
        self.in_the_way += other.in_the_way
        self.overtakers += other.overtakers
        self.is_cut_off |= other.is_cut_off

    def clauses(self) -> Iterator[Phrase]:
        for words, jobs in zip(("in its way: ", "overtaken by "), self.distinct(), strict=True):
            if jobs:
                yield words, "at least " if self.is_cut_off else "", Listed.of(*jobs)

    def add_on_nodes(self, case: Case, since: int) -> None:
        """Those that have its nodes in the State of `case`, and those that got them first `since` a time."""
        if case.record is None:
            return
        wait = wait_of(case.cluster, case.state, case.record)
        later = (each for each in wait.overtaken_by[::-1] if parse_rfc3339(each.started) >= since)
        self.in_the_way += (each.workload or each.object for each in wait.holders)
        self.overtakers += (each.workload or each.object for each in later)
        self.is_cut_off |= bool(wait.more_holders or wait.more_overtakers or wait.overtakers_cut_off)

    def add_in_kueue(self, case: Case, until: int) -> None:
        """Those with quota of its cohort, from the State of `case` to a position.

        Only a job of its own ClusterQueue can overtake it.
        """
        if (queued := queued_workload(case)) is None:
            return
        own, objects = queued.workload, kueue_reading(case.state).objects
        local = objects.local_queues.get(f"{own.namespace}/{own.queue}")
        if local is None or local.cluster_queue not in objects.cluster_queues:
            return
        tree, home = QuotaTree(objects), local.cluster_queue
        above = set(tree.path(QuotaNode("ClusterQueue", home)))
        queues = {name for name, each in objects.cluster_queues.items() if above & {*tree.path(each.node)}}
        held = [
            (each.reservation.cluster_queue != home, each.reservation.since_us, key)
            for key, each in objects.workloads.items()
            if each.reservation and not each.finished and each.reservation.cluster_queue in queues
        ]
        had = {own.key, *(key for *_, key in held)}
        self.in_the_way += (_job(case.state, key) for *_, key in sorted(held) if key != own.key)
        read = case.state.read_objects.get(KUEUE_WORKLOAD.name, {}).get(
            own.key
        )  # Kueue may not have made it yet
        created = (read and read.manifest["metadata"].get("creationTimestamp")) or rfc3339(case.now)
        after = case.state.position
        self.is_cut_off |= until > after + _MOST_READ
        for stored in case.cluster.log.of_type(
            ObjectObserved.__name__, after=after, until=min(until, after + _MOST_READ)
        ):
            if b'"admission"' not in stored.line or b'"Finished"' in stored.line:
                continue
            seen = CURRENT.event(stored.type, stored.line).payload
            assert isinstance(seen, ObjectObserved)
            manifest = msgspec.json.decode(seen.object)
            queue = ((manifest.get("status") or {}).get("admission") or {}).get("clusterQueue")
            if seen.kind == KUEUE_WORKLOAD.name and queue in queues and seen.key not in had:
                had.add(seen.key)
                is_later = queue == home and (manifest["metadata"].get("creationTimestamp") or "") > created
                job = owner_of(manifest["metadata"]) or f"Workload/{seen.key}"
                (self.overtakers if is_later else self.in_the_way).append(job)


def _job(state: State, key: str) -> str:
    return job_of_workload(state.read_objects[KUEUE_WORKLOAD.name][key]).subject
