"""A job of each declared kind, with the objects and the Pods that its controllers make."""

from typing import NamedTuple

from ganger.testing.manifests import GPU
from support.objects.job_objects import new_job, owned
from support.questions.creating import spec_of, thing


class SampleJob(NamedTuple):
    """A user submits `written`, the job last. Its controllers then make the objects in `children`."""

    written: list
    children: list


def template_of(gpus, policy="Never"):
    spec = spec_of(limits={GPU: str(gpus)}, restartPolicy=policy)
    return {"metadata": {"labels": {"app": "train"}}, "spec": spec}


def pods_of(owner, names, gpus, **labels):
    refusal = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    amounts = {GPU: str(gpus)}
    for name in names:
        status = {"phase": "Pending", "conditions": [refusal]}
        pod = thing("Pod", name, spec=spec_of(amounts, amounts), status=status)
        pod["metadata"]["labels"] = {"app": "train", **labels}
        yield owned(pod, owner)


def numbered(prefix, size, first=0):
    return [f"{prefix}-{index}" for index in range(first, size)]


def with_own_pods(job, size, gpus, prefix="train"):
    return SampleJob([job], [*pods_of(job, numbered(prefix, size), gpus)])


def owning(job, inner, *needed):
    """`job`, which makes the job of `inner`."""
    return SampleJob([*needed, job], [owned(inner.written[-1], job), *inner.children])


def job_spec(size, gpus):
    return {"parallelism": size, "completions": size, "template": template_of(gpus)}


def batch_job(size, gpus, name="train"):
    return with_own_pods(new_job("Job", name, **job_spec(size, gpus)), size, gpus, name)


def cron_job(size, gpus):
    job = new_job("CronJob", schedule="0 0 * * *", jobTemplate={"spec": job_spec(size, gpus)})
    return owning(job, batch_job(size, gpus, "train-29453760"))


def service(kind, size, gpus, name="train", **spec):
    selector, template = {"matchLabels": {"app": "train"}}, template_of(gpus, "Always")
    job = new_job(kind, name, replicas=size, selector=selector, template=template, **spec)
    return with_own_pods(job, size, gpus, name)


def deployment(size, gpus):
    return owning(service("Deployment", size, gpus).written[0], service("ReplicaSet", size, gpus, "train-5d"))


def job_set(size, gpus):
    job = new_job("JobSet", replicatedJobs=[{"name": "node", "template": {"spec": job_spec(size, gpus)}}])
    return owning(job, batch_job(size, gpus, "train-node-0"))


def leader_worker_set(size, gpus):
    group = {"size": size, "workerTemplate": template_of(gpus, "Always")}
    job = owning(new_job("LeaderWorkerSet", leaderWorkerTemplate=group), service("StatefulSet", 1, gpus))
    workers = service("StatefulSet", size - 1, gpus, "train-0", podManagementPolicy="Parallel")
    return SampleJob(
        job.written, [*job.children, owned(*workers.written, job.children[-1]), *workers.children]
    )


def replica_specs(kind, field):
    def sample(size, gpus):
        template, framework = template_of(gpus), kind.removesuffix("Job").lower()
        template["spec"]["containers"][0]["name"] = "tensorflow" if kind == "TFJob" else framework
        job = new_job(kind, **{field: {"Worker": {"replicas": size, "template": template}}})
        return with_own_pods(job, size, gpus, "train-worker")

    return sample


def runtime(kind="ClusterTrainingRuntime", jobs=None, **spec):
    """A runtime `torch`. Its trainer has no resources."""
    template = {"spec": {"replicatedJobs": jobs or [step("node", "trainer")]}}
    namespace = "team" if kind == "TrainingRuntime" else ""
    spec = {"mlPolicy": {"numNodes": 1, "torch": {}}, "template": template, **spec}
    return thing(kind, "torch", api="trainer.kubeflow.org/v1alpha1", namespace=namespace, spec=spec)


def step(name, ancestor=None, resources=None, **fields):
    """A replicated job of a runtime."""
    labels = {"trainer.kubeflow.org/trainjob-ancestor-step": ancestor} if ancestor else {}
    pod = {"spec": {"containers": [{"name": "node", "image": "i", "resources": resources or {}}]}}
    return {"name": name, "template": {"metadata": {"labels": labels}, "spec": {"template": pod}}, **fields}


def train_job(size, gpus):
    trainer = {"numNodes": size, "resourcesPerNode": {"limits": {GPU: gpus}}}
    return owning(
        new_job("TrainJob", runtimeRef={"name": "torch"}, trainer=trainer), job_set(size, gpus), runtime()
    )


def ray_spec(size, gpus):
    workers = {"groupName": "gpu", "replicas": size - 1, "template": template_of(gpus)}
    return {"headGroupSpec": {"template": template_of(gpus)}, "workerGroupSpecs": [workers]}


def ray_cluster(size, gpus, name="train"):
    job = new_job("RayCluster", name, **ray_spec(size, gpus))
    head = pods_of(job, [f"{name}-head-x"], gpus, **{"ray.io/node-type": "head"})
    workers = pods_of(job, numbered(f"{name}-gpu-worker", size, 1), gpus, **{"ray.io/group": "gpu"})
    return SampleJob([job], [*head, *workers])


def on_ray(kind, field, **spec):
    def sample(size, gpus):
        job = new_job(kind, **{field: ray_spec(size, gpus)}, **spec)
        return owning(job, ray_cluster(size, gpus, "train-x7k2p"))

    return sample


def spark_application(size, gpus):
    pod = {"gpu": {"name": GPU, "quantity": gpus}}
    job = new_job("SparkApplication", driver=pod, executor=pod | {"instances": size - 1})
    driver = pods_of(job, ["train-driver"], gpus, **{"spark-role": "driver"})
    executors = pods_of(job, numbered("train-exec", size, 1), gpus, **{"spark-role": "executor"})
    return SampleJob([job], [*driver, *executors])


def volcano_job(size, gpus):
    tasks = [{"name": "worker", "replicas": size, "template": template_of(gpus)}]
    job = new_job("Job-volcano", tasks=tasks, schedulerName="default-scheduler")
    return with_own_pods(job, size, gpus, "train-worker")


def app_wrapper(size, gpus):
    wrapped = {key: value for key, value in job_set(size, gpus).written[0].items() if key != "status"}
    return owning(new_job("AppWrapper", components=[{"template": wrapped}]), job_set(size, gpus))


OWN_KIND = "ElasticJob.elastic.example.com"


def own_kind(size, gpus):
    """A kind that its user declares."""
    role = {"path": ".spec.replicaSpecs.*", "replicas": ".replicas", "template": ".template"}
    spec = {"kind": "ElasticJob", "versions": ["v1"], "roles": [role]}
    declaration = thing(
        "JobKind", "elasticjobs.elastic.example.com", api="ganger.dev/v1", namespace="", spec=spec
    )
    workers = {"worker": {"replicas": size, "template": template_of(gpus)}}
    job = thing("ElasticJob", "train", api="elastic.example.com/v1", spec={"replicaSpecs": workers})
    return SampleJob([declaration, job], with_own_pods(job, size, gpus, "train-worker").children)


SAMPLES = {
    OWN_KIND: own_kind,
    "AppWrapper.workload.codeflare.dev": app_wrapper,
    "CronJob.batch": cron_job,
    "Deployment.apps": deployment,
    "JAXJob.kubeflow.org": replica_specs("JAXJob", "jaxReplicaSpecs"),
    "Job.batch": batch_job,
    "Job.batch.volcano.sh": volcano_job,
    "JobSet.jobset.x-k8s.io": job_set,
    "LeaderWorkerSet.leaderworkerset.x-k8s.io": leader_worker_set,
    "MPIJob.kubeflow.org": replica_specs("MPIJob", "mpiReplicaSpecs"),
    "PaddleJob.kubeflow.org": replica_specs("PaddleJob", "paddleReplicaSpecs"),
    "PyTorchJob.kubeflow.org": replica_specs("PyTorchJob", "pytorchReplicaSpecs"),
    "RayCluster.ray.io": ray_cluster,
    "RayJob.ray.io": on_ray("RayJob", "rayClusterSpec", submissionMode="HTTPMode"),
    "RayService.ray.io": on_ray("RayService", "rayClusterConfig"),
    "ReplicaSet.apps": lambda size, gpus: service("ReplicaSet", size, gpus),
    "SparkApplication.sparkoperator.k8s.io": spark_application,
    "StatefulSet.apps": lambda size, gpus: service("StatefulSet", size, gpus, podManagementPolicy="Parallel"),
    "TFJob.kubeflow.org": replica_specs("TFJob", "tfReplicaSpecs"),
    "TrainJob.trainer.kubeflow.org": train_job,
    "XGBoostJob.kubeflow.org": replica_specs("XGBoostJob", "xgbReplicaSpecs"),
}
"""By kind, a function of the number of Pods, at least 2, and of the GPUs of each."""
