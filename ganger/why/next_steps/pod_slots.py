"""Next steps for `Too many pods`: a node has as many Pods as its kubelet allows."""

from ganger.counterfactuals.pod_limits import pod_limit_remedy
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.findings.shortage import Horizon, NodeShortage
from ganger.why.case.case import Case
from ganger.why.checks.shortage.record import find_shortage


def advice_for_max_pods(case: Case, finding: Finding) -> list[Remedy]:
    """Return advice to raise maxPods or remove Pods, if the nodes' Pod limit blocks the job.

    It is untested: IP addresses may limit maxPods, and only a user knows which Pods can go.
    """
    if not _lacks_pod_slots(case, finding):
        return []
    if finding.never and (missing := pod_limit_remedy(case.state)) is not None:
        parts = (part for each in finding.remedies for part in each.parts or (each,))
        is_advised = any(part.kind is missing.kind for part in parts)
        return [] if is_advised else [missing]
    if case.state.observed is None:
        return []
    more = "raise maxPods in the kubelet's configuration, if the node has spare IP addresses"
    free = "delete Pods that are not needed, to free Pod slots (finished Pods use none)"
    raising = Remedy(kind=Fix.RAISE_MAX_PODS, phrase=(more,))
    return [raising] if finding.never else [raising, Remedy(kind=Fix.DELETE, phrase=(free,))]


def _lacks_pod_slots(case: Case, finding: Finding) -> bool:
    # Beside another rule, such as anti-affinity, a finding does not show its count.
    shortage = finding.shortage or find_shortage(case, [Horizon.NOW])
    return isinstance(shortage, NodeShortage) and any(row.lacks_pod_slots for row in shortage.rows)
