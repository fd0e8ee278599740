"""The Pods that do not exist yet, but that a queue or a ResourceQuota would let in together with a job."""

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from ganger.domain.counterfactuals.rivals import single_pods
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.resources import PODS, Amount, at_rest
from ganger.domain.kube.taints import Toleration
from ganger.domain.state.refused import Demand
from ganger.live.read_kinds.policies import RESOURCE_QUOTA
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload
from ganger.queries.why.trial.admitted_gangs import priority_of

if TYPE_CHECKING:
    from ganger.queries.why.case.kueue.queued_workload import QueuedWorkload

_ANY_TAINT = Toleration(key="", operator="Exists", value="", effect="")


def incoming_pods(case: Case, *, with_more_nodes: bool = False) -> Iterator[Demand]:
    """`with_more_nodes`, also the Pods that a queue keeps out only because the nodes are full."""
    if not case.state.read_objects:
        return
    if (queued := queued_workload(case)) is not None:
        yield from _from_kueue(queued, with_more_nodes=with_more_nodes)
    if with_more_nodes:
        yield from _from_volcano(case)
    yield from _from_resource_quotas(case)


def _from_kueue(queued: "QueuedWorkload", *, with_more_nodes: bool) -> Iterator[Demand]:
    """In a flavor with a topology, Kueue has found nodes for each Workload that it admits."""
    from ganger.domain.quota.enough_quota import has_any_room
    from ganger.domain.quota.settle import settle
    from ganger.live.queues.kueue.reading import kueue_reading

    state, objects = queued.case.state, queued.with_own
    if not with_more_nodes and queued.admission.outcome == "waits":
        return
    settled = settle(objects, has_any_room) if with_more_nodes else queued.settlement
    own = {each.key for each in (queued.workload, *queued.siblings)}
    for key, admission in settled.admitted.items():
        for pods in () if key in own else objects.workloads[key].pod_sets:
            flavors = [objects.flavors[each] for each in sorted({*admission.flavors[pods.name].values()})]
            if any(each.topology for each in flavors) and not with_more_nodes:
                continue
            labels = {label: value for each in flavors for label, value in each.node_labels.items()}
            shape = PodShape(
                requests=_requests(pods.requests),
                tolerations=(*pods.tolerations, *(one for each in flavors for one in each.tolerations)),
                node_selector=tuple(sorted({**pods.node_selector, **labels}.items())),
                required=pods.affinity or None,
            )
            spec = kueue_reading(state).stored[key].specs.get(pods.name, {})
            scheduler = spec.get("schedulerName") or DEFAULT_SCHEDULER
            yield single_pods(shape, admission.counts[pods.name], priority_of(state, spec, {}), scheduler)


def _from_volcano(case: Case) -> Iterator[Demand]:
    """A PodGroup without Pods tells only its sums. Its Pods are taken to be equal, and to run anywhere."""
    from ganger.domain.quota.volcano import waiting_ahead
    from ganger.queries.why.checks.queue.volcano import CHECK

    if not CHECK.applies(case) or (read := CHECK.gang_of(case)) is None:
        return
    tree, gang = read
    sizes = {each.uid: each.min_count for each in case.state.groups.values()}
    for other in waiting_ahead(tree, gang, gang.queue):
        if not other.pending:
            count = sizes.get(other.uid) or 1
            requests = _requests({name: -(-amount // count) for name, amount in other.minimum.items()})
            yield single_pods(
                PodShape(requests=requests, tolerations=(_ANY_TAINT,)), count, other.priority, ""
            )


def _from_resource_quotas(case: Case) -> Iterator[Demand]:
    """After a change of a ResourceQuota, all controllers of the namespace may create their Pods."""
    before = case.original
    if before is None or list(case.objects(RESOURCE_QUOTA)) == list(before.objects(RESOURCE_QUOTA)):
        return
    from ganger.queries.why.checks.creation.quota_rivals import jobs_that_create_pods
    from ganger.queries.why.checks.creation.template_check import to_create

    for other in before.once(jobs_that_create_pods):
        for pods in to_create(other).pods:
            scheduler = pods.spec.get("schedulerName") or DEFAULT_SCHEDULER
            priority = priority_of(case.state, pods.spec, {})
            yield single_pods(shape_of(pods.spec, case.ref.namespace), pods.role.number, priority, scheduler)


def _requests(amounts: Mapping[str, int]) -> tuple[tuple[str, Amount], ...]:
    return tuple((name, at_rest(each)) for name, each in sorted(amounts.items()) if each and name != PODS)
