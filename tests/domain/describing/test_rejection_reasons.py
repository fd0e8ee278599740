"""The countable reasons of a rejection."""

import pytest

from ganger.domain.describing.rejection_reasons import GANG_REJECTED, NO_REASON, message_reasons

GPU = "Insufficient nvidia.com/gpu"
TAINT = "node(s) had untolerated taint(s)"
SELECTOR = "node(s) didn't match Pod's node affinity/selector"

MESSAGES = {
    "some nodes pass the taint": (
        f"0/6 nodes are available: 1 Too many pods, 2 {TAINT}, 3 {GPU}. "
        "preemption: 0/6 nodes are available: 6 Preemption is not helpful for scheduling.",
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
        "pod group is not ready, 3 Pending, 3 minAvailable; Pending: 1 Unschedulable, 2 Schedulable. "
        f"Origin reason is train-worker-2: 0/2 nodes are unavailable: 2 {GPU}.",
        (GPU,),
    ),
    "Volcano, a member that fits": (
        "Pod default/train-fr5gc can possibly be assigned to n2, once minAvailable is satisfied",
        (GANG_REJECTED,),
    ),
    "KAI": (
        "PodSchedulingErrors: Resources were not found for pod default/sweep-8xmrz due to: "
        "no nodes with enough resources were found: 1 node(s) didn't have enough resources: GPUs..",
        ("node(s) didn't have enough resources: GPUs",),
    ),
    "coscheduling": (
        "0/1 nodes are available: pre-filter pod ring-0 cannot find enough sibling pods, "
        "current pods number: 1, minMember of group: 3. no new claims to deallocate",
        ("cannot find enough sibling pods",),
    ),
    "unknown words": ("The rack is cold. Try again at 10:00.", ("The rack is cold",)),
    "only a count": ("0/18 nodes are available.", (NO_REASON,)),
    "empty": ("", (NO_REASON,)),
}


@pytest.mark.parametrize(("message", "reasons"), MESSAGES.values(), ids=MESSAGES)
def test_reasons_of_a_message(message: str, reasons: tuple[str, ...]) -> None:
    assert message_reasons(message) == reasons
