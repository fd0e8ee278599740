"""The countable reasons of a rejection."""

import pytest

from ganger.domain.events import GroupAttempted
from ganger.interpreting.describing.rejection_reasons import (
    GANG_REJECTED,
    NO_REASON,
    attempt_reasons,
    message_reasons,
)
from support.objects.build import Manifest, MemoryLog, group, node, pod

GPU = "Insufficient nvidia.com/gpu"
TAINT = "node(s) had untolerated taint(s)"
SELECTOR = "node(s) didn't match Pod's node affinity/selector"

MESSAGES = {
    "some nodes pass the taint": (
        (
            f"0/6 nodes are available: 1 Too many pods, 2 {TAINT}, 3 {GPU}. "
            "preemption: 0/6 nodes are available: 6 Preemption is not helpful for scheduling."
        ),
        (GPU, "Too many pods"),
    ),
    "no node passes": (
        f"0/3 nodes are available: 1 node(s) had untolerated taint {{pool: a}}, 2 {SELECTOR}.",
        (SELECTOR, TAINT),
    ),
    "a claim": (
        '0/1 nodes are available: persistentvolumeclaim "data-0" not found. not found',
        ("persistentvolumeclaim not found",),
    ),
    "an untried member": ("minCount (2) cannot be satisfied: 0 scheduled, 1 remaining", (GANG_REJECTED,)),
    "Volcano": (
        (
            "pod group is not ready, 3 Pending, 3 minAvailable; Pending: 1 Unschedulable, 2 Schedulable. "
            f"Origin reason is train-worker-2: 0/2 nodes are unavailable: 2 {GPU}."
        ),
        (GPU,),
    ),
    "Volcano, a member that fits": (
        "Pod default/train-fr5gc can possibly be assigned to n2, once minAvailable is satisfied",
        (GANG_REJECTED,),
    ),
    "KAI": (
        (
            "PodSchedulingErrors: Resources were not found for pod default/sweep-8xmrz due to: "
            "no nodes with enough resources were found: 1 node(s) didn't have enough resources: GPUs.."
        ),
        ("node(s) didn't have enough resources: GPUs",),
    ),
    "coscheduling": (
        (
            "0/1 nodes are available: pre-filter pod ring-0 cannot find enough sibling pods, "
            "current pods number: 1, minMember of group: 3. no new claims to deallocate"
        ),
        ("cannot find enough sibling pods",),
    ),
    "unknown words": ("The rack is cold. Try again at 10:00.", ("The rack is cold",)),
    "only a count": ("0/18 nodes are available.", (NO_REASON,)),
    "empty": ("", (NO_REASON,)),
}


@pytest.mark.parametrize(("message", "reasons"), MESSAGES.values(), ids=MESSAGES)
def test_reasons_of_a_message(message: str, reasons: tuple[str, ...]) -> None:
    assert message_reasons(message) == reasons


TAINTED = node("tainted", gpu=8, labels={"rack": "a"}, taints=[{"key": "pool", "effect": "NoSchedule"}])
SMALL = node("small", gpu=1, labels={"rack": "b"})
IN_ONE_RACK = group("g", 1, schedulingConstraints={"topology": [{"key": "rack"}]})
MEMBER = pod("a", gpu=2, group="g")

ATTEMPTS = {
    "scheduled": ([SMALL, pod("a")], ()),
    "no nodes": ([group("g", 1), MEMBER], ("no nodes available to schedule pods",)),
    "a node passes the taint": ([TAINTED, SMALL, group("g", 1), MEMBER], (GPU,)),
    "no node passes": ([TAINTED, SMALL, pod("a", nodeSelector={"rack": "a"})], (SELECTOR, TAINT)),
    "each kind of Pod has its reason": (
        [SMALL, group("g", 1), MEMBER, pod("b", group="g", nodeSelector={"rack": "a"})],
        (GPU, SELECTOR),
    ),
    "the second rack passes the taint": ([TAINTED, SMALL, IN_ONE_RACK, MEMBER], (GPU,)),
    "no rack": ([node("n"), IN_ONE_RACK, MEMBER], ("no feasible placements found",)),
    "an error": (
        [SMALL, group("g", 1), pod("a", group="g", priority=5)],
        ("a Pod and its group differ in priority",),
    ),
}


@pytest.mark.parametrize(("manifests", "reasons"), ATTEMPTS.values(), ids=ATTEMPTS)
def test_reasons_of_an_attempt(manifests: list[Manifest], reasons: tuple[str, ...]) -> None:
    payloads = (event.payload for event in MemoryLog(*manifests).decide().events)
    attempt = next(payload for payload in payloads if isinstance(payload, GroupAttempted))
    assert attempt_reasons(attempt) == reasons
