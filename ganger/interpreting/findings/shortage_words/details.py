"""Lists the facts behind the summary of a shortage."""

from collections.abc import Iterator, Mapping

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.findings.shortage import (
    Choice,
    GangPart,
    Horizon,
    NodeShortage,
    ShortageRow,
    Unit,
)
from ganger.interpreting.findings.shortage_words.holders import holder_details
from ganger.interpreting.findings.shortage_words.names import join_names, part_names
from ganger.interpreting.findings.shortage_words.need import requests_text
from ganger.interpreting.findings.shortage_words.node_details import node_details
from ganger.interpreting.findings.shortage_words.summary import describe_row, describe_shortage
from ganger.interpreting.findings.shortage_words.topology_details import (
    describe_ruled_out_domain,
    domains_of_row,
    other_domain_text,
    topology_details,
)
from ganger.interpreting.findings.shortage_words.unusable_nodes import (
    MAX_TRAITS,
    describe_nodes,
    unusable_node_details,
)


def shortage_details(shortage: NodeShortage) -> Iterator[Phrase]:
    """Yield the facts behind `describe_shortage`: the groups, their nodes, and the jobs that use these."""
    for place in shortage.disks:
        yield (place,)
    if shortage.choice is not None:
        yield (_describe_choice(shortage.choice),)
        if shortage.choice.needed == 1:
            yield ("the figures and remedies are for starting just one of them",)
    if shortage.groups:
        yield (f"{_pod_counts_text(shortage.groups)} must start together",)
    for topology in shortage.topology:
        yield from topology_details(shortage, topology)
    for row in shortage.rows:
        if shortage.topology and shortage.topology[-1].domain is None:
            yield from domains_of_row(shortage, row)
            continue
        if row is not shortage.rows[0]:
            yield describe_row(shortage, row)
        yield from _pod_details(shortage, row)
        if row is shortage.rows[0] or row.usable != shortage.rows[0].usable:
            yield from node_details(shortage, row)
            yield from holder_details(row.holders)
    for nodes in shortage.unusable_elsewhere[:MAX_TRAITS]:
        yield (f"in {other_domain_text(shortage)}, {describe_nodes(nodes)}",)
    yield from map(describe_ruled_out_domain, shortage.ruled_out)
    for group, own in shortage.hopeless:
        yield (f"waiting will not start {group.name}, because ", *describe_shortage(own))


def main_obstacle(shortage: NodeShortage) -> Phrase:
    """Return the first fact about unusable nodes that the summary leaves out; empty if there is none."""
    row = shortage.rows[0]
    obstacles = {*((each,) for each in row.unmet_labels), *unusable_node_details(row)}
    return next((fact for fact in shortage_details(shortage) if fact in obstacles), ())


def _describe_choice(choice: Choice) -> str:
    groups = part_names(choice.groups)
    if choice.needed == 1:
        return f"{groups} need not wait for each other, but none of them fits"
    return f"it needs any {choice.needed} of the groups {groups}"


def _pod_details(shortage: NodeShortage, row: ShortageRow) -> Iterator[Phrase]:
    is_one_of_replicas = any(each.replicas for each in shortage.topology)
    if len(row.parts) > 1 and row.parts != shortage.groups and not is_one_of_replicas:
        yield (f"this counts {_pod_counts_text(row.parts)}",)
    if shortage.horizon is Horizon.IF_EMPTY and row.unit is Unit.NODES and row.usable:
        pods = f"each of {_pods_text(row)}"
        yield (f"{pods} requests {requests_text(row)}, and needs a node of its own",)


def _pod_counts_text(parts: Mapping[GangPart, int]) -> str:
    return join_names([f"{part.name} ({count_noun(pods, 'Pod')})" for part, pods in parts.items()])


def _pods_text(row: ShortageRow) -> str:
    count = sum(row.parts.values()) + row.placed
    return f"{'its' if row.is_whole_job else 'the'} {by_count(count, 'Pod', f'{count} Pods')}"
