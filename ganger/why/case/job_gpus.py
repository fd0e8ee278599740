"""The GPUs of the Pods and templates of a Case, as `interpreting.gpus` counts them."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, cast
from weakref import proxy

from ganger.domain.errors import GangerError
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.finding import Loss
from ganger.interpreting.gpus.cards import Gpus, to_card_count
from ganger.interpreting.gpus.counts import NO_GPUS, GpuCounts, PodGpus, total_gpus
from ganger.interpreting.gpus.fractions import parse_gpu_fraction, scheduler_allows_fractions
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.why.case.case import Case

type PodCountAndGpus = tuple[int, PodGpus]
"""A number of Pods, and the GPUs of each."""


@once_per_state
def gpu_counter_for(state: State) -> GpuCounts:
    """Return the State's cached GPU counter, which refers to it weakly so that it can be freed."""
    return GpuCounts(cast(State, proxy(state)))


def gpus_per_pod(case: Case, pods: Sequence[Pod]) -> Iterator[PodCountAndGpus]:
    """Yield `(1, GPUs)` for each Pod. Manifests are read only for Pods that may use GPU fractions."""
    counts, unsure = gpu_counter_for(case.state), []
    for pod in pods:
        found = counts.of_pod(pod)
        if scheduler_allows_fractions(pod.spec) and (found is NO_GPUS or pod.spec.entries):
            unsure.append(pod)
        else:
            yield 1, found
    manifests = case.manifests_at([pod.manifest for pod in unsure]) if unsure else {}
    for pod in unsure:
        yield (
            1,
            counts.of_pod(pod, parse_gpu_fraction(manifests[pod.manifest]["metadata"].get("annotations"))),
        )


def gpus_of_template(case: Case, number: int, template: Mapping[str, Any]) -> PodCountAndGpus:
    """Return `number` and the GPUs of one Pod of `template`. An invalid template has no GPUs."""
    with suppress(GangerError, ValueError):
        return number, gpu_counter_for(case.state).of_template(case.ref.namespace, template)
    return number, NO_GPUS


def total_gpus_of_pods(case: Case, pods: Sequence[Pod]) -> Gpus:
    return total_gpus(gpus_per_pod(case, pods))


def loss_if_stopped(case: Case, subject: str, pods: Sequence[Pod]) -> Loss:
    """Return the Pods, GPUs and run time that the job `subject` loses if `pods` are stopped now."""
    gpus = total_gpus_of_pods(case, pods)
    starts = (pod.started_us for pod in pods if pod.phase != "Pending")
    run_us = sum(max(case.now - start, 0) for start in starts if start is not None)
    return Loss(
        subject=subject,
        pods=len(pods),
        exact_gpus=to_card_count(gpus),
        run_seconds=run_us // SECOND,
    )
