"""The page "Nodes": their GPUs as bars, with a filter and an order."""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, Self

from fastapi import Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import Response
from pydantic import BaseModel, Field, ValidationError

from ganger.api.errors import bad_value_error
from ganger.api.pages.frame import At, PageFrame
from ganger.api.pages.key_figures import KeyFigure
from ganger.api.pages.paging import paginate, sort_rows
from ganger.api.pages.quota_bars import BarPart
from ganger.api.url_parameters import copy_of_state_as_of
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.kube.resources import CPU, MEMORY
from ganger.domain.kube.wording import by_count, format_gpus
from ganger.domain.state.state import State
from ganger.domain.state.totals import is_extended_resource
from ganger.interpreting.admission.label_selectors import matches_labels, parse_label_selector
from ganger.interpreting.gpus.cards import Gpus, filter_gpu_resources, to_card_count
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces
from ganger.tables.node_use import STATES, NodeUse, gpu_use_of_nodes
from ganger.worker.cluster_view import ClusterView

NODES_PER_PAGE: Final = 100

_ORDERS: Final[Mapping[str, Callable[[NodeUse], Any]]] = {
    "name": lambda node: _natural_sort_key(node.name),
    "state": lambda node: STATES.index(node.state),
    "model": lambda node: node.model,
    "used": lambda node: -node.used,
    "free": lambda node: -node.free_gpus,
    "pods": lambda node: -node.pods,
    CPU: lambda node: -node.left.get(CPU, 0),
    MEMORY: lambda node: -node.left.get(MEMORY, 0),
}


class NodesQuery(BaseModel):
    """`search` is a part of a name, or a label selector. The page leaves out the first `after` nodes."""

    at: At = None
    search: str = ""
    state: str = ""
    model: str = ""
    sort: str = "name"
    after: int = Field(0, ge=0)

    @classmethod
    def from_request(cls, request: Request) -> Self:
        """Parse the query here, since all lists share one route. Raises RequestValidationError."""
        try:
            return cls.model_validate(dict(request.query_params))
        except ValidationError as wrong:
            faults = [{**each, "loc": ("query", *each["loc"])} for each in wrong.errors()]
            raise RequestValidationError(faults) from wrong


class _Row(NamedTuple):
    """One row of the node table. `use` is the caption of the GPU bar; `others` lists other free devices."""

    name: str
    state: str
    model: str
    bar: Sequence[BarPart]
    use: str
    free: str
    pods: int
    cpu: str
    memory: str
    others: str


def nodes_page(request: Request, cluster: ClusterView, query: NodesQuery) -> Response:
    """Render the page that lists the nodes. Raises BadRequest.

    Each state and GPU model filter shows how many nodes would remain if it were selected.
    """
    if query.state not in ("", *STATES):
        raise bad_value_error("state", query.state, f"must be one of {', '.join(STATES)}")
    state, now = copy_of_state_as_of(cluster, query.at)
    page = PageFrame(request, cluster, query.at, state, now)
    page.enable_live_updates()
    page.carry_parameters_into_links("search", "state", "model")
    is_found = _node_search_filter(state, query.search.strip())
    every = sorted(gpu_use_of_nodes(cluster, state, now), key=_ORDERS["name"])
    matching = [each for each in every if is_found(each.name)]
    of_model = [each for each in matching if query.model in ("", each.model)]
    in_state = [each for each in matching if query.state in ("", each.state)]
    chosen = [each for each in of_model if query.state in ("", each.state)]
    shown, pages = paginate(sort_rows(chosen, _ORDERS, query.sort), query.after, NODES_PER_PAGE)
    largest = max((max(each.gpus + each.failed, each.used) for each in every), default=0)
    states, is_partial = (
        Counter(each.state for each in of_model),
        lacks_other_namespaces(state, for_certain=True),
    )
    return page.render(
        "nodes.html",
        title="Nodes",
        total=len(every),
        has_gpus=largest > 0,
        is_partial=is_partial,
        figures=list(_headline_gpu_figures(chosen, is_partial=is_partial)),
        states=[(each, states[each]) for each in STATES if states[each]],
        models=sorted(Counter(each.model for each in in_state if each.model).items()),
        rows=[_node_row(state, each, largest) for each in shown],
        pages=pages,
    )


def _natural_sort_key(name: str) -> list[int | str]:
    """Return a key that sorts `gpu-2` before `gpu-10`."""
    return [int(part) if index % 2 else part for index, part in enumerate(re.split(r"([0-9]+)", name))]


def _node_search_filter(state: State, text: str) -> Callable[[str], bool]:
    """Return a node filter: by label selector if `text` contains any of `=!(/,`, else by part of the name."""
    if set(text).isdisjoint("=!(/,"):
        return lambda name: text.lower() in name
    try:
        selector = parse_label_selector(text)
    except ValueError as error:
        raise bad_value_error("search", text, str(error)) from error
    return lambda name: matches_labels(selector, state.nodes.facts(name).labels)


def _headline_gpu_figures(nodes: Sequence[NodeUse], *, is_partial: bool) -> Iterator[KeyFigure]:
    if not any(each.gpus or each.failed for each in nodes):
        return
    least, most = (", at least", ", at most") if is_partial else ("", "")
    gpus, free = sum(each.gpus for each in nodes), sum(each.free_gpus for each in nodes)
    yield KeyFigure(
        _format_gpus(sum(each.used for each in nodes)), f"of {_format_gpus(gpus)} GPUs in use{least}"
    )
    yield KeyFigure(_format_gpus(free), f"free{most}")
    empty = sum(0 < each.free_gpus == each.gpus for each in nodes)
    yield KeyFigure(str(empty), f"{by_count(empty, 'node has', 'nodes have')} all GPUs free{most}")
    if closed := sum(each.idle_gpus for each in nodes) - free:
        yield KeyFigure(_format_gpus(closed), "idle on nodes that are cordoned or not ready")
    if failed := sum(each.failed for each in nodes):
        yield KeyFigure(_format_gpus(failed), "failed (counted in capacity, but not allocatable)")


def _node_row(state: State, node: NodeUse, largest: Gpus) -> _Row:
    """Build a node's table row. Its GPU bar is scaled to `largest`, the GPUs of the largest node."""
    failed = max(min(node.failed, node.gpus + node.failed - node.used), 0)
    amounts = {
        "used": node.used,
        "free": node.free_gpus,
        "closed": node.idle_gpus - node.free_gpus,
        "failed": failed,
    }
    bar, left = [], 0
    for name, amount in amounts.items():
        if amount:
            bar.append(BarPart(name, round(100 * left / largest, 2), round(100 * amount / largest, 2)))
            left += amount
    use = f"{_format_gpus(node.used)} of {_format_gpus(node.gpus)}" if bar else ""
    of_gpus = dict(
        filter_gpu_resources(state.nodes.facts(node.name).allocatable.items(), state.gpu_resources)
    )
    others = [name for name in node.left if is_extended_resource(name) and name not in of_gpus]
    return _Row(
        name=node.name,
        state=node.state,
        model=node.model,
        bar=bar,
        use=f"{use}, {_format_gpus(node.failed)} failed" if node.failed else use,
        free=_format_gpus(node.free_gpus) if bar else "",
        pods=node.pods,
        cpu=format_amount(CPU, node.left.get(CPU, 0)),
        memory=format_amount(MEMORY, node.left.get(MEMORY, 0)),
        others=", ".join(
            f"{format_amount(each, node.left[each])} {each}" for each in sorted(others, key=gpus_first_key)
        ),
    )


def _format_gpus(gpus: Gpus) -> str:
    return format_gpus(to_card_count(gpus))
