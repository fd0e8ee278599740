"""A gang that ganger schedules has Pods on nodes, but fewer than it needs."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.kube.wording import so_many
from ganger.domain.state.objects import POD_GROUP
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.check import Check
from ganger.queries.why.checks.pod_faults import advice


class ShortGang(Check):
    codes = ("binding.short",)

    def run(self, case: Case) -> Iterator[Finding]:
        entity = None if case.unit is None else case.unit.entity
        root = case.state.group_of(entity.name) if entity is not None and entity.is_short else None
        if root is None:
            return
        bound = so_many(len(case.state.bound_below(root.kind, root.key)), "member")
        needs = root.min_count if root.kind == POD_GROUP else so_many(root.min_count, "whole group")
        yield Finding(
            code=self.codes[0],
            status=Effect.WAITS,
            summary=("its gang is below its minimum",),
            clauses=(
                (f"it has {bound} on nodes, and needs {needs}",),
                ("it is retried before other gangs of its priority",),
            ),
            remedies=advice("deleteMembers", "to free the nodes meanwhile, suspend or delete the job"),
            results_from=("binding.failed",),
        )


CHECK = ShortGang()
