"""The Pods that must get nodes together, for each choice of groups with which a job could start."""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import islice, product
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.gpu_names import is_accelerator
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.followers import with_follower_placeholders
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.policies import group_to_try_for
from ganger.domain.state.state import State
from ganger.explaining.misfits.volumes import counted_shape_of
from ganger.interpreting.findings.shortage import Choice, GangPart
from ganger.interpreting.workloads.controllers.disk_affinity import disk_requirements
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import role_index
from ganger.why.case.case import Case
from ganger.why.case.group_names import subgroup_name
from ganger.why.checks.shortage.unlisted import with_unlisted_requests

_MAX_CHOICES: Final = 64
"""A tree with more ways to start gets no arithmetic."""


class PodSet(NamedTuple):
    """`number` Pods of `shape` that must get nodes, and the running Pods of their group and size."""

    part: GangPart
    shape: PodShape
    number: int
    placed: tuple[Pod, ...] = ()
    disk_user: Pod | None = None
    """One of the Pods, if their disks are part of `shape`."""


class GroupDemand(NamedTuple):
    """A group in which all `pod_sets` and `children` must fit, within one domain of `topology_key`.

    `pinned_to` is the domain of its running members. `running` are members that wait for the others.
    """

    part: GangPart = GangPart()
    pod_sets: tuple[PodSet, ...] = ()
    children: tuple[GroupDemand, ...] = ()
    topology_key: str | None = None
    pinned_to: str | None = None
    choice: Choice | None = None
    running: tuple[Pod, ...] = ()
    has_spare_pods: bool = False
    is_pinned_by_terminating_pods: bool = False

    def walk(self) -> Iterator[GroupDemand]:
        yield self
        for child in self.children:
            yield from child.walk()

    def without_constraint(self, key: str) -> GroupDemand:
        """Return the demand without the topology constraints for `key`, at any depth."""
        demand = self._replace(children=tuple(child.without_constraint(key) for child in self.children))
        return demand._replace(topology_key=None, pinned_to=None) if self.topology_key == key else demand

    @property
    def all_pod_sets(self) -> list[PodSet]:
        return [pod_set for group in self.walk() for pod_set in group.pod_sets]

    @property
    def likeness(self) -> Hashable:
        """What equal replicas have in common."""
        sizes = frozenset((pod_set.shape, pod_set.number) for pod_set in self.pod_sets)
        return sizes, self.topology_key, self.pinned_to, *(child.likeness for child in self.children)


def demands_of_entity(case: Case, state: State, entity: Entity) -> list[GroupDemand]:
    """Return the alternatives of which one must fit for `entity` to start; none if they are not known."""
    job = case.job
    if not entity.is_pod:
        return _TreeReader(case, state).demands_of(group_to_try_for(state, entity))
    if job.needed and job.needs_room_for_all and not job.groups:
        return [demand_of_whole_job(case)]
    return [demand_of_pods(case, list(state.pending_pods_of(entity)), 1)]


def demand_of_whole_job(case: Case) -> GroupDemand:
    """Return the demand of a job without a group, if all the Pods that it needs must run at once."""
    job = case.job
    running = [pod for pod in job.bound if pod.deletion is None]
    copies = _missing_pods_by_example(job)
    uncounted = sum(role.number for role in job.missing) - copies.total()
    needed = job.needed - len(running) - uncounted if job.needed else len(job.pending) + copies.total()
    return demand_of_pods(case, job.pending, needed, running, copies=copies)


def _missing_pods_by_example(job: JobView) -> Counter[str]:
    """Count the Pods that are not created yet, by the key of a pending Pod of their role."""
    copies = Counter[str]()
    facts = job.parts[0].facts if job.parts else None
    if facts is None or not job.missing:
        return copies
    examples = {
        facts.roles[index].name: pod
        for pod in job.pending
        if pod.deletion is None and (index := role_index(facts.roles, pod)) is not None
    }
    for role in job.missing:
        if role.name in examples:
            copies[examples[role.name].key] += role.number
    return copies


def demand_of_pods(
    case: Case,
    pods: Sequence[Pod],
    needed: int,
    running: Sequence[Pod] = (),
    required: frozenset[str] = frozenset(),
    copies: Mapping[str, int] = {},
) -> GroupDemand:
    """Return the demand of any `needed` of `pods`, which include the Pods with the keys `required`.

    `copies` says, by the key of a Pod, how many further Pods are like it.
    If the scheduler may leave Pods out, each kind of Pod counts as if those left out were of that kind.
    """

    def count_with_copies(some: Sequence[Pod]) -> int:
        return sum(1 + copies.get(pod.key, 0) for pod in some)

    spare = max(count_with_copies(pods) - max(needed, 1), 0)
    waiting = _by_counted_shape(case.state, pods, merges_kinds=spare > 0)
    placed: dict[Hashable, list[Pod]] = {}
    for shape, equal in _by_counted_shape(case.state, running, merges_kinds=True).items():
        placed.setdefault(kind_of(shape).requests, []).extend(equal)
    pod_sets = []
    for shape, equal in waiting.items():
        number = max(count_with_copies(equal) - spare, sum(pod.key in required for pod in equal))
        if number > 0:
            peers = tuple(placed.get(kind_of(shape).requests, ()))
            disk_user = equal[0] if disk_requirements(shape) else None
            pod_sets.append(PodSet(_role_of(case, equal), shape, number, peers, disk_user))
    return GroupDemand(pod_sets=tuple(pod_sets), running=tuple(running), has_spare_pods=spare > 0)


def kind_of(shape: PodShape) -> PodShape:
    """Return what Pods have in common that count together: their nodes, and their GPUs or all requests."""
    gpus = tuple(request for request in shape.requests if is_accelerator(request[0]))
    return replace(shape, requests=gpus or shape.requests)


def smallest_shape(shapes: Sequence[PodShape]) -> PodShape:
    """Return a shape that requests no more of any resource than each of `shapes`."""
    least = {name: min(shape.requested(name) for shape in shapes) for name, _ in shapes[0].requests}
    return replace(shapes[0], requests=tuple(request for request in least.items() if request[1]))


def _by_counted_shape(state: State, pods: Iterable[Pod], *, merges_kinds: bool) -> dict[PodShape, list[Pod]]:
    """Group Pods by the fields that the arithmetic reads."""
    by_shape: dict[PodShape, list[Pod]] = {}
    for pod in pods:
        shape = with_unlisted_requests(state, pod, counted_shape_of(state, pod))
        by_shape.setdefault(shape, []).append(pod)
    groups: dict[PodShape, dict[PodShape, list[Pod]]] = {}
    for shape, equal in by_shape.items():
        counted = PodShape(
            requests=shape.stated_requests,
            tolerations=shape.tolerations,
            node_selector=shape.node_selector,
            required=shape.required,
            features=shape.features,
        )
        key = kind_of(counted) if merges_kinds else counted
        groups.setdefault(key, {}).setdefault(counted, []).extend(equal)
    return {
        smallest_shape(list(shapes)): [pod for equal in shapes.values() for pod in equal]
        for shapes in groups.values()
    }


def _role_of(case: Case, pods: Sequence[Pod]) -> GangPart:
    """Return the role of all `pods`, if their job has several roles."""
    facts = case.job.parts[0].facts if case.job.parts else None
    if facts is None or sum(role.number > 0 for role in facts.roles) < 2:
        return GangPart()
    index, *others = {role_index(facts.roles, pod) for pod in pods}
    if others or index is None:
        return GangPart()
    return GangPart(facts.roles[index].name, role_size=max(facts.roles[index].number, len(pods)))


class _TreeReader:
    def __init__(self, case: Case, state: State) -> None:
        self._case = case
        self._state = state
        self._asked_groups = {pod.group for pod in case.job.pending}

    def demands_of(self, branch: GroupToTry) -> list[GroupDemand]:
        demands = [self._demand_of_leaf(branch)] if branch.is_leaf else self._demands_of_composite(branch)
        tried, *further_leaders = branch.leader_subgroups or [branch]
        key = None if further_leaders else tried.group.topology_key
        domains = (labels.get(key or "") for _, labels in branch.all_running_members())
        pinned_to = next(domains, None)
        part = self._part_of(branch.group)
        if key is not None:
            demands = [each.without_constraint(key) for each in demands]  # groups below have no choice left
        pinning = self._state.bound_pods_below(branch.group.kind, branch.group.key) if pinned_to else []
        is_terminating = {pod.deletion is not None for pod in pinning} == {True}
        return [
            each._replace(
                part=part, topology_key=key, pinned_to=pinned_to, is_pinned_by_terminating_pods=is_terminating
            )
            for each in demands
        ]

    def _demand_of_leaf(self, leaf: GroupToTry) -> GroupDemand:
        pods = with_follower_placeholders(self._state, leaf.group, [pod for pod, _ in leaf.members])
        running = self._running_pods(leaf)
        demand = demand_of_pods(self._case, pods, leaf.group.min_count - leaf.bound, running, leaf.needed)
        has_placeholders = len(pods) > len(leaf.members)  # they have the labels of their leader's role
        if leaf.group.parent is None and not has_placeholders:
            return demand
        part = self._part_of(leaf.group)
        return demand._replace(pod_sets=tuple(each._replace(part=part) for each in demand.pod_sets))

    def _demands_of_composite(self, composite: GroupToTry) -> list[GroupDemand]:
        waiting = [
            child
            for child in composite.children
            if any(child.all_members()) and self._state.forest.has_quorum(child.group)
        ]
        needed = composite.group.min_count - sum(child.has_minimum_running for child in composite.children)
        if needed <= 1:  # its groups start one by one, so only those count that were asked about
            waiting = [child for child in waiting if self._is_asked_about(child)] or waiting
        unstarted = [child for child in waiting if not child.has_minimum_running]
        candidates = unstarted if needed > 0 else unstarted or waiting
        running = self._running_pods(composite) if needed > 0 else ()
        needed = max(needed, 1)

        replicas: dict[Hashable, list[list[GroupDemand]]] = {}
        for child in sorted(candidates, key=lambda child: not self._is_asked_about(child)):
            if not (demands := self.demands_of(child)):
                return []
            replicas.setdefault(tuple(each.likeness for each in demands), []).append(demands)
        selections = _distinct_selections(list(replicas.values()), needed)
        ways = list(islice((way for chosen in selections for way in product(*chosen)), _MAX_CHOICES + 1))
        if len(ways) > _MAX_CHOICES:
            return []
        choice = None
        if needed < len(candidates):
            choice = Choice(needed, tuple(self._part_of(child.group) for child in candidates))
        in_order = (sorted(children, key=lambda child: child.part.name) for children in ways)
        return [
            GroupDemand(children=tuple(children), choice=choice, running=running) for children in in_order
        ]

    def _running_pods(self, branch: GroupToTry) -> tuple[Pod, ...]:
        leaves = (each.group.key for each in branch.walk_groups() if each.is_leaf)
        bound = (self._state.pods[key] for leaf in leaves for key in self._state.members_of(leaf).bound)
        return tuple(pod for pod in bound if pod.deletion is None)

    def _is_asked_about(self, branch: GroupToTry) -> bool:
        return any(each.is_leaf and each.group.key in self._asked_groups for each in branch.walk_groups())

    def _part_of(self, group: Group) -> GangPart:
        if group.parent is None:
            return GangPart()
        logged = self._case.state.group_of(group.subject)
        if logged and logged.foreign and (name := subgroup_name(self._case, logged)):
            return GangPart(name)
        return GangPart(group.name, Ref.parse(group.subject))


def _distinct_selections(
    replicas: Sequence[list[list[GroupDemand]]], count: int
) -> Iterator[list[list[GroupDemand]]]:
    """Yield the ways to take `count` groups from sets of equal groups. Which equal groups does not matter."""
    unfinished: list[tuple[int, list[list[GroupDemand]]]] = [(0, [])]
    while unfinished:
        index, chosen = unfinished.pop()
        missing = count - len(chosen)
        if not missing:
            yield chosen
        elif missing <= sum(map(len, replicas[index:])):
            counts = range(min(missing, len(replicas[index])) + 1)
            unfinished += ((index + 1, chosen + replicas[index][:taken]) for taken in counts)
