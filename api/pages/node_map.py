"""The part of a page that shows the map of nodes."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from ganger.api.pages.frame import PageFrame
from ganger.domain.explaining.node_map.mapping import node_map
from ganger.domain.explaining.node_map.parts import MappedDomain, MappedNode, NodeFit, NodeMap
from ganger.domain.explaining.topology_domains import kind_of_domain
from ganger.queries.why.answer.explanation import Explanation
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


async def map_part(cluster: Cluster, page: PageFrame, explanation: Explanation) -> str:
    """What the object of `explanation` finds on each node; an empty section if no Pod of it waits or runs."""

    def values() -> dict[str, object]:
        state = cluster.state_at(page.position)
        found, attempt = node_map(state, explanation), explanation.attempt
        is_later = (
            found.needed and state.policy is None and attempt is not None and attempt.position < page.position
        )
        return {**map_values(found), "attempt": attempt if is_later else None, "position": page.position}

    return await page.later_part("map.html", values)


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
