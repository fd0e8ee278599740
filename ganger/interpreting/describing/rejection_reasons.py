"""Reads the reasons of a rejection, as texts that can be counted, such as `Insufficient cpu`.

In a cluster with several pools of nodes, nearly each rejection mentions a selector or a taint. So these count
only if no node passes them. A node reports the first filter that it fails, and these filters run first: any
other reason shows that some node has passed them.
"""

import re
from collections.abc import Hashable, Iterable, Iterator
from typing import Final

from ganger.domain.events import Advised, GroupAttempted, ShapeFinding
from ganger.domain.kube.messages import NEEDED_MEMBER, NO_NODES, NO_PLACEMENTS, UNSCHEDULABLE
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.nodes.plugins.node_name import NodeName
from ganger.domain.nodes.plugins.node_unschedulable import NodeUnschedulable
from ganger.domain.nodes.plugins.taint_toleration import TaintToleration

REASONS_PREFIX: Final = "nodes are available: "

GANG_REJECTED: Final = UNSCHEDULABLE
"""The reason if a message says only that the gang was rejected. Another member's message may say why."""

NO_REASON: Final = "no reason given"

VAGUE_REASONS: Final = ((GANG_REJECTED,), (NO_REASON,))
"""The results of `message_reasons` that name no cause."""

_SELECTORS_AND_TAINTS: Final = (
    *(plugin.reason for plugin in (NodeUnschedulable, NodeName, TaintToleration, NodeAffinityPlugin)),
    "node(s) didn't satisfy plugin(s) [NodeAffinity]",
    "node(s) didn't match node selector",
    "node is unschedulable",
)

_REASON_BY_FAULT: Final = {
    "levels": "the tree of groups is too deep",
    "groupPriority": "the groups differ in priority",
    "groupPreemptionPolicy": "the groups differ in preemptionPolicy",
    "workload": "the groups name different Workloads",
    "basicChild": "a gang has a basic child group",
    "singleChild": "a group with the disruptionMode all has a child with single",
    "schedulerName": "the Pods differ in schedulerName",
    "priority": "a Pod and its group differ in priority",
    "preemptionPolicy": "a Pod and its group differ in preemptionPolicy",
    "noDomain": "a scheduled Pod is in no topology domain",
    "severalDomains": "the scheduled Pods are in several topology domains",
}

_PATTERN_BY_FAULT: Final = {
    "levels": r"hierarchy depth \d+ exceeds",
    "groupPriority": "all pod groups in a hierarchy should have the same priority",
    "groupPreemptionPolicy": "all pod groups in a hierarchy should have the same preemption policy",
    "workload": "pod group workload does not match root workload",
    "basicChild": "cannot have basic child",
    "singleChild": "with All disruption mode cannot have child",
    "schedulerName": r"all pods in a pod group hierarchy should have the same \.spec\.schedulerName",
    "priority": "all pods in a pod group hierarchy should have the same priority",
    "preemptionPolicy": "all pods in a pod group hierarchy should have the same preemption policy",
}
"""The errors of kube-scheduler 1.38, which name groups and Pods. Source: validatePodGroup."""

_REASON_BY_PATTERN: Final = {
    **{re.compile(pattern): _REASON_BY_FAULT[fault] for fault, pattern in _PATTERN_BY_FAULT.items()},
    re.compile("had (untolerated )?taint"): TaintToleration.reason,
    re.compile("cannot find enough sibling pods"): "cannot find enough sibling pods",
    re.compile("once resource is released"): "waiting for resources to be released",
    re.compile(NO_NODES): NO_NODES,
    re.compile(NO_PLACEMENTS): NO_PLACEMENTS,
    re.compile(NEEDED_MEMBER): NEEDED_MEMBER,
    re.compile(
        rf"{UNSCHEDULABLE}|(Count|minimum threshold) \(\d+\) cannot be satisfied|pod group is (not )?ready"
        '|pod group "[^"]*" is unschedulable'
        "|can possibly be assigned to|rejection in (PostFilter|Unreserve)"
    ): GANG_REJECTED,
}
"""The fixed texts for messages that vary from Pod to Pod. The first match counts."""

_DETAILS: Final = re.compile(
    r""", (?:got|task)\b.*|(?<=claim) "[^"]*"|^0/\d+ nodes are available:?$|^PodSchedulingErrors: """
)
"""Prefixes, names and numbers that would keep equal reasons apart."""

_REASON_SEPARATOR: Final = re.compile(r", (?=\d+ )")
_SENTENCE_END: Final = re.compile(r"\.+(?:\s|$)")


_NUMBER_OR_NAME: Final = re.compile(r"[\d-]")
"""A word with one of these is taken for a number or a name."""


def attempt_reasons(attempt: GroupAttempted) -> tuple[str, ...]:
    """Return the sorted reasons why an attempt failed: at least one, or none if it scheduled its entity.

    `attempt` must have its findings, so the caller follows `same_as`. Capacity that is held for another gang
    counts as used, and gives a reason such as `Insufficient cpu`.
    """
    if attempt.outcome == "scheduled":
        return ()
    if attempt.fault in _REASON_BY_FAULT:
        return (_REASON_BY_FAULT[attempt.fault],)
    return findings_reasons(attempt)


def findings_reasons(attempt: GroupAttempted | Advised) -> tuple[str, ...]:
    """Return the sorted reasons in the findings of a failed attempt, or of advice: at least one."""
    domain_texts = {placement.reason for group in attempt.groups for placement in group.placements}
    domain_reasons = {reason for text in domain_texts for reason in message_reasons(text)}
    reasons = _decisive_reasons(domain_reasons)
    if attempt.shapes:
        # A shape's finding covers only one topology domain, and nodes of another may pass its selector.
        by_shape = (_decisive_reasons(_shape_reasons(shape) | domain_reasons) for shape in attempt.shapes)
        reasons = set[str]().union(*by_shape)
    if not reasons:
        texts = (group.text or group.message for group in attempt.groups if group.status != "Success")
        reasons = _decisive_reasons(reason for text in texts for reason in message_reasons(text))
    return tuple(sorted(reasons)) or (NO_REASON,)


def _shape_reasons(shape: ShapeFinding) -> set[str]:
    return {_countable_text(nodes.reason) for nodes in shape.nodes} or set(message_reasons(shape.message))


def message_reasons(message: str) -> tuple[str, ...]:
    """Return the sorted reasons in a message of kube-scheduler, Volcano, KAI or coscheduling: at least one.

    The first sentence is the reason of a message that lists no nodes.
    """
    texts = [reason for _, reason in parse_reason_counts(to_kube_scheduler_format(message))]
    return tuple(sorted(_decisive_reasons(map(_countable_text, texts or [message]))))


def _countable_text(text: str) -> str:
    sentence = _SENTENCE_END.split(text, maxsplit=1)[0]
    for pattern, reason in _REASON_BY_PATTERN.items():
        if pattern.search(sentence):
            return reason
    return _DETAILS.sub("", sentence).strip() or NO_REASON


def _decisive_reasons(reasons: Iterable[str]) -> set[str]:
    """Leave out the texts that name no cause, and then selectors and taints, as long as a reason remains."""
    remaining = set(reasons)
    for weaker in ((NO_REASON,), (GANG_REJECTED,), _SELECTORS_AND_TAINTS):
        remaining = remaining.difference(weaker) or remaining
    return remaining


def attempt_message(attempt: GroupAttempted) -> str:
    """Return the message about the first Pod that did not fit, or else about the group."""
    if attempt.shapes:
        return attempt.shapes[0].message
    return next((group.message for group in attempt.groups if group.message), "")


def attempt_likeness(attempt: GroupAttempted) -> Hashable:
    """Return a key that is equal for findings that differ only in numbers and names, but not in groups."""
    words = " ".join((attempt.outcome, *(shape.message for shape in attempt.shapes)))
    return general_words(words), tuple(each.group for each in attempt.groups[1:] if not each.placed)


def general_words(text: str) -> frozenset[str]:
    """Return the words of a text, without numbers and names."""
    return frozenset(word for word in text.split() if not _NUMBER_OR_NAME.search(word))


def to_kube_scheduler_format(message: str) -> str:
    """Rewrite a Volcano or KAI message about unavailable nodes in kube-scheduler's format."""
    message = re.sub("nodes are unavailable: |enough resources were found: ", REASONS_PREFIX, message)
    return re.sub(r"\.? ?\n(?=\d+ )", ", ", message)


def parse_reason_counts(message: str) -> Iterator[tuple[str, str]]:
    """Yield pairs like `("2 ", "Insufficient cpu")` from a scheduler message. The count may be empty."""
    _, found, rest = message.partition(REASONS_PREFIX)
    for item in _REASON_SEPARATOR.split(rest.partition(". ")[0].removesuffix(".")) if found else ():
        count, space, reason = item.partition(" ")
        yield (count + space, reason) if count.isdecimal() else ("", item)
