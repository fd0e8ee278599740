"""Says why a job cannot use some nodes, such as `n[1-3] are cordoned`."""

from collections.abc import Iterator, Sequence
from typing import Final

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.interpreting.findings.shortage import (
    Horizon,
    NodesWithTrait,
    ShortageRow,
    Unit,
)
from ganger.interpreting.findings.shortage_resources import is_host_port

MAX_TRAITS: Final = 4
_MAX_CHARS_OF_OBSTACLES: Final = 60
"""A summary names a second obstacle only if both together are no longer than this."""
_PLURAL_VERBS: Final = {"is": "are", "has": "have", "lacks": "lack", "does": "do"}


def describe_nodes(nodes: NodesWithTrait) -> str:
    """Return a text such as `n[1-3] are cordoned`."""
    verb = by_count(len(nodes.names), nodes.verb, _PLURAL_VERBS[nodes.verb])
    return f"{first_few(compress_names(nodes.names))} {verb} {nodes.trait}"


def obstacles_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return `n1 is cordoned` if unusable nodes are what the job lacks; otherwise nothing."""
    named = deciding_obstacles(row, horizon)
    if not named:
        return ""
    others = sum(len(nodes.names) for nodes in _obstacles_of_need(row) if nodes not in named)
    more = f", and {others} more {by_count(others, 'is', 'are')} not eligible" if others else ""
    return " and ".join(map(describe_nodes, named)) + more


def deciding_obstacles(row: ShortageRow, horizon: Horizon) -> Sequence[NodesWithTrait]:
    """Return the unusable nodes that the row's sentence names, if the job would have enough with all."""
    is_oversized = row.requests[row.resource] > row.largest_after_daemons
    if horizon is not Horizon.IF_EMPTY or is_oversized or row.unmet_labels:
        return ()
    would_be_enough = row.unit is Unit.NODES and count_nodes_as_needed(row) >= row.needed + row.placed
    if row.usable and (row.beside or not would_be_enough):
        return ()
    largest = sorted(_obstacles_of_need(row), key=lambda nodes: -len(nodes.names))[:2]
    is_short = sum(len(describe_nodes(nodes)) for nodes in largest) <= _MAX_CHARS_OF_OBSTACLES
    return largest if is_short else largest[:1]


def _obstacles_of_need(row: ShortageRow) -> tuple[NodesWithTrait, ...]:
    """Return the unusable nodes that match the words of the need: its selector, or else its requests."""
    return (*row.closed, *row.too_small) if row.selector or is_host_port(row.resource) else row.closed


def count_nodes_as_needed(row: ShortageRow) -> int:
    return len(row.usable) + sum(len(nodes.names) for nodes in _obstacles_of_need(row))


def unusable_node_details(row: ShortageRow, named: Sequence[NodesWithTrait] = ()) -> Iterator[Phrase]:
    """Yield why nodes cannot be used, except for those that the row's sentence has `named`."""
    traits = [nodes for nodes in (*row.closed, *row.too_small) if nodes not in named]
    for nodes in traits[:MAX_TRAITS]:
        yield (describe_nodes(nodes),)
    if others := sorted(name for nodes in traits[MAX_TRAITS:] for name in nodes.names):
        yield (describe_nodes(NodesWithTrait(tuple(others), "is", "unusable for other reasons")),)
