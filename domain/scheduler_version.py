"""The version of ganger and the revision of its rules, which every attempt and all advice in a log name.

Two programs with the same rules decide the same, whatever their versions (decision 46).
"""

import re

VERSION = "0.9.0"
RULES = 13
"""Raise it with each change after which a log of the last release would be decided differently.

2: a preemption takes no Pod for a victim only because another program has given it a DisruptionTarget.
3: under the policy `gpu`, a wait counts from the cluster's times, and a gang that Kueue has admitted may hold
   nodes at once. Only Pods whose events have a `wait` are concerned.
   The order is fair among namespaces.
   Claimed GPUs count as GPUs, and the Pods of a gang that have the most are placed first.
   A gang that prefers a rack takes the fewest racks. Preemption chooses the cheapest victims.
   Holds are logged, run out, and allow backfill.
4: in a real cluster, a gang whose claims ganger cannot write evicts nothing.
   Under the policy `gpu`, stuck Pods free nothing, jobs avoid nodes that refuse them, and futile preemptions
   and holds pause. Capacity is kept for a gang that has lost all members. A gang's minimum includes its head,
   and affinity among members is a topology. Namespaces take turns at holding single places.
   A resource is a GPU by the words in its name, and the partitions of AMD are GPUs.
5: under the policy `gpu`, the declaration of its kind says whether a job will replace its Pods.
   A job that loses Pods keeps its room, its wait and the pause of its preemption.
6: on Kubernetes 1.38, preemption respects a PodDisruptionBudget with an empty selector.
   Under the policy `gpu`, the declaration of its kind says whether a job's Pods end.
7: the members of a PodGroup are tried by priority first, under both policies.
8: on Kubernetes 1.38, a tree is an error if it has a basic group below a gang, the disruption mode `single`
   below `all`, or two Workloads.
9: in a real cluster, room is left for the pending Pods of DaemonSets that another scheduler binds.
   Only Pods whose events have a `wait` are concerned.
10: matchAttribute and distinctAttribute compare the values in a device's list, not whole lists.
    On Kubernetes 1.38, a group first tries the topology domain of its nominated nodes, except under the
    policy `gpu`.
11: under the policy `gpu`, a terminating member does not count towards its gang's minimum, and a gated job
    loses its nominated nodes after `holdForLostMember`.
    A group that the usual order refuses is searched for.
    Affinity to one member is no topology for a gang with a minimum of 1.
    The nominated Pods of another job count for anti-affinity and hard spread constraints in their whole
    topology domain, and no Pod is placed or evicted where that could break their own spread constraints.
    Under both policies, the attempt that gives a preempted group its minimum ends its DisruptionTarget.
12: if a group has no `preemptionPolicy`, its Pods decide whether it preempts, and must agree with each other.
    A node must declare the features that a Pod needs. Image volumes count for ImageLocality.
    In a real cluster, a gang may preempt although it uses a claim of its PodGroup. A Pod whose claims ganger
    cannot write on a node is not placed there.
13: under the policy `gpu`, each refusal after a search that reached its limit is logged. The job is retried
    after a backoff, and only after a change that could make room for it.
"""

SCHEDULER = f"ganger {VERSION}, rules {RULES}"

_UNNUMBERED = "ganger 0.1.0"
"""Several builds with different rules have this name. Most of their decisions are those of revision 1."""
_NUMBERED = re.compile(r"ganger \S+, rules ([0-9]{1,9})")


def parse_rules_revision(scheduler: str) -> int | None:
    """Return N from `ganger VERSION, rules N`; 0 for `ganger 0.1.0`, and None for any other text."""
    if scheduler == _UNNUMBERED:
        return 0
    named = _NUMBERED.fullmatch(scheduler)
    return None if named is None else int(named[1])


def is_replayed_by_default(scheduler: str) -> bool:
    """Whether `replay` rechecks a ganger version's decisions by default: only if its rules are not newer.

    Few decisions differ between revisions, and `replay` marks those made under older rules. A version without
    a rules revision is not replayed.
    """
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules <= RULES


def has_earlier_rules(scheduler: str) -> bool:
    """Whether a logged ganger version used an older revision of the scheduling rules than this program."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules < RULES


def ends_disruptions(scheduler: str) -> bool:
    """Whether a logged ganger version ends the DisruptionTarget of a group that runs again (revision 11)."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules >= 11


def backs_off_after_stopped_search(scheduler: str) -> bool:
    """Whether a logged ganger version waits after a search that has reached its limit (revision 13)."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules >= 13


def predates_logged_holds(scheduler: str) -> bool:
    """Whether a logged ganger version held nodes without an event, as before revision 3."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules < 3
