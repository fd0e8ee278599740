"""LeaderWorkerSet. Source: leaderworkerset.x-k8s.io/v1."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.state.objects import Pod
from ganger.live.jobs.manifests import sections_of
from ganger.live.jobs.owners import LEADER_WORKER_SET_NAME
from ganger.live.jobs.reader import JobChild, JobFacts, JobReader, PodRole, is_active
from ganger.live.read_kinds.declaration import ReadKind, Value, fields

_LEADER: Final = "leaderworkerset.sigs.k8s.io/worker-index", "0"


class LeaderWorkerSetReader(JobReader):
    declared = ReadKind(
        Kind(
            name="LeaderWorkerSet",
            group="leaderworkerset.x-k8s.io",
            versions=("v1",),
            plural="leaderworkersets",
            short=("lws",),
        ),
        fields(
            spec=fields(
                "replicas startupPolicy",
                leaderWorkerTemplate=fields(
                    "size", leaderTemplate=Value.POD_TEMPLATE, workerTemplate=Value.POD_TEMPLATE
                ),
            )
        ),
    )
    controller = "lws-controller"
    rolls_out = True

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, _ = sections_of(manifest)
        group, replicas = spec.at("leaderWorkerTemplate"), spec.number("replicas", 1)
        labels, workers = {LEADER_WORKER_SET_NAME: name}, max(0, group.number("size", 1) - 1)
        of_leader = "leaderTemplate" if "leaderTemplate" in group.fields else "workerTemplate"
        is_ordered = spec.text("startupPolicy") == "LeaderReady"
        return JobFacts(
            (
                group.role("leader", replicas, dict([_LEADER]), labels, of_leader),
                group.role("worker", replicas * workers, {}, labels, "workerTemplate"),
            ),
            zero=spec.if_zero("replicas"),
            order="workers are made when their leader is ready (LeaderReady)" if is_ordered else "",
        )

    def missing(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole]:
        """A leader is called `SET-GROUP`, and a worker `SET-GROUP-INDEX`."""
        name, active = sections_of(manifest)[0], list(filter(is_active, pods))
        leaders = sum(_LEADER in pod.labels or pod.name.rpartition("-")[0] == name for pod in active)
        leader, worker = facts.roles
        return [
            leader._replace(number=leader.number - leaders),
            worker._replace(number=worker.number - (len(active) - leaders)),
        ]
