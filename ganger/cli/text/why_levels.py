"""Levels 2 and 3 of an explanation: nodes, scores, topology domains and preemption in detail."""

from collections.abc import Sequence

from ganger.cli.text.lines import LABEL, Cell, TextLines, join_truncated
from ganger.cli.text.tables import add_table
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.interpreting.describing.figures.attempts import Placement
from ganger.interpreting.describing.figures.node_overview import AlikeNodes, NodeOverview, NodeVerdict
from ganger.interpreting.describing.figures.preemption import EvictedUnit, Preemption, PreemptionCandidate
from ganger.interpreting.describing.figures.references import format_subject
from ganger.why.answer.detail_lines import (
    describe_victim_fate,
    format_filter_verdict,
    format_free_amount_range,
    requests_line,
    second_best_node_text,
)


def add_topology_domain_tables(page: TextLines, placements: Sequence[Placement]) -> None:
    """Add a table for each group, with the topology domains in which it does not fit."""
    by_group: dict[str, list[Placement]] = {}
    for each in placements:
        by_group.setdefault(each.group, []).append(each)
    for group, domains in by_group.items():
        page.add_blank_line()
        result = f": {len(domains)} domains of {domains[0].key}, and the group fits in none"
        page.add_line("  ", (format_subject(group), LABEL), result)
        headers = ("domain", "nodes", "fit", "free", "needed", "why")
        add_table(page, headers, list(map(_topology_domain_row, domains)), align="<>>>>~", indent=4)


def _topology_domain_row(each: Placement) -> list[Cell]:
    free, asked = (
        readable_quantity(each.resource, amount) if each.resource and amount else ""
        for amount in (each.free, each.asked)
    )
    return [each.domain, str(each.nodes), str(each.scheduled), free, asked, each.reason]


def add_node_overview(page: TextLines, look: NodeOverview) -> None:
    """Add a table of the nodes' free resources and filter results at a Pod's scheduling attempt."""
    page.add_blank_line()
    where = "" if look.where is None else f" of {look.where}"
    nodes = "the only node" if look.total_nodes == 1 else f"the {look.total_nodes} nodes"
    page.add_line("  ", (look.pod, LABEL), f" {requests_line(look)}; {nodes}{where} when it was tried:")
    headers = ("nodes", "which", *(f"{name} free" for name in look.requests), "verdict")
    sides = ">" * len(look.requests)
    add_table(page, headers, list(map(_similar_nodes_row, look.alike)), align=f">~{sides}~", indent=4)
    if look.chosen is not None:
        page.add_line("    ", _describe_chosen_node(look))
    if look.nodes:
        _add_all_nodes_table(page, look)


def _describe_chosen_node(look: NodeOverview) -> str:
    assert look.chosen is not None
    choice = f"chosen: {look.chosen.node} (score {look.chosen.total})"
    if look.by == "nomination":
        choice = f"chosen: {look.chosen.node} (nominated before, score {look.chosen.total})"
    if look.by == "search" and look.second_best is not None:
        return f"chosen: {look.chosen.node}, not by its score, but by a search for room for the whole job"
    if look.second_best is None:
        return f"{choice}, the only node that it fits on"
    return f"{choice}; {second_best_node_text(look.second_best)}"


def _similar_nodes_row(group: AlikeNodes) -> list[Cell]:
    return [
        str(group.count),
        join_truncated(group.nodes, most=3),
        *map(format_free_amount_range, group.free),
        format_filter_verdict(group.verdict),
    ]


def _add_all_nodes_table(page: TextLines, look: NodeOverview) -> None:
    """Add all nodes with their free resources, their scores if there are any, and the verdict of the
    filters."""
    page.add_blank_line()
    plugins = list(look.weights) if any(each.scores is not None for each in look.nodes) else []
    totals = ["total", *(f"{plugin} x{look.weights[plugin]}" for plugin in plugins)] if plugins else []
    headers = ("node", *(f"{name} free" for name in look.requests), *totals, "verdict")
    sides = ">" * (len(look.requests) + len(totals))
    rows = [_node_verdict_row(each, plugins) for each in look.nodes]
    add_table(page, headers, rows, align=f"<{sides}~", indent=4)


def _node_verdict_row(each: NodeVerdict, plugins: Sequence[str]) -> list[Cell]:
    points: list[Cell] = []
    if plugins:
        points.append("" if each.total is None else str(each.total))
        points += ["" if each.scores is None else str(each.scores[plugin]) for plugin in plugins]
    free = [readable_quantity(name, amount) for name, amount in each.free.items()]
    return [each.node, *free, *points, format_filter_verdict(each.verdict)]


def add_preemption_tables(page: TextLines, preemption: Preemption) -> None:
    """Add tables of the possible preemption victims and, for a single Pod, of the candidate nodes."""
    if preemption.units:
        page.add_blank_line()
        page.add_line("  ", ("Candidates for preemption", LABEL), ", most important first")
        headers: Sequence[str] = ("", "unit", "priority", "Pods", "nodes", "result")
        add_table(
            page, headers, list(map(_preemption_victim_row, preemption.units)), align=">~>>~~", indent=4
        )
    if preemption.candidates:
        page.add_blank_line()
        page.add_line("  ", ("Candidate nodes for preemption", LABEL), ", best first")
        headers = ("node", "victims", "highest priority", "budgets violated", "why worse than the one before")
        add_table(
            page, headers, list(map(_candidate_node_row, preemption.candidates)), align="<~>>~", indent=4
        )


def _preemption_victim_row(unit: EvictedUnit) -> list[Cell]:
    return [
        str(unit.order),
        format_subject(unit.unit),
        str(unit.priority),
        str(len(unit.pods)),
        join_truncated(unit.nodes, most=3),
        describe_victim_fate(unit),
    ]


def _candidate_node_row(each: PreemptionCandidate) -> list[Cell]:
    return [
        each.node,
        join_truncated(each.victims, most=3),
        str(each.highest_priority),
        str(each.broken_budgets),
        each.worse_by or "",
    ]
