"""The words which tell nothing of a tenant. Any other word in free text may be a name."""

import re
from typing import Final

from ganger.domain.kube.kinds import known_kind

WORD: Final = re.compile(r"\w(?:[\w.-]*\w)?")
"""A name, a uid, or the value of a label."""

_OF_MESSAGES: Final = frozenset(
    """
    a access accommodate admission admit admitted affinity after again all allocate allowed already an and
    another anti-affinity any application are as assign assigned at available backoff base be because before
    being between bind binding blocked boost bound but by can cannot capacity checks child claim claims
    class cluster completed composite condition configuration conflict considered constraint constraints
    consumers container containers context controller could couldn count cpu create created current
    currently deactivated deadline deallocate deallocation default default-scheduler deleted deleting depth
    determine device devices did didn disk does doesn domain driver due effective eligible encountered
    enough ephemeral ephemeral-storage error evaluation even evicted exceed exceeded exceeding exceeds exist
    existing exists expected failed false feasible fewer find finished first fit fits flavor flavors for
    found free from gang gangs gated gates gets got gpu group groups had has have helpful hidden hierarchy
    higher host if image immediate in in-use incoming incomplete installed insufficient into invalid is it
    its job jobs key kube-scheduler kubelet label limit lower many match matching max maximum may member
    members memory minimum missing mode more most must name namespace namespaces needed needs new newly no
    node node-pool nodes nominated non-empty non-existent not number of on once one ongoing only optimistic
    or other out overused owner parent path pending persistent persistentvolume persistentvolumeclaim
    placement placements plugin pod podgroup pods podset podsets policy pool pools ports possibly posting
    potential pre-filter preempt preempted preemptee preempting preemption preemptor previously
    prioritization priority progressing provisioner provisioning pv pvc queue queued quota re-queuing ready
    reason reclaim reclaimed rejected rejection released remaining replicas request requested requests
    required reservation reserved resource resourceclaim resources resumed retries revision room root rules
    run runnable running s same satisfied satisfy schedule scheduled scheduler scheduling selector set
    should sibling simulated since single so some spread status storage submit succeeded successful
    successfully suspended t taint taints task tasks terminating terms text than that the there this time
    timed timeout to tolerate too topology total true try unavailable unbound unready unschedulable until
    untolerated unused updated use used uses using victims volcano volume volumes wait waiting waits was
    were when which while will with workload workloads would yet zone
    """.split()
)
"""Mostly those of kube-scheduler, Volcano, Kueue, KAI and coscheduling. `didn't` is two words."""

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
    if word in _OF_MESSAGES or _FIGURE.fullmatch(word):
        return True
    return word.isascii() and word.isalpha() and (not word.islower() or known_kind(word) is not None)
