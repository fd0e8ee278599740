"""The wait of an object in sentences: since when, which Pods use what it lacks, which came later and started
first, and what it waits for."""

from ganger.domain.explaining.figures import Holder, Overtaker
from ganger.domain.kube.ages import duration
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.times import parse_rfc3339, without_zeros
from ganger.domain.kube.wording import so_many
from ganger.queries.why.answer.explanation import Explanation

_SHOWN = 3


def waiting_line(explanation: Explanation) -> str:
    """`since 2026-01-14T06:43:08Z (9d7h), 85 attempts`; empty if it does not wait, or no time is known."""
    if explanation.waiting_since is None or not parse_rfc3339(explanation.at.time):
        return ""
    waited = parse_rfc3339(explanation.at.time) - parse_rfc3339(explanation.waiting_since)
    tried = f", {so_many(explanation.attempts, 'attempt')}" if explanation.attempts else ""
    return f"since {without_zeros(explanation.waiting_since)} ({duration(waited)}){tried}"


def holder_lines(explanation: Explanation) -> list[str]:
    """The largest holders of what it lacks, one a line, and how many more there are."""
    lines = [_holder(each, explanation.object.namespace) for each in explanation.holders[:_SHOWN]]
    more = len(explanation.holders) + explanation.more_holders - len(lines)
    return [*lines[:-1], f"{lines[-1]} and {more} more"] if more else lines


def overtakers_line(explanation: Explanation) -> str:
    """How many were created later and started first, with the largest; empty if there are none."""
    found = explanation.overtaken_by
    if not found:
        return ""
    largest = _overtaker(max(found, key=lambda each: each.pods), explanation.object.namespace)
    count = len(found) + explanation.more_overtakers
    if count == 1:
        return f"{largest}, which was created later"
    least = "at least " if explanation.overtakers_cut_off else ""
    return f"{least}{count} jobs that were created later, such as {largest}"


def tried_when(events: tuple[str, ...]) -> str:
    """The changes after which the object is tried again, from their types of `events`."""
    if len(events) == 1 and events[0].endswith("GroupAdded"):
        return f"its {events[0].removesuffix('Added')} is created"
    if events[:2] == ("PodAdded", "PodGroupUpdated"):
        return (
            "members are added, or minCount is lowered"
            if len(events) == 2
            else "members or groups are added, or a minimum is lowered"
        )
    if "ResourceSliceAdded" in events:
        return "a volume, a device, a claim, a node or a Pod on a node changes, or one of its own objects"
    if "ResourceClaimAdded" in events:
        return "its ResourceClaims exist"
    if "PodBound" in events:
        return "any node or any Pod on a node changes, or one of its own objects"
    if "NodeAdded" in events:
        return "a node is added or changed, a Pod leaves a node, or one of its own objects changes"
    return "one of its own objects changes" if events else ""


def _holder(holder: Holder, namespace: str | None) -> str:
    held = f"{readable_quantity(holder.resource, holder.amount)} {holder.resource}"
    amount = f"{held} on {so_many(holder.nodes, 'node')}"
    return f"{_name(holder, namespace)} ({amount}{_priority(holder)}, since {without_zeros(holder.since)})"


def _overtaker(each: Overtaker, namespace: str | None) -> str:
    pods = so_many(each.pods, "Pod")
    return f"{_name(each, namespace)} ({pods}{_priority(each)}, started {without_zeros(each.started)})"


def _name(each: Holder | Overtaker, namespace: str | None) -> str:
    """`Job llama`, or `Job other/llama` in another namespace."""
    kind, there, name = (each.workload or each.object).split("/")
    return f"{kind} {name}" if there == namespace else f"{kind} {there}/{name}"


def _priority(each: Holder | Overtaker) -> str:
    return f", priority {each.priority}" if each.priority else ""
