"""Which nodes reach a volume, for all nodes at once. `domain/volumes/topology.py` says it for one."""

from collections.abc import Iterable

import numpy as np

from ganger.domain.kube.node_selectors import Term
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.node_selection import matching
from ganger.domain.volumes.topology import Reach


def reaching_any(affinities: Iterable[Reach], columns: NodeColumns) -> Mask:
    """The nodes that at least one of `affinities` allows."""
    nodes = np.zeros(len(columns), dtype=np.bool_)
    for terms in affinities:
        nodes |= terms is None
        for term in terms or ():
            nodes |= matching(columns, Term(term.labels, ())) if term.labels else bool(term.fields)
    return nodes


def reaching_all(affinities: Iterable[Reach], columns: NodeColumns) -> Mask:
    """The nodes that each of `affinities` allows."""
    nodes = np.ones(len(columns), dtype=np.bool_)
    for terms in affinities:
        nodes &= reaching_any([terms], columns)
    return nodes


def alike_nodes(columns: NodeColumns, keys: Iterable[str], marks: Iterable[Mask]) -> list[Mask]:
    """The sets of two or more nodes that agree in the labels `keys` and in all `marks`."""
    sets = np.zeros(len(columns), dtype=np.intp)
    for codes in (
        *(mark.astype(np.intp) for mark in marks),
        *(columns.labels(key).codes + 1 for key in keys),
    ):
        _, sets = np.unique(sets * (len(columns) + 1) + codes, return_inverse=True)
    return [sets == number for number in np.flatnonzero(np.bincount(sets) > 1)]
