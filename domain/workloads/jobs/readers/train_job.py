"""TrainJob. Source: Kubeflow Trainer 2, trainer.kubeflow.org/v1alpha1."""

from collections.abc import Mapping, Sequence
from typing import Any

from ganger.domain.kube.kinds import Kind
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.manifests import sections_of
from ganger.domain.workloads.jobs.reader import JobChild, JobFacts, JobReader, PodRole
from ganger.domain.workloads.jobs.readers.job_set import JOB_SET_NAME
from ganger.domain.workloads.kept.declaration import CONDITIONS, ReadKind, fields


class TrainJobReader(JobReader):
    """Its templates are in a runtime, which is not read. So only its JobSet tells which Pods it wants."""

    declared = ReadKind(
        Kind(name="TrainJob", group="trainer.kubeflow.org", versions=("v1alpha1",), plural="trainjobs"),
        fields(
            spec=fields(
                "suspend", "managedBy", runtimeRef=fields("kind", "name"), trainer=fields("numNodes")
            ),
            status=fields(conditions=CONDITIONS),
        ),
    )
    controller = "trainjob-controller"
    name_label = JOB_SET_NAME
    child_names = (("JobSet", "(.+)"),)
    managers = ("trainer.kubeflow.org/trainjob-controller",)
    is_managed_by_kueue = True
    returns_quota_early = True

    def facts(self, manifest: Mapping[str, Any]) -> JobFacts:
        _, spec, status = sections_of(manifest)
        return JobFacts(
            (PodRole("node", spec.at("trainer").number("numNodes", 1), None),),
            suspended=spec.if_true("suspend"),
            succeeded=status.condition(self.controller, "Complete"),
            failed=status.condition(self.controller, "Failed"),
            manager=spec.manager(*self.managers),
            unchecked=("the templates of its Pods are in its runtime, which was not read",),
        )

    def missing(
        self, manifest: Mapping[str, Any], facts: JobFacts, pods: Sequence[Pod], children: Sequence[JobChild]
    ) -> Sequence[PodRole] | None:
        for child in children:
            if child.missing is not None:
                return [role._replace(path=()) for role in child.missing]
        return super().missing(manifest, facts, pods, children)
