"""A job as it would stand before the scheduler: all Pods that it wants exist, and no queue gates them.

Pods without a group are put into one gang. So one decision determines whether there is room for the whole
job.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, count
from typing import Any, Final, NamedTuple

from msgspec import Raw

from ganger.domain.default_configuration import with_gpu_policy
from ganger.domain.events import Payload, PodGroupAdded, PodGroupUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.objects import PREEMPT_LOWER, Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.gpu.minimum import has_minimum_with_followers
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.workloads.jobs.group_requests import group_size
from ganger.interpreting.workloads.jobs.job_view import group_named_by_templates
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.reader import PodRole
from ganger.interpreting.workloads.trimming.required_topologies import (
    GangTopology,
    TopologyRequirement,
    pod_topology_requirements,
    resolve_gang_topology,
)
from ganger.trial.admitted_gangs import QueueAdditions
from ganger.trial.job_submission import JobController
from ganger.trial.planned_claims import group_claim_events
from ganger.trial.trial import Trial
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import is_finished_or_remote
from ganger.why.case.scheduling_unit import SchedulingState
lazy from ganger.interpreting.observing.gangs.gang_members import is_ganger_scheduler
lazy from ganger.trial.volcano_kai_rules import resolve_topology_aliases
lazy from ganger.why.case.kueue.placing import case_after_admission, flavor_additions_by_pod_set

_RULES_OF_A_GROUP: Final = frozenset({"schedulingConstraints", "resourceClaims"})


class PlannedJob(NamedTuple):
    """A cluster copy (`trial`) on which all Pods of a job exist and wait. Fork it before changing it.

    `entity` is their queue entry; None if no Pod waits, or if `reason` says why they cannot be planned.
    `roles` maps each simulated Pod's key to its role, and `gang` is the key of the simulated PodGroup, if
    any. `left_out` has a clause for each volume or field that could not be simulated.
    """

    trial: Trial
    entity: Entity | None
    reason: str = ""
    roles: Mapping[str, PodRole] = {}
    gang: str | None = None
    left_out: tuple[str, ...] = ()
    is_led: bool = False
    """Whether only leaders wait, which are tried with the Pods that follow them."""
    merges_groups: bool = False
    """Whether `gang` stands for several groups, and lacks their topology constraints and claims."""

    @property
    def pods(self) -> list[Pod]:
        return [] if self.entity is None else list(self.trial.state.pending_pods_of(self.entity))


def plan_job_with_all_pods(case: Case) -> PlannedJob:
    """Return a cluster copy with all Pods of the job, as Kueue would admit them if it manages the job."""
    return case.cached(_plan_job)


def gpu_policy_job_subject(case: Case) -> str | None:
    """Return the name under which the policy `gpu` tracks this job; None if it does not."""
    owners = {part.ref.subject for part in case.job.parts}
    owners.update(f"{part.declared.name}/{part.ref.key}" for part in case.job.parts if part.declared)
    return min((name for name, job in case.state.gpu.jobs.items() if job.owner in owners), default=None)


def is_asked_about_whole_job(case: Case) -> bool:
    """Whether a job was asked about, and not one of its Pods or groups."""
    return bool(case.job.parts) and case.job.parts[0].ref == case.ref


def kueue_node_selector(case: Case) -> set[tuple[str, str]]:
    """Return the flavors' labels that Kueue adds to the nodeSelector of the job's Pods."""
    if (queued := queued_workload(case)) is None:
        return set()
    return {
        entry for each in flavor_additions_by_pod_set(queued).values() for entry in each.node_selector.items()
    }


def _plan_job(case: Case) -> PlannedJob:
    if is_finished_or_remote(case):
        return PlannedJob(case.trial(), None)
    if (queued := queued_workload(case)) is None or (queued.has_reservation and not case.job.missing):
        return _JobPlanner(case, {}).plan()
    return _JobPlanner(case_after_admission(queued), flavor_additions_by_pod_set(queued)).plan()


class _JobPlanner(JobController):
    """Makes the Pods as the job's controller would, but as one gang that no queue gates."""

    def __init__(self, case: Case, placings: Mapping[str, QueueAdditions]) -> None:
        super().__init__(case.trial(), case.job, placings)
        self._case = case

    def _plan_leaders_only(self) -> PlannedJob | None:
        """Plan a gang whose workers are created after its leaders start, under policy `gpu`; else None."""
        if len(self._leaves) != 1 or not self._leaves[0].followers or self._placings:
            return None
        trial = self._trial.fork()
        if trial.state.observed is not None and trial.state.is_observe_only:
            trial.apply_events(
                trial.state.observed.scheduler_change_events(
                    tuple(pod.spec.scheduler for pod in self._waiting[:1])
                )
            )
        if trial.state.policy is None:
            trial.apply_events([with_gpu_policy(trial.state.config)])
        entity = trial.state.queue.entities.get(self._leaves[0].subject)
        if (
            entity is None
            or entity.gate is not None
            or not has_minimum_with_followers(trial.state, self._leaves[0])
        ):
            return None
        return PlannedJob(trial, entity, is_led=True)

    def plan(self) -> PlannedJob:
        if (leaders := self._plan_leaders_only()) is not None:
            return leaders
        roles = [role for role in self._job.missing if role.number] or self._roles_from_group()
        sets, reason = self._pod_sets_of(roles)
        label, refusal = GangTopology() if reason else self._topology_constraint(roles)
        if reason or refusal:
            return PlannedJob(self._trial, None, reason or refusal)
        number = len(self._waiting) + sum(role.number for role in roles)
        if not number:
            return PlannedJob(self._trial, None)
        priorities = [pod.spec.priority for pod in self._waiting]
        priorities += [pods["spec"]["priority"] for _, pods in sets]
        policies = {pod.spec.preemption_policy for pod in self._waiting}
        policies |= {pods["spec"].get("preemptionPolicy", PREEMPT_LOWER) for _, pods in sets}
        gang = self._add_gang(roles, number, min(priorities), preempts=PREEMPT_LOWER in policies)
        group = gang or (self._leaves[0].key if len(self._leaves) == 1 else None)
        if gang is None and group is not None:
            self._trial.apply_events(self._group_update_events(self._leaves[0], number, min(priorities)))
        if label and group is not None:
            self._trial.apply_events([self._set_topology_event(self._trial.state.groups[group], label)])
        if group is not None:
            self._trial.apply_events(list(group_claim_events(self._trial, self._trial.state.groups[group])))
        self._trial.apply_events(self._ungate_pod_events(gang, is_single=number == 1 and not label))
        self._trial.apply_events(self._missing_pod_events(sets, group))
        for root in self._job.groups:
            if root.foreign:
                resolve_topology_aliases(self._trial, self._trial.state.group_of(root.subject) or root)
        state = self._trial.state
        first = state.pods[self._waiting[0].key if self._waiting else next(iter(self._roles))]
        entity = state.entity_of(first)
        reason = "" if entity else f"its Pods are for the scheduler {first.spec.scheduler}"
        merges_groups = gang is not None and self._merges_groups()
        left_out = tuple(self._left_out)
        return PlannedJob(
            self._trial, entity, reason, self._roles, gang, left_out, merges_groups=merges_groups
        )

    def _topology_constraint(self, roles: Sequence[PodRole]) -> GangTopology:
        """Return the topology label that the Pod templates require; none if a queue places the job.

        A queue would turn that requirement into node selectors.
        """
        required: list[TopologyRequirement] = []
        for role in () if self._state.observed is None or self._placings else roles:
            metadata, spec = ((role.template or {}).get(part) or {} for part in ("metadata", "spec"))
            if is_ganger_scheduler(spec.get("schedulerName"), self._state.schedules):
                annotations, labels = metadata.get("annotations") or {}, metadata.get("labels") or {}
                required += pod_topology_requirements(annotations, labels, spec.get("nodeSelector") or {})
        return resolve_gang_topology(required, self._declared_topology(roles))

    def _declared_topology(self, roles: Sequence[PodRole]) -> str | None:
        """Return the topology key of the PodGroup that the Pods will join, by template or Job spec."""
        if group := group_named_by_templates(self._state, self._namespace, roles):
            return group.topology_key
        if not self._requests or self._merges_groups() or not all(leaf.foreign for leaf in self._leaves):
            return None
        constraints = ManifestSection(self._requests[0].terms).at("schedulingConstraints")
        return next((each.text("key") for each in constraints.items_of("topology")), None)

    def _merges_groups(self) -> bool:
        """Whether the job asks for groups with rules of their own, which one gang of all its Pods loses."""
        if not any(each.terms.keys() & _RULES_OF_A_GROUP for each in self._requests):
            return False
        assert self._top is not None
        assert self._top.facts is not None
        roles = self._top.facts.roles
        return group_size(self._requests[0], roles) < sum(role.number for role in roles)

    def _claims_of_gang(self, roles: Sequence[PodRole]) -> dict[str, Any]:
        """Return the claims of the planned gang, as parts of its manifest.

        The Pods of several groups share no claim. Their claims are left out, so that they are no false cause.
        """
        entries = dict.fromkeys(entry for role in roles for entry in self._entries_of_group(role))
        claims = [
            {"name": each.name, "resourceClaimName": each.claim, "resourceClaimTemplateName": each.template}
            for each in entries
        ]
        needless = [{"name": each.name} for each in entries if self._merges_groups()]
        return {"spec": {"resourceClaims": claims}, "status": {"resourceClaimStatuses": needless}}

    def _set_topology_event(self, group: Group, label: str) -> Payload:
        manifest = self._trial.manifest_at(group.manifest)
        spec = {**manifest["spec"], "schedulingConstraints": {"topology": [{"key": label}]}}
        return PodGroupUpdated(key=group.key, object=Raw(canonical_json({**manifest, "spec": spec})))

    def _needed_pod_count(self, number: int) -> int:
        """Return how many of the job's unbound Pods must get a node for it to start."""
        if self._case.needs_one_pod:
            return 1
        spare = (self._job.wanted or 0) - (self._job.needed or self._job.wanted or 0)
        return max(number - spare, 1)

    def _add_gang(
        self, roles: Sequence[PodRole], number: int, priority: int, *, preempts: bool
    ) -> str | None:
        """Add a PodGroup for all the job's Pods and return its key; None if none is needed."""
        claims = self._claims_of_gang(roles)
        is_single_pod = number == 1 and not self._leaves and not claims["spec"]["resourceClaims"]
        if not self._is_job or self._must_preserve_groups() or is_single_pod:
            return None
        names: Iterator[str] = (f"{self._job.ref.name[:200]}-planned-{index}" for index in count())
        if (recorded := gpu_policy_job_subject(self._case) or "").startswith(
            f"{POD_GROUP.name}/"
        ):  # capacity may be kept under that name
            names = chain([recorded.rpartition("/")[2]], names)
        name = next(each for each in names if f"{self._namespace}/{each}" not in self._state.groups)
        metadata = {"name": name, "namespace": self._namespace, "uid": self._trial.new_uid()}
        manifest = {
            "apiVersion": POD_GROUP.api_version,
            "kind": POD_GROUP.name,
            # So its Pods need not be alike.
            "metadata": {**metadata, "annotations": {SYSTEM_ANNOTATION: "ganger"}},
            "spec": {
                "schedulingPolicy": {"gang": {"minCount": self._needed_pod_count(number)}},
                "priority": priority,
                "preemptionPolicy": PREEMPT_LOWER if preempts else "Never",
                **claims["spec"],
            },
            "status": claims["status"],
        }
        self._trial.apply_events(
            [PodGroupAdded(key=f"{self._namespace}/{name}", object=Raw(canonical_json(manifest)))]
        )
        return f"{self._namespace}/{name}"

    def _group_update_events(self, group: Group, number: int, priority: int) -> Iterator[Payload]:
        """Yield an update that gives the only group its Pods' priority, and a minimum that fits the job."""
        bound, minimum = self._state.member_counts().placed(group.key), group.min_count
        if self._is_job and (group.policy == "basic" or self._case.needs_one_pod):
            minimum = bound + self._needed_pod_count(number)
        elif self._is_job and group.foreign and self._job.wanted and not self._lacks_members():
            minimum = min(minimum, self._job.wanted)
        priority = priority if group.foreign and not self._job.pods else group.priority
        if (minimum, priority) != (group.min_count, group.priority):
            manifest = self._trial.manifest_at(group.manifest)
            spec = {
                **manifest["spec"],
                "priority": priority,
                "schedulingPolicy": {"gang": {"minCount": minimum}},
            }
            yield PodGroupUpdated(key=group.key, object=Raw(canonical_json({**manifest, "spec": spec})))

    def _lacks_members(self) -> bool:
        """Return True if the job has all the Pods that it wants, and its scheduler still waits for more."""
        if self._job.missing or (unit := self._case.unit) is None:
            return False
        return unit.scheduling_state is SchedulingState.GATED
