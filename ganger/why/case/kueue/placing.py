"""How a job comes to the scheduler when Kueue admits it: on the nodes of its flavors, without its victims."""

from collections.abc import Iterator, Sequence

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS, at_rest
from ganger.domain.log.events import PodDeleted
from ganger.domain.quota.answers import FlavorGrade, Grade
from ganger.domain.quota.objects import KueuePodSet, ResourceFlavor, ResourceGroup
from ganger.domain.workloads.read_kinds.kueue import RESOURCE_FLAVOR
from ganger.domain.workloads.read_kinds.objects import object_of
from ganger.why.case.case import Case
from ganger.why.case.job_edits import fewer_pods
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.trial.admitted_gangs import ALL_ROLES, QueuePlacing


def flavors_of(queued: QueuedWorkload) -> dict[str, list[str]]:
    """The flavors by pod set. For a job that waits, they are those that it is nearest to."""
    found, groups = queued.admission, queued.queue.groups if queued.queue else ()
    if found.flavors:
        return {name: sorted(set(each.values())) for name, each in found.flavors.items()}
    return {
        pods.name: [
            _nearest(queued, pods.name, group)
            for group in groups
            if group.flavors and not pods.requests.keys().isdisjoint(group.resources)
        ]
        for pods in queued.workload.pod_sets
    }


def narrowing_flavors(queued: QueuedWorkload) -> list[str]:
    """Those of its flavors that not all nodes have."""
    every = len(list(queued.case.state.nodes.names()))
    names = sorted({name for each in flavors_of(queued).values() for name in each})
    return [name for name in names if len(queued.queues.nodes_of(name)) < every]


def changes_room(queued: QueuedWorkload) -> bool:
    """Whether its admission decides on which nodes there is room, or for how many Pods."""
    is_partial = any(
        queued.admission.counts.get(each.name, each.count) < each.count for each in queued.workload.pod_sets
    )
    tolerates = any(each.tolerations for each in placings_of(queued).values())
    return bool(is_partial or tolerates or queued.admission.victims or narrowing_flavors(queued))


def _nearest(queued: QueuedWorkload, pod_set: str, group: ResourceGroup) -> str:
    tried = (
        each for each in queued.admission.grades if each.pod_set == pod_set and each.flavor in group.flavors
    )

    def distance(each: FlavorGrade) -> tuple[bool, ...]:
        """Of the flavors that it must wait for, it gets the first once all are free."""
        is_given = each.chosen and (each.grade >= Grade.PREEMPTS or not each.can_serve)
        return not each.can_serve, not is_given, each.out is not None

    best = min(tried, key=distance, default=None)
    return group.flavors[0] if best is None else best.flavor


def placings_of(queued: QueuedWorkload) -> dict[str, QueuePlacing]:
    """By the name of a pod set, and by its index. If all have the same flavors, one is for all roles."""
    flavors = flavors_of(queued)
    placings = {}
    for index, pods in enumerate(queued.workload.pod_sets):
        placings[pods.name] = placings[str(index)] = _placing(queued, flavors.get(pods.name, ()))
    if len({tuple(each) for each in flavors.values()}) == 1 and placings:
        return {ALL_ROLES: placings["0"]}
    return placings


def _placing(queued: QueuedWorkload, flavors: Sequence[str]) -> QueuePlacing:
    specs = [
        (object_of(queued.case.state, RESOURCE_FLAVOR, name) or {}).get("spec") or {} for name in flavors
    ]
    return QueuePlacing(
        {key: value for spec in specs for key, value in (spec.get("nodeLabels") or {}).items()},
        [each for spec in specs for each in spec.get("tolerations") or ()],
    )


def shape_in_flavors(pods: KueuePodSet, flavors: Sequence[ResourceFlavor]) -> PodShape:
    """Return the shape that a Pod of `pods` has once Kueue has given it `flavors`."""
    labels = {label: value for each in flavors for label, value in each.node_labels.items()}
    requests = (
        (name, at_rest(each)) for name, each in sorted(pods.requests.items()) if each and name != PODS
    )
    return PodShape(
        requests=tuple(requests),
        tolerations=(*pods.tolerations, *(one for each in flavors for one in each.tolerations)),
        node_selector=tuple(sorted({**pods.node_selector, **labels}.items())),
        required=pods.affinity or None,
    )


def as_admitted(queued: QueuedWorkload) -> Case:
    """Its Case when the Pods of its victims have gone, and it has only as many Pods as it is given."""
    case, found = queued.case, queued.admission
    if queued.has_reservation or not found.counts:
        return case
    spared = sum(each.count for each in queued.workload.pod_sets) - sum(found.counts.values())
    smaller = fewer_pods(case, by=spared) if spared else None
    if smaller is None and not found.victims:
        return case
    trial = case.trial().assume(_deletions(queued))
    trial.edit(smaller.edits if smaller else ())
    return case.on(trial)


def _deletions(queued: QueuedWorkload) -> Iterator[PodDeleted]:
    pods = {pod.key: pod for each in queued.admission.victims for pod in queued.queues.pods_of(each.workload)}
    return (PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node) for pod in pods.values())
