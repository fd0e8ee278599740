"""Next steps for `Too many pods`: a node has as many Pods as its kubelet allows."""

from collections import Counter
from itertools import islice

from ganger.domain.findings.finding import Finding, Fix, Remedy
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods
from ganger.why.counterfactuals.pod_limits import pod_limit_remedy
from ganger.why.explaining.misfits.nearly_suitable import suitability_for_pod

_MAX_SHAPES = 4


def advice_for_max_pods(case: Case, finding: Finding) -> list[Remedy]:
    """Return advice to raise maxPods or remove Pods, if the nodes' Pod limit blocks the job.

    It is untested: IP addresses may limit maxPods, and only a user knows which Pods can go.
    """
    if finding.never and (missing := pod_limit_remedy(case.state)) is not None and _lacks_pod_slots(case):
        parts = (part for each in finding.remedies for part in each.parts or (each,))
        is_advised = any(part.kind is missing.kind for part in parts)
        return [] if is_advised else [missing]
    if case.state.observed is None or not _lacks_pod_slots(case):
        return []
    more = "add Pod slots: raise maxPods in the kubelet's configuration, if the node has spare IP addresses"
    free = "free Pod slots: remove Pods that are not needed; Pods that have ended use no slot"
    raising = Remedy(kind=Fix.RAISE_MAX_PODS, phrase=(more,))
    return [raising] if finding.never else [raising, Remedy(kind=Fix.DELETE, phrase=(free,))]


def _lacks_pod_slots(case: Case) -> bool:
    for pods, is_ahead in unplaced_pods(case):
        state = plan_job_with_all_pods(case).trial.state if is_ahead else case.state
        counts = Counter(pod.spec.shape for pod in pods)
        for shape, pod in islice({pod.spec.shape: pod for pod in pods}.items(), _MAX_SHAPES):
            nodes = suitability_for_pod(state, pod, case.now)
            if nodes is not None and nodes.lacks_pod_slots(counts[shape]):
                return True
    return False
