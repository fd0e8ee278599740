"""Finds the labels that a Pod selects but the nodes lack, and probable typos in them."""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from difflib import SequenceMatcher
from itertools import chain
from typing import Final, NamedTuple

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import Requirement, equals_requirement, selects_labels
from ganger.domain.kube.pod_shape import PodShape

_WORDS: Final = re.compile("[a-z]+|[0-9]+")
_LOOK_ALIKE: Final = str.maketrans("oli", "011")
"""Letters that are mistaken for digits: `a1OO` for `a100`."""


class LabelDifference(NamedTuple):
    """The nodes that come closest to a Pod's selector, and the requirements that they meet and fail."""

    lacked: tuple[Requirement, ...]
    met: tuple[Requirement, ...]
    nearest: Sequence[NodeFacts]
    met_elsewhere: tuple[Requirement, ...] = ()
    """Those of `lacked` that another node meets, and that are therefore spelt correctly."""

    def correct_typo(self, wanted: Requirement) -> Requirement | None:
        """Return the requirement with a likely typo corrected from the closest nodes' labels, or None."""
        if wanted.operator != "In" or wanted in self.met_elsewhere:
            return None
        if values := {node.labels[wanted.key] for node in self.nearest if wanted.key in node.labels}:
            spelt = (value for each in wanted.values for value in sorted(values) if _is_typo(each, value))
            akin = [
                value for value in values if any(_is_part_or_whole(each, value) for each in wanted.values)
            ]
            meant = chain(spelt, akin if len(akin) == 1 else ())
            return next((equals_requirement(wanted.key, value) for value in meant), None)
        keys = {key for node in self.nearest for key, value in node.labels.items() if value in wanted.values}
        spelt = (key for key in sorted(keys) if _is_typo(wanted.key, key))
        return next((Requirement(key, "In", wanted.values) for key in spelt), None)


def find_unmet_node_labels(shape: PodShape, nodes: Iterable[NodeFacts]) -> LabelDifference | None:
    """Find the nodes closest to a Pod's node selector and affinity, and the requirements that they fail.

    Returns None if some node has all required labels, or if there are no nodes.
    """
    selector = tuple(equals_requirement(key, value) for key, value in shape.node_selector)
    terms = [term.labels for term in shape.required or () if term.labels or term.fields] or [()]
    keys = sorted({one.key for term in (selector, *terms) for one in term})
    alike: dict[tuple[str | None, ...], list[NodeFacts]] = {}
    for node in nodes:
        alike.setdefault(tuple(map(node.labels.get, keys)), []).append(node)
    nodes_by_result: dict[tuple[tuple[Requirement, ...], tuple[Requirement, ...]], list[NodeFacts]] = {}
    for term in terms:
        wanted = tuple(dict.fromkeys((*selector, *term)))
        for some in alike.values():
            lacked = tuple(one for one in wanted if not selects_labels((one,), some[0].labels))
            nodes_by_result.setdefault(
                (lacked, tuple(one for one in wanted if one not in lacked)), []
            ).extend(some)
    every = (LabelDifference(lacked, met, nearest) for (lacked, met), nearest in nodes_by_result.items())
    best = min(every, key=lambda each: (len(each.lacked), -len(each.nearest)), default=None)
    if best is None or not best.lacked:
        return None
    elsewhere = (one for one in best.lacked if any(one in met for _, met in nodes_by_result))
    return best._replace(met_elsewhere=tuple(elsewhere))


def _is_part_or_whole(written: str, real: str) -> bool:
    """Return True if one has some whole parts of the other, as `NVIDIA-H100` has of `NVIDIA-H100-80GB`."""
    ours, theirs = f"-{written.lower()}-", f"-{real.lower()}-"
    return not written or ours in theirs or theirs in ours


def _is_typo(written: str, real: str) -> bool:
    """Return True if one label text looks like a misspelling of another.

    Only the differing words are compared: `us-east-1a` is no typo of `us-west-1a`, nor `node-12` of
    `node-13`.
    """
    ours, theirs = (_WORDS.findall(each.lower()) for each in (written, real))
    if "".join(ours).translate(_LOOK_ALIKE) == "".join(theirs).translate(_LOOK_ALIKE):
        return True
    one, other = (
        "".join((Counter(these) - Counter(those)).elements())
        for these, those in ((ours, theirs), (theirs, ours))
    )
    common = sum(block.size for block in SequenceMatcher(None, one, other).get_matching_blocks())
    return (one + other).isalpha() and 5 * common >= 2 * len(one + other)  # difflib's ratio of 0.8
