"""Next steps for `Too many pods`: a node has as many Pods as its kubelet allows."""

from ganger.domain.findings.finding import Finding, Remedy
from ganger.queries.why.case.case import Case


def steps_for_pod_slots(case: Case, finding: Finding) -> list[Remedy]:
    """None is tested: addresses may limit a node's Pods, and only a user knows which Pods can go."""
    if case.state.observed is None:
        return []
    more = "add Pod slots: raise maxPods in the kubelet's configuration, if the node has spare IP addresses"
    free = "free Pod slots: remove Pods that are not needed; Pods that have ended use no slot"
    raising = Remedy(kind="raiseMaxPods", phrase=(more,))
    return [raising] if finding.never else [raising, Remedy(kind="delete", phrase=(free,))]
