"""Whether a job would fit if all other jobs ended. The metrics and the first line of `why` go by this.

The places on empty nodes are an upper bound: each shape of Pod is counted alone, and by requests, taints and
selectors only. So too few places prove that the job cannot fit, while an attempt that fails proves nothing.
"""

from collections.abc import Iterable, Sequence

from ganger.domain.findings.harm import SMALLER
from ganger.domain.findings.phrase import Phrase
from ganger.domain.scheduling.gpu.rack import key_of_affinity
from ganger.domain.state.asks import demand_of, fewest_lacking
from ganger.domain.state.gpu.minimum import needed_members
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP, Group, Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.viewing import JobPart, JobView
from ganger.why.case.case import Case
from ganger.why.checks.pod_faults import pods_needed
from ganger.why.checks.scheduling.free_room import FreeRoom
from ganger.why.explaining.topology_domains import kind_of_domain


def never_fits(state: State, pods: Sequence[Pod], group: Group | None) -> bool:
    """Whether too few of `pods` have a place for the minimum of their `group`; without one, for any Pod."""
    if group is None or group.kind != POD_GROUP or group.parent is not None:
        return _lacks_places(state, pods, 1, ()) or bool(too_large_for_domains(state, pods, group))
    bound = [state.pods[key] for key in state.members_of(group.key).bound]
    key = group.topology_key
    if state.policy is not None:
        key = key or key_of_affinity(state, group)
        needed = needed_members(state, group)
        own = [pod for pod in pods if pod.key in needed]
        if _lacks_places(state, own, len(own), bound):
            return True
    return _lacks_places(state, pods, max(group.min_count - len(bound), 1), bound, key)


def too_large_for_domains(state: State, pods: Sequence[Pod], group: Group | None) -> Phrase:
    """Return why the tree of `group` never fits: a part of it exceeds each topology domain. Else nothing."""
    root = None if group is None else state.forest.chain(group.kind, group.key).root
    if root is None or state.has_claims(pods):
        return ()
    room = FreeRoom(state, is_empty=True)

    def obstacle(tree: Tree) -> Phrase:
        part, needed = tree.group, fewest_lacking(state, tree)
        obstacles = list(filter(None, map(obstacle, tree.children)))
        if len(tree.children) - len(obstacles) < part.min_count and obstacles:
            return obstacles[0]
        if part.topology_key is None or state.has_bound(part):
            return ()
        leaves = set(state.leaves_of(part.kind, part.key))
        own = [pod for pod in pods if pod.group in leaves]
        if not 0 < (most := room.places_in_one_domain(own, part.topology_key)) < min(needed, len(own)):
            return ()
        who, domain = "it" if part is root else f"{part.kind} {part.name}", kind_of_domain(part.topology_key)
        return (f"{who} needs room for {needed} Pods in one {domain}; the largest {domain} holds {most}",)

    return obstacle(state.forest.tree(root))


def to_fit_nodes(state: State, pods: Sequence[Pod], job: JobView) -> frozenset[str]:
    """Return the kinds of remedy for `job`, if a waiting Pod exceeds the largest node, or the job all nodes.

    Selectors, taints and topology do not count: they are other faults. Nor does a resource that no node has.
    """
    if any(pod.spec.entries or state.served_by_devices(pod.spec) for pod in pods):  # no count covers devices
        own = {pod.key for pod in job.pods}
        others = (pod for pod in state.pods.values() if pod.node and not pod.terminal and pod.key not in own)
        return (
            frozenset()
            if any(pod.spec.entries or state.served_by_devices(pod.spec) for pod in others)
            else SMALLER
        )
    totals, room = state.nodes.totals(), FreeRoom(state, is_empty=True, on_all_nodes=True)
    shapes = {pod.spec.shape: pod for pod in pods}
    if not pods or not all(totals.get(name) for shape in shapes for name, amount in shape.requests if amount):
        return frozenset()
    if not all(room.places([pod]) for pod in shapes.values()):
        return SMALLER
    entity = state.entity_of(pods[0])
    demand = None if entity is None else demand_of(state, entity)
    if room.places([*job.bound, *pods]) >= len(job.bound) + (len(pods) if demand is None else demand.needed):
        return frozenset()
    return SMALLER - {"lowerRequest"} if job.bound else SMALLER  # the Pods that run keep their requests


def ends_one_by_one(case: Case) -> bool:
    """Whether its own Pods make room for the next, as those of a batch Job or of a rollout do."""
    job = case.job
    return bool(job.parts) and (is_batch_job(job.parts[0]) or job.replicas != job.wanted)


def is_batch_job(part: JobPart) -> bool:
    """Return True for Kubernetes' Job and CronJob. Volcano has a kind Job, too."""
    return part.ref.kind in ("Job", "CronJob") and (
        part.declared is None or part.declared.kind.group == "batch"
    )


def has_lone_pods(part: JobPart) -> bool:
    """Return True for a batch Job without indexes: its Pods cannot address each other."""
    return is_batch_job(part) and (part.manifest or {}).get("spec", {}).get("completionMode") != "Indexed"


def never_fits_whole(case: Case) -> bool:
    """Whether a job that is no gang, but needs its Pods at once, lacks places beside those that it has."""
    job = case.job
    if not job.parts or job.groups or job.missing or job.needed is None or ends_one_by_one(case):
        return False
    bound = [pod for pod in job.bound if pod.deletion is None]
    return _lacks_places(case.state, job.pending, job.needed - len(bound), bound)


def fits_alone(case: Case, without: Iterable[str] = ()) -> bool:
    """Whether the nodes other than `without` have enough places if only stuck Pods of other jobs stay."""
    state, job, room = case.state, case.job, FreeRoom(case.state, is_empty=True)
    stuck = state.gpu.setbacks.stuck
    working = [pod for pod in job.bound if pod.key not in stuck]
    room.take([*working, *map(state.pods.__getitem__, stuck)])
    room.leave_out(without)
    lacking = (pods_needed(job) or 0) - len(working)
    return room.places(job.pending) >= min(max(lacking, 1), len(job.pending))


def _lacks_places(
    state: State, pods: Sequence[Pod], needed: int, own: Sequence[Pod], topology_key: str | None = None
) -> bool:
    if not pods or state.has_claims(pods):  # devices are not among the resources of a node
        return False
    room = FreeRoom(state, is_empty=True)
    room.take(own)
    needed = min(needed, len(pods))
    if room.places(pods) < needed:
        return True
    return topology_key is not None and room.places_in_one_domain(pods, topology_key) < needed
