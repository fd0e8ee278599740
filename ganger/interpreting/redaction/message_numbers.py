"""The numbers of a message that are known to be counts or quantities. Any other number may identify someone.

The form of a number says little: `4711` can be a count of nodes, a uid or a part of a phone number. So a
number stays only within a phrase that Kubernetes or an add-on writes. A check that reads a number from a
message needs its phrase here.
"""

import re
from typing import Final

_COUNT: Final = r"\d{1,5}"
_INT32: Final = r"-?\d{1,10}"
_AMOUNT: Final = r"\d{1,19}(?:\.\d{1,19})?(?:[numkMGTPE]|[KMGTPE]i|e\d{1,2})?"
_QUOTAS: Final = rf"[^\s=,]+={_AMOUNT}(?:,[^\s=,]+={_AMOUNT})*,?"
_SHORT_DECIMAL: Final = rf"{_COUNT}(?:\.\d{{1,6}})?"

_COUNTED_THINGS: Final = (
    *("nodes?", "[Pp]ods?", "tasks?", "groups?", "placements", "victims", "items?", r"workload\(s\)"),
    *("GPUs?", "cores", "free", "nvidia.com/gpu", "exist", "are gated", "are required", "required"),
    *("scheduled", "remaining", "unschedulable", "not-evaluated", "minAvailable"),
    *("Pending", "Pipelined", "Allocated", "Binding", "Bound", "Running", "Releasing", "Succeeded", "Failed"),
    *("Schedulable", "Unschedulable"),
)

_PHRASES: Final = (
    # Units that only a size, a duration or a version of Kubernetes has
    r"\d{1,4}(?:\.\d{1,3})?[KMGTPE]i",
    r"(?:\d{1,3}h)?(?:\d{1,2}m)?\d{1,3}s",
    r"v1\.\d{1,2}",
    # Schedulers
    rf"(?<!=)(?:{_COUNT}(?:/| of (?:its |the )?| out of ))?{_COUNT} (?:{'|'.join(_COUNTED_THINGS)})",
    rf"(?:minCount|minGroupCount|minimum threshold) \({_INT32}\)",
    rf"(?:pods number:|minMember of group:|Total nodes:|hierarchy depth(?: is)?|room for) {_COUNT}",
    rf"{_COUNT} (?:optimistic rejection|rejection in)",
    rf"priority(?: of <| \(| computed \(| set in the pod group \(){_INT32}",
    rf"priority, got {_INT32} and {_INT32}",
    rf"{_COUNT} (?:has|have) that",
    rf"\{{\{{\d+ -?\d\}} \{{<nil>\}} (?:{_AMOUNT})? (?:Binary|Decimal)SI",  # a Quantity, as Go prints it
    # Queues and quotas
    rf", requested: {_QUOTAS} used: {_QUOTAS} limited: {_QUOTAS}",
    rf"(?:podsets requests|podset request|maximum capacity) \({_AMOUNT}(?: > {_AMOUNT})?\)",
    rf"in flavor [-\w.]*[a-z][-\w.]*, {_AMOUNT} more needed",
    rf"usage per (?:Container|Pod) is {_AMOUNT}(?:, but (?:limit|request) is {_AMOUNT})?",
    rf"priority: {_INT32} \(base: {_INT32}, boost: {_INT32}\)",
    rf"GPU: {_SHORT_DECIMAL}|(?<!=){_SHORT_DECIMAL} \((?:cores|GB)\)",
    # Autoscalers
    rf"{_COUNT}->{_COUNT} \(max: {_COUNT}\)",
    # The kubelet, and controllers that report how a container ended
    rf"requested: {_AMOUNT}, used: {_AMOUNT}, capacity: {_AMOUNT}",
    rf"Requested: {_COUNT}, Available: {_COUNT}",
    rf"Threshold quantity: {_AMOUNT}, available: {_AMOUNT}",
    rf"was using {_AMOUNT}, request is {_AMOUNT}",
    r"(?:[Ee]xit ?[Cc]ode|exit status|exited with code):? ?\d{1,3}(?:,Signal:\d{1,2})?",
    r"[45]\d\d (?:Unauthorized|Forbidden|Not Found|Too Many Requests)",
    r"probe failed with statuscode: \d{3}",
    # Validation
    rf"Too many: {_COUNT}|(?:min|max)Replicas {_COUNT}",
    r"(?:[cC]ontainers|Templates|volumes|volumeMounts|tolerations|taints|Terms|Expressions)\[\d{1,3}\]",
    rf"equal to (?:\S*[a-z]\S* limit of {_AMOUNT}|[01])",
)
_KNOWN_PHRASES: Final = tuple(re.compile(rf"(?:{phrase})(?!\w)") for phrase in _PHRASES)

_HEADING: Final = r"(?:nodes are (?:un)?available|trigger scale-up(?: \([^()]*\))?|resources were found): "
_REASON_COUNT: Final = re.compile(rf"(?:{_HEADING}|, |\n)({_COUNT}) [A-Za-z]")
_DIGIT: Final = re.compile(r"\d")
_NUMBER: Final = re.compile(rf"-?{_AMOUNT}-?|\d+/\d+|(?:\d+[hms])+|v1\.\d+")


class KnownNumbers:
    """The places in one message at which a number is a count or a quantity."""

    def __init__(self, message: str) -> None:
        self._spans = _known_spans(message) if _DIGIT.search(message) else []

    def has(self, word: re.Match[str]) -> bool:
        """Return whether a word of the message is a number, and lies wholly within a known phrase."""
        if not _NUMBER.fullmatch(word[0]):
            return False
        return any(start <= word.start() and word.end() <= end for start, end in self._spans)


def _known_spans(message: str) -> list[tuple[int, int]]:
    spans = [found.span() for phrase in _KNOWN_PHRASES for found in phrase.finditer(message)]
    # A plugin can give any reason, so these counts are known by their place in the list.
    if heading := re.search(_HEADING, message):
        spans += [count.span(1) for count in _REASON_COUNT.finditer(message, heading.start())]
    return spans
