"""The Pods of a dry run name the kind that really owns them, which admission policies often check."""

import pytest

from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.whatif import whatif
from ganger.why.submitted.pod_dry_run import PodDryRun
from support.objects.sample_jobs import SAMPLES
from support.objects.submitted_jobs import cluster_of
from support.running.observed import added, observed

OWNERS = {
    "AppWrapper.workload.codeflare.dev": {"batch/v1/Job"},
    "CronJob.batch": {"batch/v1/Job"},
    "JobSet.jobset.x-k8s.io": {"batch/v1/Job"},
    "LeaderWorkerSet.leaderworkerset.x-k8s.io": {"apps/v1/StatefulSet"},
    "PyTorchJob.kubeflow.org": {"kubeflow.org/v1/PyTorchJob"},
    "RayJob.ray.io": {"ray.io/v1/RayCluster"},
    "RayService.ray.io": {"ray.io/v1/RayCluster"},
    "SparkApplication.sparkoperator.k8s.io": {"sparkoperator.k8s.io/v1beta2/SparkApplication", "v1/Pod"},
    "TrainJob.trainer.kubeflow.org": {"batch/v1/Job"},
}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("kind", OWNERS)
def test_a_sent_pod_names_its_direct_owner(tmp_path, kind):
    manifests, _ = SAMPLES[kind](2, 1)
    owners = set()

    def send(pod):
        owners.update(f"{each['apiVersion']}/{each['kind']}" for each in pod["metadata"]["ownerReferences"])
        return pod

    with observed(tmp_path, added(*cluster_of()), listed=True) as cluster:
        whatif(cluster, lambda fork: apply_to_fork(fork, manifests), pod_dry_run=PodDryRun(send, ()))
    assert owners == OWNERS[kind]
