"""Objects as Kubernetes shows them. Source: kube-apiserver 1.37."""

from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.worker.object_views import as_api_object, record_of, records_of
from support.objects.build import group, node, pod
from support.objects.memory_clusters import MemoryCluster
from support.objects.strategies import priority_class

NEW_YEAR = "2026-01-01T00:00:00Z"


def shown(cluster: MemoryCluster, kind: str, key: str) -> dict:
    record = record_of(cluster.state, kind, key)
    assert record is not None
    return as_api_object(record, cluster.manifest_at(record.manifest))


def test_untried_pod_is_shown_pending_without_conditions() -> None:
    found = shown(MemoryCluster(pod("a")), "Pod", "default/a")
    assert found["metadata"]["resourceVersion"] == "1"
    assert found["metadata"]["generation"] == 1
    assert "nodeName" not in found["spec"]
    assert found["status"] == {"phase": "Pending"}


def test_refused_pod_is_shown_with_unschedulable_condition() -> None:
    found = shown(MemoryCluster(pod("a")).decide(), "Pod", "default/a")
    assert found["metadata"]["resourceVersion"] == "2"
    assert found["status"]["conditions"] == [
        {
            "type": "PodScheduled",
            "status": "False",
            "lastTransitionTime": NEW_YEAR,
            "reason": "Unschedulable",
            "message": "no nodes available to schedule pods",
            "observedGeneration": 1,
        }
    ]


def test_a_gated_pods_condition_names_no_generation() -> None:
    found = shown(MemoryCluster(pod("a", gates=["x/y"])), "Pod", "default/a")
    (condition,) = found["status"]["conditions"]
    assert condition == {
        "type": "PodScheduled",
        "status": "False",
        "lastTransitionTime": NEW_YEAR,
        "reason": "SchedulingGated",
        "message": "Scheduling is blocked due to non-empty scheduling gates",
    }


def test_running_pod_is_shown_with_node_start_time_and_condition() -> None:
    cluster = MemoryCluster(node("n"), pod("a"))
    cluster.now += 7 * SECOND
    cluster.decide().run_kubelet_and_controllers()
    found = shown(cluster, "Pod", "default/a")
    assert found["spec"]["nodeName"] == "n"
    assert found["status"] == {
        "phase": "Running",
        "startTime": "2026-01-01T00:00:07Z",
        "conditions": [
            {"type": "PodScheduled", "status": "True", "lastTransitionTime": "2026-01-01T00:00:07Z"},
            {"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:07Z"},
        ],
    }


def test_other_conditions_are_preserved_beside_pod_scheduled() -> None:
    made = pod("a", node="n")
    ready = {"type": "Ready", "status": "True"}
    made["status"] = {"phase": "Running", "conditions": [ready, {"type": "PodScheduled", "status": "False"}]}
    found = shown(MemoryCluster(node("n"), made), "Pod", "default/a")["status"]["conditions"]
    assert [(each["type"], each["status"]) for each in found] == [("Ready", "True"), ("PodScheduled", "True")]


def test_a_nominated_node_is_shown_until_it_is_taken_back() -> None:
    cluster = MemoryCluster(node("n"), pod("a", gates=["x/y"]))
    uid = cluster.state.pods["default/a"].uid
    cluster.append(ev.PodNominated(pod="default/a", uid=uid, node="n"))
    assert shown(cluster, "Pod", "default/a")["status"]["nominatedNodeName"] == "n"
    cluster.append(ev.PodNominated(pod="default/a", uid=uid))
    assert "nominatedNodeName" not in shown(cluster, "Pod", "default/a")["status"]


def test_terminating_pod_is_shown_with_deletion_timestamp_and_grace() -> None:
    cluster = MemoryCluster(node("n"), pod("a", terminationGracePeriodSeconds=9)).decide()
    cluster.delete("Pod", "default/a")
    metadata = shown(cluster, "Pod", "default/a")["metadata"]
    assert metadata["deletionTimestamp"] == "2026-01-01T00:00:09Z"
    assert metadata["deletionGracePeriodSeconds"] == 9


def test_group_initially_scheduled_condition_goes_from_false_to_true() -> None:
    cluster = MemoryCluster(group("g", 1), pod("g-0", group="g"))
    assert "status" not in shown(cluster, "PodGroup", "default/g")
    cluster.decide()
    (refused,) = shown(cluster, "PodGroup", "default/g")["status"]["conditions"]
    assert (refused["type"], refused["status"], refused["reason"]) == (
        "PodGroupInitiallyScheduled",
        "False",
        "Unschedulable",
    )
    assert "observedGeneration" not in refused
    cluster.apply([node("n")])
    cluster.settle()
    assert shown(cluster, "PodGroup", "default/g")["status"]["conditions"] == [
        {
            "type": "PodGroupInitiallyScheduled",
            "status": "True",
            "lastTransitionTime": "2026-01-01T00:00:02Z",
            "reason": "Scheduled",
            "message": "",
        }
    ]


def _condition(cluster: MemoryCluster, kind: str) -> dict:
    conditions = shown(cluster, "Pod", "default/a")["status"]["conditions"]
    return next(each for each in conditions if each["type"] == kind)


def test_observed_generation_of_condition_changes_only_with_new_attempt() -> None:
    cluster = MemoryCluster(node("n1", cpu="1"), pod("a", cpu="2")).decide()
    first = _condition(cluster, "PodScheduled")
    cluster.wait(60).apply([pod("a", cpu="2", tolerations=[{"key": "spare", "operator": "Exists"}])])
    assert shown(cluster, "Pod", "default/a")["metadata"]["generation"] == 2
    assert _condition(cluster, "PodScheduled") == first
    assert first["observedGeneration"] == 1
    cluster.wait(60).apply([node("n2", cpu="1")])
    cluster.decide()
    again = _condition(cluster, "PodScheduled")
    assert (again["observedGeneration"], again["message"][:4]) == (2, "0/2 ")
    assert again["lastTransitionTime"] == first["lastTransitionTime"]


def test_disruption_condition_retains_generation_from_before_eviction() -> None:
    slow = pod("a", cpu="1", node="n1", terminationGracePeriodSeconds=40)
    slow["metadata"]["finalizers"] = ["example.com/hold"]
    cluster = MemoryCluster(priority_class("high", 5), node("n1", cpu="1"), slow)
    cluster.apply([pod("b", cpu="1", priorityClassName="high")])
    cluster.decide()
    before = _condition(cluster, "DisruptionTarget")
    assert before["observedGeneration"] == 1
    changed = cluster.stored("Pod", "default/a")
    assert changed is not None
    assert changed["metadata"]["generation"] == 2
    changed["spec"]["tolerations"] = [{"key": "spare", "operator": "Exists"}]
    cluster.apply([changed])
    assert shown(cluster, "Pod", "default/a")["metadata"]["generation"] == 3
    assert _condition(cluster, "DisruptionTarget") == before


def test_a_node_and_a_class_are_shown_as_they_are() -> None:
    cluster = MemoryCluster(node("n", labels={"rack": "a"}), priority_class("high", 5))
    found = shown(cluster, "Node", "n")
    assert found["metadata"]["labels"]["rack"] == "a"
    assert found["metadata"]["resourceVersion"] == "1"
    assert shown(cluster, "PriorityClass", "high")["value"] == 5


def test_mutating_shown_object_does_not_change_state() -> None:
    cluster = MemoryCluster(node("n"), pod("a")).decide()
    before = shown(cluster, "Pod", "default/a")
    before["metadata"].clear()
    before["spec"].clear()
    assert shown(cluster, "Pod", "default/a")["metadata"]["name"] == "a"


def test_records_are_listed_by_kind_in_creation_order() -> None:
    cluster = MemoryCluster(node("n"), pod("b"), pod("a"), group("g", 1), priority_class("high", 5))
    assert list(records_of(cluster.state, "Pod")) == ["default/b", "default/a"]
    assert list(records_of(cluster.state, "Node")) == ["n"]
    assert list(records_of(cluster.state, "PodGroup")) == ["default/g"]
    assert list(records_of(cluster.state, "PriorityClass")) == ["high"]
    assert list(records_of(cluster.state, "Workload")) == []
    assert record_of(cluster.state, "Workload", "default/w") is None
