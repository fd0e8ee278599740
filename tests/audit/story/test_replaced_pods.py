"""A story distinguishes a Pod from its replacement, even with the same name and no pause between them."""

import pytest

from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from support.objects.build import node
from support.objects.job_objects import TEMPLATE, new_job, owned
from support.questions.creating import thing
from support.running.observed import added, observed

REJECTED = {"phase": "Failed", "reason": "UnexpectedAdmissionError", "message": "Pod was rejected"}


def pod_changes(owner, name, uid, node_name, status):
    pod = owned(thing("Pod", name, spec=TEMPLATE["spec"], status={"phase": "Pending"}), owner)
    pod["metadata"]["uid"] = uid
    bound = pod | {"spec": pod["spec"] | {"nodeName": node_name}}
    ended = [("DELETED", bound | {"status": status})] if status is REJECTED else []
    changes = [("ADDED", pod), ("MODIFIED", bound), ("MODIFIED", bound | {"status": status}), *ended]
    return [{"type": change, "object": each} for change, each in changes]


def story(tmp_path, owner, changes):
    with observed(tmp_path, [*added(node("n0"), node("n1"), owner), *changes]) as cluster:
        return build_story_page(Excerpt(cluster, Ref("StatefulSet", "team", "db"))).items


@pytest.mark.parametrize("successor", ["db-0", "db-1"], ids=["same name", "other name"])
def test_story_lists_replacement_after_the_pod_it_replaces(tmp_path, successor):
    db = new_job("StatefulSet", "db", replicas=1, template=TEMPLATE)
    first = pod_changes(db, "db-0", "old", "n0", REJECTED)
    second = pod_changes(db, successor, "new", "n1", {"phase": "Running"})
    late = thing(
        "Event",
        "db-0.1",
        involvedObject={"kind": "Pod", "namespace": "team", "name": "db-0", "uid": "old"},
        type="Warning",
        reason="NodeAvoided",
        message="its job now avoids n0",
        source={"component": "ganger"},
    )
    items = story(tmp_path, db, [*first, second[0], *added(late), *second[1:]])
    assert [each.text for each in items[2:] if each.type != "ObjectObserved"] == [
        "Pod db-0 bound to n0",
        "Pod db-0 is Failed",
        "Pod db-0 deleted from n0",
        f"Pod {successor} created",
        f"Pod {successor} bound to n1",
    ]
    assert [each.findings[0].code for each in items if each.findings] == ["startup.rejected"]


def test_story_groups_pods_replaced_one_by_one_into_one_row(tmp_path):
    db = new_job("StatefulSet", "db", replicas=3, template=TEMPLATE)
    old = [pod_changes(db, f"db-{each}", f"old-{each}", "n0", REJECTED) for each in range(3)]
    new = [pod_changes(db, f"db-{each}", f"new-{each}", "n1", {"phase": "Running"}) for each in range(3)]
    started = [one[step] for step in range(2) for one in old]
    replaced = [change for one, other in zip(old, new, strict=True) for change in (*one[2:], *other)]
    texts = [each.text for each in story(tmp_path, db, [*started, *replaced])]
    assert [each for each in texts if "bound" in each] == [
        "3 Pods were bound to n0",
        "3 Pods were bound to n1",
    ]


def test_a_preempted_job_waits_until_its_pods_are_replaced(tmp_path):
    db, later = new_job("StatefulSet", "db", replicas=1, template=TEMPLATE), node("later")
    db["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    later["metadata"]["creationTimestamp"] = "2026-01-01T00:10:00Z"
    changes = pod_changes(db, "db-0", "old", "n0", {"phase": "Running"})
    target = {"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}
    for change, phase in (("MODIFIED", "Running"), ("MODIFIED", "Failed"), ("DELETED", "Failed")):
        status = {"phase": phase, "conditions": [target]}
        changes.append({"type": change, "object": changes[-1]["object"] | {"status": status}})
    preempted, *rest = (each.text for each in story(tmp_path, db, [*changes, *added(later)])[3:])
    assert "PreemptionByScheduler" in preempted
    assert rest == [
        "Pod db-0 is Failed",
        (
            "Pod db-0 deleted from n0; waited 5m1s. Cause at the time: "
            "statefulset-controller has not created its Pod; "
            "has waited at least 4m59s since 2026-01-01T00:05:01Z: "
            "the same cause as before, but waiting will not help"
        ),
    ]
