"""Deployment, ReplicaSet and StatefulSet. Source: Kubernetes 1.34, apps/v1 and their controllers."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.objects import Pod
from ganger.interpreting.workloads.jobs.manifests import (
    ManifestSection,
    field_value_error,
    format_path,
    name_spec_and_status,
)
from ganger.interpreting.workloads.jobs.operators import WATCHED, watched_namespaces
from ganger.interpreting.workloads.jobs.reader import (
    STATEFUL_SET_OWNER,
    CreationOrder,
    JobChild,
    JobFacts,
    JobReader,
    OwnerKind,
    PodNaming,
    PodRole,
    RollingUpdateLimits,
    is_active,
    unfilled_roles,
)
from ganger.interpreting.workloads.jobs.unchecked_fields import with_unchecked_fields
from ganger.interpreting.workloads.trimming.declaration import CONDITIONS, FieldContent, ReadKind, fields
from ganger.text.counts import parse_count

_REVISION: Final = "deployment.kubernetes.io/revision"
_CLAIM: Final = fields(
    "accessModes volumeMode", "storageClassName", resources=fields(requests=FieldContent.AMOUNTS)
)
CLAIM_TEMPLATES: Final = fields(metadata=fields("", "name"), spec=_CLAIM)
_ORDERED_READY: Final = CreationOrder(
    "each Pod is created only when the one before it is ready (OrderedReady)",
    ("main",),
    "with podManagementPolicy: Parallel",
)


class ReplicaSetReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="ReplicaSet", group="apps", versions=("v1",), plural="replicasets", short=("rs",)),
            fields(
                spec=fields("replicas", template=FieldContent.POD_TEMPLATE),
                status=fields(conditions=CONDITIONS),
            ),
            annotations=(_REVISION,),
        )
    )
    controller = "replicaset-controller"
    unpredicted_labels = ("controller-revision-hash", "pod-template-hash")
    replaces_succeeded = True
    replaces_deleted_pods = True
    is_service = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        _, spec, _ = name_spec_and_status(manifest)
        return JobFacts(
            (spec.build_pod_role("main", spec.number("replicas", 1), {}, {}),),
            zero=spec.path_if_zero("replicas"),
            pods_need_each_other=False,
        )


class DeploymentReader(ReplicaSetReader):
    """Reads a Deployment. During a rollout, the Pods of all its ReplicaSets count as desired.

    Missing Pods are assumed to use the new template.
    """

    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="Deployment", group="apps", versions=("v1",), plural="deployments", short=("deploy",)),
            fields(
                names=WATCHED,
                spec=fields(
                    "replicas paused",
                    template=FieldContent.POD_TEMPLATE,
                    strategy=fields("type", rollingUpdate=fields("maxSurge maxUnavailable")),
                ),
                status=fields("replicas", conditions=CONDITIONS),
            ),
            derive=watched_namespaces,
        )
    )
    controller = "deployment-controller"
    can_be_queued = False
    is_managed_by_kueue = True
    rolls_out = True

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Parse a Deployment. It counts as suspended only if it is paused and has no replicas yet."""
        _, spec, status = name_spec_and_status(manifest)
        suspended = () if status.number("replicas", 0) else spec.path_if_true("paused")
        facts = super().parse_job(manifest)
        role = facts.roles[0]._replace(owner=OwnerKind("apps/v1", "ReplicaSet"))
        return facts._replace(roles=(role,), suspended=suspended, rolling=_rolling_update_limits(spec))

    def current_children(self, children: Sequence[JobChild]) -> Sequence[JobChild]:
        return [each for each in children if each.pods or each.part.facts is None or not each.part.facts.zero]

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole]:
        """Count the missing Pods. If no ReplicaSet was read, ReplicaFailure means at least one."""
        (role,) = unfilled_roles(facts.roles, list(filter(is_active, pods)))
        of_children = sum(each.number for child in children for each in child.missing or ())
        if not any(map(is_active, pods)):
            of_children = min(of_children, role.number)  # nothing runs that a surge would be added to
        is_refused = (
            name_spec_and_status(manifest)[2].first_true_condition(self.controller, "ReplicaFailure")
            is not None
        )
        is_unseen = is_refused and not facts.zero and all(child.missing is None for child in children)
        return [role._replace(number=max(role.number, of_children, int(is_unseen)))]


def _rolling_update_limits(spec: ManifestSection) -> RollingUpdateLimits | None:
    """Return a Deployment's rollout limits; None if paused or Recreate. Source: ResolveFenceposts."""
    if spec.path_if_true("paused") or spec.at("strategy").text("type") == "Recreate":
        return None
    replicas, limits = spec.number("replicas", 1), spec.at("strategy", "rollingUpdate")
    surge, unavailable = (
        _rollout_limit_in_hundredths(limits, name, replicas) for name in ("maxSurge", "maxUnavailable")
    )
    return RollingUpdateLimits(replicas, max(unavailable // 100, int(not surge)))


def _rollout_limit_in_hundredths(limits: ManifestSection, name: str, replicas: int) -> int:
    """Convert `maxSurge` or `maxUnavailable`, a count or a percentage, to a number of Pods times 100."""
    if not isinstance(value := limits.fields.get(name, "25%"), str):
        return 100 * limits.number(name, 0)
    if not value.endswith("%") or (percent := parse_count(value.removesuffix("%"))) is None:
        raise limits.invalid_value_error(name, "must be a whole number or a percentage")
    return percent * replicas


def replica_set_sort_key(metadata: Mapping[str, Any]) -> tuple[int, str]:
    """Return a key that sorts a Deployment's current ReplicaSet last. A rollback reuses an old one."""
    revision = str((metadata.get("annotations") or {}).get(_REVISION))
    return parse_count(revision) or 0, str(metadata.get("creationTimestamp"))


class StatefulSetReader(ReplicaSetReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="StatefulSet", group="apps", versions=("v1",), plural="statefulsets", short=("sts",)),
            fields(
                spec=fields(
                    "replicas podManagementPolicy",
                    ordinals=fields("start"),
                    updateStrategy=fields(rollingUpdate=fields("partition")),
                    template=FieldContent.POD_TEMPLATE,
                    volumeClaimTemplates=CLAIM_TEMPLATES,
                ),
                status=fields(names="updateRevision"),
            ),
        ),
    )
    controller = "statefulset-controller"
    rolls_out = True
    is_managed_by_kueue = True
    in_the_way = "its waiting Pods"

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        """Parse a StatefulSet.

        Its Pods count as independent replicas, not as a gang, if they request no devices and either start in
        order or have volume claim templates.
        """
        name, spec, status = name_spec_and_status(manifest)
        is_partial = spec.at("updateStrategy", "rollingUpdate").number("partition", 0) > 0
        is_parallel = spec.text("podManagementPolicy") == "Parallel"
        order = None if is_parallel else _ORDERED_READY
        facts = super().parse_job(manifest)
        role, pod = with_claim_templates(facts.roles[0], spec), f"{name}-{{index}}"
        may_be_gang = _uses_devices(role) or (is_parallel and role == facts.roles[0])
        own = ("statefulset.kubernetes.io/pod-name", pod), ("apps.kubernetes.io/pod-index", "{index}")
        naming = PodNaming(pod, own, first=spec.at("ordinals").number("start", 0))
        return facts._replace(
            roles=(role._replace(naming=naming, owner=STATEFUL_SET_OWNER),),
            order=order,
            pods_need_each_other=may_be_gang,
            revision="" if is_partial else status.text("updateRevision"),
        )

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole]:
        """Count the missing Pods, ignoring Pods of children: a LeaderWorkerSet's leader owns its workers."""
        below = {pod.key for child in children for pod in child.pods}
        return unfilled_roles(facts.roles, [pod for pod in pods if is_active(pod) and pod.key not in below])


def _uses_devices(role: PodRole) -> bool:
    spec = ManifestSection(role.template or {}, role.path).at("spec")
    sides = (
        each.at("resources", side) for each in spec.items_of("containers") for side in ("requests", "limits")
    )
    return bool(spec.fields.get("resourceClaims")) or any(
        "/" in name for each in sides for name in each.fields
    )


def with_claim_templates(role: PodRole, spec: ManifestSection) -> PodRole:
    """Give each Pod of `role` its own claim for each of the volumeClaimTemplates."""
    claims = spec.fields.get("volumeClaimTemplates")
    if not claims or role.template is None:
        return role
    try:
        ephemeral = {
            each["metadata"]["name"]: {"volumeClaimTemplate": {"spec": each["spec"]}} for each in claims
        }
    except (KeyError, TypeError) as error:
        raise field_value_error(
            f"{format_path(spec.path)}.volumeClaimTemplates", "each must have metadata.name and spec"
        ) from error
    pod = role.template.get("spec") or {}
    volumes = [each for each in pod.get("volumes") or () if each.get("name") not in ephemeral]
    volumes += ({"name": name, "ephemeral": claim} for name, claim in ephemeral.items())
    return role._replace(
        template={**role.template, "spec": {**pod, "volumes": volumes}}, kept_volumes=tuple(ephemeral)
    )
