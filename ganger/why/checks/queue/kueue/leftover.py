"""A job has no Workload, and the Workload of an earlier job with its name still exists.

Kueue names a Workload `KIND-NAME-HASH`. In early releases the hash lacks the job's uid, so the old Workload
has the name that the new one needs. Source: Kueue, jobframework.GetWorkloadNameForOwnerWithGVK.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from msgspec import structs

from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Ref
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.per_state import once_per_state
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.awaited.standstill import orphan_of
from ganger.why.checks.check import Check


class LeftoverWorkloadCheck(Check):
    codes = ("queue.leftoverWorkload",)

    def run(self, case: Case) -> Iterator[Finding]:
        if case.job.groups or case.job.pods or case.forked_at is not None or queued_workload(case) is None:
            return
        stem = f"{case.ref.namespace}/{case.ref.kind.lower()}-{case.ref.name}"
        for workload in _workloads_by_stem(case.state).get(stem, ()):
            if orphan := orphan_of(replace(case, ref=workload)):
                steps = filter(None, (orphan.deletion, orphan.inquiry))
                yield Finding(
                    code=self.codes[0],
                    status=Effect.BLOCKS,
                    summary=("Kueue has created no Workload for it",),
                    clauses=(orphan.clause, ("early releases of Kueue need that name for the new Workload",)),
                    remedies=tuple(structs.replace(each, edits=()) for each in steps),  # a copy has no Kueue
                )
                return


@once_per_state
def _workloads_by_stem(state: State) -> dict[str, list[Ref]]:
    """The Workloads by their key without the hash."""
    found: dict[str, list[Ref]] = {}
    for key in sorted(state.read_objects.get(KUEUE_WORKLOAD.name, ())):
        found.setdefault(re.sub(r"-[0-9a-f]{5}$", "", key), []).append(Ref.of(f"Workload/{key}"))
    return found
