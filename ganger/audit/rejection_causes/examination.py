"""Finds the job of a rejected gang, and examines a rejection that no period explains, as of a spare Pod.

A rejection during a recorder's first read is examined after the rest of the cluster was read. If a recorded
gang seems to fit, it is examined again a second later, when the other changes of that moment have arrived.
"""

from typing import NamedTuple

from ganger.audit.kept_results import KeptResults
from ganger.audit.periods.examination import NO_CAUSE, Examination, case_in, examine_once
from ganger.audit.periods.periods import JobOutline
from ganger.audit.periods.recorded_lists import MAX_LIST_US, RecordedLists
from ganger.audit.periods.sweep import BURST_US, Sweep
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import LATEST
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.lookup.jobs import top_owner_of
from ganger.history.times.decisions import end_of_decision
from ganger.interpreting.findings.codes import Trait, codes_with
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.report.job_index import JOB_CREATOR_KINDS
from ganger.why.case.case import Case
from ganger.worker.cluster_view import ClusterView


class Owners(NamedTuple):
    """The `top` owner of a gang, and the `job` that has its periods. They differ for the Job of a CronJob."""

    top: Ref
    job: Ref


class RejectedJob(NamedTuple):
    """The job of a rejection. It has no `outline` if the log shows no life of it."""

    owners: Owners
    outline: JobOutline | None

    def end_of_wait(self, rejection: LoggedRejection) -> int:
        """Return the time up to which events can change the cause of a rejection, or a doubt about it."""
        job = self.outline
        wait = None if job is None else job.waits.get(job.index_at(rejection.position, rejection.at))
        if wait is None:
            return rejection.time_of_reasons
        return max(wait.until, rejection.time_of_reasons) if wait.is_over else LATEST


class PastGangs:
    """Looks at gangs as they were when they were rejected. It is fastest in the order of the log."""

    def __init__(self, cluster: ClusterView, kept: KeptResults) -> None:
        self._cluster = cluster
        self._kept = kept
        self._sweep = Sweep(cluster)
        self._lists = RecordedLists(cluster.log)

    def owners_of(self, rejection: LoggedRejection) -> Owners:
        owners = self._kept.recall(Owners, rejection.identity)
        if owners is None:
            state = self._sweep.state_at(self._position_to_examine(rejection))
            owners = _owners_in(self._cluster, state, Ref.parse(rejection.gang))
            self._kept.keep(
                owners, rejection.identity, until=state.at + MAX_LIST_US
            )  # a recorder's list may go on
        return owners

    def examine(self, rejection: LoggedRejection) -> Examination:
        """Return what `why` says about the gang."""
        first = self._examine_at(rejection.gang, self._position_to_examine(rejection))
        if rejection.attempt is not None or first.code not in codes_with(Trait.SEEMS_TO_FIT):
            return first
        settled = rejection.while_standing(
            self._cluster.log.position_at(rejection.time_of_reasons + BURST_US)
        )
        later = self._examine_at(rejection.gang, max(settled, first.position))
        return later if later.needs_change else first

    def _examine_at(self, gang: str, position: int) -> Examination:
        state = self._sweep.state_at(position)
        case = case_in(self._cluster, state, state.at, Ref.parse(gang))
        if case is None:
            return Examination.of_findings(position, state.at, [NO_CAUSE])
        return examine_once(case, self._kept)

    def _position_to_examine(self, rejection: LoggedRejection) -> int:
        """Return the end of the rejection. If it was read in a list, the rest of the cluster must follow."""
        if rejection.attempt is not None:
            return end_of_decision(self._cluster.log, rejection.position)
        if is_snapshot_without_history(self._cluster.state):
            return self._cluster.position
        end = self._lists.end_at(rejection.time_of_reasons)
        if rejection.stage is not Stage.SCHEDULING:  # the object that reports it follows in the same batch
            return rejection.while_standing(end)
        if self._lists.start_at(rejection.at) is None:
            return rejection.position
        deletion = f"{Ref.parse(rejection.gang).kind}Deleted"
        later = self._cluster.log.history(rejection.gang, after=rejection.position, until=end)
        return next((each.position - 1 for each in later if each.type == deletion), end)


def _owners_in(cluster: ClusterView, state: State, gang: Ref) -> Owners:
    case = case_in(cluster, state, state.at, gang)
    if case is None:
        return Owners(gang, gang)
    top = top_owner_of(cluster, state, gang) if case.record is None else case.job_of(case.record)
    if top == case.ref:  # the Pods that name one missing group are one job
        return Owners(gang, gang)
    if top.kind in JOB_CREATOR_KINDS:
        return Owners(top, _created_job_of(case) or gang)
    return Owners(top, top)


def _created_job_of(case: Case) -> Ref | None:
    """Return the job just below the top owner."""
    ownership = ownership_index_for(case.state, OwnerLookup.for_cluster(case.cluster), case.ref.namespace)
    members: list[Group | Pod] = [*case.job.groups, *case.job.pods]
    nodes = (ownership.node_of.get(each.subject) for each in members)
    return next((node.owner_chain[-2].ref for node in nodes if node and node.parent), None)
