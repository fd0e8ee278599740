"""RayCluster and RayJob. Source: KubeRay, ray.io/v1."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.objects import Pod
from ganger.live.jobs.manifests import Section, sections_of
from ganger.live.jobs.owners import RAY_CLUSTER_NAME
from ganger.live.jobs.reader import (
    JobChild,
    JobFacts,
    JobReader,
    OwnWord,
    PodRole,
    Progress,
    is_active,
    unfilled,
)
from ganger.live.read_kinds.declaration import ReadKind, Value, fields

_OPERATOR: Final = "ray.io/kuberay-operator"
_NODE_TYPE: Final = "ray.io/node-type"
_CLUSTER_SPEC: Final = fields(
    "suspend",
    "managedBy",
    headGroupSpec=fields(template=Value.POD_TEMPLATE),
    workerGroupSpecs=fields(
        "replicas minReplicas maxReplicas numOfHosts suspend", "groupName", template=Value.POD_TEMPLATE
    ),
)


def _roles(spec: Section, labels: Mapping[str, str]) -> tuple[PodRole, ...]:
    """The operator keeps the replicas of a group between its minimum and its maximum."""
    roles = [spec.at("headGroupSpec").role("head", 1, {_NODE_TYPE: "head"}, labels)]
    for group in spec.each("workerGroupSpecs"):
        replicas = max(group.number("replicas", 0), group.number("minReplicas", 0))
        replicas = 0 if group.if_true("suspend") else min(replicas, group.number("maxReplicas", replicas))
        name, number = group.text("groupName"), replicas * group.number("numOfHosts", 1)
        roles.append(group.role(name, number, {"ray.io/group": name}, {**labels, _NODE_TYPE: "worker"}))
    return tuple(roles)


def _least_pods(spec: Section) -> int:
    """The head, and the workers below which no autoscaler goes."""
    groups = (each for each in spec.each("workerGroupSpecs") if not each.if_true("suspend"))
    return 1 + sum(each.number("minReplicas", 0) * each.number("numOfHosts", 1) for each in groups)


def _word(manifest: Mapping[str, Any]) -> OwnWord | None:
    """Of a RayJob. Source: KubeRay 1.7, rayjob_controller.go."""
    _, spec, status = sections_of(manifest)
    stage, cluster = status.text("jobDeploymentStatus"), status.text("rayClusterName")
    if stage == "Running" and status.text("jobStatus") == "RUNNING":
        return OwnWord(Progress.RUNS, "its jobStatus is RUNNING")
    if stage == "Waiting":
        return OwnWord(Progress.WAITS, "it is Waiting until its user submits the job and sets spec.jobId")
    if stage != "Initializing":
        return None
    meaning = "it is Initializing, and is submitted only when all Pods of its RayCluster are ready"
    if cluster and "rayClusterSpec" not in spec.fields:
        namespace = Section(manifest).at("metadata").text("namespace")
        return OwnWord(Progress.WAITS, meaning, awaited=Ref("RayCluster", namespace, cluster))
    return OwnWord(Progress.WAITS_FOR_READY, meaning)


class RayClusterReader(JobReader):
    declared = ReadKind(
        Kind(name="RayCluster", group="ray.io", versions=("v1",), plural="rayclusters"),
        fields(spec=_CLUSTER_SPEC),
    )
    controller = "kuberay-operator"
    replaces_succeeded = True

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, _ = sections_of(manifest)
        roles = _roles(spec, {RAY_CLUSTER_NAME: name})
        return JobFacts(roles, suspended=spec.if_true("suspend"), manager=spec.manager(_OPERATOR))


class RayJobReader(JobReader):
    """The Pod that submits the job is wanted once its Job exists, which is when the cluster is ready."""

    declared = ReadKind(
        Kind(name="RayJob", group="ray.io", versions=("v1",), plural="rayjobs"),
        fields(
            spec=fields("suspend activeDeadlineSeconds", "managedBy", rayClusterSpec=_CLUSTER_SPEC),
            status=fields(
                "jobStatus jobDeploymentStatus reason startTime endTime", "rayClusterName", message=Value.TEXT
            ),
        ),
    )
    controller = "kuberay-operator"
    keeps_its_size = True

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        """A RayJob that selects a cluster of others has no role."""
        _, spec, status = sections_of(manifest)
        stage, suspended = status.text("jobDeploymentStatus"), spec.if_true("suspend")
        has_failed = stage in ("Failed", "ValidationFailed") or (
            stage == "Complete" and status.text("jobStatus") == "FAILED"
        )
        said = status.quoted(
            self.controller, status.text("reason") or stage, status.text("message"), "endTime"
        )
        word = _word(manifest)
        runs = word is not None and word.progress is Progress.RUNS
        return JobFacts(
            _roles(spec.at("rayClusterSpec"), {}) if "rayClusterSpec" in spec.fields else (),
            minimum=_least_pods(spec.at("rayClusterSpec")) if runs else None,
            word=word,
            suspended=suspended,
            succeeded=said if stage == "Complete" and not has_failed else None,
            failed=said if has_failed else None,
            deadline=None if suspended else spec.deadline(status.time("startTime")),
            manager=spec.manager(_OPERATOR),
        )

    def missing(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        """The autoscaler changes the replicas of the RayCluster, not those of the RayJob."""
        if not facts.roles:
            return None
        jobs = [child for child in children if child.part.ref.kind == "Job"]
        submitters = [role._replace(name="submitter", path=()) for job in jobs for role in job.missing or ()]
        for child in children:
            if child.part.ref.kind == "RayCluster" and child.missing is not None:
                own = {role.name: role for role in facts.roles}
                roles = (
                    own.get(role.name, role._replace(path=()))._replace(number=role.number)
                    for role in child.missing
                )
                return [*roles, *submitters]
        submitting = {pod.key for job in jobs for pod in job.pods}
        of_cluster = [pod for pod in pods if is_active(pod) and pod.key not in submitting]
        return [*unfilled(facts.roles, of_cluster), *submitters]
