"""The part of a page that shows the map of nodes."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.api.pages.frame import PageFrame
from ganger.domain.describing.figures import LogMoment, ObjectRef
from ganger.domain.findings.phrase import Ref
from ganger.history.group_titles import GroupTitles
from ganger.why.answer.explanation import Explanation
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import planned
from ganger.why.explaining.map_of_nodes import node_map
from ganger.why.explaining.map_parts import MappedDomain, MappedNode, NodeFit, NodeMap
from ganger.why.explaining.topology_domains import kind_of_domain
from ganger.worker.cluster import Cluster

FEW_NODES: Final = 16
"""Up to so many nodes are drawn large, with their names and holders."""

OPEN_RACKS: Final = 8
OPEN_NODES: Final = 160
"""More racks and nodes are folded."""

MOST_RACKS: Final = 200
MOST_NODES: Final = 1_000
"""More racks and nodes are only counted."""

_MOST_REASONS: Final = 3


class DrawnRack(NamedTuple):
    """A domain with those of its nodes that are drawn in one place."""

    domain: MappedDomain
    nodes: Sequence[MappedNode]


class _Planned(NamedTuple):
    """What a map needs to know of Pods that are yet to be made."""

    object: ObjectRef
    at: LogMoment
    cause: None = None


async def map_part(
    cluster: Cluster, page: PageFrame, explanation: Explanation, job: Ref | None = None
) -> str:
    """What the object of `explanation` finds on each node; an empty section if no Pod of it waits or runs.

    For a `job` that has not started and lacks Pods, it is what these would find.
    """

    def values() -> dict[str, object]:
        state = cluster.state_at(page.position)
        to_come = (
            None if job is None else _planned_map(Case(cluster, state, page.moment.now, job), explanation)
        )
        found, attempt = to_come or node_map(state, explanation), explanation.attempt
        is_later = (
            found.needed and state.policy is None and attempt is not None and attempt.position < page.position
        )
        return {
            **map_values(_with_jobs(found, page.names.titles)),
            "attempt": attempt if is_later else None,
            "position": page.position,
            "is_planned": to_come is not None,
        }

    return await page.later_part("map.html", values)


def _planned_map(case: Case, explanation: Explanation) -> NodeMap | None:
    """None if the job has started or has all its Pods, or if they are not known."""
    if explanation.started:
        return None
    case = case.for_its_scheduler()
    if not any(role.number for role in case.job.missing) or (plan := planned(case)).entity is None:
        return None
    ref = Ref.of(plan.entity.name)
    about = ObjectRef(kind=ref.kind, namespace=ref.namespace, name=ref.name, uid="")
    found = node_map(plan.trial.state, _Planned(about, explanation.at))
    return replace(found, object=explanation.object, group=None, pod=None)


def _with_jobs(found: NodeMap, titles: GroupTitles) -> NodeMap:
    """Large cells name their holders. People know a gang of another system by the name of its job."""
    if sum(len(each.nodes) for each in found.domains) > FEW_NODES:
        return found

    def named(node: MappedNode) -> MappedNode:
        return replace(node, holders=tuple(map(titles.job_of, node.holders)))

    return replace(
        found, domains=tuple(replace(each, nodes=tuple(map(named, each.nodes))) for each in found.domains)
    )


def map_values(found: NodeMap) -> dict[str, object]:
    """The values for the template."""
    nodes = [node for domain in found.domains for node in domain.nodes]
    counts = Counter(node.finding for node in nodes)
    ruled_out = Counter(node.reason for node in nodes if node.finding is NodeFit.RULED_OUT)
    best = found.domains[:OPEN_RACKS]
    shown = [DrawnRack(each, each.nodes[: _share(best)]) for each in best]
    rest = [DrawnRack(each.domain, each.domain.nodes[len(each.nodes) :]) for each in shown]
    rest += [DrawnRack(each, each.nodes) for each in found.domains[OPEN_RACKS:MOST_RACKS]]
    folded = list(_first_nodes(rest, MOST_NODES - _size(shown)))
    return {
        "map": found,
        "word": kind_of_domain(found.label or ""),
        "large": len(nodes) <= FEW_NODES,
        "counts": [(finding, counts[finding]) for finding in NodeFit if counts[finding]],
        "ruled_out": ruled_out.most_common(_MOST_REASONS),
        "held_nodes": Counter(gang for node in nodes for gang in node.held_for or ()).most_common(
            _MOST_REASONS
        ),
        "shown": shown,
        "folded": folded,
        "more": len(nodes) - _size(shown),
        "left_out": len(nodes) - _size(shown) - _size(folded),
    }


def _share(domains: Sequence[MappedDomain]) -> int:
    """The most nodes of each domain that can be open, so that no domain hides another."""
    sizes = [len(each.nodes) for each in domains]
    return next(most for most in range(OPEN_NODES, 0, -1) if sum(min(n, most) for n in sizes) <= OPEN_NODES)


def _first_nodes(racks: Sequence[DrawnRack], most: int) -> Iterator[DrawnRack]:
    for rack in racks:
        if nodes := rack.nodes[:most]:
            most -= len(nodes)
            yield DrawnRack(rack.domain, nodes)


def _size(racks: Sequence[DrawnRack]) -> int:
    return sum(len(each.nodes) for each in racks)
