"""The demand of a pod set for which Kueue finds no topology domain."""

from typing import NamedTuple

from ganger.domain.kube.pod_shape import PodShape
from ganger.interpreting.findings.shortage import GangPart, NodeShortage, Unit
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.shortage.demand import GroupDemand, PodSet


class RefusedPodSet(NamedTuple):
    """A pod set, and for how many of its Pods Kueue finds room in each domain."""

    demand: GroupDemand
    room_by_domain: dict[str, int]

    def is_explained_by(self, shortage: NodeShortage) -> bool:
        """Return True if the count on the nodes is Kueue's, which also includes jobs without Pods."""
        row = shortage.rows[0]
        domain = shortage.topology[-1].domain if shortage.topology else ""
        if domain is None or row.unit is Unit.AMOUNT:
            return False
        return row.room[shortage.horizon] == self.room_by_domain.get(domain)


def first_refused_pod_set(queued: QueuedWorkload) -> RefusedPodSet | None:
    """Return the first pod set that fits no domain by itself; None if they only do not fit together."""
    for pods, name, room_by_domain in queued.pod_sets_without_domain:
        flavor = queued.objects.flavors[name]
        shape = PodShape(
            requests=tuple(sorted(request for request in pods.requests.items() if request[1])),
            tolerations=(*pods.tolerations, *flavor.tolerations),
            node_selector=tuple(sorted({**pods.node_selector, **flavor.node_labels}.items())),
            required=pods.affinity or None,
        )
        part = GangPart(pods.name, role_size=pods.count) if len(queued.workload.pod_sets) > 1 else GangPart()
        demand = GroupDemand(pod_sets=(PodSet(part, shape, pods.count),), topology_key=pods.required_topology)
        return RefusedPodSet(demand, room_by_domain)
    return None
