"""A position inside a decision means the end of that decision."""

import pytest

from ganger.domain.events.envelope import decode_line
from ganger.domain.kube.times import SECOND
from ganger.history.times.decisions import end_of_decision
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1

PODS = "/api/v1/namespaces/default/pods"
GANG = f"{GANGER_V1}/namespaces/default/podgroups/g"
HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 10,
}


def submit(api, name, size, **fields):
    members = (pod(f"{name}-{index}", cpu="1", group=name, **fields) for index in range(size))
    api.served.requests.cluster.apply([group(name, size, **fields), *members])
    Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + 60 * SECOND)


@pytest.fixture
def attempt(api):
    """The position of the attempt that has bound the three Pods of a gang."""
    api.served.requests.cluster.apply([node("n1", cpu="3")])
    submit(api, "g", 3)
    return api.get(f"{GANG}/history?type=GroupAttempted")["items"][0]["event"]["position"]


def test_end_of_each_decision_is_the_last_event_of_its_batch(api):
    api.served.requests.cluster.apply([node("n1", cpu="45")])
    for size in range(1, 11):
        submit(api, f"g{size}", size)
    log = api.served.cluster.log
    lines = {each.position: decode_line(each.line) for each in log.read()}
    last_of_batch = {line.batch: position for position, line in lines.items()}

    for position, line in lines.items():
        is_decided = lines[line.batch].kind == "GroupAttempted"
        assert end_of_decision(log, position) == (last_of_batch[line.batch] if is_decided else position)


@pytest.mark.parametrize(
    "route",
    [f"{PODS}?", f"{GANG}/why?deadline=0&", f"{GANG}/history?view=story&", f"{GANGER_V1}/queue?"],
)
def test_each_position_of_a_decision_gets_the_answer_of_its_end(api, attempt, route):
    before, *inside, end = (api.get(f"{route}at={at}") for at in range(attempt - 1, attempt + 4))
    assert inside == [end] * 3
    assert before != end


def test_exact_resource_version_stays_exact(api, attempt):
    listed = api.get(f"{PODS}?resourceVersion={attempt + 1}&resourceVersionMatch=Exact")
    assert listed["metadata"]["resourceVersion"] == str(attempt + 1)


def test_rejection_that_preempted_says_what_it_lacked(api):
    api.served.requests.cluster.apply([node("n1", cpu="3")])
    submit(api, "low", 3)
    api.served.requests.cluster.apply([HIGH])
    submit(api, "g", 2, priorityClassName="high")

    first = api.get(f"{GANGER_V1}/rejections?explain=true")["items"][0]
    (finding,) = api.get(f"{GANG}/why?deadline=0&at={first['position']}")["findings"]

    cause = first["cause"]
    assert (cause["position"], cause["code"]) == (first["position"], "scheduling.preemption")
    assert cause["summary"] == finding["summary"] == "the Pods that it preempted are still terminating"
    assert "cpu" in cause["detail"]
