"""Makes the two forks of a what-if, and applies the change to one of them."""

from collections.abc import Callable, Sequence
from itertools import count
from typing import NamedTuple

from ganger.domain.errors import Expired
from ganger.domain.events import SCHEDULER_SUBJECT
from ganger.domain.kube.kinds import NODE
from ganger.exporting.log_window import batch_boundary_after
from ganger.history.times.moments import Moment, log_start_time, resolve_moment
from ganger.history.times.present import present_time
from ganger.interpreting.admission.configuration.write import CONFIGURATION
from ganger.store.chain import LogHead
from ganger.store.log_reader import ATTEMPT
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.whatif.drain import Drain, TaintEviction, evictions_by_new_taints
from ganger.whatif.forking.fork_policies import apply_policies
from ganger.whatif.forking.forks import Fork, create_forks
from ganger.whatif.forking.scheduler_rules import confine_pods_to_node_pools
from ganger.whatif.gangs_below_minimum import count_succeeded_members
from ganger.whatif.kueue_admissions import AdmissionComparison
from ganger.whatif.new_objects import admit_new_objects
from ganger.whatif.submissions import Submission, resubmit_blocked_jobs, submit_changed_jobs
from ganger.whatif.submitted_jobs import NOT_ASKED, DryRun
from ganger.why.submitted.pod_dry_run import PodDryRun
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster_view import ClusterView


class ForkedLog(NamedTuple):
    """Two equal `forks` of a log at `moment`, which repeat its requests up to `head`."""

    moment: Moment
    head: LogHead
    forks: list[Fork]


class Reactions(NamedTuple):
    """What follows a change at once.

    `released` are the older jobs that tried again to create Pods, and `evictions` those of new taints.
    """

    drain: Drain
    submissions: list[Submission]
    released: list[Submission]
    kueue: AdmissionComparison | None
    evictions: tuple[TaintEviction, ...]


def fork_twice(parent: ClusterView, at: Moment | None) -> ForkedLog:
    """Fork at the end of the batch of a moment, or for None now. Raises Expired for the future."""
    head = parent.log.head()
    moment = at or Moment(head.position, max(present_time(parent), head.at))
    if moment.position > head.position:
        raise Expired(f"position {moment.position} is in the future: the log ends at {head.position}")
    with left_out_if_unreadable():
        if moment == Moment(0, 0) and (first := parent.log.get(1)) is not None:
            moment = Moment(0, first.at)  # an empty log has no time
        moment = moment._replace(position=batch_boundary_after(parent.log, moment.position))
    forks = create_forks(parent, moment, 2, head=head.position)
    for fork in forks:
        count_succeeded_members(fork)
    return ForkedLog(moment, head, forks)


def first_moment_to_configure(parent: ClusterView) -> Moment:
    """Return a moment before the first attempt, but after the log's own configuration for it.

    A record must have read its cluster by then.
    """
    log = parent.log
    start = log.position_before_start()
    attempt = next(log.events_of_type(ATTEMPT, after=start, limit=1), None)
    position = log.head().position if attempt is None else attempt.position - 1
    if not parent.is_observed:
        configurations = log.history(SCHEDULER_SUBJECT, after=start, until=position, newest_first=True)
        position = next((each.position for each in configurations), start)
    return resolve_moment(parent, str(position)) if position else Moment(0, log_start_time(log) or 0)


def skip_first_configuration(parent: ClusterView, at: Moment) -> Moment:
    """Move a moment past the log's configuration for its first attempt, which would end a given one."""
    with left_out_if_unreadable():
        first = first_moment_to_configure(parent)
        if any(parent.log.history(SCHEDULER_SUBJECT, after=at.position, until=first.position)):
            return first
    return at


def react_to_change(
    forks: Sequence[Fork],
    outcomes: Sequence[RequestOutcome],
    late: Callable[[], bool],
    *,
    drained: Sequence[str] = (),
    dry_run: DryRun = NOT_ASKED,
    pod_dry_run: PodDryRun | None = None,
) -> Reactions:
    """Let the API server, Kueue and the controllers of jobs react to a change, and choose the policies."""
    without, changed = forks
    turns = count()

    def may_submit() -> bool:
        """Return whether there is time for one more job. The first job is always checked."""
        return next(turns) == 0 or not late()

    confine_pods_to_node_pools(forks, drained)  # before the drain copies its Pods
    drain = Drain(changed, without.state, set(drained))
    single_pods = admit_new_objects(without, changed, outcomes, dry_run.accepted, may_submit)
    kueue = None
    if AdmissionComparison.is_kueue_involved(changed, outcomes):
        kueue = AdmissionComparison(without, changed, outcomes, pod_dry_run)
    queued = kueue.evict_and_admit(may_submit) if kueue else {}
    released = list(resubmit_blocked_jobs(without, changed, outcomes, queued, late))
    jobs = submit_changed_jobs(without, changed, outcomes, queued, pod_dry_run, may_submit)
    submissions = [*jobs, *single_pods]
    confine_pods_to_node_pools([changed], ())
    edited = {outcome.key for outcome in outcomes if outcome.kind is NODE} & changed.state.node_records.keys()
    evictions = tuple(evictions_by_new_taints(without.state, changed.state, sorted(edited)))
    is_configured = any(outcome.kind is CONFIGURATION for outcome in outcomes)
    apply_policies(forks, drained, configured=changed if is_configured else None)
    return Reactions(drain, submissions, released, kueue, evictions)
