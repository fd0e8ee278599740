"""The controllers of a TrainJob that overrides nothing, and of its JobSet with one Job."""

from support.objects.job_objects import owned
from support.stopped_jobs.cluster import name_of
from support.twins.cluster import Unplayable
from support.twins.jobs import Run, validate_template
from support.twins.samples import merged


class TrainRun(Run):
    def __init__(self, cluster, manifest):
        reference = manifest["spec"]["runtimeRef"]
        namespace = "" if reference["kind"] == "ClusterTrainingRuntime" else "team/"
        runtime = cluster.get(reference["kind"], namespace + reference["name"])
        if runtime is None:
            raise Unplayable("nothing plays a TrainJob without a runtime")
        spec = runtime["spec"]["template"]["spec"]
        (part,) = spec["replicatedJobs"]
        validate_template(part["template"])
        train_job = cluster.apply(manifest)
        name = name_of(train_job)
        self._job_set = cluster.create(
            "JobSet", name, api="jobset.x-k8s.io/v1alpha2", owner=train_job, spec=spec
        )
        labels = {
            "jobset.sigs.k8s.io/jobset-name": name,
            "jobset.sigs.k8s.io/replicatedjob-name": part["name"],
        }
        job = {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"name": f"{name}-{part['name']}-0", "namespace": "team", "labels": labels},
            "spec": merged(part["template"]["spec"], {"template": {"metadata": {"labels": labels}}}),
        }
        job["spec"]["completions"] = job["spec"]["parallelism"]  # as Trainer's JobSet plugin does
        super().__init__(cluster, owned(job, self._job_set))
        self.submitted = train_job

    @property
    def makes_progress(self):
        return self.is_running

    def finish(self):
        super().finish()
        self.cluster.set_condition(self._job_set, "Completed", True, "AllJobsCompleted")
        self.cluster.set_condition(self.submitted, "Complete", True, "AllJobsCompleted")

    def delete(self):
        self.cluster.delete(self.submitted)
        self.cluster.delete(self._job_set)
        super().delete()
