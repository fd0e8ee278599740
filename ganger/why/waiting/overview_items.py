"""The answer of `why` without a name."""

from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import by_count, count_noun, first_few, guessed_gpu_shares_note
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.findings.shown import JobCounts, ShownFinding

UNTESTED_NEXT_RUNS: Final = (
    "ganger did not test the next runs of CronJobs. To test one, ask `ganger why cronjob/NAME`."
)


class UnstartedJob(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A job that has not started. A gang or a Pod that nothing owns is a job, too."""

    job: JobCounts
    """The job and the numbers of its Pods."""
    started: bool | None
    """False, or None if ganger cannot tell whether the job has started."""
    findings: tuple[ShownFinding, ...]
    """The causes, the main cause first."""
    object: ObjectRef
    """The object to ask `why` about for the whole answer."""
    exact_gpus: int | float | None = None
    """How many cards the job requests, including its missing Pods. A MIG slice is a part of a card."""
    gpus_in_use: int | float | UnsetType = UNSET
    """How many cards the job's Pods have on nodes. Left out if the check failed."""
    waiting_gpus: int | float | UnsetType = UNSET
    """How many more cards the job waits for; 0 if its outlook is `idle`. Left out like `gpusInUse`."""
    unknown_shares: tuple[str, ...] | UnsetType = UNSET
    """The resources of the job whose share of a card is a guess. Left out if there is none."""
    waiting_since: str | None = None
    """When the job began to wait, or to wait again after a run, in RFC 3339. None if that is not known."""
    outlook: Outlook
    """Whether waiting can be enough."""
    may_have_run: bool | UnsetType = UNSET
    """True if the job's status or Pods suggest that it has run. Its history is not read for that."""

    @property
    def code(self) -> str:
        """Return the code of the job's main finding."""
        return self.findings[0].code


class UnstartedJobs(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The jobs that have not started."""

    at: LogMoment
    """The point in time that the answer is about."""
    namespace: str | None
    """The namespace that was asked about, or None for all namespaces."""
    items: tuple[UnstartedJob, ...]
    """The jobs, grouped by the code of their first finding, the largest group first."""
    lacks: tuple[str, ...] = ()
    """A sentence for each reason why the list may be incomplete."""
    has_read_pods: bool = True
    """Whether any Pod was read. If not, an empty list does not show that no job waits."""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each gap of the record at that time. Left out if there is no gap."""
    not_looked_at: str = ""
    """A sentence about the kinds of job that were not read. It is empty without Pods, and in a cluster that
    ganger simulates."""
    is_restricted: bool = False
    """Whether the API server refused to list the Pods of all namespaces."""
    unchecked: int = 0
    """How many jobs may wait, but were not checked in time. They are not in `items`, and `lacks` says so."""
    started_with_warnings: tuple[str, ...] | UnsetType = UNSET
    """The subjects of the jobs that have started, and have a current warning, a Pod that is not ready, or a
    restart in the last ten minutes. Left out if there are none."""

    @property
    def is_complete(self) -> bool:
        return self.has_read_pods and not self.lacks and not self.not_watched

    @property
    def empty_message(self) -> str:
        """Return the text that the terminal and the page show if there are no `items`."""
        where = "" if self.namespace is None else f" in namespace {self.namespace}"
        if not self.has_read_pods:
            return f"Cannot tell whether a job{where} is waiting, because no Pod was read."
        return f"No job{where} {'is waiting to start' if self.is_complete else 'is known to be waiting'}."

    @property
    def not_looked_at_note(self) -> str:
        """Return the part of `not_looked_at` that is shown: beside `items`, only the sentence on CronJobs."""
        if not self.items:
            return self.not_looked_at
        return UNTESTED_NEXT_RUNS if UNTESTED_NEXT_RUNS in self.not_looked_at else ""

    @property
    def guessed_shares_note(self) -> str:
        """Return a note on the resources whose share of a GPU was guessed; empty if there are none."""
        return guessed_gpu_shares_note(name for each in self.items for name in each.unknown_shares or ())

    @property
    def started_with_warnings_note(self) -> str:
        """Return one line on the jobs that have started and still have warnings; empty if there are none."""
        jobs = [Ref.parse(each) for each in self.started_with_warnings or ()]
        if not jobs:
            return ""
        names = first_few([f"{job.kind.lower()}/{job.name if self.namespace else job.key}" for job in jobs])
        verbs = by_count(len(jobs), "has started, but has", "have started, but have")
        return (
            f"{count_noun(len(jobs), 'job')} {verbs} warnings, restarts or Pods that are not ready: {names}."
        )

    @property
    def state_text(self) -> str:
        """Return the words after `3 jobs`, such as `have not started`."""
        may_have_run = any(each.may_have_run for each in self.items)
        if all(each.started is None for each in self.items):
            return "may not be running" if may_have_run else "may not have started"
        if may_have_run:
            return by_count(len(self.items), "is not running", "are not running")
        return by_count(len(self.items), "has not started", "have not started")
