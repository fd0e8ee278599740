"""Changes leave the sorter in the order of their versions, soon, and it holds only so much."""

import json
from threading import Thread

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.observing.observer import Observation
from ganger.record.arrivals import Arrival, Changed, ListBegan, ListPart, Scope, WatchBegan
from ganger.record.sorter import EARLY_POD_DELAY_S, JOBS, MAX_BUFFER_BYTES, REORDER_DELAY_S, TICK_S, Sorter
from ganger.sources.api_server.watches import parse_pod_watch_line
from ganger.testing.manifests import pod
from real_cluster.cluster import gang_labels

PODS, NODES = Scope("pods", "Pod"), Scope("nodes", "Node")
EVENTS, WORKLOADS = Scope("events", "Event"), Scope("workloads.kueue.x-k8s.io", "Workload")


def changed(scope: Scope, version: object) -> Changed:
    return Changed(scope, str(version), None)


def after(sorter: Sorter, *arrivals: Arrival) -> list[Arrival]:
    for arrival in arrivals:
        sorter.put(arrival)
    return sorter.take(0)[0]


def test_a_change_waits_until_each_kind_has_reached_it() -> None:
    sorter = Sorter(lambda: 0)
    after(sorter, WatchBegan(NODES, 0))

    assert after(sorter, changed(PODS, 10)) == []
    assert after(sorter, changed(NODES, 9), changed(NODES, 11)) == [changed(NODES, 9), changed(PODS, 10)]


def test_a_quiet_kind_holds_others_back_for_250_ms_at_most() -> None:
    times = [0.0]
    sorter = Sorter(lambda: times[-1])
    after(sorter, WatchBegan(Scope("namespaces", "Namespace"), 0), changed(PODS, 10))

    times.append(0.25 - TICK_S)

    assert after(sorter, changed(NODES, 9), changed(NODES, 11)) == [changed(NODES, 9), changed(PODS, 10)]


def of_pod(version, change="ADDED", metadata=None, status=None, **fields) -> Changed:
    made = pod("p", **fields) | {"status": status or {}}
    made["metadata"] |= {"resourceVersion": str(version), **(metadata or {})}
    line = json.dumps({"type": change, "object": made}, separators=(",", ":"))
    return Changed(PODS, *parse_pod_watch_line(f"{line}\n".encode()))


def of_other(scope: Scope, version, **metadata) -> Changed:
    seen = Observation("MODIFIED", scope.api_group, scope.kind, {"metadata": {"name": "x", **metadata}})
    return Changed(scope, str(version), seen)


def below(kind: str, api_version: str) -> dict:
    return {"ownerReferences": [{"apiVersion": api_version, "kind": kind, "name": "x", "controller": True}]}


def after_the_short_hold(*arrivals: Arrival, hurries_pods: bool = True) -> list[int]:
    """The versions of the changes that a sorter releases while Nodes and Jobs are quiet."""
    times = [0.0]
    sorter = Sorter(lambda: times[-1], hurries_pods=hurries_pods)
    before = after(sorter, WatchBegan(NODES, 0), WatchBegan(JOBS, 0), *arrivals)
    assert not any(isinstance(each, Changed) for each in before)
    times.append(EARLY_POD_DELAY_S)
    return [int(each.version) for each in after(sorter) if isinstance(each, Changed)]


OF_JOB = below("Job", "batch/v1")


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
        pytest.param({"metadata": below("StatefulSet", "apps/v1")}, id="StatefulSet"),
        pytest.param({"metadata": below("Job", "batch.volcano.sh/v1alpha1")}, id="Job of Volcano"),
    ],
)
def test_a_new_pod_that_names_another_object_is_held(fields) -> None:
    assert after_the_short_hold(of_pod(10, **fields), of_other(JOBS, 11)) == []


@pytest.mark.parametrize(
    ("arrivals", "released"),
    [
        pytest.param([of_pod(10)], [10], id="single Pod"),
        pytest.param([of_pod(10, labels=gang_labels("g", 2))], [10], id="gang of labels"),
        pytest.param([of_pod(10), of_other(EVENTS, 9), of_other(EVENTS, 11)], [9, 10], id="Events"),
        pytest.param([of_pod(9, "MODIFIED", node="n"), of_pod(10)], [9, 10], id="after a binding"),
        pytest.param([of_pod(10), of_other(NODES, 9)], [], id="after a change of a Node"),
        pytest.param([of_pod(9, "DELETED", node="n"), of_pod(10)], [], id="after a deletion"),
        pytest.param(
            [of_pod(9, "MODIFIED", status={"phase": "Failed"}, node="n"), of_pod(10)], [], id="after an end"
        ),
        pytest.param([of_pod(9, "MODIFIED"), of_pod(10)], [], id="after the removal of a gate"),
        pytest.param([of_pod(8), of_pod(9, group="g"), of_pod(10)], [8], id="after a held Pod"),
        pytest.param([of_other(JOBS, 9), of_pod(10, metadata=OF_JOB)], [], id="Jobs may be behind"),
        pytest.param(
            [of_other(JOBS, 9), of_pod(10, metadata=OF_JOB), of_other(JOBS, 11)], [9, 10], id="Pod of a Job"
        ),
        pytest.param(
            [WatchBegan(WORKLOADS, 0), of_pod(10, metadata=OF_JOB), of_other(JOBS, 11)],
            [],
            id="Kueue's Workloads may be behind",
        ),
        pytest.param(
            [
                of_other(JOBS, 9, **below("CronJob", "batch/v1")),
                of_pod(10, metadata=OF_JOB),
                changed(JOBS, 11),
            ],
            [],
            id="the Job has an owner",
        ),
    ],
)
def test_a_new_pod_goes_early_unless_it_or_an_older_change_needs_order(arrivals, released) -> None:
    assert after_the_short_hold(*arrivals) == released
    assert after_the_short_hold(*arrivals, hurries_pods=False) == []


SCOPES = st.sampled_from([PODS, NODES])
ARRIVALS = st.one_of(
    st.builds(changed, SCOPES, st.integers(1, 9) | st.just("opaque")),
    st.builds(of_pod, st.integers(1, 9), st.sampled_from(["ADDED", "DELETED"])),
    st.builds(ListBegan, SCOPES),
    st.builds(WatchBegan, SCOPES, st.just(0)),
)


@given(st.lists(st.lists(ARRIVALS)), st.booleans())
def test_nothing_is_lost_and_each_watch_keeps_its_order(batches: list[list[Arrival]], hurries: bool) -> None:
    times = [0.0]
    sorter = Sorter(lambda: times[-1], hurries_pods=hurries)
    taken = []
    for batch in batches:
        taken += after(sorter, *batch)
        times.append(times[-1] + REORDER_DELAY_S / 2)
    sorter.close()
    taken += after(sorter)

    sent = [each for batch in batches for each in batch]
    assert sorted(taken, key=lambda each: each.scope) == sorted(sent, key=lambda each: each.scope)


def test_a_reader_waits_while_the_sorter_is_full() -> None:
    sorter, part = Sorter(), ListPart(PODS, (), MAX_BUFFER_BYTES)
    sorter.put(part)
    reader = Thread(target=sorter.put, args=(part,))
    reader.start()
    reader.join(0.1)

    assert reader.is_alive()
    assert [sorter.take(60)[0], sorter.take(60)[0]] == [[part], [part]]
