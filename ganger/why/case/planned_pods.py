"""A job as it would stand before the scheduler: all Pods that it wants exist, and no queue gates them.

Pods without a group are put into one gang. So one decision determines whether there is room for the whole
job.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from itertools import chain, count
from typing import NamedTuple

from msgspec import Raw
from msgspec.structs import replace

from ganger.advising.scheduler_verdicts import is_declared_by_labels
from ganger.domain.findings.edits import Manifest
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.uids import uid_for_name
from ganger.domain.log.envelope import canonical_json
from ganger.domain.log.events import Payload, PodAdded, PodDeleted, PodGroupAdded, PodGroupUpdated, PodUpdated
from ganger.domain.state.gpu.minimum import has_minimum_with_followers
from ganger.domain.state.objects import PREEMPT_LOWER, Group, Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.domain.workloads.creation.template_defaults import template_as_created
from ganger.domain.workloads.jobs.controller_additions import (
    AdditionDoubt,
    doubts_about_additions,
    find_long_set_name,
)
from ganger.domain.workloads.jobs.job_pod_group import JobGangObjects, build_job_gang
from ganger.domain.workloads.jobs.manifests import ManifestSection
from ganger.domain.workloads.jobs.pods_of_jobs import (
    MADE_FOR_ROLE,
    PodMaker,
    owner_reference,
    roles_in_creation_order,
)
from ganger.domain.workloads.jobs.reader import JobPart, PodRole
from ganger.domain.workloads.jobs.readers.batch import BatchJobReader
from ganger.domain.workloads.trimming.observed_manifests import decode_as
from ganger.domain.workloads.trimming.required_topologies import (
    GangTopology,
    TopologyRequirement,
    pod_topology_requirements,
    resolve_gang_topology,
)
from ganger.domain.workloads.trimming.trimmed_objects import TrimmedPod
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import is_finished_or_remote
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.trial.admitted_gangs import (
    ALL_ROLES,
    QueueAdditions,
    pod_with_defaults,
    resolve_pod_priority,
    unplannable_sets_reason,
)
from ganger.why.trial.planned_claims import PlannedClaims
from ganger.why.trial.trial import Trial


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


class NewPods(NamedTuple):
    """The events that create a job's Pods; `reason` says why the Pods are not fully known, if so.

    `group` is the job's existing PodGroup, which the Pods join if they name no gang themselves.
    """

    events: list[Payload]
    reason: str
    group: str | None = None


def plan_new_pods(
    case: Case, roles: Sequence[PodRole], placings: Mapping[str, QueueAdditions] | None
) -> NewPods:
    """Return the events that create the Pods of the given roles, as the job's controller would.

    With `placings` (what a queue adds on admission), the job's waiting Pods are also ungated.
    """
    return _JobPlanner(case, placings or {}).create_pods(roles)


def is_asked_about_whole_job(case: Case) -> bool:
    """Whether a job was asked about, and not one of its Pods or groups."""
    return bool(case.job.parts) and case.job.parts[0].ref == case.ref


def kueue_node_selector(case: Case) -> set[tuple[str, str]]:
    """Return the flavors' labels that Kueue adds to the nodeSelector of the job's Pods."""
    if (queued := queued_workload(case)) is None:
        return set()
    from ganger.why.case.kueue.placing import flavor_additions_by_pod_set

    return {
        entry for each in flavor_additions_by_pod_set(queued).values() for entry in each.node_selector.items()
    }


def _plan_job(case: Case) -> PlannedJob:
    if is_finished_or_remote(case):
        return PlannedJob(case.trial(), None)
    if (queued := queued_workload(case)) is None or (queued.has_reservation and not case.job.missing):
        return _JobPlanner(case, {}).plan()
    from ganger.why.case.kueue.placing import case_after_admission, flavor_additions_by_pod_set

    return _JobPlanner(case_after_admission(queued), flavor_additions_by_pod_set(queued)).plan()


class _JobPlanner:
    def __init__(self, case: Case, placings: Mapping[str, QueueAdditions]) -> None:
        self._job, self._placings, self._trial = case.job, placings, case.trial()
        self._state, self._namespace = case.state, case.ref.namespace
        self._waiting = [pod for pod in case.job.pending if pod.deletion is None]
        self._is_job, self._top = (
            is_asked_about_whole_job(case),
            case.job.parts[0] if case.job.parts else None,
        )
        keys = (key for root in case.job.groups for key in case.state.leaf_group_keys(root.kind, root.key))
        self._leaves = [case.state.groups[key] for key in keys if key in case.state.groups]
        if len(self._leaves) > 1 and any(is_declared_by_labels(self._trial, leaf) for leaf in self._leaves):
            # The labels go before the Workload that Kueue has for the same Pods, which leaves that one empty.
            with_pods = [leaf for leaf in self._leaves if case.state.members_of(leaf.key).created_count]
            self._leaves = with_pods or self._leaves
        self._roles: dict[str, PodRole] = {}
        self._left_out: dict[str, None] = {}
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
            trial.apply_events([replace(trial.state.config, gpu=GpuPolicy())])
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
        gang = self._add_gang(number, min(priorities), preempts=PREEMPT_LOWER in policies)
        group = gang or (self._leaves[0].key if len(self._leaves) == 1 else None)
        if gang is None and group is not None:
            self._trial.apply_events(self._group_update_events(self._leaves[0], number, min(priorities)))
        if label and group is not None:
            self._trial.apply_events([self._set_topology_event(self._trial.state.groups[group], label)])
        self._trial.apply_events(self._ungate_pod_events(gang, is_single=number == 1 and not label))
        self._trial.apply_events(self._missing_pod_events(sets, group))
        for root in self._job.groups:
            if root.foreign:
                from ganger.why.trial.volcano_kai_rules import resolve_topology_aliases

                resolve_topology_aliases(self._trial, self._trial.state.group_of(root.subject) or root)
        state = self._trial.state
        first = state.pods[self._waiting[0].key if self._waiting else next(iter(self._roles))]
        entity = state.entity_of(first)
        reason = "" if entity else f"its Pods are for the scheduler {first.spec.scheduler}"
        return PlannedJob(self._trial, entity, reason, self._roles, gang, tuple(self._left_out))

    def create_pods(self, roles: Sequence[PodRole]) -> NewPods:
        sets, reason = self._pod_sets_of(roles)
        if reason:
            return NewPods([], reason)
        has_group = len(self._leaves) == 1 and not any(_pod_set_refers_to_gang(pods) for _, pods in sets)
        group = self._leaves[0].key if has_group else None
        payloads = list(self._ungate_pod_events(None)) if self._placings else []
        payloads += self._missing_pod_events(sets, group)
        return NewPods(payloads, next(iter(self._left_out), ""), group)

    def _pod_sets_of(self, roles: Sequence[PodRole]) -> tuple[list[tuple[PodRole, Manifest]], str]:
        """Return each role's Pod spec as it would be created, and any reason why planning is impossible."""
        roles = roles_in_creation_order(roles, self._top.facts if self._top else None)
        try:
            sets = [(role, self._pod_set_of(role)) for role in roles if role.template is not None]
        except ValueError as error:
            return [], f"it is invalid: {error}"
        top, reason = self._top, self._unplannable_reason(roles, sets)
        if reason or top is None or top.reader is None or top.facts is None:
            return sets, reason
        doubts = list(doubts_about_additions(self._state, top.reader, top.facts, roles))
        long_names = (find_long_set_name(self._job.parts, role) for role in roles)
        doubts += (AdditionDoubt(each.clause) for each in long_names if each and not each.is_certain)
        self._left_out |= dict.fromkeys(
            (*(top.facts.unchecked if sets else ()), *(one.clause for one in doubts))
        )
        return sets, next((each.clause for each in doubts if each.may_help), "")

    def _topology_constraint(self, roles: Sequence[PodRole]) -> GangTopology:
        """Return the topology label that the Pod templates require; none if a queue places the job.

        A queue would turn that requirement into node selectors.
        """
        required: list[TopologyRequirement] = []
        for role in () if self._state.observed is None or self._placings else roles:
            from ganger.domain.observing.gangs.gang_members import (
                is_ganger_scheduler,
            )  # a simulated cluster loads no adapter

            metadata, spec = ((role.template or {}).get(part) or {} for part in ("metadata", "spec"))
            if is_ganger_scheduler(spec.get("schedulerName"), self._state.schedules):
                annotations, labels = metadata.get("annotations") or {}, metadata.get("labels") or {}
                required += pod_topology_requirements(annotations, labels, spec.get("nodeSelector") or {})
        return resolve_gang_topology(required, self._declared_topology(roles))

    def _declared_topology(self, roles: Sequence[PodRole]) -> str | None:
        """Return the topology key of the PodGroup that the Pods will join, by template or Job spec."""
        specs = (ManifestSection(role.template or {}).at("spec", "schedulingGroup") for role in roles)
        names = {each.text("podGroupName") for each in specs}
        if len(names) == 1 and (group := self._state.groups.get(f"{self._namespace}/{min(names)}")):
            return group.topology_key
        top = self._top
        if self._leaves or top is None or top.facts is None or (own := gang_declared_by_job(top)) is None:
            return None
        terms = ManifestSection(own.objects[-1]).at("spec", "schedulingConstraints").items_of("topology")
        return next((each.text("key") for each in terms), None)

    def _set_topology_event(self, group: Group, label: str) -> Payload:
        manifest = self._trial.manifest_at(group.manifest)
        spec = {**manifest["spec"], "schedulingConstraints": {"topology": [{"key": label}]}}
        return PodGroupUpdated(key=group.key, object=Raw(canonical_json({**manifest, "spec": spec})))

    def _roles_from_group(self) -> list[PodRole]:
        """Return the roles in the only group's `podSets`, if the job has no Pods."""
        if len(self._leaves) != 1 or self._job.pods:
            return []
        sets = self._trial.manifest_at(self._leaves[0].manifest)["spec"].get("podSets") or ()
        return [
            PodRole(
                each.get("name", str(index)),
                each["number"],
                {"metadata": {"labels": each["labels"]}, "spec": each["spec"]},
            )
            for index, each in enumerate(sets)
        ]

    def _pod_set_of(self, role: PodRole) -> Manifest:
        assert role.template is not None
        template = template_as_created(self._state, self._namespace, role.template)
        spec = deepcopy(dict(template.get("spec") or {}))
        self._ungate_and_add_flavors(spec, role.name)
        of_group = self._trial.manifest_at(self._leaves[0].manifest)["spec"] if self._leaves else {}
        spec["priority"] = resolve_pod_priority(self._state, spec, of_group)
        if (named := self._state.priority_classes.get(spec.get("priorityClassName") or "")) is not None:
            spec.setdefault("preemptionPolicy", named.preemption_policy)
        metadata = {
            name: (template.get("metadata") or {}).get(name) or {} for name in ("labels", "annotations")
        }
        return {"number": role.number, **metadata, "spec": spec}

    def _unplannable_reason(self, roles: Sequence[PodRole], sets: Sequence[tuple[PodRole, Manifest]]) -> str:
        if len(sets) < len(roles) or not (roles or self._job.pods or self._job.wanted == 0):
            unchecked = self._top.facts.unchecked if self._top and self._top.facts and roles else ()
            problem = self._top.problem if self._top and self._top.manifest else ""
            return next(iter(unchecked), problem or "it does not say what each of its Pods requests")
        if not sets:
            return ""
        if len(self._leaves) > 1 and self._must_preserve_groups():
            return "it is not known which of its groups the missing Pods will join"
        if not self._job.missing and list(roles) == self._roles_from_group():
            return unplannable_sets_reason(
                [(f"spec.podSets[{index}]", pods) for index, (_, pods) in enumerate(sets)]
            )
        return unplannable_sets_reason([(".".join(map(str, role.path[:-1])), pods) for role, pods in sets])

    def _must_preserve_groups(self) -> bool:
        """Return True if the job's groups have rules that one gang of all Pods would lose."""
        if len(self._leaves) == 1:
            return all(pod.group == self._leaves[0].key for pod in self._waiting)
        named = {pod.group for pod in self._waiting} - {None, *(leaf.key for leaf in self._leaves)}
        return bool(named) or any(leaf.parent or leaf.topology_key or leaf.entries for leaf in self._leaves)

    def _needed_pod_count(self, number: int) -> int:
        """Return how many of the job's unbound Pods must get a node for it to start."""
        if self._case.needs_one_pod:
            return 1
        spare = (self._job.wanted or 0) - (self._job.needed or self._job.wanted or 0)
        return max(number - spare, 1)

    def _add_gang(self, number: int, priority: int, *, preempts: bool) -> str | None:
        """Add a PodGroup for all the job's Pods and return its key; None if none is needed."""
        if not self._is_job or self._must_preserve_groups() or (number == 1 and not self._leaves):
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
            },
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

    def _ungate_pod_events(self, gang: str | None, *, is_single: bool = False) -> Iterator[Payload]:
        """Yield the events that remove the gates of queues from the waiting Pods, and put them in `gang`.

        A single Pod leaves its queue's group: kube-scheduler chooses other victims for a Pod than for a gang.
        """
        is_foreign = self._is_job and any(leaf.foreign for leaf in self._leaves)  # no Pod names such a group
        changes_all = gang or self._placings or is_foreign
        pods = [
            pod
            for pod in self._waiting
            if changes_all or any(_is_queue_gate(self._state, gate) for gate in pod.spec.gates)
        ]
        manifests = self._trial.manifests_at(pod.manifest for pod in pods)
        for pod in pods:
            spec, group = dict(manifests[pod.manifest]["spec"]), gang or pod.group
            if (
                is_single
                and is_foreign
                and pod.spec.scheduler == DEFAULT_SCHEDULER
                and not self._state.schedules
            ):
                group = group if any(leaf.topology_key for leaf in self._leaves) else None
            self._ungate_and_add_flavors(spec, ALL_ROLES)
            body = Raw(
                canonical_json({**manifests[pod.manifest], "spec": _with_scheduling_group(spec, group)})
            )
            if group == pod.group or self._state.observed is not None:
                yield PodUpdated(key=pod.key, group=group, object=body)
            else:  # a simulated Pod cannot change its group
                yield PodDeleted(key=pod.key, uid=pod.uid, group=pod.group)
                yield PodAdded(key=pod.key, group=group, object=body)

    def _ungate_and_add_flavors(self, spec: Manifest, role: str) -> None:
        """Remove queue gates from a Pod spec, and add the flavors' node selector and tolerations."""
        if gates := [
            each
            for each in spec.pop("schedulingGates", None) or ()
            if not _is_queue_gate(self._state, each["name"])
        ]:
            spec["schedulingGates"] = gates
        if placing := self._placings.get(role.lower()) or self._placings.get(ALL_ROLES):
            spec["nodeSelector"] = {**(spec.get("nodeSelector") or {}), **placing.node_selector}
            spec["tolerations"] = [*(spec.get("tolerations") or ()), *placing.tolerations]

    def _missing_pod_events(
        self, sets: Sequence[tuple[PodRole, Manifest]], group: str | None
    ) -> Iterator[Payload]:
        """Yield the events of the Pods that the job lacks, and of their claims."""
        top, shared = self._top, dict[str, object](namespace=self._namespace)
        if top and top.manifest:  # the job's own Pods may use the room that is kept for it
            shared["ownerReferences"] = [owner_reference(top.manifest, top.uid)]
        by_uid = dict.fromkeys(top.reader.uid_labels, uid_for_name(top.uid)) if top and top.reader else {}
        maker = PodMaker(self._job.ref.name[:200], shared, self._job.pods, self._state.pods)
        for role, pods in sets:
            spec = _with_scheduling_group(pod_with_defaults(pods).ensured_spec.dump(), group)
            claims = PlannedClaims(self._trial, self._namespace, pods["spec"])
            labels = {**by_uid, **pods["labels"], MADE_FOR_ROLE: role.name.lower()}
            metadata = {"labels": labels} | (
                {"annotations": pods["annotations"]} if pods["annotations"] else {}
            )
            for pod in maker.make_pods_for_role(role, {"metadata": metadata, "spec": spec}):
                self._roles[f"{self._namespace}/{pod['metadata']['name']}"] = role
                yield from claims.events_for_pod(
                    pod["metadata"] | {"uid": self._trial.new_uid()}, pod["spec"], group
                )
            for volume, why in claims.left_out.items():
                self._left_out[f"its volume {volume} {why}"] = None


def gang_declared_by_job(top: JobPart) -> JobGangObjects | None:
    """Return the gang that a Job declares in `spec.scheduling`; None for any other job."""
    is_job = top.declared is BatchJobReader.declared
    return build_job_gang(top.manifest) if is_job and top.manifest is not None else None


def _pod_set_refers_to_gang(pods: Manifest) -> bool:
    from ganger.domain.workloads.gang_systems.registry import ADAPTERS

    pod = decode_as(
        {"metadata": {"name": "pod", "labels": pods["labels"], "annotations": pods["annotations"]}},
        TrimmedPod,
    )
    return bool(pods["spec"].get("schedulingGroup")) or any(each.gang_name_of(pod) for each in ADAPTERS)


def _is_queue_gate(state: State, gate: str) -> bool:
    if state.observed is None and not state.read_objects:
        return False  # no queue runs here that would remove it
    from ganger.domain.workloads.gang_systems.registry import ADAPTERS

    return any(system.owns_gate(gate) for system in ADAPTERS)


def _with_scheduling_group(spec: Manifest, group: str | None) -> Manifest:
    return spec if group is None else {**spec, "schedulingGroup": {"podGroupName": group.partition("/")[2]}}
