"""How many GPUs a job that has not started asks for, and since when it waits."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from ganger.domain.explaining.waiting.contention import waiting_since
from ganger.domain.findings.finding import Finding
from ganger.domain.kube.gpu_names import gpu_devices_in
from ganger.domain.kube.resources import amounts_of, effective_requests
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.objects import Pod
from ganger.live.creation.as_created import as_created
from ganger.live.creation.missing_pods import creation_of
from ganger.live.jobs.reader import is_active
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.started import failing_containers, runs, runs_on_lost_node
from ganger.queries.why.trial.admitted_gangs import why_not_planned


def gpus_of(case: Case) -> int:
    """Those of the Pods that it has and lacks. A Pod whose requests are not known counts with none."""
    job = case.job
    pods = list(filter(is_active, job.pods))
    if job.wanted is None and not job.pods:
        return sum(_said_by_groups(case))
    missing = (each.role.number * _gpus(each.spec) for each in creation_of(case.state, job).pods)
    return gpu_devices_in(each for pod in pods for each in pod.spec.shape.requests) + sum(missing)


def _said_by_groups(case: Case) -> Iterator[int]:
    """A Workload of Kueue has the templates of its Pods, and a PodGroup of Volcano their sum."""
    for group in case.job.groups:
        spec = case.manifests_at([group.manifest])[group.manifest]["spec"]
        if not spec.get("podSets"):
            yield gpu_devices_in(amounts_of(spec.get("requests") or {}).items())
        elif not why_not_planned(case.cluster, case.state, group):
            for pods in spec["podSets"]:
                yield pods["number"] * _gpus(as_created(case.state, group.namespace, pods)["spec"])


def _gpus(spec: Mapping[str, Any]) -> int:
    return gpu_devices_in(effective_requests(spec).items())


def waits_since(case: Case, headline: Finding) -> int | None:
    """When the job began to wait, in microseconds; None if its objects do not show that.

    A job that has Pods may have run for months before it lost one. So its own age counts only without Pods.
    """
    job, state = case.job, case.state
    stopped = (pod for pod in filter(is_active, job.pods) if not runs(case, pod))
    times = [_stopped_at(case, pod) for pod in stopped if not runs_on_lost_node(case, pod)]
    if case.record is not None and (since := waiting_since(state, case.record)) is not None:
        times.append(since)
    if headline.said is not None and headline.code != "startup.crashed":  # that quote is as old as its Pod
        times.append(headline.said.since)
    manifest = job.parts[0].manifest if job.parts and not job.pods else None
    if manifest is not None and (created := manifest["metadata"].get("creationTimestamp")):
        with suppress(ValueError):  # a file can have any text there, which then tells nothing
            times.append(parse_rfc3339(created))
    return min(filter(None, times), default=None)


def _stopped_at(case: Case, pod: Pod) -> int:
    """A Pod that has crashed may have run for long before. Its wait begins at the restart."""
    held = failing_containers(case, pod) if pod.phase == "Running" else []
    restarts = (each.began or ((last := each.failure or each.before) and last.began) for each in held)
    return min(filter(None, restarts), default=pod.created_us)
