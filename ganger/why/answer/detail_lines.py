"""The sentences in the details of an explanation that both the terminal and the page show."""

from collections.abc import Sequence
from typing import Final

from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.wording import by_count, count_noun, format_positions
from ganger.domain.objects import POD_GROUP
from ganger.interpreting.describing.figures.attempts import Attempt, Shape
from ganger.interpreting.describing.figures.groups import Quorum, TreeNode
from ganger.interpreting.describing.figures.node_overview import FreeRange, NodeOverview, Ruling, ScoredNode
from ganger.interpreting.describing.figures.node_use import OnNode
from ganger.interpreting.describing.figures.preemption import EvictedUnit
from ganger.interpreting.describing.figures.rivals import QueuePlace
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.why.answer.explanation import Explanation

LEAN: Final = "with siblings: lean (each group gets its minimum before any group gets more)"
MISSED: Final = "this placement exists, but the scheduler misses it because it places Pods one by one:"
HIDDEN_JOB: Final = "a job in another namespace"


def describe_infeasibility(answer: Explanation) -> str:
    """Return the sentence on why no placement exists; empty without a proof."""
    until = " until the Pods in its way are gone" if answer.waits_for_victims else ""
    return f"no placement exists{until}: {answer.proof_by}" if answer.proof_by else ""


def label_of_since(answer: Explanation) -> str:
    """Return what the time `since` is: that of a deletion or a binding, or else that of the creation."""
    is_scheduled = answer.object.kind in ("Pod", "PodGroup", "CompositePodGroup")
    return "Since" if is_scheduled or answer.verdict is VerdictKind.DELETED else "Created"


def fitting_members_clause(quorum: Quorum) -> str:
    """Return `, 3 more fit`, to follow the other counts of a group. Empty if that is not known."""
    if quorum.placeable is None:
        return ""
    more = " more" if quorum.scheduled else ""
    return f", {quorum.placeable}{more} {by_count(quorum.placeable, 'fits', 'fit')}"


def needed_members_text(tree: TreeNode) -> str:
    return count_noun(tree.min_count, "Pod" if tree.group.startswith(f"{POD_GROUP}/") else "group")


def queue_position_text(line: QueuePlace) -> str:
    return f"{line.place - 1} of {line.length} in the active queue"


def describe_attempt_log_position(attempt: Attempt) -> str:
    is_repeated = attempt.findings_position != attempt.position
    same = (
        f", with the same result as at {format_positions([attempt.findings_position])}" if is_repeated else ""
    )
    return f"based on position {attempt.snapshot_position}, {attempt.scheduler}{same}"


def no_fit_line(shape: Shape, single_pod: str) -> str:
    """Return text like `3 Pods do not fit on any node`; `single_pod` is the wording for one Pod."""
    pods = f"{single_pod} does" if len(shape.pods) == 1 else f"{len(shape.pods)} Pods do"
    return f"{pods} not fit on any node{shape.where and f' in {shape.where}'}"


def requests_line(look: NodeOverview) -> str:
    amounts = (f"{readable_quantity(name, amount)} {name}" for name, amount in look.requests.items())
    return f"requests {', '.join(amounts) or 'nothing'}"


def second_best_node_text(node: ScoredNode) -> str:
    return f"second best: {node.node} (score {node.total})"


def format_free_amount_range(free: FreeRange) -> str:
    least, most = (readable_quantity(free.name, amount) for amount in (free.least, free.most))
    return least if least == most else f"{least} to {most}"


def format_filter_verdict(rulings: Sequence[Ruling]) -> str:
    if not rulings:
        return "fits"
    unresolvable = "" if rulings[0].preemption_may_help else " (preemption cannot help)"
    return f"{rulings[0].filter}: {', '.join(each.reason for each in rulings)}{unresolvable}"


def describe_victim_fate(unit: EvictedUnit) -> str:
    return f"{unit.fate}, would violate a PodDisruptionBudget" if unit.breaks_budget else unit.fate


def deleted_node_suffix(place: OnNode) -> str:
    return " (no longer in the cluster)" if place.gone else ""
