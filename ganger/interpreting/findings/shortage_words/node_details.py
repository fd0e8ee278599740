"""The details about the nodes on which a job lacks room."""

from collections.abc import Iterator, Sequence

from ganger.domain.kube.phrase import Phrase, Ref, RefList
from ganger.domain.kube.readable_amounts import format_amount_pair
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.interpreting.findings.shortage import (
    Horizon,
    NodeShortage,
    NodesWithTrait,
    ShortageRow,
    Unit,
)
from ganger.interpreting.findings.shortage_resources import amount_with_name
from ganger.interpreting.findings.shortage_words.names import domain_text
from ganger.interpreting.findings.shortage_words.need import with_gpus
from ganger.interpreting.findings.shortage_words.room import names_most_free
from ganger.interpreting.findings.shortage_words.unusable_nodes import (
    deciding_obstacles,
    describe_nodes,
    unusable_node_details,
)


def node_details(shortage: NodeShortage, row: ShortageRow) -> Iterator[Phrase]:
    yield from ((each,) for each in row.unmet_labels[1:])
    if not (row.usable or row.closed) and row.requests[row.resource] > row.largest_after_daemons:
        return
    total = len(row.usable) + row.unusable_count
    if shortage.horizon is Horizon.IF_EMPTY:
        if (count := len(row.usable)) and row.unit is not Unit.NODES:
            usable = by_count(count, "only eligible node is", f"{count} eligible nodes are")
            yield (f"the {usable} {first_few(compress_names(row.usable))}",)
    elif total > 1 and row.in_use:
        verbs = ("is", "are") if shortage.horizon is Horizon.NOW else ("stays", "stay")
        kind = f" that {_selecting_group(row)} selects" if row.selector else with_gpus(row)
        nodes = f"nodes{kind}{domain_text(shortage)}"
        unusable = f", and {row.unusable_count} more cannot be used" if row.unusable_count else ""
        share = _share_text(row.in_use, total)
        yield (f"{share} {nodes} {by_count(row.in_use, *verbs)} in use{unusable}",)
    has_replicas = any(each.replicas for each in shortage.topology[-1:])
    yield from unusable_node_details(row, () if has_replicas else deciding_obstacles(row, shortage.horizon))
    if row.reserved:
        whom = describe_nominated_pods(shortage.nominated, shortage.daemon_pods) or ("another job",)
        yield (describe_nodes(NodesWithTrait(row.reserved, "has", "capacity reserved for ")), *whom)
    is_in_one_domain = any(not each.is_pinned for each in shortage.topology[-1:])
    if row.nearest and (is_in_one_domain or not names_most_free(row, shortage.horizon)):
        free, _ = format_amount_pair(row.resource, row.nearest_free, row.requests[row.resource])
        limit = "only" if shortage.horizon is Horizon.NOW else "at best"
        each = " each" if len(row.nearest) > 1 else ""
        trait = f"{limit} {amount_with_name(free, row.resource)} free{each}"
        yield (describe_nodes(NodesWithTrait(row.nearest, "has", trait)),)


def _selecting_group(row: ShortageRow) -> str:
    part, *others = row.parts
    return part.name if part.group and row.has_other_shapes and not others else "it"


def _share_text(count: int, total: int) -> str:
    if count < total:
        return f"{count} of the {total}"
    return "both" if total == 2 else f"all {total}"


def describe_nominated_pods(preemptors: Sequence[Ref], daemon_pods: Sequence[Ref]) -> Phrase:
    """Name the Pods for which capacity is reserved. The phrase is empty if there are none."""
    by_nomination = (RefList(tuple(preemptors)), " after a preemption") if preemptors else ()
    if not daemon_pods:
        return by_nomination
    verbs = by_count(len(daemon_pods), "is pending and belongs", "are pending and belong")
    of_daemon_sets = (RefList(tuple(daemon_pods)), f", which {verbs} to a DaemonSet")
    return (*by_nomination, ", and for ", *of_daemon_sets) if preemptors else of_daemon_sets
