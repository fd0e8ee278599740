"""TrainJob and its runtimes. Source: Kubeflow Trainer 2.3 and 2.4, pkg/runtime.

The controller takes the JobSet in the runtime, patches it, sets the size and the resources of its trainer,
and creates it. It stores a snapshot of the runtime. So once the JobSet exists, that alone determines the
Pods.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.api_history import RUNTIME
from ganger.interpreting.workloads.jobs.manifests import (
    ManifestSection,
    fault_of,
    field_value_error,
    name_spec_and_status,
)
from ganger.interpreting.workloads.jobs.reader import GroupRequest, JobChild, JobFacts, JobReader, PodRole
from ganger.interpreting.workloads.jobs.readers.job_set import (
    JOB_SET_NAME,
    PLACEMENT,
    SCHEDULING,
    UNCHECKED_OF_JOBS,
    WAITS_FOR_ITSELF,
    JobSetReader,
    roles_created_later,
    with_doubt_about_order,
    with_groups_of_set,
)
from ganger.interpreting.workloads.jobs.unchecked_fields import UNCHECKED, with_unchecked_fields
from ganger.interpreting.workloads.read_kinds.objects import find_manifest, is_kind_read
from ganger.interpreting.workloads.trimming.declaration import (
    CONDITIONS,
    FieldContent,
    ReadKind,
    fields,
    merged_fields,
)

_GROUP: Final = "trainer.kubeflow.org"
_ANCESTOR: Final = "trainer.kubeflow.org/trainjob-ancestor-step"
_STEPS: Final = ("dataset-initializer", "model-initializer", "trainer")
_NODE: Final = "node"
"""The name of the trainer's container, and of the replicated job of MPI's workers."""
_TRAINER_PORT: Final = 29500
_MERGE_KEYS: Final = {
    **dict.fromkeys(("containers", "initContainers", "replicatedJobs", "schedulingGates", "volumes"), "name"),
    "ports": "containerPort",
}

_JOB_SET: Final = JobSetReader()
_METADATA: Final = fields(annotations=fields("", " ".join(PLACEMENT)))
_LABELS: Final = fields(labels=fields(_ANCESTOR, "kueue.x-k8s.io/queue-name"))
_OF_STEPS: Final = fields(replicatedJobs=fields(template=fields(metadata=_LABELS)))
_PATCHED_JOBS: Final = fields(
    names="name", template=fields(metadata=_METADATA, spec=fields(template=FieldContent.POD_PATCH))
)


def _declare_runtime_kind(name: str, *, namespaced: bool) -> ReadKind:
    plural = f"{name.lower()}s"
    kind = Kind(name=name, group=_GROUP, versions=("v1alpha1",), plural=plural, namespaced=namespaced)
    spec = fields(
        mlPolicy=fields("numNodes", mpi=fields("runLauncherAsNode"), torch={}, jax={}, xgboost={}),
        podGroupPolicy=fields(coscheduling={}),
        scheduling=SCHEDULING,
        template=fields(
            metadata={**_METADATA, **_LABELS}, spec=merged_fields(_JOB_SET.declared.kept["spec"], _OF_STEPS)
        ),
    )
    unchecked = (f".spec.template{path}" for path in (".spec.managedBy", UNCHECKED_OF_JOBS))
    return with_unchecked_fields(ReadKind(kind, fields(spec=spec)), *unchecked)


_CLUSTER_RUNTIME: Final = _declare_runtime_kind("ClusterTrainingRuntime", namespaced=False)


class TrainJobReader(JobReader):
    declared = with_unchecked_fields(
        ReadKind(
            Kind(name="TrainJob", group=_GROUP, versions=("v1alpha1",), plural="trainjobs"),
            fields(
                spec=fields(
                    "suspend",
                    "managedBy",
                    runtimeRef=fields("apiGroup kind", "name"),
                    trainer=fields(
                        "numNodes",
                        "image",
                        resourcesPerNode=fields(requests=FieldContent.AMOUNTS, limits=FieldContent.AMOUNTS),
                    ),
                    annotations=_METADATA["annotations"],
                    runtimePatches=fields(
                        trainingRuntimeSpec=fields(
                            template=fields(metadata=_METADATA, spec=fields(replicatedJobs=_PATCHED_JOBS))
                        )
                    ),
                ),
                status=fields(conditions=CONDITIONS),
            ),
        ),
    )
    named_kinds = (_CLUSTER_RUNTIME, _declare_runtime_kind("TrainingRuntime", namespaced=True))
    controller = "trainjob-controller"
    name_label = JOB_SET_NAME
    child_names = (("JobSet", "(.+)"),)
    managers = ("trainer.kubeflow.org/trainjob-controller",)
    keeps_its_size = True
    is_managed_by_kueue = True
    returns_quota_early = True

    def with_referenced_objects(self, manifest: Mapping[str, Any], state: State) -> Mapping[str, Any]:
        ref = _runtime_ref(manifest)
        kind = next(
            (each for each in self.named_kinds if each.name == f"{ref.kind}.{_runtime_api_group(manifest)}"),
            None,
        )
        if kind is None or not ref.name or not is_kind_read(state, kind, ref.namespace):
            return manifest
        if (runtime := find_manifest(state, kind, ref.key)) is None:
            return {**manifest, RUNTIME: None}
        return _with_runtime(manifest, runtime)

    def with_given_objects(
        self, manifest: Mapping[str, Any], given: Iterable[Mapping[str, Any]]
    ) -> Mapping[str, Any]:
        ref = _runtime_ref(manifest)
        for runtime in given:
            metadata = ManifestSection(runtime).at("metadata")
            is_in_place = not ref.namespace or metadata.text("namespace") in ("", ref.namespace)
            if (runtime["kind"], metadata.text("name")) == (ref.kind, ref.name) and is_in_place:
                return _with_runtime(manifest, runtime)
        return manifest

    def parse_job(self, manifest: Mapping[str, Any]) -> JobFacts:
        _, spec, status = name_spec_and_status(manifest)
        facts = JobFacts(
            (PodRole(_NODE, spec.at("trainer").number("numNodes", 1), None),),
            suspended=spec.path_if_true("suspend"),
            succeeded=status.first_true_condition(self.controller, "Complete"),
            failed=status.first_true_condition(self.controller, "Failed"),
            manager=spec.non_default_managed_by(*self.managers),
        )
        if RUNTIME not in manifest:
            unread = "the templates of its Pods are in its runtime, which was not read"
            return facts._replace(unchecked=() if manifest.get(UNCHECKED) else (unread,))
        if manifest[RUNTIME] is None:
            return facts._replace(absent=_runtime_ref(manifest))
        try:
            job_set = _build_job_set(manifest)
            inner = _facts_of_job_set(job_set, ManifestSection(manifest[RUNTIME]).at("spec"))
        except ValueError as error:
            fault = fault_of(error)
            raise field_value_error(f"in the JobSet of its runtime, {fault.field}", fault.message) from None
        kind = _JOB_SET.declared.kind
        is_gang = "coscheduling" in ManifestSection(manifest).at(RUNTIME, "spec", "podGroupPolicy").fields
        return facts._replace(
            roles=_roles_without_paths(inner.roles),
            order=inner.order,
            makes={**inner.makes, _JOB_SET.declared.name: 1},
            made_objects=({**job_set, "apiVersion": kind.api_version, "kind": kind.name},),
            unchecked=(*inner.unchecked, *([WAITS_FOR_ITSELF] if is_gang and inner.order else ())),
            minimum=inner.minimum,
            other_gang="spec.podGroupPolicy of its runtime" if is_gang else inner.other_gang,
            groups=tuple(_as_request_of_train_job(each, spec.at("trainer")) for each in inner.groups),
            may_be_unread_gang=inner.may_be_unread_gang,
        )

    def roles_for_quota(self, manifest: Mapping[str, Any], facts: JobFacts) -> Sequence[PodRole]:
        return (
            _JOB_SET.roles_for_quota(_build_job_set(manifest), facts)
            if manifest.get(RUNTIME)
            else facts.roles
        )

    def missing_pods(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        for child in children:
            if child.missing is not None:
                return _roles_without_paths(child.missing)
        return super().missing_pods(manifest, facts, pods, children)


def _with_runtime(train_job: Mapping[str, Any], runtime: Mapping[str, Any]) -> Mapping[str, Any]:
    if train_job.get(UNCHECKED):
        return train_job  # patches that are not evaluated can also make its Pods fit
    unchecked = [f"{path} of its {_runtime_ref(train_job).kind}" for path in runtime.get(UNCHECKED) or ()]
    return {**train_job, RUNTIME: {"spec": runtime.get("spec")}, UNCHECKED: unchecked}


def _facts_of_job_set(job_set: Mapping[str, Any], runtime: ManifestSection) -> JobFacts:
    """Parse the JobSet of a TrainJob, with the groups that Trainer itself makes for its Pods.

    Trainer's gangs do not wait for a role that depends on another member, such as MPI's launcher.
    """
    facts = _JOB_SET.parse_job(job_set)
    if runtime.fields.get("scheduling") is None:
        return facts
    facts = with_groups_of_set(facts, runtime.at("scheduling"))
    spec = ManifestSection(job_set).at("spec")
    replicated = spec.items_of("replicatedJobs")
    groups = (each._replace(later=roles_created_later(each, replicated)) for each in facts.groups)
    return with_doubt_about_order(facts._replace(groups=tuple(groups)), spec)


def _as_request_of_train_job(request: GroupRequest, trainer: ManifestSection) -> GroupRequest:
    """The request is in the runtime. The TrainJob can only make the gang of its nodes smaller."""
    follows_nodes = _NODE in request.roles and trainer.number("numNodes", None) is not None
    return request._replace(path=(), minimum_at=(*trainer.path, "numNodes") if follows_nodes else ())


def _roles_without_paths(roles: Sequence[PodRole]) -> tuple[PodRole, ...]:
    return tuple(role._replace(path=()) for role in roles)


def _runtime_api_group(train_job: Mapping[str, Any]) -> str:
    return ManifestSection(train_job).at("spec", "runtimeRef").text("apiGroup") or _GROUP


def _runtime_ref(train_job: Mapping[str, Any]) -> Ref:
    named = ManifestSection(train_job).at("spec", "runtimeRef")
    kind = named.text("kind") or _CLUSTER_RUNTIME.kind.name
    namespace = ManifestSection(train_job).at("metadata").text("namespace")
    return Ref(kind, "" if kind == _CLUSTER_RUNTIME.kind.name else namespace, named.text("name"))


def _build_job_set(train_job: Mapping[str, Any]) -> dict[str, Any]:
    """Build the JobSet that the controller would create from a TrainJob and its attached runtime."""
    name, spec, _ = name_spec_and_status(train_job)
    runtime = ManifestSection(train_job).at(RUNTIME, "spec")
    template = _strategic_merge(
        runtime.at("template").fields, {"metadata": {"annotations": spec.at("annotations").fields}}
    )
    for patch in spec.items_of("runtimePatches"):
        template = _strategic_merge(template, patch.at("trainingRuntimeSpec", "template").fields)
    jobs, policy = (
        ManifestSection(template).at("spec").required_items("replicatedJobs"),
        runtime.at("mlPolicy"),
    )
    plain = [each.text("name") for each in jobs if not _ancestor_step_of(each)]
    workers = _NODE if _NODE in plain else next(iter(plain), "")  # redaction changes the name
    sized = [
        _strategic_merge(
            each.fields, _size_patch(each, spec.at("trainer"), policy, is_worker=each.text("name") == workers)
        )
        for each in jobs
    ]
    whole: dict[str, Any] = _strategic_merge(
        template, {"metadata": {"name": name}, "spec": {"replicatedJobs": sized}}
    )
    return whole


def _ancestor_step_of(job: ManifestSection) -> str:
    return job.at("template", "metadata", "labels").text(_ANCESTOR)


def _size_patch(
    job: ManifestSection, trainer: ManifestSection, policy: ManifestSection, *, is_worker: bool
) -> dict[str, Any]:
    """Return the patch that applies the trainer's node count, resources and image to a replicated job."""
    is_trainer, is_mpi = _ancestor_step_of(job) == "trainer", "mpi" in policy.fields
    launcher_is_node = bool(policy.at("mpi").path_if_true("runLauncherAsNode"))
    size = job.at("template", "spec").number("parallelism", 1)
    if is_trainer and policy.fields:
        size = policy.number("numNodes", 1)
    if (nodes := trainer.number("numNodes", None)) is not None and (is_worker if is_mpi else is_trainer):
        size = max(nodes - 1, 1) if launcher_is_node else nodes
    names = [
        each.text("name")
        for each in job.at("template", "spec", "template", "spec").required_items("containers")
    ]
    container: dict[str, Any] = {"name": _NODE if _NODE in names else names[0]}
    if is_trainer or (is_worker and launcher_is_node):
        container["resources"] = trainer.at("resourcesPerNode").fields
    if is_trainer and trainer.text("image"):
        container["image"] = trainer.text("image")
    if is_trainer and policy.fields.keys() & {"torch", "jax", "xgboost"}:
        container["ports"] = [{"containerPort": _TRAINER_PORT}]
    spec = {"parallelism": size, "completions": size, "template": {"spec": {"containers": [container]}}}
    return {"template": {"spec": spec}} | ({"replicas": 1} if _ancestor_step_of(job) in _STEPS else {})


def _strategic_merge(value: Any, patch: Any, field: str = "") -> Any:
    """Return `value` after a strategic merge patch. The name of its `field` selects a list's merge key."""
    if isinstance(value, Mapping) and isinstance(patch, Mapping):
        return {
            **value,
            **{name: _strategic_merge(value.get(name), each, name) for name, each in patch.items()},
        }
    if (key := _MERGE_KEYS.get(field)) is None or value is None:
        return patch
    items = {
        str(each.fields.get(key)): each.fields for each in ManifestSection({field: value}).items_of(field)
    }
    for each in ManifestSection({field: patch}).items_of(field):
        name = str(each.fields.get(key))
        items[name] = _strategic_merge(items.get(name), each.fields)
    return list(items.values())
