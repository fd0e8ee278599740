"""The load of a saved or running cluster: the jobs that it still has, with the times in their objects.

A load takes nothing from a Pod that had ended when it was first seen. So the
Pods are read as if they still ran, and get their ends afterwards.
A Job without Pods gets those of its template.
"""

import dataclasses
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.times import LATEST, rfc3339
from ganger.domain.state.state import State
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.pods_of_jobs import MAX_PODS
from ganger.interpreting.workloads.jobs.readers.batch import parallel_pod_count
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife
from ganger.interpreting.workloads.trimming.trimmed_objects import decode_without_nulls
from ganger.plan.load import CannotPlan, Load
from ganger.plan.recorded_load import LoadBuilder
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ObservationSource, ReadTally, TimedObservation
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.listed_cluster import ListedCluster

_DELETED_JOBS_NOTE: Final = "jobs that were deleted before the cluster was saved"
_EARLIER_QUEUES_NOTE: Final = "changes of the queues before the cluster was saved"
_WITHOUT_PODS_NOTE: Final = "the wait for nodes of a Job whose Pods are gone (that wait counts as run time)"


def read_load_from_dump(path: Path, declarations: Sequence[JobKind] = ()) -> Load | None:
    """Read the nodes and jobs to simulate from a cluster dump; None for a watch or an audit log.

    Raises CannotPlan if no job in it has ended, and BadSource if it cannot be read.
    """
    with open_file_source(path, str(path), tally := ReadTally(declarations=declarations)) as source:
        if source.kind != "objects":
            return None
        return read_load_from_source(source, str(path), tally.declarations)


def read_load_from_source(source: ObservationSource, name: str, declarations: Sequence[JobKind] = ()) -> Load:
    """Read the nodes and jobs to simulate, from the creation of the oldest finished Pod or Job on.

    Raises CannotPlan if none has finished, and BadSource if the source cannot be read.
    """
    clock, history = VirtualClock(0), _PodEndTracker()
    cluster = ListedCluster("saved", clock=clock)
    unread = write_sources_to_log(
        cluster,
        clock,
        [dataclasses.replace(source, moments=history.rewrite_ended_pods_as_running(source.moments))],
        declarations=declarations,
    )
    if history.begin == LATEST:
        raise CannotPlan(f"{name} has no Job or Pod that has finished, so it does not show how long jobs run")
    reading = LoadBuilder(cluster, State(), None)
    for position in range(1, cluster.position + 1):
        reading.apply_event(cluster.event(position))
    for pod in reading.of_jobs:
        pod.life = history.life_with_its_end(pod.life)
        pod.was_found = (pod.life.bound or LATEST) < history.begin
    load = reading.build_load(history.begin)
    limits = (*load.limits, _DELETED_JOBS_NOTE, *([_WITHOUT_PODS_NOTE] if history.made else []))
    limits += (_EARLIER_QUEUES_NOTE,) if load.queues else ()
    left_out = {
        **load.left_out,
        **({f"cannot be read, such as {unread[0].key}": len(unread)} if unread else {}),
    }
    has_waits = bool(load.queues) or history.made < len(reading.of_jobs)
    nodes = tuple(replace(each, history=()) for each in load.nodes)  # those that they replaced are not known
    return replace(load, nodes=nodes, limits=limits, left_out=left_out, is_recorded=has_waits)


class _PodEndTracker:
    """Collects when each Pod ended and whether it succeeded. `made` counts Pods built from templates."""

    def __init__(self) -> None:
        self.begin, self.made = LATEST, 0
        self.ends: dict[str, tuple[int | None, bool]] = {}
        self._jobs: dict[str, int | None] = {}

    def rewrite_ended_pods_as_running(
        self, moments: Iterable[TimedObservation]
    ) -> Iterator[TimedObservation]:
        """Yield the observations with finished Pods rewritten as Running, adding Pods for podless Jobs."""
        by_kind: dict[tuple[str, str], list[TimedObservation]] = {("batch", "Job"): [], ("", "Pod"): []}
        for each in moments:
            by_kind.get((each.seen.api_group, each.seen.kind), []).append(each)
            if each.seen.kind != "Pod":
                yield each
        pods = [
            (each, ManifestSection(decode_without_nulls(each.seen.object))) for each in by_kind["", "Pod"]
        ]
        place = ""
        try:
            owners = {
                x.text("uid") for _, pod in pods for x in pod.at("metadata").items_of("ownerReferences")
            }
            for each in by_kind["batch", "Job"]:
                place = each.place
                pods += (
                    (each, pod)
                    for pod in self._synthesize_job_pods(
                        ManifestSection(decode_without_nulls(each.seen.object)), each, owners
                    )
                )
            for each, pod in pods:
                place = each.place
                key = f"{pod.at('metadata').text('namespace')}/{pod.at('metadata').text('name')}"
                if (running := self._as_running_manifest(key, pod)) is not None:
                    seen = Observation("ADDED", "", "Pod", running)
                    yield TimedObservation(each.at, seen, each.place, key, each.version, each.file)
        except ValueError as error:
            raise CannotPlan(f"{place}: {error}") from error

    def life_with_its_end(self, life: PodLife) -> PodLife:
        """Return the life of a Pod that was read as running, with the end that was taken from it."""
        end, has_succeeded = self.ends.get(life.key, (None, False))
        if end is None:
            return life
        stage = LifeStage.SUCCEEDED if has_succeeded else LifeStage.OVER
        return replace(life, stage=stage, ended=life.ended or end, left=end, has_succeeded=has_succeeded)

    def _synthesize_job_pods(
        self, job: ManifestSection, moment: TimedObservation, owners: set[str]
    ) -> Iterator[ManifestSection]:
        """Record a Job's end time. If it has started but has no Pods, yield Pods from its template."""
        metadata, spec, status = job.at("metadata"), job.at("spec"), job.at("status")
        over, start = status.first_true_condition("", "Complete", "Failed"), status.time("startTime")
        name, uid = metadata.text("name"), metadata.text("uid")
        self._jobs[uid] = end = status.time("completionTime") or (over and over.since) or None
        if start and end:
            self.begin = min(self.begin, metadata.time("creationTimestamp") or start)
        if start is None or uid in owners or spec.path_if_true("suspend"):
            return
        if parallel_pod_count(spec) > MAX_PODS:
            return  # the load leaves it out, and says so
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": uid, "controller": True}
        template = spec.at("template")
        for number in range(parallel_pod_count(spec)):
            self.made += 1
            own = {
                "name": f"{name}-{number}",
                "namespace": metadata.text("namespace") or moment.key.partition("/")[0],
                "uid": f"{uid}-{number}",
            }
            own_spec = {**with_pod_defaults(template.at("spec").fields, (), None), "nodeName": "unknown"}
            times = {"creationTimestamp": rfc3339(start), "ownerReferences": [owner]}
            phase = {"phase": "Succeeded" if end else "Running", "startTime": rfc3339(start)}
            yield ManifestSection(
                {
                    "metadata": {**template.at("metadata").fields, **own, **times},
                    "spec": own_spec,
                    "status": phase,
                }
            )

    def _as_running_manifest(self, key: str, pod: ManifestSection) -> dict[str, Any] | None:
        """Return a finished Pod's manifest with phase Running (None if unbound); others unchanged.

        Also records its end time: that of its last container, else that of its Job.
        """
        metadata, status = pod.at("metadata"), pod.at("status")
        if (phase := status.text("phase")) not in ("Succeeded", "Failed"):
            return dict(pod.fields)
        own = (
            each.at("state", "terminated").time("finishedAt") for each in status.items_of("containerStatuses")
        )
        of_job = (self._jobs.get(each.text("uid")) for each in metadata.items_of("ownerReferences"))
        end = max(filter(None, own), default=None) or next(filter(None, of_job), None)
        self.ends[key] = end, phase == "Succeeded"
        if end is not None:
            self.begin = min(self.begin, metadata.time("creationTimestamp") or end)
        return (
            {**pod.fields, "status": {**status.fields, "phase": "Running"}}
            if pod.at("spec").text("nodeName")
            else None
        )
