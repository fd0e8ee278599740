"""A schedulerName that no scheduler serves. A scheduler does not register, so only its work shows it."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import first_few, format_pod_names
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.findings.finding import RECREATE, Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT, events_about
from ganger.interpreting.workloads.read_kinds.other_schedulers import is_same_scheduler
from ganger.interpreting.workloads.trimming.verdicts import GATED
from ganger.text.ages import format_duration
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.checks.binding.kai_binder import waits_for_kai_binder
from ganger.why.checks.check import Check
from ganger.why.checks.common.in_the_way import diagnose_obstacle
from ganger.why.checks.common.node_health import is_pod_running_well, read_pod_log_remedy
from ganger.why.checks.common.pod_faults import untested_remedy
from ganger.why.checks.common.program_logs import check_program_runs_remedy, scheduler_component
from ganger.why.checks.queue.controller_down import is_stopped_by_outage
from ganger.why.checks.queue.gang_queue_verdicts import is_blocked_by_gang_queue
from ganger.why.checks.scheduling.unplaced_pods import UnplacedPods, change_pod_spec_remedy, unplaced_pods

_RESPONSE_TIMEOUT_US: Final = 300 * SECOND
"""The time within which a working scheduler has reported on some Pod."""

_BUILT_IN_API_VERSIONS: Final = ("v1", "apps/v1", "batch/v1")
"""The controllers of these kinds make no PodGroup of another system. An operator may."""


class AbsentSchedulerCheck(Check):
    """No Pod with this `schedulerName` was bound or refused since the job was created.

    The scheduler may not be running. After five minutes, the status becomes `blocks`.

    If other members of the gang name another scheduler, the remedy is that all name the same scheduler.
    """

    codes = (Code.SCHEDULING_NO_SCHEDULER,)
    tells_equal_jobs_apart = True

    def run(self, case: Case) -> Iterator[Finding]:
        reported: set[str] = set()
        for unplaced in unplaced_pods(case):
            if not reported and (mixed := _mixed_members(case, unplaced)):
                reported.update(pod.spec.scheduler for pod in mixed.odd)
                yield _mixed_schedulers_finding(case, mixed, unplaced.status)
            for name in sorted({pod.spec.scheduler for pod in unplaced.pods} - reported):
                if not (_is_scheduler_active(case, name, unplaced) or is_stopped_by_outage(case, name)):
                    reported.add(name)
                    found = self._no_scheduler_finding(case, name, unplaced)
                    if not (signs := list(_installation_evidence(case, name))):
                        yield found
                    elif not unplaced.is_ahead:
                        yield _unresponsive_scheduler_finding(case, name, found, signs)

    def _no_scheduler_finding(self, case: Case, name: str, unplaced: UnplacedPods) -> Finding:
        pods = [pod for pod in unplaced.pods if pod.spec.scheduler == name]
        state, status = case.state, unplaced.status
        if state.observed is None:
            served = sorted(state.config.scheduler_names)
            summary = f"its schedulerName is {name}, and no scheduler has that name"
            clauses = [f"this cluster has only {first_few(served)}"]
        else:
            served = sorted(
                {*_last_activity_by_scheduler(state), *state.schedules, DEFAULT_SCHEDULER} - {name}
            )
            waited = case.now - min(pod.created_us for pod in pods)
            summary = f"no scheduler called {name} seems to be running"
            was_active = name in _last_activity_by_scheduler(state)
            which = "since this job was created" if was_active else "that ganger has read"
            clauses = [f"schedulerName is {name}, which has not bound or rejected any Pod {which}"]
            if unplaced.is_ahead:
                status, summary = Effect.UNKNOWN, f"nothing shows that a scheduler called {name} is running"
            elif waited < _RESPONSE_TIMEOUT_US:
                status, summary = Effect.WAITS, f"no scheduler called {name} has answered yet"
                clauses.append(f"after {format_duration(waited)}, it may be absent or only slow")
            else:
                clauses.append(f"it has not responded to this job for {format_duration(waited)}")
        other = next(iter(get_close_matches(name, served, 1, 0.8)), None)
        other = other or (DEFAULT_SCHEDULER if DEFAULT_SCHEDULER in served else served[0])

        if state.observed is not None:
            start = f"install or start the scheduler {name}"
        elif name in state.config.with_implied_names().scheduler_names:  # a log of an older release
            start = f"continue the cluster with `ganger run`, which now takes schedulerName {name}"
        else:
            start = f"add a profile with schedulerName {name} by `ganger config set`"
        remedies = (
            _change_scheduler_remedy(case, pods, other),
            *untested_remedy(Fix.START_SCHEDULER, start),
        )
        return Finding(
            code=self.codes[0],
            status=status,
            summary=(summary,),
            clauses=tuple((clause,) for clause in clauses),
            remedies=() if status is Effect.UNKNOWN else remedies,
        )


def _change_scheduler_remedy(case: Case, pods: Sequence[Pod], other: str) -> Remedy:
    """Return the remedy that gives `pods` to the scheduler `other`."""
    names = {pod.spec.scheduler for pod in pods}

    def set_scheduler_name(spec: Manifest) -> None:
        if spec.get("schedulerName", DEFAULT_SCHEDULER) in names:
            spec["schedulerName"] = other

    change = f"with schedulerName {other}"
    return change_pod_spec_remedy(case, Fix.CHANGE_SCHEDULER, change, pods, set_scheduler_name)


class _MixedMembers(NamedTuple):
    """The `scheduler` that all members of a gang should name, and the waiting members that do not."""

    scheduler: str
    odd: Sequence[Pod]


def _mixed_members(case: Case, unplaced: UnplacedPods) -> _MixedMembers | None:
    """Return None unless the job's native gang or tree names several schedulers.

    In a simulated cluster, one of them must be absent. Otherwise the failed attempt has the cause.
    """
    state, unit = case.state, case.unit
    root = None if unit is None else root_group_of(state, unit.record)
    if unit is None or root is None or root.foreign:
        return None
    members = case.cached_for_all_jobs(lambda _: _members_below(state, root), (_members_below, root.subject))
    sizes = Counter(pod.spec.scheduler for pod in members)
    if len(sizes) < 2:
        return None
    absent = {name for name in sizes if not _is_scheduler_active(case, name, unplaced)}
    of_bound_pods = {pod.spec.scheduler for pod in members if pod.node}
    best = max(sizes, key=lambda name: (name in of_bound_pods, name not in absent, sizes[name]))
    odd = [pod for pod in members if pod.spec.scheduler != best and pod.node is None]
    # A simulated cluster starts a gang that has its minimum without these Pods.
    stops_gang = state.observed is not None or unit.scheduling_state is SchedulingState.GATED
    stops_job = stops_gang or any(pod.spec.scheduler != best for pod in unplaced.pods)
    return _MixedMembers(best, odd) if (absent or state.observed is not None) and odd and stops_job else None


def _members_below(state: State, root: Group) -> list[Pod]:
    groups = map(state.members_of, state.leaf_group_keys(root.kind, root.key))
    keys = sorted(key for group in groups for key in (*group.bound, *group.pending, *group.foreign))
    return [state.pods[key] for key in keys]


def _mixed_schedulers_finding(case: Case, mixed: _MixedMembers, status: Effect) -> Finding:
    """Return the finding for members that name another scheduler. To start that scheduler would not help."""
    pods = format_pod_names(mixed.odd)
    names = first_few(dict.fromkeys(pod.spec.scheduler for pod in mixed.odd))
    return Finding(
        code=Code.SCHEDULING_NO_SCHEDULER,
        status=status,
        summary=(f"the members of its gang name different schedulers ({names} and {mixed.scheduler})",),
        clauses=(
            (f"schedulerName is {names} in {pods}",),
            ("all members must name the same scheduler",),
        ),
        remedies=(_one_scheduler_remedy(case, mixed),),
    )


def _one_scheduler_remedy(case: Case, mixed: _MixedMembers) -> Remedy:
    """Name the jobs of the odd members. A test submits only the case's job, and recreates any other Pods."""
    owners = list(dict.fromkeys(map(case.job_of, mixed.odd)))
    has_templates = all(owner.kind not in SCHEDULED_KINDS for owner in owners)
    if has_templates and owners == [case.ref]:
        return _change_scheduler_remedy(case, mixed.odd, mixed.scheduler)
    pods = [Ref.parse(pod.subject) for pod in mixed.odd]
    action: Phrase = (RECREATE, format_pod_names(mixed.odd))
    if has_templates:
        action = ("submit ", *join_first_few((owner,) for owner in owners))
    return replace(
        _change_scheduler_remedy(case.for_other_job(pods[0]), mixed.odd, mixed.scheduler),
        phrase=(*action, f" with schedulerName {mixed.scheduler}"),
        subjects=tuple(each.subject for each in (owners if has_templates else pods)),
    )


def _installation_evidence(case: Case, name: str) -> Iterator[Phrase]:
    """Yield clauses that show that the scheduler `name` is installed, though it has not answered."""
    if case.state.observed is None:
        return
    if (pod := _find_scheduler_pod(case, name)) is not None:
        ref = Ref.parse(pod.subject)
        if is_pod_running_well(case, pod):
            yield (ref, " is running")
        else:
            obstacle = diagnose_obstacle(case, ref)
            yield (ref, " exists, but is not running", obstacle.reason if obstacle else "")
    if (
        last := _last_event_time_by_reporter(case.state).get(name)
    ) is not None and case.now - last < _RESPONSE_TIMEOUT_US:
        yield (f"it wrote an Event {format_duration(max(case.now - last, 0))} ago",)
    if (unit := case.unit) and unit.group and (by := unit.reported.gang_system) and name in by.schedulers:
        owners = case.trial().manifest_at(unit.group.manifest)["metadata"].get("ownerReferences") or ()
        if any(each.get("apiVersion") in _BUILT_IN_API_VERSIONS for each in owners):
            yield (f"{by.system} seems to have created the PodGroup of this job",)


def _unresponsive_scheduler_finding(
    case: Case, name: str, finding: Finding, signs: Sequence[Phrase]
) -> Finding:
    """Reword `finding` for a scheduler that seems to be installed, but has not handled the job's Pods."""
    pod, yet = _find_scheduler_pod(case, name), " yet" if finding.status is Effect.WAITS else ""
    check = replace(
        check_program_runs_remedy(case, scheduler_component(case.state, name)), kind=Fix.START_SCHEDULER
    )
    if pod is not None:
        obstacle = diagnose_obstacle(case, Ref.parse(pod.subject))
        check = obstacle.remedy(Fix.START_SCHEDULER) if obstacle else read_pod_log_remedy(pod)
    return replace(
        finding,
        summary=(f"its scheduler {name} has not answered{yet}",),
        clauses=(finding.clauses[0], *signs),
        remedies=(check,),
    )


def _find_scheduler_pod(case: Case, name: str) -> Pod | None:
    """Return a Pod named like the scheduler, preferably a healthy one; None if there is none.

    The name kube-scheduler matches no Pod, since its Pods serve the schedulerName default-scheduler.
    """
    own = f"-{name.removesuffix('-scheduler')}-scheduler-"
    pods = (pod for pod in _pods_named_like_schedulers(case.state) if own in f"-{pod.name}-")
    pods = (pod for pod in pods if name not in (pod.spec.scheduler, "kube-scheduler"))
    return min(pods, key=lambda pod: (not is_pod_running_well(case, pod), pod.key), default=None)


@once_per_state
def _pods_named_like_schedulers(state: State) -> list[Pod]:
    return [pod for pod in state.pods.values() if "scheduler" in pod.name and not pod.terminal]


@once_per_state
def _last_event_time_by_reporter(state: State) -> Mapping[str, int]:
    kept = (each.manifest for each in state.read_objects.get(KUBE_EVENT.name, {}).values())
    return dict(sorted((each["by"], each["last"]) for each in kept))


def _is_scheduler_active(case: Case, name: str, unplaced: UnplacedPods) -> bool:
    state, job = case.state, case.job
    if state.observed is None:
        return name in state.config.scheduler_names
    if case.has_run_before:
        return True
    if name in (DEFAULT_SCHEDULER, *state.schedules) or any(
        _was_bound_or_refused(pod) for pod in job.pending if pod.spec.scheduler == name
    ):
        return True
    said = (
        each
        for pod in job.pending
        if pod.spec.scheduler == name
        for each in events_about(state, pod.namespace, pod.uid, with_notes=True)
    )
    # A binder acts on the scheduler's choice.
    if any(is_same_scheduler(each.by, name) or "Bind" in each.reason for each in said):
        return True
    # Volcano reports nothing of a gang whose Queue is missing, and KAI nothing once it has chosen nodes.
    if is_blocked_by_gang_queue(case) or waits_for_kai_binder(case):
        return True
    # Some systems answer in the group of a gang alone. A plan or a copy does not have these answers.
    if any(group.foreign or group.condition for group in case.gangs) and (
        unplaced.is_ahead or case.forked_at is not None or case.refusal is not None
    ):
        return True
    last, since = _last_activity_by_scheduler(state).get(name), min(pod.created_us for pod in unplaced.pods)
    if (
        (unit := case.unit)
        and unit.reported.admitted
        and (by := unit.reported.gang_system)
        and name in by.schedulers
    ):
        last = last or 0  # it has let the gang into its queue
    return last is not None and (
        unplaced.is_ahead or last >= since or case.now - since < _RESPONSE_TIMEOUT_US
    )


@once_per_state
def _last_activity_by_scheduler(state: State) -> Mapping[str, int]:
    last: dict[str, int] = {}
    for pod in filter(_was_bound_or_refused, state.pods.values()):
        refused = pod.condition.since if pod.condition and not pod.node else 0
        name = pod.spec.scheduler
        last[name] = max(pod.created_us, pod.started_us or 0, refused, last.get(name, 0))
    return last


def _was_bound_or_refused(pod: Pod) -> bool:
    return pod.node is not None or (pod.condition is not None and pod.condition.reason != GATED)
