"""The part of a page that shows the map of nodes."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.api.pages.frame import PageFrame
from ganger.domain.kube.phrase import Ref
from ganger.explaining.map_of_nodes import build_node_map
from ganger.explaining.map_parts import MappedDomain, MappedNode, NodeFit, NodeMap
from ganger.explaining.topology_domains import domain_noun
from ganger.history.group_origins import GroupOrigins
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.why.answer.explanation import Explanation
from ganger.why.case.case import Case
from ganger.why.doors.pages import plan_job_with_all_pods
from ganger.worker.cluster_view import ClusterView

FEW_NODES: Final = 16
"""Up to so many nodes are drawn large, with their names and the jobs that use them."""

OPEN_RACKS: Final = 8
OPEN_NODES: Final = 160
"""More racks and nodes are folded."""

MAX_RACKS: Final = 200
MAX_NODES: Final = 1_000
"""More racks and nodes are only counted."""

_MAX_REASONS: Final = 3


class DrawnRack(NamedTuple):
    """A topology domain, such as a rack, with the nodes that one section of the node map shows."""

    domain: MappedDomain
    nodes: Sequence[MappedNode]


class _PlannedPods(NamedTuple):
    """Stands in for an Explanation in the map of Pods that do not exist yet."""

    object: ObjectRef
    at: LogMoment
    cause: None = None


async def render_map_part(
    cluster: ClusterView, page: PageFrame, explanation: Explanation, job: Ref | None = None
) -> str:
    """Render the map of how a gang or Pod fits each node; empty if none of its Pods waits or runs.

    If `job` has not started and some of its Pods do not exist yet, the map shows how these would fit.
    """

    def template_values() -> dict[str, object]:
        state = cluster.state_at(page.position)
        to_come = (
            None
            if job is None
            else _fit_map_for_uncreated_pods(Case(cluster, state, page.moment.now, job), explanation)
        )
        found, attempt = to_come or build_node_map(state, explanation), explanation.attempt
        is_later = (
            found.needed and state.policy is None and attempt is not None and attempt.position < page.position
        )
        return {
            **map_template_values(_label_nodes_with_jobs(found, page.names.titles)),
            "attempt": attempt if is_later else None,
            "position": page.position,
            "is_planned": to_come is not None,
        }

    return await page.render_slow_part("map.html", template_values)


def _fit_map_for_uncreated_pods(case: Case, explanation: Explanation) -> NodeMap | None:
    """Map how the job's uncreated Pods would fit; None if it has started, or none are known."""
    if explanation.started:
        return None
    case = case.with_foreign_pods_queued()
    if (
        not any(role.number for role in case.job.missing)
        or (plan := plan_job_with_all_pods(case)).entity is None
    ):
        return None
    ref = Ref.parse(plan.entity.name)
    about = ObjectRef(kind=ref.kind, namespace=ref.namespace, name=ref.name, uid="")
    found = build_node_map(plan.trial.state, _PlannedPods(about, explanation.at))
    return replace(found, object=explanation.object, group=None, pod=None)


def _label_nodes_with_jobs(cluster_map: NodeMap, titles: GroupOrigins) -> NodeMap:
    """Label each node with the jobs that use it instead of their groups, if the map has few nodes."""
    if sum(len(each.nodes) for each in cluster_map.domains) > FEW_NODES:
        return cluster_map

    def with_job_names_as_users(node: MappedNode) -> MappedNode:
        return replace(node, holders=tuple(map(titles.job_of, node.holders)))

    return replace(
        cluster_map,
        domains=tuple(
            replace(each, nodes=tuple(map(with_job_names_as_users, each.nodes)))
            for each in cluster_map.domains
        ),
    )


def map_template_values(found: NodeMap) -> dict[str, object]:
    nodes = [node for domain in found.domains for node in domain.nodes]
    counts = Counter(node.finding for node in nodes)
    ruled_out = Counter(node.reason for node in nodes if node.finding is NodeFit.RULED_OUT)
    best = found.domains[:OPEN_RACKS]
    shown = [DrawnRack(each, each.nodes[: _max_visible_nodes_per_domain(best)]) for each in best]
    rest = [DrawnRack(each.domain, each.domain.nodes[len(each.nodes) :]) for each in shown]
    rest += [DrawnRack(each, each.nodes) for each in found.domains[OPEN_RACKS:MAX_RACKS]]
    folded = list(_truncate_racks(rest, MAX_NODES - _node_count(shown)))
    return {
        "map": found,
        "word": domain_noun(found.label or ""),
        "large": len(nodes) <= FEW_NODES,
        "counts": [(finding, counts[finding]) for finding in NodeFit if counts[finding]],
        "ruled_out": ruled_out.most_common(_MAX_REASONS),
        "held_nodes": Counter(gang for node in nodes for gang in node.held_for or ()).most_common(
            _MAX_REASONS
        ),
        "shown": shown,
        "folded": folded,
        "more": len(nodes) - _node_count(shown),
        "left_out": len(nodes) - _node_count(shown) - _node_count(folded),
    }


def _max_visible_nodes_per_domain(domains: Sequence[MappedDomain]) -> int:
    """Return how many nodes each domain shows unfolded, so that no domain crowds out another."""
    sizes = [len(each.nodes) for each in domains]
    return next(most for most in range(OPEN_NODES, 0, -1) if sum(min(n, most) for n in sizes) <= OPEN_NODES)


def _truncate_racks(racks: Sequence[DrawnRack], most: int) -> Iterator[DrawnRack]:
    for rack in racks:
        if nodes := rack.nodes[:most]:
            most -= len(nodes)
            yield DrawnRack(rack.domain, nodes)


def _node_count(racks: Sequence[DrawnRack]) -> int:
    return sum(len(each.nodes) for each in racks)
