"""How a job comes to the scheduler when Kueue admits it: on the nodes of its flavors, without its victims."""

from collections.abc import Iterator, Sequence

from ganger.domain.log.events import PodDeleted
from ganger.domain.quota.objects import ResourceGroup
from ganger.live.read_kinds.kueue import RESOURCE_FLAVOR
from ganger.live.read_kinds.objects import object_of
from ganger.queries.stages.case import Case
from ganger.queries.stages.queue.kueue.ticket import Ticket
from ganger.queries.trials.job_size import fewer_pods
from ganger.queries.trials.queue_placing import ALL_ROLES, QueuePlacing


def flavors_of(ticket: Ticket) -> dict[str, list[str]]:
    """The flavors by pod set. For a job that waits, they are those that it is nearest to."""
    found, groups = ticket.admission, ticket.queue.groups if ticket.queue else ()
    if found.flavors:
        return {name: sorted(set(each.values())) for name, each in found.flavors.items()}
    return {
        pods.name: [
            _nearest(ticket, pods.name, group)
            for group in groups
            if group.flavors and not pods.requests.keys().isdisjoint(group.resources)
        ]
        for pods in ticket.workload.pod_sets
    }


def narrowing_flavors(ticket: Ticket) -> list[str]:
    """Those of its flavors that not all nodes have."""
    every = len(list(ticket.case.state.nodes.names()))
    names = sorted({name for each in flavors_of(ticket).values() for name in each})
    return [name for name in names if len(ticket.nodes_of(name)) < every]


def changes_room(ticket: Ticket) -> bool:
    """Whether its admission decides on which nodes there is room, or for how many Pods."""
    is_partial = any(
        ticket.admission.counts.get(each.name, each.count) < each.count for each in ticket.workload.pod_sets
    )
    tolerates = any(each.tolerations for each in placings_of(ticket).values())
    return bool(is_partial or tolerates or ticket.admission.victims or narrowing_flavors(ticket))


def _nearest(ticket: Ticket, pod_set: str, group: ResourceGroup) -> str:
    tried = (
        each for each in ticket.admission.grades if each.pod_set == pod_set and each.flavor in group.flavors
    )
    best = min(tried, key=lambda each: (not each.chosen, each.out is not None), default=None)
    return group.flavors[0] if best is None else best.flavor


def placings_of(ticket: Ticket) -> dict[str, QueuePlacing]:
    """By the name of a pod set, and by its index. If all have the same flavors, one is for all roles."""
    flavors = flavors_of(ticket)
    placings = {}
    for index, pods in enumerate(ticket.workload.pod_sets):
        placings[pods.name] = placings[str(index)] = _placing(ticket, flavors.get(pods.name, ()))
    if len({tuple(each) for each in flavors.values()}) == 1 and placings:
        return {ALL_ROLES: placings["0"]}
    return placings


def _placing(ticket: Ticket, flavors: Sequence[str]) -> QueuePlacing:
    specs = [
        (object_of(ticket.case.state, RESOURCE_FLAVOR, name) or {}).get("spec") or {} for name in flavors
    ]
    return QueuePlacing(
        {key: value for spec in specs for key, value in (spec.get("nodeLabels") or {}).items()},
        [each for spec in specs for each in spec.get("tolerations") or ()],
    )


def as_admitted(ticket: Ticket) -> Case:
    """Its Case when the Pods of its victims have gone, and it has only as many Pods as it is given."""
    case, found = ticket.case, ticket.admission
    if ticket.has_reservation or not found.counts:
        return case
    spared = sum(each.count for each in ticket.workload.pod_sets) - sum(found.counts.values())
    smaller = fewer_pods(case, by=spared) if spared else None
    if smaller is None and not found.victims:
        return case
    trial = case.trial().assume(_deletions(ticket))
    trial.edit(smaller.edits if smaller else ())
    return case.on(trial)


def _deletions(ticket: Ticket) -> Iterator[PodDeleted]:
    pods = {pod.key: pod for each in ticket.admission.victims for pod in ticket.pods_of(each.workload)}
    return (PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node) for pod in pods.values())
