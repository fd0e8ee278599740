"""The Cases of many jobs at one moment. They share a copy of the State, and the findings of equal jobs."""

from functools import cached_property

from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Ref
from ganger.domain.state.reducer import as_observed_only
from ganger.domain.state.state import State
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.checks.told_cause import with_told_cause
from ganger.why.trial.dry_run_scheduler import SharedCopy
from ganger.worker.cluster import Cluster


class ManyJobs:
    """`state` must not change. `for_headlines` is as for a SharedCopy."""

    def __init__(self, cluster: Cluster, state: State, now: int, *, for_headlines: bool = False) -> None:
        self._cluster, self._state, self._now = cluster, state, now
        self._shared = SharedCopy(cluster, state, now, for_headlines=for_headlines)

    def case_of(self, ref: Ref) -> Case:
        return Case(self._cluster, self._state, self._now, ref, shared=self._shared)

    def checked(self, case: Case) -> tuple[Case, list[Finding]]:
        """The findings of a job, and the Case that they are about."""
        if case.waits_for_other_schedulers:
            return self._given_back.checked(self._given_back.case_of(case.ref))
        return case, with_told_cause(case, findings_of(case))

    @cached_property
    def _given_back(self) -> "ManyJobs":
        return ManyJobs(self._cluster, as_observed_only(self._state), self._now)
