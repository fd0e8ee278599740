"""The words which tell nothing of a tenant. Any other word in free text may be a name."""

import re
from typing import Final

from ganger.domain.kube.kinds import known_kind

WORD: Final = re.compile(r"\w(?:[\w.-]*\w)?")
"""A name, a uid, or the value of a label."""

_OF_MESSAGES: Final = frozenset(
    """
    a above access accommodate account active add adding address admission admit admitted affinity after
    again all allocatable allocate allowed alone already an and annotation another anti-affinity any api
    application are as assign assigned at attach attached attaching attempt authorization authorized
    available back-off backed backoff base baseline be because been before being below between bind binding
    blocked boost both bound but by call called calling can canceled cannot capabilities capacity change
    check checks child claim claims class cluster code command compatible completed composite computed
    condition config configmap configuration configured conflict connect connection considered constraint
    constraints consumers container containerd containers context controller could couldn count cpu crash
    create created creating creation current currently daemon deactivated deadline deallocate deallocation
    default default-scheduler delete deleted deleting deletion denied denies depth desc determine device
    devices dial did didn directory disallowed disk disruption dns does doesn domain driver due each
    effective eligible encountered ended endpoints enforce enough ephemeral ephemeral-storage equal error
    evaluation even every evicted exceed exceeded exceeding exceeds executable exist existing exists exit
    exited expected expired failed false feasible fewer file find finds finished first fit fits fix flavor
    flavors for forbidden found free from gang ganger gangs gated gates gets given got gpu greater group
    groups had handler has have healthy held helpful hidden hierarchy higher hold holds host http https id if
    image images immediate in in-use incoming incompatible incomplete init installed instance insufficient
    internal into invalid io is it its job jobs key kube-scheduler kubelet kubernetes label latest launch
    launched least less limit limited limits limits.cpu limits.memory limits.nvidia.com liveness looking lost
    lower manifest many match matching max maximum may member members memory minimum missing mode more most
    mount mounted mounts must name namespace namespaces needed needs network new newly no node node-pool
    nodeclaim nodeclaims nodepool nodepools nodes nominated non-default non-empty non-existent none not
    nothing number nvidia.com occurred of offering offerings on once one ongoing only optimistic or other out
    over overhead overused own owner parent path pending per permission persistent persistentvolume
    persistentvolumeclaim placement placements plugin pod podgroup pods podset podsets policy pool pools
    ports possibly posting potential pre-filter preempt preempted preemptee preempting preemption preemptor
    present previously prioritization priority privileged probe process progress progressing provided
    provisioner provisioning pull pulled pulling pv pvc queue queued quota raise ratio re-queuing reached
    readiness ready reason reclaim reclaimed reference refused registered rejected rejection released
    remaining remove replicas repository request requested requests requests.cpu requests.memory
    requests.nvidia.com required requirements reservation reserved resolve resource resourceclaim resources
    resources.requests restart restarting restricted resumed retries revision room root rpc rules run
    runnable running runs runtime s same sandbox satisfied satisfy scale scale-down scale-up scaled schedule
    scheduled scheduler scheduling secret see selector service serviceaccount set setup should sibling
    simulated since single size so some spec spec.containers specified specify spread start started starting
    startup status stays still stopped storage string submit succeeded successful successfully such suspend
    suspended t taint taints task tasks tcp tell template terminating terms text than that the their then
    there they this time timed timeout to tolerate too topology total trigger triggered true try type types
    unable unattached unauthorized unavailable unbound unexpected unhealthy unknown unmounted unpack unready
    unschedulable until untolerated unused up updated usage use used uses using validating value victims
    violates violation volcano volume volumes wait waiting waits was webhook were when which while will with
    within without workload workloads would wouldn yet zone
    """.split()
)
"""Mostly those of schedulers, queues, the API server, controllers, the kubelet and autoscalers.

`didn't` is two words.
"""

_FIGURE: Final = re.compile(r"[\d.-]+(?:T\d\d|Z|k|[KMGTPE]i?B?)?|(?:[\d.]+(?:ms|[hms]))+")
"""A number, a part of a time, a quantity or a duration."""

_AFTER_A_KIND: Final = re.compile(
    r"(?:pod|group|gang|job|task|workload|namespace|claim|set|deployment|queue)[ /]\Z", re.IGNORECASE
)


def may_be_name(found: re.Match[str]) -> bool:
    """Whether a word may be a name in its text. A common word may be one, as in `job 17` or `"storage"`."""
    word, text, start, end = found[0], found.string, *found.span()
    if not is_common(word):
        return True
    before = text[max(start - 20, 0) : start]
    if before[-1:] + text[end : end + 1] in ('""', "''", "<>"):
        return word == word.lower()
    return word[0].isdigit() and bool(_AFTER_A_KIND.search(before))


def is_common(word: str) -> bool:
    """Words such as `Insufficient` and `minCount` are common, too: names have no capital letters."""
    if word.lower() in _OF_MESSAGES or _FIGURE.fullmatch(word):
        return True
    return word.isascii() and word.isalpha() and (not word.islower() or known_kind(word) is not None)
