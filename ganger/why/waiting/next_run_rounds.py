"""The next runs of the CronJobs of a cluster that moves on, tested in short rounds.

A test takes tens of milliseconds, so a thousand CronJobs do not fit into one round. A *pass* tests each
CronJob once, the oldest result first, and goes on in the next round. A result stays until the next test.

Blocked runs do not wait for their turn in the pass: they get up to half of each round. Otherwise a test
during a node's reboot would count for a whole pass, which can be longer than the delay of the alert.
"""

import logging
import time
from collections.abc import Callable
from typing import Final, NamedTuple

from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.workloads.jobs.readers.batch import CronJobReader
from ganger.trial.trial import budget_interrupts_cel
from ganger.why.case.case import NO_JOB, Case
from ganger.why.waiting.failed_checks import CheckGuard
from ganger.worker.cluster_view import ClusterView
lazy from ganger.why.next_runs.cron_jobs import active_cron_jobs

log = logging.getLogger("ganger.why")

_CRON_JOBS: Final = CronJobReader.declared.name
_MAX_TEST_CPU_S: Final = 10
"""After this time, a test is ended at its next CEL selector."""


class KnownRuns(NamedTuple):
    """What is known about the next runs. `blocked` has the code of the cause, by CronJob.

    A run is `untested` before its first test, and if its last test has failed or has left a doubt.
    `tested_at` is when the last whole pass began, in microseconds; 0 before the first pass has ended.
    """

    blocked: dict[Ref, str]
    untested: int
    tested_at: int


class _Verdict(NamedTuple):
    """The result of a test. Only a run that cannot start has a `code`."""

    is_known: bool
    code: str | None = None


_UNKNOWN: Final = _Verdict(is_known=False)


class _LastTest(NamedTuple):
    """The last test of the CronJob with `uid`. All tests are numbered from 1; 0 means that it had none."""

    uid: str
    number: int = 0
    verdict: _Verdict = _UNKNOWN


class _Pass(NamedTuple):
    """A pass that began at a time in microseconds, after the test with a number."""

    began: int
    after_test: int


class NextRunRounds:
    """Tracks whether the next run of each CronJob of `cluster` can start. It keeps no copy of the State.

    One thread at a time may call `run_round`, and any thread `known_runs`.
    """

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._tests: dict[Ref, _LastTest] = {}
        """Of the CronJobs that will create a Job. For `known_runs`, no key changes in place."""
        self._test_count = 0
        self._pass: _Pass | None = None
        self._tested_at = 0

    def known_runs(self) -> KnownRuns:
        """Return the last results. Safe to call during `run_round`."""
        tested_at = self._tested_at  # first, so that no result is older
        verdicts = {ref: test.verdict for ref, test in self._tests.items()}
        blocked = {ref: each.code for ref, each in verdicts.items() if each.code is not None}
        return KnownRuns(blocked, sum(not each.is_known for each in verdicts.values()), tested_at)

    def run_round(self, cpu_s: float, pause: Callable[[], None] = lambda: None) -> None:
        """Test next runs until this thread has used `cpu_s` seconds, or the pass has ended.

        Even the shortest round tests one blocked run, and one run of the pass. `pause` is called between
        the steps, and may sleep. Raises StoreError, Expired.
        """
        began_cpu_s = time.thread_time()
        cluster = self._cluster
        with cluster.lock:
            now = cluster.clock.now()
            has_cron_jobs = bool(cluster.state.read_objects.get(_CRON_JOBS))
            state = cluster.state.fork(share_pods=False) if has_cron_jobs else None
        if state is None:
            self._tests = {}
            self._pass = None
            self._tested_at = now
            return
        case = Case(cluster, state, now, NO_JOB)
        self._update_cron_jobs(case)
        current = self._pass = self._pass or _Pass(now, self._test_count)

        blocked = [ref for ref, test in self._tests.items() if test.verdict.code is not None]
        self._test_oldest_first(case, blocked, began_cpu_s + cpu_s / 2, pause)
        self._test_oldest_first(case, self._left_in(current), began_cpu_s + cpu_s, pause)
        if not self._left_in(current):
            self._pass = None
            self._tested_at = current.began

    def _update_cron_jobs(self, case: Case) -> None:
        """Add the new CronJobs, and forget the CronJobs that were deleted, replaced or suspended."""
        tests = {}
        for ref in active_cron_jobs(case):
            uid = case.state.read_objects[_CRON_JOBS][ref.key].uid
            earlier = self._tests.get(ref)
            tests[ref] = earlier if earlier is not None and earlier.uid == uid else _LastTest(uid)
        self._tests = tests

    def _left_in(self, current: _Pass) -> list[Ref]:
        return [ref for ref, test in self._tests.items() if test.number <= current.after_test]

    def _test_oldest_first(
        self, case: Case, cron_jobs: list[Ref], until_cpu_s: float, pause: Callable[[], None]
    ) -> None:
        for ref in sorted(cron_jobs, key=lambda each: self._tests[each].number):
            pause()
            verdict = _test_next_run(case, ref, pause)
            self._test_count += 1
            self._tests[ref] = _LastTest(self._tests[ref].uid, self._test_count, verdict)
            if time.thread_time() >= until_cpu_s:
                return


def _test_next_run(case: Case, cron_job: Ref, pause: Callable[[], None]) -> _Verdict:
    from ganger.why.next_runs.cron_jobs import judge_next_run  # slow to import

    began_cpu_s = time.thread_time()

    def pause_and_check_limit() -> bool:
        pause()
        return time.thread_time() - began_cpu_s >= _MAX_TEST_CPU_S

    with CheckGuard(cron_job), budget_interrupts_cel(SearchBudget(stop=pause_and_check_limit)):
        try:
            tested = judge_next_run(case, cron_job)
            if (cause := tested.cause) is not None:
                return _Verdict(is_known=True, code=cause.code)
            return _Verdict(is_known=not tested.doubt)
        except BudgetExhausted:
            log.warning("the next run of %s was not tested in %s s of CPU", cron_job.subject, _MAX_TEST_CPU_S)
    return _UNKNOWN
