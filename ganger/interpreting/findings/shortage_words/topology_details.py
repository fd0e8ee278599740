"""The details about the topology domains in which a job lacks room."""

from collections.abc import Iterator

from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import by_count, count_noun, first_few, plural
from ganger.interpreting.findings.shortage import (
    Horizon,
    NodeShortage,
    NodesWithTrait,
    Replicas,
    ShortageRow,
    Topology,
)
from ganger.interpreting.findings.shortage_words.names import part_names
from ganger.interpreting.findings.shortage_words.need import need_text, requests_text
from ganger.interpreting.findings.shortage_words.room import domain_room_text
from ganger.interpreting.findings.shortage_words.subject import NEED, subject_with_verb
from ganger.interpreting.findings.shortage_words.summary import describe_shortage
from ganger.interpreting.findings.shortage_words.unusable_nodes import (
    MAX_TRAITS,
    describe_nodes,
    unusable_node_details,
)


def topology_details(shortage: NodeShortage, topology: Topology) -> Iterator[Phrase]:
    domain = f"{topology.noun} {topology.domain}"
    innermost = shortage.topology[-1]
    if innermost.is_pinned and topology is not innermost:
        return
    if topology.is_pinned:
        yield (describe_pinned_domain(domain, is_terminating=topology.is_pinned_by_terminating_pods),)
    elif topology is not innermost:
        who = topology.group.group or topology.group.name or "it"
        yield (who, f" must be in one {topology.noun}, and the best one is {topology.domain}")
    if topology.replicas is not None:
        yield from _replica_details(shortage, topology, topology.replicas)
    if topology.passed_over:
        has = by_count(len(topology.passed_over), "has", "have")
        if shortage.horizon is Horizon.NOW:
            room = "more free capacity now, but will not have enough even when the running jobs finish"
        else:
            room = "more free capacity, but would be too small even with nothing else running"
        yield (f"{first_few(topology.passed_over)} {has} {room}",)
    if topology.unlabelled:
        trait = f"no value for the label {topology.key}"
        yield (describe_nodes(NodesWithTrait(topology.unlabelled, "has", trait)),)


def describe_pinned_domain(domain: str, *, is_terminating: bool) -> str:
    """Say that the members on nodes leave a group no choice of its domain."""
    if is_terminating:
        return f"its terminating members tie it to {domain} until they are gone"
    return f"members already run in {domain}, so the others must run there, too"


def _replica_details(shortage: NodeShortage, topology: Topology, replicas: Replicas) -> Iterator[Phrase]:
    row = shortage.rows[0]
    if not replicas.need_own_domains:
        yield (f"{part_names(replicas.groups)} each need at least {need_text(row, shortage.horizon)}",)
    room = domain_room_text(row, shortage.horizon)
    if not replicas.fitting:
        yield (f"the best {topology.noun}, {topology.domain}, {room}",)
        return
    count = len(replicas.fitting)
    fit = f"{count_noun(count, 'group')} {by_count(count, 'fits', 'fit')}"
    yield (f"{fit} in {first_few(dict.fromkeys(replicas.fitting))}",)
    yield (f"for the next group, the best {topology.noun}, {topology.domain}, {room}",)


def describe_ruled_out_domain(shortage: NodeShortage) -> Phrase:
    topology, *inner = shortage.topology
    row = shortage.rows[0]
    verdict = "does not work now either" if shortage.horizon is Horizon.NOW and row.usable else "is ruled out"
    opening = f"{topology.noun} {topology.domain} {verdict}, because "
    if inner:
        return (opening, "there ", *describe_shortage(shortage))
    if row.usable:
        room = domain_room_text(row, shortage.horizon)
        lack = f" {need_text(row, shortage.horizon)}, and {topology.domain} {room}"
    else:
        unusable = [*map(describe_nodes, (*row.closed, *row.too_small))]
        obstacle = " and ".join(unusable[:MAX_TRAITS]) or f"{topology.domain} has none"
        lack = f" nodes with {row.selector or requests_text(row)}, and {obstacle}"
    return (opening, *subject_with_verb(shortage, row, NEED), lack)


def domains_of_row(shortage: NodeShortage, row: ShortageRow) -> Iterator[Phrase]:
    topology = shortage.topology[-1]
    if row.domains:
        noun = by_count(len(row.domains), topology.noun, plural(topology.noun))
        where = f"which it can use only in {noun} {first_few(row.domains)}"
    else:
        where = f"and no such node that it can use is in any {topology.noun}"
    yield (
        *subject_with_verb(shortage, row, NEED),
        f" nodes with {row.selector or requests_text(row)}, {where}",
    )
    yield from unusable_node_details(row)


def other_domain_text(shortage: NodeShortage) -> str:
    noun = shortage.topology[-1].noun
    domain, *others = shortage.domains_elsewhere
    return f"another {noun}" if others else f"{noun} {domain}"
