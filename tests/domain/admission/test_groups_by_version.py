"""What the API servers of Kubernetes 1.37 and 1.38 admit differently."""

import re

import pytest

from ganger.domain.errors import Invalid
from support.objects.worlds import Objects, a_composite, a_group, a_workload

BASIC = {"schedulingPolicy": {"basic": {}}}
BASIC_ALL = {**BASIC, "disruptionMode": {"all": {}}}
GANG = {"schedulingPolicy": {"gang": {"minCount": 1}}}


def gang_of_groups(minimum):
    return {"schedulingPolicy": {"gang": {"minGroupCount": minimum}}}


def workload_with_tree(child=GANG, **root):
    template = {"name": "root", "podGroupTemplates": [{"name": "a", **child}], **root}
    return {**a_workload(), "spec": {"compositePodGroupTemplates": [template]}}


@pytest.mark.parametrize(
    ("manifest", "field"),
    [
        (a_group(**BASIC_ALL), "spec.disruptionMode"),
        (a_composite(**BASIC_ALL), "spec.disruptionMode"),
        (workload_with_tree(BASIC_ALL, **BASIC), "podGroupTemplates[0].disruptionMode"),
        (workload_with_tree(BASIC, **gang_of_groups(1)), "podGroupTemplates[0].schedulingPolicy"),
    ],
)
def test_1_38_refuses_a_new_object_but_updates_an_object_of_1_37(manifest, field):
    with pytest.raises(Invalid, match=re.escape(f"{field}: Invalid value")):
        Objects(manifest, minor=38)
    upgraded = Objects(manifest, minor=37)
    upgraded.minor = 38
    labelled = {**manifest, "metadata": {**manifest["metadata"], "labels": {"a": "b"}}}
    assert upgraded.apply(labelled).change == "configured"


@pytest.mark.parametrize("build", [a_composite, workload_with_tree])
def test_min_group_count_can_change_only_in_1_38_and_the_policy_cannot(build):
    before, after = build(**gang_of_groups(2)), build(**gang_of_groups(1))
    assert Objects(before, minor=38).apply(after).change == "configured"
    for minor, refused in ((37, after), (38, build(**BASIC)), (38, build(**gang_of_groups(0)))):
        with pytest.raises(Invalid, match="schedulingPolicy"):
            Objects(before, minor=minor).apply(refused)
