"""The members of a gang start together, so `whatif` has one verdict for them."""

import pytest

from ganger.testing.manifests import composite, group
from support.objects.submitted_jobs import cluster_of, job, spec_of, thing


def member(name, of_group, scheduler="plugins", **fields):
    spec = spec_of(1, schedulerName=scheduler, schedulingGroup={"podGroupName": of_group}, **fields)
    return thing("v1", "Pod", name, spec)


@pytest.mark.parametrize(("size", "minimum"), [(2, 2), (4, 4), (4, 2)])
def test_pods_of_a_gang_share_the_doubt_about_their_scheduler(submit, size, minimum):
    found = submit(cluster_of(), group("g", minimum), *(member(f"p{each}", "g") for each in range(size)))
    assert [each.starts for each in found] == [None] * size
    (doubt,) = {each.not_judged for each in found}
    assert doubt.startswith(f"{size} Pods fit")


def test_groups_of_a_tree_share_the_doubt_but_another_gang_does_not(submit):
    tree = [composite("all", 2), group("a", 1, parent="all"), group("b", 1, parent="all"), group("other", 1)]
    pods = [member("a", "a"), member("b", "b"), member("other", "other", "default-scheduler")]
    found = submit(cluster_of(), *tree, *pods)
    assert {each.name: each.starts for each in found} == {"a": None, "b": None, "other": True}


@pytest.mark.parametrize(("policy", "starts"), [({"gang": {"minCount": 2}}, None), ({"basic": {}}, True)])
def test_doubt_about_one_job_holds_for_another_only_in_a_gang(submit, policy, starts):
    shared = group("g", 2)
    shared["spec"]["schedulingPolicy"] = policy
    joins = {"schedulingGroup": {"podGroupName": "g"}}
    doubted = job(1, 1, **joins)
    doubted["metadata"]["name"] = "doubted"
    doubted["spec"]["template"]["spec"]["resourceClaims"] = [{"name": "a", "resourceClaimName": "unread"}]
    found = submit(cluster_of(), shared, job(1, 1, **joins), doubted)
    assert {each.name: each.starts for each in found} == {"train": starts, "doubted": None}
