"""Submits a job to a copy: makes the Pods, claims and groups that its controllers would make.

`why`, blame and `whatif` all make them here. `job_removal.py` takes them away again.
"""

from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any, NamedTuple

from msgspec import Raw, json
from msgspec.structs import replace

from ganger.advising.scheduler_verdicts import is_declared_by_labels
from ganger.domain.devices.resource_claims import ClaimEntry, parse_claim_entries
from ganger.domain.errors import BadRequest
from ganger.domain.events import (
    ObjectObserved,
    Payload,
    PodAdded,
    PodDeleted,
    PodGroupAdded,
    PodGroupUpdated,
    PodUpdated,
)
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.uids import uid_for_name
from ganger.domain.objects import Group
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.controller_additions import (
    AdditionDoubt,
    doubts_about_additions,
    find_long_set_name,
)
from ganger.interpreting.workloads.jobs.job_view import JobView, group_named_by_templates
from ganger.interpreting.workloads.jobs.pods_of_jobs import (
    MADE_FOR_ROLE,
    PodMaker,
    owner_reference,
    roles_in_creation_order,
)
from ganger.interpreting.workloads.jobs.reader import PodRole
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod
from ganger.trial.admitted_gangs import (
    ALL_ROLES,
    QueueAdditions,
    pod_with_defaults,
    resolve_pod_priority,
    unplannable_sets_reason,
)
from ganger.trial.job_removal import group_deleted_event, source_objects_of
from ganger.trial.planned_claims import PlannedClaims, group_claim_events
from ganger.trial.requested_groups import group_new_pods
from ganger.trial.trial import Trial
lazy from ganger.interpreting.workloads.controllers.gangs import make_pod_group, with_inqueue_phase
lazy from ganger.interpreting.workloads.gang_systems.kai import Kai
lazy from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS, adapter_for_scheduler
lazy from ganger.trial.as_observed import gang_priority_updates, observed_events_for


class CreatedObjects(NamedTuple):
    """The events that create a job's Pods, claims and groups. `doubt` says what is not known about them.

    `steps` has all these events for each state that the job passes: Volcano first enqueues a PodGroup, and
    then allocates. `has_gang_queue` says whether the job must pass a Queue of Volcano or KAI.
    """

    steps: Sequence[Sequence[Payload]]
    doubt: str = ""
    has_gang_queue: bool = False


class JobController:
    """Plays the controllers of one job on `trial`. `placings` has what Kueue adds to Pods on admission."""

    def __init__(self, trial: Trial, job: JobView, placings: Mapping[str, QueueAdditions]) -> None:
        self._trial = trial
        self._state = trial.state
        self._job = job
        self._namespace = job.ref.namespace
        self._placings = placings
        self._waiting = [pod for pod in job.pending if pod.deletion is None]
        self._top = job.parts[0] if job.parts else None
        self._is_job = self._top is not None and self._top.ref == job.ref
        facts = self._top.facts if self._top else None
        self._requests = facts.groups if facts else ()
        self._may_be_unread_gang = facts is not None and facts.may_be_unread_gang
        keys = (key for root in job.groups for key in trial.state.leaf_group_keys(root.kind, root.key))
        self._leaves = [trial.state.groups[key] for key in keys if key in trial.state.groups]
        if len(self._leaves) > 1 and any(is_declared_by_labels(self._trial, leaf) for leaf in self._leaves):
            # The labels go before the Workload that Kueue has for the same Pods, which leaves that one empty.
            with_pods = [leaf for leaf in self._leaves if trial.state.members_of(leaf.key).created_count]
            self._leaves = with_pods or self._leaves
        if self._requests and not all(leaf.foreign for leaf in self._leaves):
            self._leaves = [leaf for leaf in self._leaves if not leaf.foreign]  # and so do these groups
        self._roles: dict[str, PodRole] = {}
        self._left_out: dict[str, None] = {}

    def knows_gang_of(self, roles: Sequence[PodRole]) -> bool:
        """Return whether the log shows a gang that the Pods of `roles` will join."""
        sets, reason = self._pod_sets_of(roles)
        if reason or self._top is None:
            return False
        if len(self._leaves) == 1 or self._requests:
            return True
        return any(
            _pod_set_refers_to_gang(pods) or pods["spec"].get("schedulerName") in Kai.schedulers
            for _, pods in sets
        )

    def create_objects(
        self, roles: Sequence[PodRole], needed: int, written: Mapping[str, Any] | None = None
    ) -> CreatedObjects:
        """Return the Pods of `roles` with their claims and groups. The Trial is not changed.

        The job starts with `needed` Pods. `written` is its untrimmed manifest. With `placings`, the job's
        waiting Pods are also ungated. Raises BadRequest if an object would be invalid.
        """
        sets, reason = self._pod_sets_of(roles)
        if reason:
            return CreatedObjects([[]], reason)
        chooses_group = self._requests or any(_pod_set_refers_to_gang(pods) for _, pods in sets)
        has_group = len(self._leaves) == 1 and not chooses_group
        events = list(self._ungate_pod_events(None)) if self._placings else []
        events += self._missing_pod_events(sets, self._leaves[0].key if has_group else None)
        if has_group:
            created = self._in_existing_group(events, self._leaves[0])
        else:
            created = self._with_new_groups(events, needed, written)
        if self._may_be_unread_gang and not created.has_gang_queue:
            # A gang that does not fit evicts no Pod, and it is not known which of these Pods are a gang.
            created = created._replace(steps=[list(map(_without_preemption, each)) for each in created.steps])
        if any(map(self._entries_of_group, roles)):
            created = created._replace(steps=[self._with_group_claims(each) for each in created.steps])
        return created._replace(doubt=next(iter(self._left_out), created.doubt))

    def _entries_of_group(self, role: PodRole) -> tuple[ClaimEntry, ...]:
        """Return the `resourceClaims` of the group that the Pods of `role` will join."""
        for request in self._requests:
            if role.name.lower() in map(str.lower, request.roles):
                return parse_claim_entries(request.terms)
        named = group_named_by_templates(self._state, self._namespace, [role])
        groups = [named] if named else self._leaves
        return groups[0].entries if len(groups) == 1 else ()

    def _with_group_claims(self, events: Sequence[Payload]) -> list[Payload]:
        after = self._trial.fork().apply_events(events)
        keys = dict.fromkeys(each.group for each in events if isinstance(each, PodAdded))
        groups = (after.state.groups[key] for key in keys if key in after.state.groups)
        return [*events, *(event for group in groups for event in group_claim_events(after, group))]

    def _in_existing_group(self, events: list[Payload], group: Group) -> CreatedObjects:
        steps = [[*events, *gang_priority_updates(self._trial, events)]]
        for kind, source in source_objects_of(self._state, group):
            enqueued = with_inqueue_phase(source.manifest)
            if enqueued != source.manifest and not source.manifest.get("status"):
                body = Raw(canonical_json(enqueued))
                steps.append(
                    [*steps[0], ObjectObserved(key=source.key, kind=kind, object=body, uid=source.uid)]
                )
        return CreatedObjects(steps)

    def _with_new_groups(
        self, events: list[Payload], needed: int, written: Mapping[str, Any] | None
    ) -> CreatedObjects:
        top = self._top
        pods = [json.decode(each.object) for each in events if isinstance(each, PodAdded)]
        if not pods or top is None or top.manifest is None:
            return CreatedObjects([events])
        job = {**(written or top.manifest)}
        job["metadata"] = job["metadata"] | {
            "name": top.ref.name,
            "namespace": self._namespace,
            "uid": top.uid,
        }
        before: list[Payload] = [each for each in events if not isinstance(each, PodAdded)]
        groups: list[Manifest] = []
        if self._requests:
            groups, pods, replaced = group_new_pods(self._state, self._job, pods)
            before += map(group_deleted_event, replaced)
        return create_pods_with_gang(self._trial, job, pods, needed, before=before, groups=groups)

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
            claims = PlannedClaims(self._trial, self._namespace, pods["spec"], self._entries_of_group(role))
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


def create_pods_with_gang(
    trial: Trial,
    job: Mapping[str, Any],
    pods: Sequence[Manifest],
    needed: int,
    *,
    before: Sequence[Payload] = (),
    groups: Sequence[Manifest] = (),
) -> CreatedObjects:
    """Return `groups`, `pods` and the PodGroup of Volcano or KAI, as a recorder would see them.

    `job` owns the Pods, or is the only Pod. The events `before` come first. Raises BadRequest.
    """

    def events_for(*objects: Manifest) -> list[Payload]:
        owners = [] if job["kind"] == POD.name else [job]
        return [*before, *observed_events_for(trial, [*groups, *objects], owners)]

    if trial.state.observed is None:  # no other scheduler runs in a simulated cluster
        return CreatedObjects([events_for(*pods)])
    try:
        gang = make_pod_group(job, pods, needed, trial.state.priority_classes)
    except ValueError as error:
        raise BadRequest(f'{job["kind"]} "{job["metadata"]["name"]}" is invalid: {error}') from error
    systems = (adapter_for_scheduler(pod["spec"].get("schedulerName", "")) for pod in pods)
    has_queue = any(each is not None and each.has_queues for each in systems)
    steps = [events_for(*gang.objects, *gang.pods)]
    enqueued = list(map(with_inqueue_phase, gang.objects))
    if has_queue and enqueued != list(gang.objects):
        steps.append(events_for(*enqueued, *gang.pods))
    return CreatedObjects(steps, gang.doubt, has_queue)


def _pod_set_refers_to_gang(pods: Manifest) -> bool:
    pod = decode_as(
        {"metadata": {"name": "pod", "labels": pods["labels"], "annotations": pods["annotations"]}},
        TrimmedPod,
    )
    return bool(pods["spec"].get("schedulingGroup")) or any(each.gang_name_of(pod) for each in ADAPTERS)


def _without_preemption(event: Payload) -> Payload:
    if not isinstance(event, PodAdded | PodGroupAdded | PodGroupUpdated) or not isinstance(event.object, Raw):
        return event
    manifest = json.decode(event.object)
    manifest["spec"]["preemptionPolicy"] = "Never"
    return replace(event, object=Raw(canonical_json(manifest)))


def _is_queue_gate(state: State, gate: str) -> bool:
    if state.observed is None and not state.read_objects:
        return False  # no queue runs here that would remove it
    return any(system.owns_gate(gate) for system in ADAPTERS)


def _with_scheduling_group(spec: Manifest, group: str | None) -> Manifest:
    return spec if group is None else {**spec, "schedulingGroup": {"podGroupName": group.partition("/")[2]}}
