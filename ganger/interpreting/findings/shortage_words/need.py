"""Says what the Pods need, such as `14 nodes with pool=h100`."""

from collections.abc import Mapping

from ganger.domain.kube.readable_amounts import format_amount, format_amount_pair
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.findings.shortage import (
    Horizon,
    ShortageRow,
    Unit,
)
from ganger.interpreting.findings.shortage_resources import amount_with_name, is_host_port
from ganger.interpreting.findings.shortage_words.names import join_names


def need_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return what the Pods need. The size of a cluster is compared with all Pods, also those that run."""
    selector = f" ({row.selector})" if row.selector else ""
    if row.unit is Unit.AMOUNT:
        needed, _ = format_amount_pair(row.resource, row.needed, row.room[horizon])
        nodes = f" on nodes with {_amounts_text(row.further_requests)}" if row.further_requests else ""
        return f"{needed} {row.resource} in total{nodes}{selector}"
    requests = requests_text(row)
    if horizon is Horizon.IF_EMPTY:
        total = row.needed + row.placed
        if row.unit is Unit.NODES:
            return f"{by_count(total, 'a node', f'{total} nodes')}{_with_needed_traits(row)}"
        return f"capacity for {_pods_with(total, 'Pod', requests)}{selector}"
    more = "more " if row.placed else ""
    if row.needed == 1 and not row.beside:
        return f"{'1 more node' if row.placed else 'a node'} with {requests} free{selector}"
    if row.unit is Unit.NODES:
        return f"{count_noun(row.needed, f'{more}node')} with {requests} free{selector}"
    return f"capacity for {_pods_with(row.needed, f'{more}Pod', requests)}{selector}"


def _pods_with(count: int, noun: str, requests: str) -> str:
    return f"{count_noun(count, noun)} with {requests}{by_count(count, '', ' each')}"


def _with_needed_traits(row: ShortageRow) -> str:
    """Return what tells the needed nodes from the others. Every node has every host port."""
    if row.selector:
        return with_selector(row)
    return with_gpus(row) if is_host_port(row.resource) else f" with {requests_text(row)}"


def with_selector(row: ShortageRow) -> str:
    return f" with {row.selector}" if row.selector else ""


def with_gpus(row: ShortageRow) -> str:
    return f" with {join_names(row.gpus)}" if row.gpus else ""


def requests_text(row: ShortageRow) -> str:
    return _amounts_text(row.requests | row.further_requests)


def _amounts_text(amounts: Mapping[str, int]) -> str:
    return join_names([amount_text(*each) for each in amounts.items()])


def amount_text(resource: str, amount: int) -> str:
    if resource == PODS:
        return count_noun(amount, "Pod slot")
    return amount_with_name(format_amount(resource, amount), resource)
