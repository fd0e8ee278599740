"""A rolling update that cannot go on: the old Pods stay until new ones are ready, and those cannot start.

The controller removes old Pods only while more than `replicas - maxUnavailable` are available, and has at
most `replicas + maxSurge` Pods. Source: Kubernetes 1.34, pkg/controller/deployment. A StatefulSet deletes a
Pod before it makes the next, so it cannot get into this state.
"""

import dataclasses
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.objects import Pod
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_patch
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject, Edit, Manifest
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.jobs.owners import TEMPLATE_HASH
from ganger.interpreting.workloads.jobs.reader import JobPart, RollingUpdateLimits
from ganger.interpreting.workloads.jobs.readers.apps import replica_set_sort_key
from ganger.why.case.case import Case
from ganger.why.case.job_gpus import loss_if_stopped
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import metadata_of
lazy from ganger.why.checks.creation.resource_quota import QuotaExceededCheck


class _Rollout(NamedTuple):
    """A rolling update: its running old Pods, pending new Pods, and ReplicaSets (newest last)."""

    case: Case
    limits: RollingUpdateLimits
    old: Sequence[Pod]
    new: Sequence[Pod]
    sets: Sequence[JobPart]

    @property
    def is_stalled(self) -> bool:
        """True if it may remove no more old Pods, even when all its bound Pods are ready."""
        bound, limits = self.case.job.bound, self.limits
        return not any(pod.deletion for pod in bound) and len(bound) <= limits.replicas - limits.unavailable

    def replica_set_edits(self, *, new: int, keeps_old: bool = False) -> tuple[Edit, ...]:
        """Return the edits by which the controller resizes the ReplicaSets; none if they were not read."""
        sizes = [(part, 0) for part in self.sets[:-1] if not keeps_old] + [(p, new) for p in self.sets[-1:]]
        return tuple(
            ChangeObject("ReplicaSet.apps", part.ref.key, partial(_set_replicas, size))
            for part, size in sizes
        )


def _set_replicas(size: int, replica_set: Manifest) -> None:
    replica_set["spec"]["replicas"] = size


class StalledRolloutCheck(Check):
    """The old Pods of a Deployment stay until new Pods are ready.

    But the new Pods need the capacity or quota of the old Pods, or are too few for their gang. Raise
    `maxUnavailable` or `maxSurge`, or use `Recreate`. If the rollout may still remove an old Pod, the status
    is `waits`, or `unknown` if it matters which Pod the controller removes.
    """

    codes = (Code.SCHEDULING_ROLLOUT,)

    def applies(self, case: Case) -> bool:
        """Return False on a copy, where the other checks determine whether the new Pods have room."""
        return case.forked_at is None

    def run(self, case: Case) -> Iterator[Finding]:
        if (stalled := _find_rollout(case)) is None:
            return
        if not stalled.is_stalled:
            yield from [_next_step_finding(stalled)] if _shortage_caused_by_old_pods(stalled) else ()
            return
        limits, old, new, job = stalled.limits, stalled.old, stalled.new, stalled.case.job
        stay: Phrase = (
            *join_first_few((Ref.parse(pod.subject),) for pod in old),
            f" {by_count(len(old), 'stays', 'stay')} until a new Pod is ready, because maxUnavailable ",
            f"is {limits.unavailable} of {count_noun(limits.replicas, 'replica')}",
        )
        group = case.state.groups.get(new[0].group or "") if new else None
        members = 0 if group is None else case.state.members_of(group.key).created_count
        if group is not None and members < group.min_count <= limits.replicas and not job.missing:
            summary = f"its gang needs {group.min_count} new Pods, and the rollout creates only {members}"
            remedies = _rollout_remedies(stalled, group.min_count)
            whole_gang = {new[0].spec.shape: group.min_count}
            if FreeRoom(case.state).count_fitting_shapes(whole_gang) >= group.min_count:
                edits = stalled.replica_set_edits(new=group.min_count, keeps_old=True)
                remedies.insert(0, _rolling_update_remedy(stalled, "maxSurge", group.min_count, edits))
        elif lacks := _shortage_caused_by_old_pods(stalled):
            own = by_count(len(old), "Pod is", "Pods are")
            summary = f"its rollout needs the {lacks} that its own old {own} still using"
            remedies = _rollout_remedies(stalled, 1)
        else:
            return
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS,
            summary=(summary,),
            clauses=(stay,),
            remedies=tuple(remedies),
            is_unmodelled=True,
        )


def _next_step_finding(rollout: _Rollout) -> Finding:
    """Return the finding that a new Pod lacks the room of old Pods, which the rollout may still remove."""
    goes_on = "the rollout goes on when its bound Pods are ready"
    found = Finding(
        code=Code.SCHEDULING_ROLLOUT,
        status=Effect.UNKNOWN,
        summary=("its rollout may not remove enough old Pods",),
        clauses=(
            ("a new Pod needs capacity that old Pods use, and the controller chooses which to remove",),
        ),
    )
    if not _each_old_pod_frees_room(rollout):
        return found
    return replace(
        found,
        status=Effect.WAITS,
        summary=("its rollout has yet to remove an old Pod",),
        clauses=(("a new Pod will fit once it has",),),
        remedies=(Remedy(kind=Fix.WAIT_FOR_JOBS, phrase=(f"wait: {goes_on}",)),),
    )


def _find_rollout(case: Case) -> _Rollout | None:
    """Return the rolling update of the job's Deployment, if old Pods run and a new Pod waits."""
    if case.ref.kind == "Pod" and case.job.pending and TEMPLATE_HASH in dict(case.job.pending[0].labels):
        case = dataclasses.replace(case, ref=case.job_of(case.job.pending[0]))
    job = case.job
    facts = job.parts[0].facts if job.parts else None
    if facts is None or (limits := facts.rolling) is None or not (job.pending or job.missing):
        return None
    sets = sorted(
        (part for part in job.parts[1:] if part.manifest),
        key=lambda part: replica_set_sort_key(metadata_of(part)),
    )
    labels = [dict(pod.labels) for pod in sorted(job.pods, key=lambda pod: pod.created_us)]
    labels += (metadata_of(part).get("labels") or {} for part in sets)
    newest = (TEMPLATE_HASH, labels[-1].get(TEMPLATE_HASH) if labels else None)
    old = [pod for pod in job.bound if newest not in pod.labels]
    new = [pod for pod in job.pending if newest in pod.labels]
    return _Rollout(case, limits, old, new, sets) if old and newest[1] else None


def _shortage_caused_by_old_pods(rollout: _Rollout) -> str:
    """Return `resources` or `quota` if a new Pod lacks that only because of the old Pods; else empty."""
    case = rollout.case
    if rollout.new:
        one = dataclasses.replace(case, ref=Ref.parse(rollout.new[0].subject), shared=None)
        if one.unit is None or one.unit.scheduling_state is not SchedulingState.REFUSED:
            return ""
        after = one.after_edits([DeleteObject("Pod", pod.key) for pod in rollout.old])
        return (
            "resources"
            if after and after.unit and after.unit.scheduling_state is SchedulingState.FITS
            else ""
        )
    if not rollout.sets or not any(QuotaExceededCheck().run(case)):
        return ""
    after = case.after_edits(rollout.replica_set_edits(new=rollout.limits.replicas))
    return "quota" if after and not any(QuotaExceededCheck().run(after)) else ""


def _rollout_remedies(stalled: _Rollout, step: int) -> list[Remedy]:
    """Return remedies that change the Deployment's strategy so that `step` new Pods can start together."""
    replicas, bound = stalled.limits.replicas, len(stalled.case.job.bound)
    end, down = stalled.replica_set_edits(new=replicas), min(max(replicas - bound, 0) + step, replicas)
    recreate = {"type": "Recreate", "rollingUpdate": None}
    remedies = [
        _with_cost_of_stopping_pods(
            stalled, _change_strategy_remedy(stalled, "the strategy", "Recreate", recreate, end), stalled.old
        )
    ]
    if down == replicas or _each_old_pod_frees_room(stalled):
        remedies.insert(
            0,
            _with_cost_of_stopping_pods(
                stalled, _rolling_update_remedy(stalled, "maxUnavailable", down, end), stalled.old[:step]
            ),
        )
    return remedies


def _with_cost_of_stopping_pods(stalled: _Rollout, remedy: Remedy, pods: Sequence[Pod]) -> Remedy:
    return replace(remedy, loses=(loss_if_stopped(stalled.case, remedy.subjects[0], pods),))


def _each_old_pod_frees_room(stalled: _Rollout) -> bool:
    """Return True if a new Pod fits no matter which one of the old Pods the controller deletes."""
    room = FreeRoom(stalled.case.state)
    for pod in stalled.old if stalled.new else ():
        room.subtract_pods([pod], -1)
        if not room.count_fitting_pods(stalled.new[:1]):
            return False
        room.subtract_pods([pod])
    return True


def _rolling_update_remedy(stalled: _Rollout, field: str, value: int, edits: tuple[Edit, ...]) -> Remedy:
    return _change_strategy_remedy(stalled, field, str(value), {"rollingUpdate": {field: value}}, edits)


def _change_strategy_remedy(
    stalled: _Rollout, what: str, to: str, strategy: Mapping[str, Any], edits: tuple[Edit, ...]
) -> Remedy:
    ref = stalled.case.job.parts[0].ref
    return Remedy(
        kind=Fix.CHANGE_STRATEGY,
        phrase=(f"set {what} of ", ref, f" to {to}"),
        edits=edits,
        subjects=(ref.subject,),
        commands=(kubectl_patch(ref, {"spec": {"strategy": strategy}}, group="apps"),),
    )
