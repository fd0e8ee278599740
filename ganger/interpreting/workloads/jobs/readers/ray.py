"""RayCluster, RayJob and RayService. Source: KubeRay, ray.io/v1."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.interpreting.admission import faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, format_path, name_spec_and_status
from ganger.interpreting.workloads.jobs.reader import (
    JOB_OWNER,
    CreationOrder,
    JobChild,
    JobFacts,
    JobReader,
    OperatorProgress,
    OperatorStatus,
    OwnerKind,
    PodRole,
    is_active,
    unfilled_roles,
)
from ganger.interpreting.workloads.jobs.readers.general import GeneralReader, declare_generic_job_kind
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.read_kinds.pod_templates import SECURITY_CONTEXT
from ganger.interpreting.workloads.trimming.declaration import (
    CONDITIONS,
    MAX_POD_SETS,
    FieldContent,
    ReadKind,
    fields,
)

_OPERATOR: Final = "ray.io/kuberay-operator"
_ORIGIN: Final = "ray.io/originated-from-cr-name"
_NODE_TYPE: Final = "ray.io/node-type"
_ELASTIC: Final = "kueue.x-k8s.io/elastic-job"
_CLUSTER_SPEC: Final = fields(
    "suspend enableInTreeAutoscaling",
    "managedBy",
    autoscalerOptions=fields(
        resources=fields(requests=FieldContent.AMOUNTS, limits=FieldContent.AMOUNTS),
        securityContext=SECURITY_CONTEXT,
    ),
    headGroupSpec=fields(template=FieldContent.POD_TEMPLATE),
    workerGroupSpecs=fields(
        "replicas minReplicas maxReplicas numOfHosts suspend", "groupName", template=FieldContent.POD_TEMPLATE
    ),
)

_ON_OTHER_CLUSTER: Final = "it has no rayClusterSpec, and the RayCluster that it selects was not checked"
_SUBMITTER: Final = "submitter"
_AFTER_CLUSTER: Final = CreationOrder(
    "the submitter is created only when the RayCluster is ready", (_SUBMITTER,)
)

# The containers that the operator adds. Source: KubeRay 1.7, common/pod.go and common/job.go.
_AUTOSCALER: Final = {
    "name": "autoscaler",
    "resources": {side: {"cpu": "500m", "memory": "512Mi"} for side in ("requests", "limits")},
}
_WAIT_FOR_HEAD: Final = {
    "name": "wait-gcs-ready",
    "resources": {side: {"cpu": "200m", "memory": "256Mi"} for side in ("requests", "limits")},
}
_SUBMIT: Final = {
    "name": "ray-job-submitter",
    "resources": {"requests": {"cpu": "500m", "memory": "200Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}},
}


def is_ray_head(pod: Pod) -> bool:
    return (_NODE_TYPE, "head") in pod.labels


def _ray_container_fields(role: PodRole, *names: str) -> dict[str, Any]:
    """Return the named fields of the Ray container, which is the first in the role's Pod template."""
    first = ManifestSection(role.template or {}).at("spec").items_of("containers")[0].fields
    return {name: first[name] for name in names if name in first}


def _with_container(role: PodRole, container: Mapping[str, Any], field: str = "containers") -> PodRole:
    spec = ManifestSection(role.template or {}, role.path).at("spec")
    containers = [
        *(each.fields for each in spec.items_of(field)),
        {**_ray_container_fields(role, "image"), **container},
    ]
    return role._replace(template={**(role.template or {}), "spec": {**spec.fields, field: containers}})


def _cluster_roles(spec: ManifestSection, labels: Mapping[str, str]) -> tuple[PodRole, ...]:
    """Return the head and the worker groups, whose replicas the operator clamps to their bounds."""
    of_head = {**labels, "ray.io/group": "headgroup"}
    head = spec.at("headGroupSpec").build_pod_role("head", 1, {_NODE_TYPE: "head"}, of_head)
    if spec.path_if_true("enableInTreeAutoscaling"):
        options = spec.at("autoscalerOptions")
        own = {
            name: options.at(name).fields
            for name in ("resources", "securityContext")
            if options.fields.get(name) is not None
        }
        head = _with_container(head, {**_AUTOSCALER, **own})
    roles = [head]
    for group in spec.items_of("workerGroupSpecs"):
        replicas = max(group.number("replicas", 0), group.number("minReplicas", 0))
        replicas = (
            0 if group.path_if_true("suspend") else min(replicas, group.number("maxReplicas", replicas))
        )
        name, number = group.text("groupName"), replicas * group.number("numOfHosts", 1)
        role = group.build_pod_role(name, number, {"ray.io/group": name}, {**labels, _NODE_TYPE: "worker"})
        waiting = {**_WAIT_FOR_HEAD, **_ray_container_fields(role, "securityContext")}
        roles.append(_with_container(role, waiting, "initContainers"))
    return tuple(role._replace(owner=OwnerKind("ray.io/v1", "RayCluster")) for role in roles)


def _ray_job_roles(spec: ManifestSection, status: ManifestSection) -> tuple[PodRole, ...]:
    """Return the head, workers and submitter of a RayJob.

    The API server defaults `submissionMode`, so a job with a status lacks it only if the field was not
    stored. No submitter is assumed then.
    """
    if "rayClusterSpec" not in spec.fields:
        return ()
    head, *workers = _cluster_roles(spec.at("rayClusterSpec"), {})
    mode = spec.text("submissionMode") or ("" if status.fields else "K8sJobMode")
    if mode == "SidecarMode":
        return _with_container(head, _SUBMIT), *workers
    if mode != "K8sJobMode":
        return head, *workers
    if spec.at("submitterPodTemplate").fields:
        submitter = spec.build_pod_role(_SUBMITTER, 1, {}, {}, "submitterPodTemplate")
        return head, *workers, submitter._replace(owner=JOB_OWNER)
    default = {"containers": [{**_ray_container_fields(head, "image"), **_SUBMIT}], "restartPolicy": "Never"}
    return head, *workers, PodRole(_SUBMITTER, 1, {"spec": default}, owner=JOB_OWNER)


def _autoscaled_group_clauses(spec: ManifestSection) -> tuple[str, ...]:
    """Return a "not checked" note for each worker group that has no Pods until the autoscaler adds them."""
    groups = spec.items_of("workerGroupSpecs") if spec.path_if_true("enableInTreeAutoscaling") else ()
    return tuple(
        f"its worker group {each.text('groupName')} gets Pods only from the autoscaler, and was not checked"
        for each in groups
        if not (each.number("replicas", 0) or each.number("minReplicas", 0) or each.path_if_true("suspend"))
        and not each.path_if_zero("maxReplicas")
    )


def _minimum_pod_count(spec: ManifestSection) -> int:
    """Return a RayCluster's smallest number of Pods: the head plus the workers at `minReplicas`."""
    groups = (each for each in spec.items_of("workerGroupSpecs") if not each.path_if_true("suspend"))
    return 1 + sum(each.number("minReplicas", 0) * each.number("numOfHosts", 1) for each in groups)


def _kueue_errors_for_ray_cluster(manifest: Mapping[str, Any], *path: str) -> Iterator[FieldError]:
    """Yield Kueue's webhook errors for a RayCluster spec. Source: Kueue 0.19, raycluster/common.go."""
    spec, notes = ManifestSection(manifest).at(*path), ManifestSection(manifest).at("metadata", "annotations")
    if (scaled := spec.path_if_true("enableInTreeAutoscaling")) and notes.fields.get(_ELASTIC) != "true":
        rule = f'Kueue allows it only in an elastic job, which has the annotation {_ELASTIC}: "true"'
        yield faults.invalid(format_path(scaled), True, rule)
    if len(groups := spec.items_of("workerGroupSpecs")) >= MAX_POD_SETS:
        rule = f"must have at most {MAX_POD_SETS - 1} groups in a queue of Kueue"
        yield faults.invalid(format_path((*path, "workerGroupSpecs")), len(groups), rule)
    for group in (each for each in groups if each.text("groupName") == "head"):
        yield faults.invalid(
            format_path((*group.path, "groupName")), "head", "Kueue reserves it for the head group"
        )


def _ray_job_status(manifest: Mapping[str, Any]) -> OperatorStatus | None:
    """Interpret the status of a RayJob. Source: KubeRay 1.7, rayjob_controller.go."""
    _, spec, status = name_spec_and_status(manifest)
    phase, cluster = status.text("jobDeploymentStatus"), status.text("rayClusterName")
    if phase == "Running" and status.text("jobStatus") == "RUNNING":
        return OperatorStatus(OperatorProgress.RUNS, "its jobStatus is RUNNING")
    if phase == "Running" and status.text("jobStatus") == "PENDING":
        meaning = (
            "Ray is setting up its runtime_env or lacks resources for its entrypoint (jobStatus PENDING)"
        )
        said = status.quote_status("kuberay-operator", "PENDING", status.text("message"), "startTime")
        return OperatorStatus(OperatorProgress.WAITS, meaning, said if said.message else None)
    if phase == "Waiting":
        return OperatorStatus(
            OperatorProgress.WAITS, "its user has not yet submitted the job and set spec.jobId"
        )
    if phase != "Initializing":
        return None
    meaning = "it is Initializing, and is submitted only when all Pods of its RayCluster are ready"
    once_ready = "it is still Initializing, although the Pods of its RayCluster are ready"
    if cluster and "rayClusterSpec" not in spec.fields:
        namespace = ManifestSection(manifest).at("metadata").text("namespace")
        awaited = Ref("RayCluster", namespace, cluster)
        return OperatorStatus(OperatorProgress.WAITS, meaning, awaited=awaited, once_ready=once_ready)
    return OperatorStatus(OperatorProgress.WAITS_FOR_READY, meaning, once_ready=once_ready)


class RayClusterReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="RayCluster", group="ray.io", versions=("v1",), plural="rayclusters"),
            fields(spec=_CLUSTER_SPEC),
        ),
    )
    routine_warning = re.compile("(?:RayClusterPodsProvisioning|HeadPodNotFound) |Unknown $")
    controller = "kuberay-operator"
    name_label = "ray.io/cluster"
    managers = (_OPERATOR,)
    is_managed_by_kueue = True
    replaces_succeeded = True
    ends = False
    replaces_deleted_pods = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        name, spec, _ = name_spec_and_status(manifest)
        roles = _cluster_roles(spec, {self.name_label: name})
        return JobFacts(
            roles,
            suspended=spec.path_if_true("suspend"),
            manager=spec.non_default_managed_by(_OPERATOR),
            is_autoscaled=bool(spec.path_if_true("enableInTreeAutoscaling")),
            unchecked=_autoscaled_group_clauses(spec),
            enough_to_work=_minimum_pod_count(spec),
            adds_ports=True,
        )

    def kueue_webhook_errors(self, manifest: Mapping[str, Any], queue: str) -> Iterator[FieldError]:
        yield from _kueue_errors_for_ray_cluster(manifest, "spec") if queue else ()


class RayServiceReader(GeneralReader):
    """Reads a RayService. Until its RayCluster exists, its Pods come from `rayClusterConfig`."""

    name_label = _ORIGIN
    is_service = True
    is_managed_by_kueue = True

    def __init__(self) -> None:
        kept = fields(
            spec=fields("suspend", rayClusterConfig=_CLUSTER_SPEC),
            status=fields("serviceStatus", conditions=CONDITIONS),
        )
        declared = declare_generic_job_kind("RayService", "ray.io", "v1")._replace(kept=kept)
        super().__init__(
            with_unchecked_fields(declared, ".spec.rayClusterConfig.managedBy"), "kuberay-operator"
        )

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Parse a RayService. Kueue's `rayClusterConfig.suspend` counts only until a RayCluster exists."""
        general, cluster = (
            super().parse_job(manifest),
            ManifestSection(manifest).at("spec", "rayClusterConfig"),
        )
        if not cluster.fields:
            return general
        return general._replace(
            roles=_cluster_roles(cluster, {}),
            suspended=general.suspended
            or (cluster.path_if_true("suspend") if self.has_created_no_children(manifest) else ()),
            is_autoscaled=bool(cluster.path_if_true("enableInTreeAutoscaling")),
            makes={"RayCluster.ray.io": 1},
            unchecked=_autoscaled_group_clauses(cluster),
            enough_to_work=_minimum_pod_count(cluster),
            adds_ports=True,
        )

    def kueue_webhook_errors(self, manifest: Mapping[str, Any], queue: str) -> Iterator[FieldError]:
        yield from _kueue_errors_for_ray_cluster(manifest, "spec", "rayClusterConfig") if queue else ()

    def has_created_no_children(self, manifest: Mapping[str, Any]) -> bool:
        status = name_spec_and_status(manifest)[2]
        return not (status.items_of("conditions") or status.text("serviceStatus"))


class RayJobReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="RayJob", group="ray.io", versions=("v1",), plural="rayjobs"),
            fields(
                spec=fields(
                    "suspend activeDeadlineSeconds submissionMode",
                    "managedBy",
                    rayClusterSpec=_CLUSTER_SPEC,
                    submitterPodTemplate=FieldContent.POD_TEMPLATE,
                ),
                status=fields(
                    "jobStatus jobDeploymentStatus reason startTime endTime",
                    "rayClusterName",
                    message=FieldContent.TEXT,
                ),
            ),
        ),
        ".spec.rayClusterSpec.managedBy",
        ".spec.rayClusterSpec.suspend",
    )
    controller = "kuberay-operator"
    name_label = _ORIGIN
    labelled_child = "RayCluster"
    child_names = (("Job", "(.+)"), ("RayCluster", r"(.+?)(?:-raycluster)?-[a-z0-9]{5}"))
    is_managed_by_kueue = True
    keeps_its_size = True
    ends = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Parse a RayJob. If it runs on an existing RayCluster, the result has no Pod roles."""
        _, spec, status = name_spec_and_status(manifest)
        phase, suspended = status.text("jobDeploymentStatus"), spec.path_if_true("suspend")
        has_failed = phase in ("Failed", "ValidationFailed") or (
            phase == "Complete" and status.text("jobStatus") == "FAILED"
        )
        end_report = status.quote_status(
            self.controller, status.text("reason") or phase, status.text("message"), "endTime"
        )
        operator_status = _ray_job_status(manifest)
        runs = operator_status is not None and operator_status.progress is OperatorProgress.RUNS
        roles = _ray_job_roles(spec, status)
        is_to_submit = phase != "Running" and any(role.name == _SUBMITTER for role in roles)
        return JobFacts(
            roles,
            order=_AFTER_CLUSTER if is_to_submit else None,
            minimum=_minimum_pod_count(spec.at("rayClusterSpec")) if runs else None,
            operator_status=operator_status,
            makes={"RayCluster.ray.io": int(bool(roles)), "Job.batch": int(is_to_submit)},
            suspended=suspended,
            succeeded=end_report if phase == "Complete" and not has_failed else None,
            failed=end_report if has_failed else None,
            deadline=None
            if suspended
            else status.time_after_start(spec.number("activeDeadlineSeconds", None)),
            manager=spec.non_default_managed_by(_OPERATOR),
            unchecked=_autoscaled_group_clauses(spec.at("rayClusterSpec")) if roles else (_ON_OTHER_CLUSTER,),
            adds_ports=True,
        )

    def kueue_webhook_errors(self, manifest: Mapping[str, Any], queue: str) -> Iterator[FieldError]:
        """Yield what Kueue's webhook refuses in a RayJob. Source: Kueue 0.19, rayjob_webhook.go."""
        spec = ManifestSection(manifest).at("spec")
        if not (queue and spec.at("rayClusterSpec").fields):
            return
        if spec.fields.get("clusterSelector"):
            yield faults.forbidden("spec.clusterSelector", "Kueue does not allow it beside rayClusterSpec")
        yield from _kueue_errors_for_ray_cluster(manifest, "spec", "rayClusterSpec")
        if not spec.path_if_true("shutdownAfterJobFinishes"):
            rule = (
                "must be true in a queue of Kueue, because the RayCluster would keep its quota after the job"
            )
            yield faults.invalid("spec.shutdownAfterJobFinishes", False, rule)

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        """Count the missing Pods from the child RayCluster, whose replicas the autoscaler may change."""
        if not facts.roles:
            return None
        jobs = [child for child in children if child.part.ref.kind == "Job"]
        of_cluster = [role for role in facts.roles if role.name != _SUBMITTER]
        submitters = [role._replace(name=_SUBMITTER, path=()) for job in jobs for role in job.missing or ()]
        if facts.order is not None and not jobs:
            submitters = [role for role in facts.roles if role.name == _SUBMITTER]
        for child in children:
            if child.part.ref.kind == "RayCluster" and child.missing is not None:
                own = {role.name: role for role in of_cluster}
                roles = (
                    own.get(role.name, role._replace(path=()))._replace(number=role.number)
                    for role in child.missing
                )
                return [*roles, *submitters]
        submitting = {pod.key for job in jobs for pod in job.pods}
        members = [pod for pod in pods if is_active(pod) and pod.key not in submitting]
        return [*unfilled_roles(of_cluster, members), *submitters]
