"""When the Pods of a cluster show that its API server adds the toleration for GPUs."""

import pytest

from ganger.interpreting.workloads.creation.added_tolerations import describe_added_tolerations
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from support.objects.job_objects import batch_job, new_job, pod, subject
from support.questions.asking import answer, case_of
from support.questions.creating import spec_of, thing

GPU = "nvidia.com/gpu"
ADDED = {"key": GPU, "operator": "Exists", "effect": "NoSchedule"}
ASKS = spec_of(limits={GPU: "1"})
TOLERATES = ASKS | {"tolerations": [ADDED]}
LATER = "2026-01-02T00:00:00Z"
ROOM = {"allocatable": {"cpu": "64", "memory": "64Gi", "pods": "110", GPU: "8"}}
PLAIN = thing("Node", "n", namespace="", status=ROOM)
TAINTED = PLAIN | {"spec": {"taints": [{"key": GPU, "value": "present", "effect": "NoSchedule"}]}}
OLDER = batch_job("older", template={"spec": ASKS})


def running(name, spec, by=OLDER, **metadata):
    return pod(name, by, **metadata) | {"spec": spec | {"nodeName": "n"}}


def with_metadata(manifest, **metadata):
    return manifest | {"metadata": manifest["metadata"] | metadata}


SHOWS = running("older-x", TOLERATES)
OF_CLASS = {"runtimeClassName": "gpu"}
EDITED = with_metadata(new_job("StatefulSet", "older", template={"spec": ASKS}), generation=2)


def assumed(objects, spec=ASKS):
    with case_of(objects, "Job/team/train") as case:
        created = template_as_created(case.state, "team", {"spec": spec})["spec"]
        return created.get("tolerations", []), describe_added_tolerations(case.state, spec)


def test_gpu_toleration_is_assumed_if_a_pod_has_one_its_template_lacks():
    tolerations, (sentence,) = assumed([TAINTED, OLDER, SHOWS])
    assert tolerations == [ADDED]
    assert (GPU in sentence, "older" in sentence) == (True, False)


def test_gpu_toleration_is_still_assumed_if_only_an_older_pod_lacks_it():
    newer = with_metadata(SHOWS, creationTimestamp=LATER)
    assert assumed([TAINTED, OLDER, running("early", ASKS), newer])[0] == [ADDED]


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param([batch_job("older", template={"spec": TOLERATES}), SHOWS], id="written by its user"),
        pytest.param([SHOWS], id="owner not read"),
        pytest.param(
            [OLDER, SHOWS, running("new", ASKS, creationTimestamp=LATER)], id="a newer Pod lacks it"
        ),
        pytest.param(
            [OLDER, running("older-x", ASKS | {"tolerations": [ADDED | {"effect": ""}]})], id="other"
        ),
        pytest.param([OLDER, with_metadata(SHOWS, labels={"kueue.x-k8s.io/managed": "true"})], id="by Kueue"),
        pytest.param([OLDER, with_metadata(SHOWS, labels={"job-name": "older-one"})], id="of another Job"),
        pytest.param([with_metadata(OLDER, creationTimestamp=LATER), SHOWS], id="older than the job"),
        pytest.param([batch_job("older", template={"spec": ASKS | OF_CLASS}), SHOWS], id="by a RuntimeClass"),
        pytest.param([EDITED, running("older-0", TOLERATES, EDITED)], id="template edited since"),
    ],
)
def test_no_toleration_is_assumed_on_weak_evidence(objects):
    assert assumed([TAINTED, *objects]) == ([], ())


@pytest.mark.parametrize(
    ("node", "spec"),
    [
        (PLAIN, ASKS),
        (TAINTED, spec_of({"cpu": "1"})),
        (TAINTED, ASKS | {"tolerations": [{"operator": "Exists"}]}),
    ],
    ids=["no taint", "no GPU", "tolerates all"],
)
def test_no_toleration_is_assumed_where_it_changes_nothing(node, spec):
    assert assumed([node, OLDER, SHOWS], spec) == (spec.get("tolerations", []), ())


def test_why_assumes_the_toleration_for_a_job_without_pods():
    job = batch_job(template={"spec": ASKS}, suspend=True)
    alone, shown = (answer([TAINTED, job, *more], subject(job)) for more in ([], [OLDER, SHOWS]))
    assert ("taint" in repr(alone.findings), "taint" in repr(shown.findings)) == (True, False)
