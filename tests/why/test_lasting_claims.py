"""A job that lacks room for its disks or devices gets the cause that waiting does not lift."""

from copy import deepcopy

import pytest

from ganger.domain.findings.finding import Outlook
from support.paths import DATA
from support.questions.asking import answer, report

CLUSTERS = DATA / "saved_clusters" / "lasting_claims"

pytestmark = pytest.mark.slow


def why_tune(name, forks=0):
    return answer(report(name, CLUSTERS), "Job/asr/tune", forks=forks)


def test_job_waits_for_the_job_in_the_zone_of_its_disk():
    explanation = why_tune("busy-zone-of-volume", forks=20)
    assert explanation.outlook is Outlook.WAITING
    assert explanation.would_help[0].change == "wait for the end of Job protein/old"


@pytest.mark.parametrize(
    ("name", "facts"),
    [
        ("small-zone-of-volume", ["needs 5 nodes", "there are only 4", "pv-corpus) is in zone east-a"]),
        ("node-without-slice", ["2 of the 3 Pods", "h200-03 has no ResourceSlice of gpu.nvidia.com"]),
    ],
)
def test_stuck_job_gets_its_lasting_cause(name, facts):
    explanation = why_tune(name)
    cause = explanation.findings[0].text
    assert explanation.outlook is Outlook.STUCK
    assert [each for each in facts if each not in cause] == []
    assert "protein/old" not in cause


def test_node_that_has_lost_a_device_is_named_within_a_topology_domain():
    objects = report("node-without-slice", CLUSTERS)
    short = deepcopy(next(each for each in objects if each["kind"] == "ResourceSlice"))
    short["metadata"] = {"name": "short"}
    short["spec"]["nodeName"] = short["spec"]["pool"]["name"] = "h200-03"
    short["spec"]["devices"].pop()
    for each in objects:
        if each["kind"] == "PodGroup":
            each["spec"]["schedulingConstraints"] = {"topology": [{"key": "pool"}]}
    cause = answer([*objects, short], "Job/asr/tune").findings[0].text
    assert "h200-03 has only 7 usable devices" in cause
    assert "protein/old" not in cause
