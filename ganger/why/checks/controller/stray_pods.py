"""The controller of a LeaderWorkerSet takes workers for leaders."""

from collections.abc import Iterator

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.why.case.case import Case
from ganger.why.checks.check import Check


class StrayPodsCheck(Check):
    """A worker of a LeaderWorkerSet has the index 0, so it counts as a leader, and its group lacks a worker.

    The API server has dropped `ordinals.start` from the workers' StatefulSet. An older controller gives each
    such Pod its own workers, without end, so more nodes do not help.
    Source: LWS, "Infinite StatefulSet Creation Loops" in its troubleshooting guide.
    """

    codes = (Code.CONTROLLER_STRAY_PODS,)

    def applies(self, case: Case) -> bool:
        return bool(case.job.parts)

    def run(self, case: Case) -> Iterator[Finding]:
        top = case.job.parts[0]
        if top.reader is None:
            return
        stray = list(filter(is_active, top.reader.stray_pods(top.ref.name, case.job.pods)))
        if not stray:
            return
        first = Ref.parse(min(pod.subject for pod in stray))
        surplus = f"it has {count_noun(len(stray), 'surplus Pod')}"
        if pending := sum(pod.node is None for pod in stray):
            surplus += f", of which {pending} {by_count(pending, 'is', 'are')} pending"
        upgrade: Phrase = (
            "use Kubernetes 1.27 or newer, or 1.26 with the feature gate StatefulSetStartOrdinal, ",
            "and then create ",
            top.ref,
            " again",
        )
        yield Finding(
            code=Code.CONTROLLER_STRAY_PODS,
            status=Effect.BLOCKS,
            summary=("the API server dropped ordinals.start from the StatefulSet of its workers",),
            clauses=(
                (first, " has the worker index 0, so its controller mistakes it for a leader"),
                (surplus,),
            ),
            remedies=(Remedy(kind=Fix.CONFIGURE, phrase=upgrade),),
        )
