"""A server changes no recorded log, and shows its gaps."""

from typing import Any

import pytest

from ganger.domain.events import NotWatched
from ganger.store.log_reader import LogReader
from ganger.worker.cycle_worker import Worker
from support.objects.build import node, pod
from support.running.advising import Advising
from support.running.api_world import GANGER_V1, PODS, Api
from support.running.record_writing import NODE, listed_pod, seen, writer_of

POD = listed_pod("default/p")


def _record(api: Api) -> LogReader:
    """A recorder begins after the server has opened the empty cluster. Its Pod would fit."""
    log = api.served.cluster.log
    writer_of(log).write([seen(NODE), seen(POD)], {})
    return log


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("POST", PODS, listed_pod("default/new")),
        ("PUT", f"{PODS}/p", POD),
        ("PUT", f"{PODS}/p/status", POD),
        ("PATCH", f"{PODS}/p", {"metadata": {"labels": {"a": "b"}}}),
        ("DELETE", f"{PODS}/p", None),
        ("DELETE", PODS, None),
    ],
)
def test_writes_to_a_recorded_cluster_return_403(api: Api, method: str, path: str, body: Any) -> None:
    log = _record(api)
    headers = {"content-type": "application/merge-patch+json"} if method == "PATCH" else {}
    code, _, message = api.refused(method, path, json=body, headers=headers)
    assert (code, log.head().position) == (403, 3)
    assert "is a record of a cluster that another scheduler" in message


def test_worker_started_before_the_recorder_schedules_nothing(api: Api) -> None:
    worker = Worker(api.served.requests.cluster)
    log = _record(api)
    worker.settle(api.clock)
    assert log.head().position == 3


@pytest.mark.slow
def test_pages_and_queue_route_warn_of_a_recording_gap(api: Api) -> None:
    record = Advising(api.served.cluster.log.store, pod("p"))
    before = record.cluster.position
    record.see(node("n1"))
    record.writer.write((), {}, [NotWatched(cause="stopped", kinds=("pods",), since=record.clock.now())])
    api.served.cluster.refresh()
    mentions = dict.fromkeys(("/ui", "/ui/pods", "/ui/decisions", f"{GANGER_V1}/queue"), 1)
    mentions["/ui/namespaces/default/pods/p"] = 2  # its history has the gap, too
    for path, during_gap in mentions.items():
        for at, times in ((before, 0), (record.cluster.position, during_gap)):
            text = api.client.get(path, params={"at": at}).raise_for_status().text
            assert text.count("the recorder did not run") == times, path
    assert "ganger knows of none." in api.client.get("/ui/podgroups").text
    assert "No job in namespace idle is known to be waiting." in api.client.get("/ui?namespace=idle").text
