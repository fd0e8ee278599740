"""`/rejections` beside the history of a Pod, a group or a job."""

import pytest

from ganger.interpreting.workloads.jobs.pods_of_jobs import expand_job
from support.objects import gang_jobs as jobs
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1

OURS = f"{GANGER_V1}/namespaces/default"


@pytest.fixture(autouse=True)
def _rejected(api):
    job = expand_job(jobs.job(5, jobs.GANG))
    large = [pod("g-0", cpu="99", group="g"), pod("lone", cpu="99")]
    api.served.requests.cluster.apply([node("n1"), group("g", 1), *large, *job.objects, *job.pods])
    api.settle()


@pytest.mark.parametrize(
    ("named", "gang"),
    [
        ("podgroups/g", "PodGroup/default/g"),
        ("pg/g", "PodGroup/default/g"),
        ("pods/g-0", "PodGroup/default/g"),
        ("pods/lone", "Pod/default/lone"),
        ("jobs/train", "PodGroup/default/train-"),
    ],
)
def test_an_object_has_its_own_part_of_the_whole_list(api, named, gang):
    own = [each for each in api.get(f"{GANGER_V1}/rejections")["items"] if each["gang"].startswith(gang)]
    assert own
    assert api.get(f"{OURS}/{named}/rejections")["items"] == own
    assert api.get(f"{OURS}/{named}/rejections?by=gang")["rejections"] == len(own)
    assert api.get(f"{OURS}/{named}/rejections?stage=queue")["items"] == []


def test_a_deleted_pod_keeps_its_rejections(api):
    before = api.get(f"{OURS}/pods/lone/rejections")["items"]
    assert api.client.delete("/api/v1/namespaces/default/pods/lone").is_success
    assert api.get(f"{OURS}/pods/lone/rejections")["items"] == before


@pytest.mark.parametrize(
    ("path", "code", "message"),
    [
        ("podgroups/absent/rejections", 404, "absent"),
        ("jobs/absent/rejections", 404, "absent"),
        ("resourcequotas/gpus/rejections", 404, "only Pods, groups and jobs have rejections"),
        ("podgroups/g/rejections?object=lone", 400, "object"),
        ("podgroups/g/rejections?namespace=other", 400, "namespace"),
    ],
)
def test_what_has_no_rejections_or_names_a_second_object_is_refused(api, path, code, message):
    refusal = api.refused("GET", f"{OURS}/{path}")
    assert refusal[0] == code
    assert message in refusal[2]
