from typing import Any

import pytest

from support.objects.build import group, node, pod
from support.objects.job_objects import batch_job
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS, Api


@pytest.fixture
def full(api: Api) -> Api:
    """A gang of two, of which there is room for one."""
    api.post(NODES, node("n1", cpu="1"))
    api.post(GROUPS, group("g", min_count=2))
    api.post(PODS, pod("a", cpu="1", group="g"), pod("b", cpu="1", group="g"))
    api.settle()
    return api


def _ask(api: Api, question: Any) -> Any:
    reply = api.client.post(f"{GANGER_V1}/whatif", json=question)
    assert reply.status_code == 200, reply.text
    return reply.json()


def test_whatif_with_an_extra_node_schedules_the_gang_and_logs_nothing(full: Api) -> None:
    head = full.get(f"{GANGER_V1}/log/head")
    found = _ask(full, {"apply": [node("n2", cpu="1")]})

    (gang,) = found["differences"]
    assert gang["entity"] == "PodGroup/default/g"
    assert (gang["without"]["verdict"], gang["with"]["verdict"]) == ("Unschedulable", "Scheduled")
    assert gang["with"]["nodes"] == {"default/a": "n1", "default/b": "n2"}
    assert full.get(f"{GANGER_V1}/log/head") == head


def test_whatif_at_a_past_position_applies_changes_and_replays_requests(full: Api) -> None:
    found = _ask(
        full,
        {
            "at": "1",
            "delete": [{"kind": "node", "name": "n1"}],
            "apply": [node("n2", cpu="4")],
            "configuration": {
                "apiVersion": "kubescheduler.config.k8s.io/v1",
                "kind": "KubeSchedulerConfiguration",
                "podMaxBackoffSeconds": 60,
            },
            "for": "5m",
        },
    )

    assert found["changes"] == [
        "KubeSchedulerConfiguration configured",
        "Node/n1 deleted",
        "Node/n2 created",
    ]
    assert found["recorded"]["requests"] == 3
    assert found["differences"][0]["with"]["nodes"] == {"default/a": "n2", "default/b": "n2"}


def test_whatif_node_deletion_orphans_a_pod_and_puts_gang_below_minimum(full: Api) -> None:
    full.post(NODES, node("n2", cpu="1"))
    full.settle()
    found = _ask(full, {"delete": [{"kind": "Node", "name": "n2"}]})

    assert found["belowMinimum"] == [{"group": "PodGroup/default/g", "minimum": 2, "members": 2, "left": 1}]
    (gang,) = found["differences"]
    (orphan,) = gang["with"]["orphaned"]
    assert (orphan["pod"], orphan["node"]) == ("default/b", "n2")
    assert orphan["ended"] == found["until"]
    assert found["taintEvictions"] == []


def test_whatif_save_stores_the_fork_as_a_new_cluster_once(full: Api) -> None:
    _ask(full, {"apply": [node("n2", cpu="1")], "save": "try"})

    assert full.get(f"/clusters/try{GANGER_V1}/namespaces/default/podgroups/g/why")["verdict"] == "Scheduled"
    assert full.get(f"{GANGER_V1}/namespaces/default/podgroups/g/why")["verdict"] == "Unschedulable"
    assert full.refused("POST", f"{GANGER_V1}/whatif", json={"save": "try"})[0] == 409


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("question", "code", "told"),
    [
        pytest.param({"at": "99"}, 410, "position 99 is in the future", id="the future"),
        pytest.param({"at": "x"}, 400, 'at: Invalid value: "x"', id="no moment"),
        pytest.param({"for": "x"}, 400, 'for: Invalid value: "x": must be a duration', id="no span"),
        pytest.param({"delete": [{"kind": "Pod"}]}, 400, "delete.0.name: Required value", id="no name"),
        pytest.param({"for": f"{10**9}d"}, 400, "must be at most 36500d", id="no end"),
        pytest.param(
            {"save": "a/b"}, 400, 'save: Invalid value: "a/b": must be a lowercase', id="no cluster"
        ),
        pytest.param({"aplly": []}, 400, "aplly: unknown field", id="a field that is none"),
        pytest.param(
            {"delete": [{"kind": "Pod", "name": "a", "ns": "b"}]},
            400,
            "delete.0.ns: unknown field",
            id="a field of a target that is none",
        ),
        pytest.param({"deadlineSeconds": 999}, 400, "deadlineSeconds: Invalid value: 999", id="too long"),
        pytest.param(
            {"delete": [{"kind": "Pod", "name": "none"}]}, 404, 'pods "none" not found', id="not there"
        ),
        pytest.param({"apply": [node("N")]}, 422, 'Node "N" is invalid', id="not admitted"),
    ],
)
def test_whatif_rejects_invalid_requests_with_the_reason(
    full: Api, question: Any, code: int, told: str
) -> None:
    found, _, message = full.refused("POST", f"{GANGER_V1}/whatif", json=question)

    assert found == code
    assert told in message


def test_whatif_add_cordon_and_drain_report_which_jobs_start_or_stop(full: Api) -> None:
    full.post(PODS, pod("bare", node="n1"))
    full.settle()
    found = _ask(full, {"addNodes": [{"count": 3, "like": "n1"}], "cordon": ["n1-1"], "drain": ["n1"]})

    assert [(job["job"], job["effect"], job["nodes"]) for job in found["jobs"]] == [
        ("Pod/default/bare", "stops", []),
        ("PodGroup/default/g", "starts", ["n1-2", "n1-3"]),
    ]
    assert full.client.post(f"{GANGER_V1}/whatif", json={"drain": ["x"]}).status_code == 404
    none = {"addNodes": [{"count": 0, "like": "n1"}]}
    assert full.client.post(f"{GANGER_V1}/whatif", json=none).status_code == 400


def _jobs(number: int, pods: int) -> list[Any]:
    template = {"spec": pod("p", cpu="1")["spec"] | {"restartPolicy": "Never"}}
    return [batch_job(f"j{index}", parallelism=pods, template=template) for index in range(number)]


def test_whatif_refuses_jobs_with_too_many_pods_in_all(full: Api) -> None:
    reply = full.client.post(f"{GANGER_V1}/whatif", json={"apply": _jobs(51, 20_000)})
    assert reply.status_code == 400
    assert "jobs with 1,020,000 new Pods: must be at most 1,000,000" in reply.json()["message"]


@pytest.mark.parametrize("has_left", [False, True], ids=["deadline", "client has left"])
def test_whatif_stops_submitting_jobs(full: Api, monkeypatch: pytest.MonkeyPatch, has_left: bool) -> None:
    monkeypatch.setattr("ganger.api.routers.whatif.has_disconnected", lambda _: has_left)
    answer = _ask(full, {"apply": _jobs(3, 2), "deadlineSeconds": 30 if has_left else 0})
    assert not answer["complete"]
    assert len(answer["differences"]) == 2, "only the first job has Pods"
    assert [(job["starts"], "deadline" in job["notJudged"]) for job in answer["submitted"]] == [
        (None, True)
    ] * 3


def test_replay_route_takes_a_configuration(api: Api) -> None:
    api.post(NODES, node("n1", gpu=8), node("n2", gpu=8))
    for name in ("first", "second"):
        api.post(PODS, pod(name, cpu="1", gpu=1))
        api.settle()
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}

    def replay(query: str = "", **body: Any) -> Any:
        return api.client.post(f"{GANGER_V1}/replay{query}", json=body)

    packing = kind | {"ganger": {"policy": "gpu"}}
    assert replay(configuration=kind).json()["same"]
    assert replay(configuration=packing).json()["difference"]["with"]["binds"] == {"default/second": "n1"}
    assert replay("?since=10", configuration=packing).json()["same"]
    assert replay("?againstCurrent=true", configuration=packing).status_code == 400
    refused = replay("?since=3"), replay(config=kind), replay(configuration=kind | {"profiles": 1})
    assert [each.status_code // 100 for each in refused] == [4, 4, 4]
