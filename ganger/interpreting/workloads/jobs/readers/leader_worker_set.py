"""LeaderWorkerSet. Source: leaderworkerset.x-k8s.io/v1, and for `spec.scheduling` its phase_one.go."""

import enum
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.objects import Pod
from ganger.interpreting.workloads.jobs.group_requests import (
    BLOCK_OF_JOBS,
    BLOCK_OF_PODS,
    as_unread_tree,
    has_own_rules,
    read_group_request,
)
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.interpreting.workloads.jobs.reader import (
    STATEFUL_SET_OWNER,
    CreationOrder,
    ExclusivePlacement,
    JobChild,
    JobFacts,
    JobReader,
    OperatorProgress,
    OperatorStatus,
    PodNaming,
    PodRole,
    is_active,
)
from ganger.interpreting.workloads.jobs.readers.apps import CLAIM_TEMPLATES, with_claim_templates
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.trimming.declaration import CONDITIONS, FieldContent, ReadKind, fields

LEADER_WORKER_SET_NAME: Final = "leaderworkerset.sigs.k8s.io/name"
_LEADER: Final = "leaderworkerset.sigs.k8s.io/worker-index", "0"
_GROUP: Final = "leaderworkerset.sigs.k8s.io/group-index", "{unit}"
_SIZE: Final = "leaderworkerset.sigs.k8s.io/size"
EXCLUSIVE_SUBGROUPS: Final = "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology"
_GROUP_KEY: Final = "leaderworkerset.sigs.k8s.io/group-key"
EXCLUSIVE_GROUPS: Final = "leaderworkerset.sigs.k8s.io/exclusive-topology"

_SCHEDULING: Final = {
    **BLOCK_OF_JOBS,
    "replica": {**BLOCK_OF_JOBS, "leader": BLOCK_OF_PODS, "worker": BLOCK_OF_PODS},
}

_LEADER_READY: Final = CreationOrder(
    "workers are created only when their leader is ready (LeaderReady)",
    ("worker",),
    "with startupPolicy: LeaderCreated",
)
_LEADER_BOUND: Final = CreationOrder(
    "workers are created only when their leader has a node (exclusive-topology)",
    ("worker",),
    f"without the annotation {EXCLUSIVE_GROUPS}",
    needs_only_node=True,
)


class LeaderWorkerSetReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(
                name="LeaderWorkerSet",
                group="leaderworkerset.x-k8s.io",
                versions=("v1",),
                plural="leaderworkersets",
                short=("lws",),
            ),
            fields(
                spec=fields(
                    "replicas startupPolicy",
                    leaderWorkerTemplate=fields(
                        "size",
                        leaderTemplate=FieldContent.POD_TEMPLATE,
                        workerTemplate=FieldContent.POD_TEMPLATE,
                        volumeClaimTemplates=CLAIM_TEMPLATES,
                    ),
                    scheduling=_SCHEDULING,
                ),
                status=fields(conditions=CONDITIONS),
            ),
            annotations=(EXCLUSIVE_GROUPS, EXCLUSIVE_SUBGROUPS),
        )
    )
    controller = "lws-controller"
    routine_warning = re.compile("AllGroupsReady ")  # `Available` keeps that reason when it turns False
    name_label = LEADER_WORKER_SET_NAME
    labelled_child = "StatefulSet"
    is_service = True
    rolls_out = True
    is_managed_by_kueue = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, status = name_spec_and_status(manifest)
        group, replicas = spec.at("leaderWorkerTemplate"), spec.number("replicas", 1)
        labels, workers = {LEADER_WORKER_SET_NAME: name}, max(0, group.number("size", 1) - 1)
        of_leader = "leaderTemplate" if "leaderTemplate" in group.fields else "workerTemplate"
        unready = "its status shows that some of its groups are not ready"
        progressing = status.first_true_condition(self.controller, "Progressing")
        leader = group.build_pod_role("leader", replicas, dict([_LEADER]), labels, of_leader)
        worker = group.build_pod_role("worker", replicas * workers, {}, labels, "workerTemplate")
        of_workers = PodNaming(f"{name}-{{unit}}-{{index}}", (_GROUP, (_LEADER[0], "{index}")), workers, 1)
        leader = _with_claims_and_group_size(leader, group, PodNaming(f"{name}-{{unit}}", (_GROUP,), 1))
        worker = _with_claims_and_group_size(worker, group, of_workers)
        notes = ManifestSection(manifest).at("metadata", "annotations")
        by_subgroups = (f"its annotation {EXCLUSIVE_SUBGROUPS} was not checked",)
        if topology := notes.text(EXCLUSIVE_GROUPS):
            leader = leader._replace(domains=ExclusivePlacement(topology, _GROUP_KEY, "group", 1, name))
            worker = worker._replace(domains=ExclusivePlacement(topology, _GROUP_KEY, "group", workers, name))
        facts = JobFacts(
            (leader, worker),
            zero=spec.path_if_zero("replicas"),
            order=_creation_order(ManifestSection(manifest)),
            enough_to_work=1 + workers,
            operator_status=None
            if progressing is None
            else OperatorStatus(OperatorProgress.UNREADY, unready, progressing),
            unchecked=by_subgroups if EXCLUSIVE_SUBGROUPS in notes.fields else (),
            affinity_annotation=EXCLUSIVE_SUBGROUPS if EXCLUSIVE_SUBGROUPS in notes.fields else "",
            makes={"StatefulSet.apps": 1 + (replicas if workers else 0)},
        )
        level = scheduling_level_of(ManifestSection(manifest))
        return facts if level is None else _with_groups(facts, spec, level)

    def stray_pods(self, name: str, pods: Sequence[Pod]) -> Sequence[Pod]:
        """Return the workers with the index 0, which count as leaders, and the workers that they got in turn.

        Workers are numbered from 1, unless the API server drops `ordinals.start` from their StatefulSet.
        Source: LWS, pod_controller.go and pod_webhook.go.
        """
        pattern = re.compile(rf"{re.escape(name)}-\d+-0(-\d+)*")
        stray = [pod for pod in pods if pattern.fullmatch(pod.name)]
        return stray if any(_LEADER in pod.labels for pod in stray) else ()

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole]:
        """Count the missing leaders, called `SET-GROUP`, and workers, called `SET-GROUP-INDEX`.

        The StatefulSet of the leaders is called `SET`. Its replicas include the surge of a rollout.
        """
        name = name_spec_and_status(manifest)[0]
        stray = {pod.key for pod in self.stray_pods(name, pods)}
        active = [pod for pod in pods if is_active(pod) and pod.key not in stray]
        leaders = sum(_LEADER in pod.labels or pod.name.rpartition("-")[0] == name for pod in active)
        leader, worker = facts.roles
        of_leaders = (each.part.facts for each in children if each.part.ref.name == name)
        groups = max([leader.number, *(role.number for each in of_leaders if each for role in each.roles)])
        workers = groups * worker.number // leader.number if leader.number else 0
        if (domains := worker.domains) is not None:
            sizes = Counter(value for pod in active for label, value in pod.labels if label == _GROUP_KEY)
            begun = tuple((key, domains.size + 1 - size) for key, size in sizes.items())
            worker = worker._replace(domains=domains._replace(begun=begun))
        return [
            leader._replace(number=(groups if leader.number else 0) - leaders),
            worker._replace(number=workers - (len(active) - leaders)),
        ]


class SchedulingLevel(enum.Enum):
    """The level of `spec.scheduling` that makes the groups. A TREE sets several levels."""

    WHOLE = enum.auto()
    REPLICA = enum.auto()
    ROLES = enum.auto()
    TREE = enum.auto()


def scheduling_level_of(job: ManifestSection) -> SchedulingLevel | None:
    """Return None without `spec.scheduling`. An empty one means REPLICA."""
    if job.at("spec").fields.get("scheduling") is None:
        return None
    whole, replica = job.at("spec", "scheduling"), job.at("spec", "scheduling", "replica")
    if has_own_rules(whole):
        return SchedulingLevel.WHOLE if whole.fields.get("replica") is None else SchedulingLevel.TREE
    if any(replica.fields.get(role) is not None for role in ("leader", "worker")):
        return SchedulingLevel.TREE if has_own_rules(replica) else SchedulingLevel.ROLES
    return SchedulingLevel.REPLICA


def _with_groups(facts: JobFacts, spec: ManifestSection, level: SchedulingLevel) -> JobFacts:
    """Add the groups of `spec.scheduling`. Only those of a replica are gangs by default."""
    whole, replica = spec.at("scheduling"), spec.at("scheduling", "replica")
    if level is SchedulingLevel.TREE:
        return as_unread_tree(facts)
    if level is SchedulingLevel.WHOLE:
        return facts._replace(groups=(read_group_request(whole, "lws", facts.roles),))
    if level is SchedulingLevel.ROLES:
        requests = [read_group_request(replica.at(role.name), role.name, [role]) for role in facts.roles]
    else:
        requests = [read_group_request(replica, "replica", facts.roles, is_gang_by_default=True)]
    size = (*spec.path, "leaderWorkerTemplate", "size")
    # A role's own minCount must equal its size, so the size alone cannot be lowered then.
    groups = (
        each._replace(unit_label=_GROUP[0], minimum_at=() if each.min_count else size) for each in requests
    )
    return facts._replace(groups=tuple(groups))


def _with_claims_and_group_size(role: PodRole, group: ManifestSection, naming: PodNaming) -> PodRole:
    """Add the volume claims and the group size annotation to a role's template, as the controller does."""
    template = ManifestSection(role.template or {}, role.path)
    notes = {**template.at("metadata", "annotations").fields, _SIZE: str(group.number("size", 1))}
    metadata = {**template.at("metadata").fields, "annotations": notes}
    return with_claim_templates(
        role._replace(
            template={**template.fields, "metadata": metadata}, naming=naming, owner=STATEFUL_SET_OWNER
        ),
        group,
    )


def _creation_order(whole: ManifestSection) -> CreationOrder | None:
    """Return the rule that makes workers wait for their leader, or None (LWS 0.10, pod_controller.go)."""
    is_exclusive = EXCLUSIVE_GROUPS in whole.at("metadata", "annotations").fields
    if whole.at("spec").text("startupPolicy") != "LeaderReady":
        return _LEADER_BOUND if is_exclusive else None
    both = f"{_LEADER_READY.way_out} and {_LEADER_BOUND.way_out}"
    return _LEADER_READY._replace(way_out=both) if is_exclusive else _LEADER_READY
