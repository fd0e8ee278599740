"""The answer of `whatif`, as its JSON has it."""

from collections.abc import Mapping

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.interpreting.describing.figures.references import LogMoment
from ganger.whatif.affected_jobs import JobDifference, OutcomeDifference
from ganger.whatif.blocked_runs import BlockedNextRun
from ganger.whatif.drain import DrainOutcome, TaintEviction
from ganger.whatif.forking.outcomes import UnjudgedStart, WhatIfPart
from ganger.whatif.gangs_below_minimum import BelowMinimum
from ganger.whatif.gated_gangs import HeldOutcome
from ganger.whatif.kueue_admissions import WorkloadOutcome
from ganger.whatif.namespace_totals import NamespaceTotals
from ganger.whatif.still_waiting import StillWaiting, WaitingForCause
from ganger.whatif.submitted_jobs import DryRun, SubmittedJob


class MovedPod(WhatIfPart, frozen=True, kw_only=True):
    """A Pod that is on another node than in the log."""

    pod: str
    log: str | None
    """Its node in the log, or None."""
    again: str | None
    """Its node in the unchanged fork, or None."""


class ComparedWithLog(WhatIfPart, frozen=True, kw_only=True):
    """Compares the unchanged fork with what the log has after the point of the fork."""

    until: LogMoment
    """The end of the comparison."""
    requests: int
    """How many requests of the log were made again in the fork."""
    dropped: int
    """How many of these requests were not possible in the changed fork."""
    elsewhere: tuple[MovedPod, ...]
    """The Pods that are on another node than in the log."""
    without_end: tuple[str, ...] = ()
    """The Pods that the scheduler of a record preempted, and that keep running in one of the forks."""


class ChangedObject(WhatIfPart, frozen=True, kw_only=True):
    """What the change does to one object."""

    subject: str
    """The object, such as `Node/n1`."""
    change: str
    """One word, such as `created`, `unchanged` or `drained`."""


class WhatIf(WhatIfPart, frozen=True, kw_only=True):
    """The effects of a change. ganger simulates two forks of the cluster: without and with the change."""

    fork: LogMoment
    """The point in time at which the simulation begins."""
    until: str
    """The simulated time at which it ends, in RFC 3339."""
    complete: bool
    """False if the deadline or a damaged event stopped the simulation."""
    damaged_at: int | UnsetType = UNSET
    """The position of the damaged event before which the simulation ends. Left out if there is none."""
    changes: tuple[str, ...]
    """What the change does to each object: its subject, a space and one word, such as `Node/n1 drained`."""
    changed_objects: tuple[ChangedObject, ...] = ()
    """The items of `changes`, in parts."""
    configured_until: str | UnsetType = UNSET
    """When the log's own configuration has ended the given one, in RFC 3339. Left out if it has not."""
    recorded: ComparedWithLog | None
    """How the unchanged fork compares with the log. None for a fork of the current state."""
    compared: int
    """How many groups and single Pods have an event in either fork."""
    differences: tuple[OutcomeDifference, ...]
    """The groups and single Pods whose result differs."""
    below_minimum: tuple[BelowMinimum, ...] = ()
    """The gangs that the change leaves below their minimum."""
    taint_evictions: tuple[TaintEviction, ...] = ()
    """The Pods that Kubernetes would evict for a new `NoExecute` taint. In the simulation they stay."""
    held: tuple[HeldOutcome, ...] = ()
    """Whether the gangs that another system keeps waiting would fit. That system is not simulated. A
    Workload that ganger's model of Kueue judges is here only if Kueue is about to admit it, and the change
    affects its room."""
    still_waiting: tuple[StillWaiting, ...] = ()
    """The first of the groups and single Pods that wait in both forks, by name."""
    not_judged: tuple[UnjudgedStart, ...] = ()
    """What fits with the change, but may be refused for a reason that ganger cannot check."""
    unread_pods: bool = False
    """Whether only the Pods of some namespaces were read, so that less may be free than is simulated."""
    submitted: tuple[SubmittedJob, ...] = ()
    """The jobs among the manifests of the change."""
    admissions: tuple[WorkloadOutcome, ...] = ()
    """The Workloads that the change affects, if the queues of Kueue were read."""
    jobs: tuple[JobDifference, ...] = ()
    """The affected jobs: `differences`, grouped by job."""
    ended_for_good: tuple[str, ...] = ()
    """The Jobs that fail by the loss of their Pods, and the preempted Pods that have no owner."""
    compared_jobs: int = 0
    """`compared`, counted in jobs."""
    namespaces: tuple[NamespaceTotals, ...] | UnsetType = UNSET
    """The namespaces whose jobs wait or are stopped up to `until`. Only for a change in the past."""
    waiting_by_cause: tuple[WaitingForCause, ...] = ()
    """All jobs that wait in both forks. Without `--all-waiting`, 20 different jobs are examined."""
    drain: DrainOutcome | None = None
    """The result of draining nodes. None without a drain."""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each gap of the record at that time."""
    dry_run: DryRun | UnsetType = UNSET
    """What the API server says of the manifests. Left out for a simulated cluster."""
    next_runs: tuple[BlockedNextRun, ...] = ()
    """The next runs that the change would block. In a dump, only those of CronJobs are tested."""
    untested_next_runs: tuple[str, ...] = ()
    """Sentences about the next runs that were not tested, as after the deadline."""
    next_runs_cut_off: bool | UnsetType = UNSET
    """True if the deadline stopped the test of the next runs. Otherwise it is left out."""
    assumed: tuple[str, ...] | UnsetType = UNSET
    """Sentences about how the simulation may differ from the cluster. Left out if there are none."""
    cannot_tell: str | UnsetType = UNSET
    """Why the simulation does not show which jobs the change affects. Left out if it does."""

    @property
    def same(self) -> bool:
        """Return True if the change is known to affect no job, group or Pod."""
        is_affected = self.differences or self.taint_evictions or self.submitted or self.admissions
        if self.cannot_tell or (self.drain is not None and self.drain.unfinished):
            return False
        return not (is_affected or any(gang.affected for gang in self.held))


def mark_uncertain_starts_unknown(result: WhatIf) -> WhatIf:
    """Return `result` with "cannot tell" for starts that depend on unread Pods or an unsound run."""
    jobs = (job if result.complete else job.with_deadline_exceeded() for job in result.submitted)
    if result.cannot_tell is not UNSET:
        jobs = (replace(job, starts=None, not_judged=result.cannot_tell) for job in jobs)
    rules = {each.entity: each.rule for each in result.not_judged if each.rule is not UNSET}
    jobs = (_with_broken_rule(job, rules) for job in jobs)
    unread = "it fits, but no Pods of other namespaces were read, so the free capacity is not known"
    return replace(
        result,
        submitted=tuple(
            replace(job, starts=None, not_judged=unread) if job.starts and result.unread_pods else job
            for job in jobs
        ),
    )


def _with_broken_rule(job: SubmittedJob, rules: Mapping[str, str]) -> SubmittedJob:
    """Return `job` with "cannot tell" if it starts only against one of `rules`, which are by entity."""
    rule = next((rules[name] for name in rules if name == job.root_group or name in job.names), "")
    return replace(job, starts=None, not_judged=rule) if job.starts and rule else job
