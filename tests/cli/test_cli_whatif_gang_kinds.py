"""A saved PodGroup of another system shows that the cluster serves its kind."""

import json
from pathlib import Path

import pytest

from support.objects import build
from support.objects.submitted_manifests import manifest

COSCHEDULING, VOLCANO = "scheduling.x-k8s.io/v1alpha1", "scheduling.volcano.sh/v1beta1"
LABEL = "scheduling.x-k8s.io/pod-group"


def pod_group(api, name):
    metadata = {"name": name, "namespace": "default", "uid": name}
    return {"apiVersion": api, "kind": "PodGroup", "metadata": metadata, "spec": {"minMember": 1}}


def labelled_pod():
    pod = build.pod("old")
    pod["metadata"]["labels"] = {LABEL: "absent"}
    return pod


def save(name, items, **more):
    Path(name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items, **more}))


@pytest.mark.parametrize(
    ("saved", "starts"),
    [
        pytest.param([pod_group(COSCHEDULING, "old")], True, id="a PodGroup of the same system"),
        pytest.param([pod_group(VOLCANO, "old")], None, id="a PodGroup of another system"),
        pytest.param([labelled_pod()], None, id="only a Pod that names a PodGroup"),
        pytest.param([], None, id="no PodGroup"),
    ],
)
def test_a_new_pod_group_is_trusted_if_the_dump_has_one_of_its_kind(ganger, folder, saved, starts):
    facts = {"time": "2027-01-01T00:00:00Z", "listed": [{"kind": "Job.batch"}]}
    save("dump.json", [build.node("n1", gpu=8), *saved], ganger=facts)
    job = manifest("Job")
    job["spec"]["template"]["metadata"] = {"labels": {LABEL: "new"}}
    save("change.json", [pod_group(COSCHEDULING, "new"), job])

    result = ganger("whatif", "-f", "change.json", "--from", "dump.json", "-o", "json")

    assert [each["starts"] for each in json.loads(result.out)["submitted"]] == [starts]
