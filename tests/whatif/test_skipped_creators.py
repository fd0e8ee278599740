"""`whatif` cannot tell if a skipped manifest may create all that a job lacks."""

import pytest

from ganger.domain.events import KindListed
from ganger.domain.kube.kinds import CLAIM_KINDS, NODE, PRIORITY_CLASS
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.skipped_creators import with_doubts_from_skipped
from ganger.whatif.whatif import whatif
from support.objects.submitted_jobs import claim_of, cluster_of, job, kueue, thing
from support.running.observed import added, observed

TEMPLATE = {"resourceClaims": [{"name": "a", "resourceClaimTemplateName": "weave-link"}]}
NETWORK = {"name": "main", "image": "app", "resources": {"limits": {"example.com/weave-link": "1"}}}


def mounting(claim):
    return job(2, 1, volumes=[{"name": "a", "persistentVolumeClaim": {"claimName": claim}}])


def custom(name, spec=None):
    return thing("example.com/v1", "Bundle", name, spec)


def domain(template, namespace="default"):
    spec = {"channel": {"resourceClaimTemplate": {"name": template}}}
    return thing("resource.nvidia.com/v1beta1", "ComputeDomain", "weave", spec, namespace)


def answer_for(folder, manifest):
    claim = thing("v1", "PersistentVolumeClaim", "data", claim_of("1Gi") | {"storageClassName": "weave-link"})
    objects = cluster_of(thing("v1", "ServiceAccount", "default"), claim, *kueue(8))
    with observed(folder, added(*objects), listed=True) as cluster:
        cluster.append_observed([KindListed(kind=kind.name) for kind in (NODE, PRIORITY_CLASS, *CLAIM_KINDS)])
        return whatif(cluster, lambda fork: apply_to_fork(fork, [manifest]))


def verdicts(folder, manifest, *skipped):
    """Return whether the job starts, with each of the `skipped` manifests alone."""
    result = answer_for(folder, manifest)
    return [with_doubts_from_skipped(result, [each]).submitted[0].starts for each in skipped]


@pytest.mark.slow(one_in=9, ci_one_in=2)
@pytest.mark.parametrize(
    "manifest",
    [
        pytest.param(job(2, 1, **TEMPLATE), id="claim template"),
        pytest.param(
            job(2, 1, resourceClaims=[{"name": "a", "resourceClaimName": "weave-link"}]), id="claim"
        ),
        pytest.param(mounting("weave-link"), id="volume claim"),
        pytest.param(mounting("data"), id="storage class"),
        pytest.param(job(2, 1, serviceAccountName="weave-link"), id="service account"),
        pytest.param(job(2, 1, priorityClassName="weave-link"), id="priority class"),
        pytest.param(job(2, 1, of_job={"labels": {"kueue.x-k8s.io/queue-name": "weave-link"}}), id="queue"),
        pytest.param(job(2, 1, schedulingGroup={"podGroupName": "weave-link"}), id="group"),
        pytest.param(job(2, 1, containers=[NETWORK]), id="resource"),
    ],
)
def test_only_a_custom_resource_with_the_missing_name_raises_a_doubt(tmp_path, manifest):
    related = custom("weave"), custom("other", {"targets": ["weave-link"]})
    unrelated = custom("other"), thing("v1", "Service", "weave-link")
    assert verdicts(tmp_path, manifest, *related, *unrelated) == [None, None, False, False]


def test_compute_domain_creates_only_the_template_that_it_names(tmp_path):
    domains = domain("weave-link"), domain("weave-lnk"), domain("weave-link", "other")
    assert verdicts(tmp_path, job(2, 1, **TEMPLATE), *domains) == [None, False, False]


def test_job_with_a_further_cause_would_still_not_start(tmp_path):
    manifest = job(2, 1, serviceAccountName="weave", priorityClassName="gone")
    assert verdicts(tmp_path, manifest, custom("weave")) == [False]
