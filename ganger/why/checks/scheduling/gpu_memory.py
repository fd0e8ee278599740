"""A Pod asks KAI for memory of one GPU, and no node has a label that shows so much.

KAI knows the memory of a GPU only from that label. Source: KAI 0.17.0, getNodeGpuMemory and its predicates.
"""

from collections.abc import Iterator
from typing import Final

from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.kube.wording import named
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.queues.kai import GPUS
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.pod_faults import advice, of_its_pods
from ganger.why.checks.scheduling.free_room import FreeRoom
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods

_ANNOTATION: Final = "gpu-memory"
_LABEL: Final = "nvidia.com/gpu.memory"
_MIB: Final = 2**20


class GpuMemory(Check):
    codes = ("scheduling.gpuMemory",)
    tells_equal_jobs_apart = True

    def applies(self, case: Case) -> bool:
        if case.state.observed is None:
            return False
        from ganger.domain.workloads.foreign.kai import Kai  # a simulated cluster does without

        return any(pod.spec.scheduler in Kai.schedulers for pod in case.job.pending)

    def run(self, case: Case) -> Iterator[Finding]:
        unplaced = next(unplaced_pods(case), None)
        if unplaced is None or unplaced.is_ahead:
            return
        manifests = case.manifests_at([pod.manifest for pod in unplaced.pods])
        asking: dict[int, list[Pod]] = {}
        for pod in unplaced.pods:
            annotations = manifests[pod.manifest]["metadata"].get("annotations") or {}
            if asked := _number(annotations.get(_ANNOTATION, "")):
                asking.setdefault(asked, []).append(pod)
        for asked, pods in sorted(asking.items()):
            facts = map(case.state.nodes.facts, names := FreeRoom(case.state).nodes_for(pods[0]))
            memory = {
                name: _mebibytes(each.labels.get(_LABEL, ""))
                for name, each in zip(names, facts, strict=True)
                if any(map(each.allocatable.get, GPUS))
            }
            if memory and max(memory.values()) < asked:
                clauses, remedies = zip(*_lacks(memory), strict=True)
                yield Finding(
                    code=self.codes[0],
                    status=unplaced.status,
                    summary=(f"{of_its_pods(case, len(pods))} cannot get {asked} MiB of one GPU",),
                    clauses=tuple((each,) for each in clauses),
                    said=case.unit.reported.said if case.unit else None,
                    remedies=remedies,
                )


def _lacks(memory: dict[str, int]) -> Iterator[tuple[str, Remedy]]:
    if unknown := sorted(name for name, has in memory.items() if not has):
        text = f"label {named(unknown)} with {_LABEL}, in MiB for one GPU; GPU Feature Discovery does that"
        yield (
            f"KAI compares {_ANNOTATION} with the label {_LABEL}, and finds no number on {named(unknown)}",
            advice("labelGpuMemory", text, kubectl("get", "nodes", "-L", _LABEL))[0],
        )
    if most := max(memory.values()):
        yield (
            f"by the label {_LABEL}, KAI counts at most {most} MiB for a GPU of a suitable node",
            advice("lowerGpuMemory", f"submit it again with {_ANNOTATION} of at most {most}, or whole GPUs")[
                0
            ],
        )


def _mebibytes(label: str) -> int:
    """As KAI reads it: a large number is in bytes, and the result is rounded down to hundreds."""
    number = _number(label)
    return (number if number < _MIB else number // _MIB) // 100 * 100


def _number(text: str) -> int:
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 19 else 0
