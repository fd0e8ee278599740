"""The operator of a job that gets no Pods may be down. No field ties it to its kind, so its name must."""

import re
from typing import Final

from msgspec.structs import replace

from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Ref
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.live.jobs.per_state import once_per_state
from ganger.live.jobs.registry import READER_OF
from ganger.live.reporters import kubelet
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.started import failing_containers, runs

_OPERATOR: Final = re.compile(r"operator|controller")
_FIRST_WORD: Final = re.compile(r"[A-Z][a-z]*")


def with_failing_operator(case: Case, finding: Finding) -> Finding:
    """`finding`, and the fault of the operator if none of its Pods runs."""
    pods = _operator_pods(case)
    if not pods or any(runs(case, pod) for pod in pods):
        return finding
    pod, ref = pods[0], Ref.of(pods[0].subject)
    ends = [end for each in failing_containers(case, pod) if (end := each.failure or each.before)]
    look = kubectl("describe", "pod", pod.name, namespace=pod.namespace)
    if any(end.reason == kubelet.OOM_KILLED for end in ends):
        fault, change = "runs out of memory (OOMKilled)", "raise the memory limit of "
    elif ends:
        fault, change = "crashes", "read the log of "
        look = kubectl("logs", pod.name, "--all-containers", namespace=pod.namespace)
    else:
        fault, change = "does not run", "find out what stops "
    clause = (ref, f", which by its name is the operator of this kind, {fault}")
    remedy = Remedy(kind="checkController", phrase=(change, ref), commands=(look,))
    return replace(finding, clauses=(*finding.clauses[:1], clause), remedies=(remedy, *finding.remedies))


def _operator_pods(case: Case) -> list[Pod]:
    """Those with the name of the controller; for a general kind, with the first word of the kind."""
    declared = case.job.parts[0].declared
    if declared is None or "." not in declared.kind.group:
        return []
    controller = READER_OF[declared.name].controller
    word = (
        controller if _OPERATOR.fullmatch(controller.rpartition("-")[2]) else _first_word(declared.kind.name)
    )
    named = re.compile(rf"\b{re.escape(word)}\b")
    return [pod for pod in _operators(case.state) if named.search(pod.name)]


def _first_word(kind: str) -> str:
    found = _FIRST_WORD.match(kind)
    return (found[0] if found and len(found[0]) > 2 else kind).lower()


@once_per_state
def _operators(state: State) -> list[Pod]:
    found = (pod for pod in state.pods.values() if _OPERATOR.search(pod.name) and not pod.terminal)
    return sorted(found, key=lambda pod: pod.key)
