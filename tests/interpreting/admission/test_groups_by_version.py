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


@pytest.mark.parametrize(("build", "since"), [(a_composite, 38), (workload_with_tree, 37)])
def test_min_group_count_can_change_since_a_version_and_the_policy_cannot(build, since):
    before, after = build(**gang_of_groups(2)), build(**gang_of_groups(1))
    assert Objects(before, minor=since).apply(after).change == "configured"
    for refused in (build(**BASIC), build(**gang_of_groups(0))):
        with pytest.raises(Invalid, match="schedulingPolicy"):
            Objects(before, minor=since).apply(refused)


def test_min_group_count_of_a_composite_is_immutable_in_1_37():
    with pytest.raises(Invalid, match="schedulingPolicy"):
        Objects(a_composite(**gang_of_groups(2)), minor=37).apply(a_composite(**gang_of_groups(1)))


@pytest.mark.parametrize("name", ["system-cluster-critical", "system-node-critical"])
@pytest.mark.parametrize("build", [a_group, a_composite])
def test_only_1_38_admits_a_group_with_a_system_priority(build, name):
    manifest = build(priorityClassName=name)
    assert Objects(minor=38).apply(manifest).change == "created"
    for minor in (0, 37):
        with pytest.raises(Invalid, match="must be less than or equal to 1000000000"):
            Objects(manifest, minor=minor)


def test_templates_of_1_38_may_have_the_priority_of_the_highest_system_class():
    def workload_with(priority):
        return workload_with_tree({**GANG, "priority": priority}, **gang_of_groups(1), priority=priority)

    assert Objects(minor=38).apply(workload_with(2_000_001_000)).change == "created"
    for minor, highest in ((37, 1_000_000_000), (38, 2_000_001_000)):
        with pytest.raises(Invalid, match=f"must be less than or equal to {highest}"):
            Objects(workload_with(highest + 1), minor=minor)
