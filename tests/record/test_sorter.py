"""The sorter releases changes in the order of their versions, soon, and its buffer is bounded."""

import json
from threading import Thread

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.interpreting.observing.observer import Observation
from ganger.record.arrivals import Arrival, Changed, ListBegan, ListPart, Scope, WatchBegan
from ganger.record.change_sorter import (
    EARLY_POD_DELAY_S,
    JOBS,
    MAX_BUFFER_BYTES,
    REORDER_DELAY_S,
    TICK_S,
    ChangeSorter,
)
from ganger.sources.api_server.watches import parse_pod_watch_line
from ganger.sources.http_client.bursts import PAUSE_S
from ganger.testing.manifests import pod
from support.real_cluster.cluster import gang_labels

PODS, NODES = Scope("pods", "Pod"), Scope("nodes", "Node")
EVENTS, WORKLOADS = Scope("events", "Event"), Scope("workloads.kueue.x-k8s.io", "Workload")


def changed(scope: Scope, version: object) -> Changed:
    return Changed(scope, str(version), None)


def put_and_take(sorter: ChangeSorter, *arrivals: Arrival) -> list[Arrival]:
    for arrival in arrivals:
        sorter.put(arrival)
    return sorter.take(0)[0]


def test_change_is_released_only_once_every_watch_has_reached_its_version() -> None:
    sorter = ChangeSorter(lambda: 0)
    put_and_take(sorter, WatchBegan(NODES, 0))

    assert put_and_take(sorter, changed(PODS, 10)) == []
    assert put_and_take(sorter, changed(NODES, 9), changed(NODES, 11)) == [
        changed(NODES, 9),
        changed(PODS, 10),
    ]


def test_idle_watch_delays_changes_of_other_kinds_by_at_most_250_ms() -> None:
    times = [0.0]
    sorter = ChangeSorter(lambda: times[-1])
    put_and_take(sorter, WatchBegan(Scope("namespaces", "Namespace"), 0), changed(PODS, 10))

    times.append(0.25 - TICK_S)

    assert put_and_take(sorter, changed(NODES, 9), changed(NODES, 11)) == [
        changed(NODES, 9),
        changed(PODS, 10),
    ]


def pod_change(version, change="ADDED", metadata=None, status=None, **fields) -> Changed:
    made = pod("p", **fields) | {"status": status or {}}
    made["metadata"] |= {"resourceVersion": str(version), **(metadata or {})}
    line = json.dumps({"type": change, "object": made}, separators=(",", ":"))
    return Changed(PODS, *parse_pod_watch_line(f"{line}\n".encode()))


def other_change(scope: Scope, version, **metadata) -> Changed:
    seen = Observation("MODIFIED", scope.api_group, scope.kind, {"metadata": {"name": "x", **metadata}})
    return Changed(scope, str(version), seen)


def owned_by(kind: str, api_version: str) -> dict:
    return {"ownerReferences": [{"apiVersion": api_version, "kind": kind, "name": "x", "controller": True}]}


def released_early(*arrivals: Arrival, hurries_pods: bool = True) -> list[int]:
    """The versions of the changes that a sorter releases while Nodes and Jobs are quiet."""
    times = [0.0]
    sorter = ChangeSorter(lambda: times[-1], hurries_pods=hurries_pods)
    before = put_and_take(sorter, WatchBegan(NODES, 0), WatchBegan(JOBS, 0), *arrivals)
    assert not any(isinstance(each, Changed) for each in before)
    times.append(PAUSE_S + EARLY_POD_DELAY_S)
    return [int(each.version) for each in put_and_take(sorter) if isinstance(each, Changed)]


OF_JOB = owned_by("Job", "batch/v1")


@pytest.mark.parametrize(
    "fields",
    [
        pytest.param({"group": "g"}, id="PodGroup"),
        pytest.param({"labels": {"scheduling.x-k8s.io/pod-group": "g"}}, id="coscheduling"),
        pytest.param({"labels": {"kueue.x-k8s.io/managed": "true"}}, id="Kueue"),
        pytest.param({"annotations": {"scheduling.k8s.io/group-name": "g"}}, id="Volcano"),
        pytest.param({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]}, id="volume"),
        pytest.param({"resourceClaims": [{"name": "d", "resourceClaimName": "c"}]}, id="device"),
        pytest.param({"affinity": {"podAntiAffinity": {}}}, id="labels of Namespaces"),
        pytest.param({"metadata": owned_by("StatefulSet", "apps/v1")}, id="StatefulSet"),
        pytest.param({"metadata": owned_by("Job", "batch.volcano.sh/v1alpha1")}, id="Job of Volcano"),
    ],
)
def test_new_pod_that_references_another_object_is_not_released_early(fields) -> None:
    assert released_early(pod_change(10, **fields), other_change(JOBS, 11)) == []


@pytest.mark.parametrize(
    ("arrivals", "released"),
    [
        pytest.param([pod_change(10)], [10], id="single Pod"),
        pytest.param([pod_change(10, labels=gang_labels("g", 2))], [10], id="gang of labels"),
        pytest.param(
            [pod_change(10), other_change(EVENTS, 9), other_change(EVENTS, 11)], [9, 10], id="Events"
        ),
        pytest.param([pod_change(9, "MODIFIED", node="n"), pod_change(10)], [9, 10], id="after a binding"),
        pytest.param([pod_change(10), other_change(NODES, 9)], [], id="after a change of a Node"),
        pytest.param([pod_change(9, "DELETED", node="n"), pod_change(10)], [], id="after a deletion"),
        pytest.param(
            [pod_change(9, "MODIFIED", status={"phase": "Failed"}, node="n"), pod_change(10)],
            [],
            id="after an end",
        ),
        pytest.param([pod_change(9, "MODIFIED"), pod_change(10)], [], id="after the removal of a gate"),
        pytest.param([pod_change(8), pod_change(9, group="g"), pod_change(10)], [8], id="after a held Pod"),
        pytest.param([other_change(JOBS, 9), pod_change(10, metadata=OF_JOB)], [], id="Jobs may be behind"),
        pytest.param(
            [other_change(JOBS, 9), pod_change(10, metadata=OF_JOB), other_change(JOBS, 11)],
            [9, 10],
            id="Pod of a Job",
        ),
        pytest.param(
            [WatchBegan(WORKLOADS, 0), pod_change(10, metadata=OF_JOB), other_change(JOBS, 11)],
            [],
            id="Kueue's Workloads may be behind",
        ),
        pytest.param(
            [
                other_change(JOBS, 9, **owned_by("CronJob", "batch/v1")),
                pod_change(10, metadata=OF_JOB),
                changed(JOBS, 11),
            ],
            [],
            id="the Job has an owner",
        ),
    ],
)
def test_new_pod_is_released_early_unless_it_or_older_change_needs_ordering(arrivals, released) -> None:
    assert released_early(*arrivals) == released
    assert released_early(*arrivals, hurries_pods=False) == []


@pytest.mark.parametrize("quiet_s", [0, PAUSE_S / 2, 10 * PAUSE_S])
def test_new_pod_goes_early_once_no_other_reader_can_still_be_pausing(quiet_s) -> None:
    times = [0.0]
    sorter = ChangeSorter(lambda: times[-1], hurries_pods=True)
    put_and_take(sorter, WatchBegan(NODES, 0))
    times.append(quiet_s)
    put_and_take(sorter, new := pod_change(10))
    due = max(quiet_s, PAUSE_S) + EARLY_POD_DELAY_S

    times.append(due - 0.001)
    assert put_and_take(sorter) == []
    times.append(due)
    assert put_and_take(sorter) == [new]


def test_new_pod_ends_a_wait_that_has_begun_before_it() -> None:
    sorter, taken = ChangeSorter(hurries_pods=True), []
    put_and_take(sorter, WatchBegan(NODES, 0))
    consumer = Thread(target=lambda: taken.extend(sorter.take(3600)[0]), daemon=True)
    consumer.start()
    consumer.join(0.05)
    sorter.put(new := pod_change(10))
    consumer.join(60)

    assert taken == [new]


SCOPES = st.sampled_from([PODS, NODES])
ARRIVALS = st.one_of(
    st.builds(changed, SCOPES, st.integers(1, 9) | st.just("opaque")),
    st.builds(pod_change, st.integers(1, 9), st.sampled_from(["ADDED", "DELETED"])),
    st.builds(ListBegan, SCOPES),
    st.builds(WatchBegan, SCOPES, st.just(0)),
)


@given(st.lists(st.lists(ARRIVALS)), st.booleans())
def test_sorter_loses_no_change_and_preserves_order_within_each_watch(
    batches: list[list[Arrival]], hurries: bool
) -> None:
    times = [0.0]
    sorter = ChangeSorter(lambda: times[-1], hurries_pods=hurries)
    taken = []
    for batch in batches:
        taken += put_and_take(sorter, *batch)
        times.append(times[-1] + REORDER_DELAY_S / 2)
    sorter.close()
    taken += put_and_take(sorter)

    sent = [each for batch in batches for each in batch]
    assert sorted(taken, key=lambda each: each.scope) == sorted(sent, key=lambda each: each.scope)


def test_put_blocks_while_the_sorter_buffer_is_full() -> None:
    sorter, part = ChangeSorter(), ListPart(PODS, (), MAX_BUFFER_BYTES)
    sorter.put(part)
    reader = Thread(target=sorter.put, args=(part,))
    reader.start()
    reader.join(0.1)

    assert reader.is_alive()
    assert [sorter.take(60)[0], sorter.take(60)[0]] == [[part], [part]]
