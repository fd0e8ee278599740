"""The wait of an object in sentences: since when, which Pods use what it lacks, which came later and started
first, and what it waits for."""

from msgspec import UNSET

from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.times import SECOND, parse_rfc3339, strip_zero_micros
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.describing.figures.rivals import Holder, Overtaker
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.text.ages import format_duration
from ganger.why.answer.explanation import Explanation

_MAX_USERS_SHOWN = 3


def format_time_since(explanation: Explanation, since: str | None, *, exact: bool) -> str:
    """Return `for 9d7h`, or if `exact`, `since 2026-01-14T06:43:08Z (9d7h)`; nothing if that is not known."""
    age = _format_age(explanation, since)
    if exact and since:
        return f"since {strip_zero_micros(since)}" + (age and f" ({age})")
    return age and f"for {age}"


def format_past_time(explanation: Explanation, time: str, *, exact: bool) -> str:
    """Return `9d7h ago`, or if `exact`, `at 2026-01-14T06:43:08Z`."""
    when = format_time_or_age(explanation, time, exact=exact)
    return f"at {when}" if exact else when


def format_time_or_age(explanation: Explanation, time: str, *, exact: bool) -> str:
    """Return `9d7h ago`, or if `exact`, `2026-01-14T06:43:08Z`."""
    return strip_zero_micros(time) if exact else f"{_format_age(explanation, time) or '0s'} ago"


def _format_age(explanation: Explanation, time: str | None) -> str:
    """Return the time from `time` to the moment of the answer; nothing if it is less than a second."""
    passed = parse_rfc3339(explanation.at.time) - parse_rfc3339(time) if time else 0
    return format_duration(passed) if passed >= SECOND else ""


def describe_wait_time_and_attempts(explanation: Explanation, *, exact: bool = True) -> str:
    """Return text like `since 2026-01-14T06:43:08Z (9d7h), 85 rejections`; empty without a wait."""
    if explanation.waiting_for_nodes_since is None or not parse_rfc3339(explanation.at.time):
        return ""
    since = format_time_since(explanation, explanation.waiting_for_nodes_since, exact=exact)
    count, noun = count_attempts_of_wait(explanation)
    tried = f"{count} {noun}" if count else ""
    return ", ".join(filter(None, (since, tried)))


def count_attempts_of_wait(explanation: Explanation) -> tuple[int, str]:
    """Return a number and what it counts. Without a history, only the scheduler's own count is known."""
    if (failed := explanation.failed_attempts) is not UNSET:
        return failed, by_count(failed, "rejection", "rejections")
    tried = 0 if explanation.verdict is VerdictKind.GATED else explanation.attempts
    return tried, f"{by_count(tried, 'attempt', 'attempts')} by its scheduler's count"


def resource_user_lines(explanation: Explanation, *, exact: bool) -> list[str]:
    """Return a line for each of the jobs that use most of the lacking resource; the rest are counted."""
    lines = [
        _describe_resource_user(explanation, each, exact=exact)
        for each in explanation.holders[:_MAX_USERS_SHOWN]
    ]
    more = len(explanation.holders) + explanation.more_holders - len(lines)
    return [*lines[:-1], f"{lines[-1]} and {more} more"] if more else lines


def describe_overtakers(explanation: Explanation, *, exact: bool) -> str:
    """Describe the jobs that were created later and started first; empty if there are none."""
    overtakers = explanation.overtaken_by
    if not overtakers:
        return ""
    largest = _describe_overtaker(explanation, max(overtakers, key=lambda each: each.pods), exact=exact)
    count = len(overtakers) + explanation.more_overtakers
    if count == 1:
        return f"{largest}, which was created later"
    least = "at least " if explanation.overtakers_cut_off else ""
    return f"{least}{count} jobs that were created later, such as {largest}"


def describe_retry_triggers(events: tuple[str, ...]) -> str:
    """Describe in words which cluster changes cause the next scheduling attempt."""
    if len(events) == 1 and events[0].endswith("GroupAdded"):
        return f"its {events[0].removesuffix('Added')} is created"
    if events[:2] == ("PodAdded", "PodGroupUpdated"):
        return (
            "members are added, or minCount is lowered"
            if len(events) == 2
            else "members or groups are added, or a minimum is lowered"
        )
    if "ResourceSliceAdded" in events:
        return "a volume, a device, a claim, a node, a bound Pod or one of its own objects changes"
    if "ResourceClaimAdded" in events:
        return "its ResourceClaims exist"
    if "PodBound" in events:
        return "a node, a bound Pod or one of its own objects changes"
    if "NodeAdded" in events:
        return "a node is added or changed, a Pod leaves a node, or one of its own objects changes"
    return "one of its own objects changes" if events else ""


def _describe_resource_user(explanation: Explanation, holder: Holder, *, exact: bool) -> str:
    quantity = f"{readable_quantity(holder.resource, holder.amount)} {holder.resource}"
    amount = f"{quantity} on {count_noun(holder.nodes, 'node')}"
    since = (
        f"since {strip_zero_micros(holder.since)}"
        if exact
        else format_time_since(explanation, holder.since, exact=False)
    )
    return (
        f"{_format_job_name(holder, explanation.object.namespace)} "
        f"({amount}{_priority_suffix(holder)}{since and f', {since}'})"
    )


def _describe_overtaker(explanation: Explanation, each: Overtaker, *, exact: bool) -> str:
    pods = count_noun(each.pods, "Pod")
    started = format_time_or_age(explanation, each.started, exact=exact)
    return (
        f"{_format_job_name(each, explanation.object.namespace)} "
        f"({pods}{_priority_suffix(each)}, started {started})"
    )


def _format_job_name(each: Holder | Overtaker, namespace: str | None) -> str:
    """Return `Job llama`, or `Job other/llama` for a job in another namespace."""
    kind, there, name = (each.workload or each.object).split("/")
    return f"{kind} {name}" if there == namespace else f"{kind} {there}/{name}"


def _priority_suffix(each: Holder | Overtaker) -> str:
    return f", priority {each.priority}" if each.priority else ""
