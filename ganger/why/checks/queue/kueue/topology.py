"""Kueue finds no topology domain with room for the Pods: not now, or not even if the nodes were empty."""

from collections import Counter
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import compress_names, count_noun, first_few
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.findings.shortage import Horizon, NodeShortage
from ganger.interpreting.quota.objects import KueuePodSet
from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import representative_case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.finding import kueue_finding
from ganger.why.checks.queue.kueue.looser_topology import prefer_topology_remedy, wider_topology_remedies
from ganger.why.checks.shortage.record import find_kueue_domain_shortage
lazy from ganger.why.case.job_edits import fewer_pods_remedy
lazy from ganger.why.checks.queue.kueue.closed_nodes import closed_node_clauses_and_remedy


class KueueTopologyCheck(Check):
    """No topology domain of the flavor has enough free capacity for the Pods.

    If even an empty domain is too small, more quota or waiting does not help: require a wider level, or
    submit the job with `kueue.x-k8s.io/podset-preferred-topology` instead of the required topology.
    """

    codes = (Code.QUEUE_TOPOLOGY,)

    def run(self, case: Case) -> Iterator[Finding]:
        if (queued := queued_workload(case)) is None:
            return
        admission = queued.admission
        if admission.outcome != "waits" or admission.stops or admission.uncovered:
            return
        too_large = (_too_large_finding(queued, pods) for pods in queued.workload.pod_sets)
        if never := next(filter(None, too_large), None):
            yield never
        elif admission.no_topology:
            yield _no_domain_room_finding(queued)


def _too_large_finding(queued: QueuedWorkload, pods: KueuePodSet) -> Finding | None:
    """Return a finding if the pod set fits no topology domain of any flavor, even when empty; else None."""
    level, groups = pods.required_topology, queued.queue.groups if queued.queue else ()
    if not (level or queued.admission.no_topology):
        return None
    out = {each.flavor for each in queued.admission.grades if each.pod_set == pods.name and each.out}
    names = [name for each in groups if pods.requests.keys() & each.resources for name in each.flavors]
    rooms = {
        name: _empty_domain_capacities(queued, pods, name)
        for name in names
        if name not in out and queued.objects.flavors[name].topology
    }
    largest = {name: max(room.values(), default=0) for name, room in rooms.items()}
    flavor = max(largest, key=largest.__getitem__, default=None)
    if flavor is None or largest[flavor] >= (pods.min_count or pods.count):
        return None
    if not queued.admission.no_topology and (not rooms[flavor] or (queued.queue and queued.queue.checks)):
        return None  # an autoscaler may add nodes once the job has quota
    if not level and out.union(rooms) != set(names):
        return None  # a flavor without a topology may take them
    closed, remedies = closed_node_clauses_and_remedy(queued, pods, flavor)
    where = "the largest" if level else f"flavor {flavor}"
    summary = f"{_describe_need(queued, pods)}, and {where} {_fits(largest[flavor])} even when empty"
    levels = kueue_reading(queued.case.state).levels.get(queued.objects.flavors[flavor].topology or "", ())
    nodes = queued.queues.nodes_of_flavor(flavor)
    if lacking := {node.name: each for each in levels for node in nodes if each not in node.labels}:
        labels, which = first_few(dict.fromkeys(lacking.values())), first_few(compress_names(sorted(lacking)))
        closed.append(
            (f"Kueue ignores {which} because the label {labels}, a level of its Topology, is missing there",)
        )
        remedies.append(Remedy(kind=Fix.LABEL_NODES, phrase=(f"add the label {labels} to {which}",)))
    if level and rooms[flavor].total() >= pods.count:
        remedies += wider_topology_remedies(queued, pods, flavor, is_too_large=True)
        remedies.append(prefer_topology_remedy(queued, [pods]))
    if len(queued.workload.pod_sets) == 1:
        remedies += filter(None, [fewer_pods_remedy(queued.case, by=pods.count - largest[flavor])])
    if not remedies:
        larger = f"add nodes to flavor {flavor} that suit its Pods, or make the job smaller"
        remedies.append(Remedy(kind=Fix.NEXT_STEP, phrase=(larger,)))
    return replace(kueue_finding(queued, Code.QUEUE_TOPOLOGY, (summary,), closed, remedies), never=True)


def _empty_domain_capacities(queued: QueuedWorkload, pods: KueuePodSet, flavor: str) -> Counter[str]:
    alike = _empty_domain_capacities, repr(pods), flavor
    return queued.case.cached_for_all_jobs(
        lambda _: queued.topology_room.room_by_domain_if_empty(pods, flavor), alike
    )


def _domain_shortage(queued: QueuedWorkload) -> NodeShortage | None:
    """Count the room on the nodes. That needs a copy of the cluster, so the equal jobs of a list share it."""
    case, workload = queued.case, queued.workload
    is_listed = case.shared is not None and case.forked_at is None
    if not (is_listed or queued.is_detailed):
        return None
    alike = _domain_shortage, workload.queue, repr(workload.pod_sets)
    return representative_case(case).cached(lambda _: find_kueue_domain_shortage(case, Horizon.NOW), alike)


def _no_domain_room_finding(queued: QueuedWorkload) -> Finding:
    shortage = _domain_shortage(queued)
    summary: Phrase = ("its pod sets do not fit together into the topology of their flavors",)
    clauses: list[Phrase] = []
    remedies: list[Remedy] = []
    for index, (pods, flavor, domains) in enumerate(queued.pod_sets_without_domain):
        closed, reopening = closed_node_clauses_and_remedy(queued, pods, flavor)
        remedies += reopening
        if index > 0:
            clauses += (_describe_best_domain(queued, pods, flavor, domains), *closed)
        elif shortage is None:
            summary = _describe_best_domain(queued, pods, flavor, domains)
            clauses += closed
        else:
            summary = (_describe_need(queued, pods),)
    required = [each for each in queued.workload.pod_sets if each.required_topology]
    if queued.should_search_remedies and required:
        for pods, flavor, _ in queued.pod_sets_without_domain[:1]:
            remedies += wider_topology_remedies(queued, pods, flavor)
        remedies.append(prefer_topology_remedy(queued, required))
    finding = kueue_finding(queued, Code.QUEUE_TOPOLOGY, summary, clauses, remedies)
    return finding if shortage is None else finding.with_shortage(shortage)


def _describe_best_domain(
    queued: QueuedWorkload, pods: KueuePodSet, flavor: str, domains: Mapping[str, int]
) -> Phrase:
    """Say what the pod set needs, and how many of its Pods fit now. `domains` has that number by domain."""
    best = max(sorted(domains), key=domains.__getitem__, default="")
    where = f"the best one, {best}," if pods.required_topology and best else f"flavor {flavor}"
    return (f"{_describe_need(queued, pods)}, and {where} {_fits(domains.get(best, 0))} now",)


def _fits(count: int) -> str:
    return f"fits only {count}" if count else "fits none"


def _describe_need(queued: QueuedWorkload, pods: KueuePodSet) -> str:
    who = "it" if len(queued.workload.pod_sets) == 1 else f"pod set {pods.name}"
    where = f" in one {pods.required_topology}" if pods.required_topology else ""
    return f"{who} needs {count_noun(pods.count, 'Pod')}{where}"
