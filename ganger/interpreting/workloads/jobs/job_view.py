"""A job as the checks see it, with its objects, Pods and groups, and how that view is put together.

A job wants the Pods that it has and those that it lacks. So the surge of a rollout counts, and so do the
workers that an autoscaler has added.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from ganger.domain.kube.job_indexes import COMPLETION_INDEX
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, WORKLOAD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.objects import Group, Pod
from ganger.domain.state.gating import is_in_gang_of_its_label
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.group_requests import with_groups_in_cluster, with_unchecked_fields
from ganger.interpreting.workloads.jobs.inherited_owners import InheritedOwners, inherited_owners_of
from ganger.interpreting.workloads.jobs.job_groups import GroupSlot, slot_of
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, fault_of
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt, OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import JobNode, OwnershipIndex, ownership_index_for
from ganger.interpreting.workloads.jobs.pods_of_jobs import filter_simulated_pods, roles_still_missing
from ganger.interpreting.workloads.jobs.reader import (
    JobChild,
    JobFacts,
    JobPart,
    JobReader,
    PodRole,
    is_active,
    role_index,
)
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader, CronJobReader
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.jobs.stored_jobs import parse_stored_job
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.objects import is_kind_read

_KINDS_OF_LONE_REPLICAS: Final = ("DaemonSet", "Deployment", "ReplicaSet", "ReplicationController")

type _Ownership = OwnershipIndex | InheritedOwners


class JobView(NamedTuple):
    """A job, a group or a single Pod, with the related objects, Pods and groups that the checks need.

    `parts` are the job's objects, the top-level one first; a single Pod has none. `pods` include ended Pods.
    `groups` are the root groups. `wanted` is the desired number of Pods and `needed` the minimum; both are
    None if unknown. `missing` are the desired Pods that do not exist, with template paths into the top-level
    object. A failed or terminating Pod counts as missing until it is replaced. An ended job has no missing
    Pods.

    `pods_need_each_other` is True if the job has a gang, or if its kind says so. It is None for a plain Job:
    its Pods may run in turn, or wait for each other.
    """

    ref: Ref
    parts: tuple[JobPart, ...] = ()
    pods: tuple[Pod, ...] = ()
    groups: tuple[Group, ...] = ()
    wanted: int | None = None
    needed: int | None = None
    missing: tuple[PodRole, ...] = ()
    pods_need_each_other: bool | None = True

    @property
    def needs_room_for_all(self) -> bool:
        """Whether it cannot start before all `needed` Pods fit at once: not so a plain Job or a rollout."""
        return self.pods_need_each_other is not None and self.replicas_without_surge == self.wanted

    @property
    def replicas_without_surge(self) -> int | None:
        facts = self.parts[0].facts if self.parts else None
        if facts is None or facts.rolling is None or self.wanted is None:
            return self.wanted
        return min(self.wanted, facts.rolling.replicas)

    @property
    def asks_for_groups(self) -> bool:
        """Whether one of its objects asks a controller to make PodGroups of Kubernetes."""
        return any(part.facts and part.facts.groups for part in self.parts)

    @property
    def pending(self) -> list[Pod]:
        return [pod for pod in self.pods if pod.node is None and not pod.terminal]

    @property
    def bound(self) -> list[Pod]:
        """The Pods that are bound to a node and have not ended."""
        return [pod for pod in self.pods if pod.bound_to is not None and not pod.terminal]


class StoredWorkloads(Mapping[str, Mapping[str, Any]]):
    """The Workloads of Kubernetes in one namespace of a State, by name. Each is read when it is needed."""

    def __init__(self, state: State, manifests_at: ManifestsAt, namespace: str) -> None:
        self._records = state.other_objects.get(WORKLOAD.name, {})
        self._manifests_at = manifests_at
        self._prefix = f"{namespace}/"

    def __getitem__(self, name: str) -> Mapping[str, Any]:
        position = self._records[self._prefix + name].manifest
        return self._manifests_at([position])[position]

    def __iter__(self) -> Iterator[str]:
        return (key.removeprefix(self._prefix) for key in self._records if key.startswith(self._prefix))

    def __len__(self) -> int:
        return sum(1 for _ in self)


def view_of(state: State, manifests_at: ManifestsAt, ref: Ref, makers: OwnerLookup | None = None) -> JobView:
    """Build the JobView of a job, a group or a Pod. Pass `makers` to reuse a cache of owners."""
    if ref.kind == POD.name:
        return JobView(ref, pods=(state.pods[ref.key],), wanted=1, needed=1)
    makers = makers or OwnerLookup(manifests_at, {})
    ownership = inherited_owners_of(state, makers, ref) or ownership_index_for(state, makers, ref.namespace)
    if ref.kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name):
        return _view_of_group(state, manifests_at, ownership, ref)
    node = ownership.jobs.get(ref)
    if node is None:
        return JobView(ref, parts=(JobPart(ref, "", problem="it does not exist or was not read"),))
    return _view_of_job(state, manifests_at, node)


def root_group_of(state: State, record: Pod | Group) -> Group | None:
    """Return the root of the group tree of a Pod or a group; None for a Pod without an existing group."""
    group = record if isinstance(record, Group) else state.groups.get(record.group or "")
    return None if group is None else state.forest.ancestor_chain(group.kind, group.key).root or group


def group_named_by_templates(state: State, namespace: str, roles: Iterable[PodRole]) -> Group | None:
    """Return the existing PodGroup that the Pod templates of all `roles` name."""
    templates = (ManifestSection(role.template or {}) for role in roles)
    names = {each.at("spec", "schedulingGroup").text("podGroupName") for each in templates}
    return state.groups.get(f"{namespace}/{names.pop()}") if len(names) == 1 else None


def groups_by_slot(state: State, job: JobView, facts: JobFacts) -> dict[GroupSlot, Group | None]:
    """Return the job's existing groups, as its Pods show them. None stands for Pods without a group."""
    native = {each.key: each for each in native_pod_groups(job)}
    found: dict[GroupSlot, Group | None] = {}
    if len(native) == len(facts.groups) == 1 and not facts.groups[0].unit_label:
        found[GroupSlot(0)] = next(iter(native.values()))
    for pod in filter(is_active, job.pods):
        if (slot := slot_of_pod(facts, pod)) is not None:
            group = state.groups.get(pod.group or "")
            found.setdefault(slot, None if group is None or group.foreign else group)
    return found


def slot_of_pod(facts: JobFacts, pod: Pod) -> GroupSlot | None:
    """A Pod that has the marks of no role has the role without marks, as a LeaderWorkerSet's workers do."""
    index = role_index(facts.roles, pod)
    unmarked = (role.name for role in facts.roles if not role.marks)
    role = next(unmarked, "") if index is None else facts.roles[index].name
    return slot_of(facts, role, dict(pod.labels))


def native_pod_groups(job: JobView) -> list[Group]:
    return [each for each in job.groups if each.kind == POD_GROUP.name and not each.foreign]


def unshared_root_groups(state: State, job: JobView) -> list[Group]:
    """Return the job's root groups that go with it, because no other job has or awaits a place in them."""
    return [root for root in job.groups if not _is_shared_with_other_jobs(state, job, root)]


def _is_shared_with_other_jobs(state: State, job: JobView, root: Group) -> bool:
    leaves = list(state.leaf_group_keys(root.kind, root.key))
    members = {pod.key for pod in state.bound_pods_below(root.kind, root.key)}
    members.update(key for leaf in leaves for key in state.members_of(leaf).pending)
    if not members <= {pod.key for pod in job.pods}:
        return True
    if root.foreign or root.subject == job.ref.subject or job.missing or not job.pods:
        return False
    # A group without Pods will get them from another job.
    return not {pod.group for pod in job.pods}.issuperset(leaves)


def _view_of_job(state: State, manifests_at: ManifestsAt, node: JobNode) -> JobView:
    parts: dict[JobNode, JobPart] = {}
    top, pods, lacking = _collect_job_parts(state, manifests_at, node, parts)
    owned = (record for each in parts for record in each.records if isinstance(record, Group))
    members = {pod.group: pod for pod in pods}.values()
    if pods:  # the basic group of a Job is left empty if its Pods declare a gang
        owned = (each for each in owned if each.foreign or each.policy == "gang")
    records: list[Pod | Group] = [*members, *owned]
    groups = {root.subject: root for each in records if (root := root_group_of(state, each)) is not None}
    view = JobView(node.ref, tuple(parts.values()), tuple(pods), tuple(groups.values()))
    view = view._replace(pods_need_each_other=has_gang(state, view) or _needs_each_other_by_kind(view))
    if top.facts is None or lacking is None:
        return view
    if top.facts.manager and not (pods or top.facts.has_ended):
        return view  # its Pods may be in another cluster
    stray = {pod.key for pod in top.reader.stray_pods(top.ref.name, pods)} if top.reader else set()
    in_roles = [pod for pod in pods if is_active(pod) and pod.key not in stray]
    wanted = len(in_roles) + sum(role.number for role in lacking)
    if top.facts.failed is not None:
        wanted = sum(role.number for role in top.facts.roles)
    elif top.facts.succeeded is not None:
        wanted = 0
    view = view._replace(wanted=wanted, missing=tuple(lacking))
    needed = top.facts.minimum or wanted - _spare_pod_count(state, view, in_roles)
    return view._replace(needed=min(wanted, needed))


def has_gang(state: State, job: JobView) -> bool:
    """Whether a scheduler binds the job's Pods together. Kueue admits them together, but binds none."""
    facts = job.parts[0].facts if job.parts else None
    specs = (
        [(role.template or {}).get("spec") or {} for role in facts.roles] if facts and not job.pods else []
    )
    schedulers = {*(pod.spec.scheduler for pod in job.pods), *(each.get("schedulerName") for each in specs)}
    has_own_scheduler = not schedulers <= {DEFAULT_SCHEDULER, None}
    if specs and (has_own_scheduler or any(each.get("schedulingGroup") for each in specs)):
        return True  # its gang may come with its Pods
    if specs and facts and any(each.is_gang for each in facts.groups):
        return True
    workloads = state.read_objects.get(KUEUE_WORKLOAD.name, {})
    return any(
        (group.min_count > 1 or group.kind != POD_GROUP.name)
        and (has_own_scheduler or group.key not in workloads)
        for group in job.groups
    )


def _needs_each_other_by_kind(job: JobView) -> bool | None:
    top = job.parts[0]
    if top.facts is not None:
        return top.facts.pods_need_each_other
    if isinstance(top.reader, BatchJobReader | CronJobReader):
        return any(label == COMPLETION_INDEX for pod in job.pods for label, _ in pod.labels) or None
    return top.ref.kind not in _KINDS_OF_LONE_REPLICAS


def _collect_job_parts(
    state: State, manifests_at: ManifestsAt, node: JobNode, parts: dict[JobNode, JobPart]
) -> JobChild:
    """Return a job's existing and missing Pods, and add its object and current descendants to `parts`."""
    part = parts[node] = _read_job_part(state, manifests_at, node)
    reader = part.reader
    children = every = [_collect_job_parts(state, manifests_at, child, parts) for child in node.children]
    if reader is not None:
        children = list(reader.current_children(every))
        current = {child.part.ref for child in children}
        for child_node, child in zip(node.children, every, strict=True):
            for past in () if child.part.ref in current else child_node.subtree():
                parts.pop(past, None)
    pods = [each for each in node.records if isinstance(each, Pod)]
    pods += (pod for child in children for pod in child.pods)
    if reader is None or part.manifest is None or part.facts is None:
        return JobChild(part, pods, None)
    simulated = filter_simulated_pods(each for each in node.records if isinstance(each, Pod))
    keys = {pod.key for pod in simulated}
    real = [pod for pod in pods if pod.key not in keys]
    try:
        missing = (
            () if part.facts.has_ended else reader.missing_pods(part.manifest, part.facts, real, children)
        )
    except ValueError as error:
        parts[node] = part._replace(facts=None, problem=str(error), fault=fault_of(error))
        return JobChild(parts[node], pods, None)
    if missing and simulated:
        missing = roles_still_missing(
            missing, [pod for pod in simulated if is_active(pod) or pod.phase == "Succeeded"]
        )
    return JobChild(part, pods, None if missing is None else [role for role in missing if role.number > 0])


def _reader_of(state: State, node: JobNode) -> JobReader | None:
    kind, readers = node.owner.qualified, readers_in(state)
    return readers[kind] if kind in readers or node.read is not None else None


def _read_job_part(state: State, manifests_at: ManifestsAt, node: JobNode) -> JobPart:
    reader = _reader_of(state, node)
    if reader is None:
        return JobPart(node.ref, node.owner.uid, problem="it was not read")
    part = JobPart(node.ref, node.owner.uid, reader)
    if node.read is None:
        is_gone = is_kind_read(state, reader.declared, node.ref.namespace)
        return part._replace(problem="it does not exist or was not saved" if is_gone else "it was not read")
    manifest, facts = parse_stored_job(reader, node.read.body)
    version = str(manifest.get("apiVersion") or "").rpartition("/")[2]
    doubt = "its owner references form a cycle" if node.is_in_cycle else ""
    known = reader.declared.kind.versions
    if version and any(known) and version not in known:
        doubt = f"its version {version} is unknown, and was read as {known[0]}"
    try:
        whole = manifest if node.children else reader.with_referenced_objects(manifest, state)
        if facts is None or whole is not manifest:
            facts = with_unchecked_fields(reader.parse_job(whole), whole)
        workloads = partial(StoredWorkloads, state, manifests_at, node.ref.namespace)
        facts = with_groups_in_cluster(facts, state.kubernetes_version, workloads)
        return part._replace(manifest=whole, facts=facts, problem=doubt)
    except ValueError as error:
        problem = "; ".join(filter(None, (str(error), doubt)))
        return part._replace(manifest=manifest, problem=problem, fault=fault_of(error))


def _spare_pod_count(state: State, view: JobView, active: Iterable[Pod]) -> int:
    """Return how many Pods the job wants beyond the minimums of its gangs.

    A group with a minimum of 1 is ignored: Volcano gives such a group to every Deployment and Job.
    """
    sizes = Counter(pod.group for pod in active)
    leaves = [leaf for root in view.groups for leaf in state.leaf_group_keys(root.kind, root.key)]
    if len(leaves) == 1:
        sizes[leaves[0]] += sum(role.number for role in view.missing)
    gangs = (state.groups[leaf] for leaf in leaves if leaf in state.groups)
    return sum(max(0, sizes[gang.key] - gang.min_count) for gang in gangs if gang.min_count > 1)


def _view_of_group(state: State, manifests_at: ManifestsAt, ownership: _Ownership, ref: Ref) -> JobView:
    """Build the JobView of a group. Include the owning job's objects if this is the job's only gang."""
    group = state.groups_of_kind(ref.kind)[ref.key]
    pods = tuple(
        pod for leaf in state.leaf_group_keys(ref.kind, ref.key) for pod in ownership.members.get(leaf, ())
    )
    if group.foreign and not state.members_of(group.key).bound:
        # Beside running members, a saved cluster does not show to which run an ended Pod belongs.
        pods = tuple(pod for pod in pods if not _is_from_earlier_run(pod, group))
    records: Sequence[Pod | Group] = pods or (group,)
    for node in _common_owners(ownership, records):
        job = _view_of_job(state, manifests_at, node)
        if job.groups == (group,) and all(pod.group is not None for pod in job.pods if is_active(pod)):
            return job._replace(ref=ref, pods=pods)
    return JobView(ref, pods=pods, groups=(group,))


def _is_from_earlier_run(pod: Pod, group: Group) -> bool:
    """Return whether an ended Pod was in an earlier gang with the same label. Each run has a new group."""
    is_older = pod.arrival < group.arrival and pod.created_us < group.created_us
    return pod.terminal and is_older and is_in_gang_of_its_label(pod)


def _common_owners(ownership: _Ownership, records: Iterable[Pod | Group]) -> list[JobNode]:
    """Return the jobs that own all the given Pods and groups, the top-level owner first."""
    nodes = {ownership.node_of.get(record.subject) for record in records}
    first, *others = ([] if node is None else node.owner_chain for node in nodes)
    return [node for node in reversed(first) if all(node in line for line in others)]
