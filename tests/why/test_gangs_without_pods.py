"""Of a gang without Pods, `why` and `whatif` say only what follows from its object."""

from contextlib import closing
from copy import deepcopy
from functools import reduce
from operator import getitem
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.cli.text.whatif import render_whatif
from ganger.domain.kube.kinds import POD_GROUP
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect
from ganger.queue.listing import queue_listing_of
from ganger.store.engine import Store
from ganger.testing.manifests import priority_class
from ganger.whatif.whatif import whatif
from ganger.why.case.room_once_admitted import describe_total_shortage
from ganger.why.question import why
from support.commands.odd_input import paths
from support.objects import devices, volumes
from support.objects.build import Manifest, node, pod
from support.running.advising import Advising
from support.stores.empty_store import open_new_store

GPU = "nvidia.com/gpu"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
ROOM, NO_ROOM, UNKNOWN = "would fit", "would not fit", "cannot tell"
UNEQUAL = UNKNOWN, "it does not say what each of its Pods requests"
INVALID = "it is invalid: spec.podSets[0]."
NODES = [node(name, gpu=8, labels={"h": "1"}) for name in ("n1", "n2")]


def _volcano(gpus: int, **tasks: int) -> Manifest:
    return {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": "g", "namespace": "default"},
        "spec": {"minMember": 3, "minTaskMember": tasks, "minResources": {GPU: gpus}},
        "status": {"phase": "Pending"},
    }


def _kueue(spec: Manifest | None = None, **pod_set: Any) -> Manifest:
    template = {"spec": {"containers": [{"resources": {"limits": {GPU: 8}}}], **(spec or {})}}
    return {
        "apiVersion": "kueue.x-k8s.io/v1beta2",
        "kind": "Workload",
        "metadata": {"name": "g", "namespace": "default"},
        "spec": {"podSets": [{"template": template, **pod_set}]},
    }


def _above(*values: str) -> Manifest:
    term = {"matchExpressions": [{"key": "h", "operator": "Gt", "values": list(values)}]}
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}


def _check_why(record: Advising, verdict: str, words: str = "") -> None:
    told = why(record.cluster, POD_GROUP, "default/g")
    (room,) = (each for each in told.findings if each.code == Code.SCHEDULING_ROOM)
    assert {Effect.CLEARED: ROOM, Effect.UNKNOWN: UNKNOWN}.get(room.status, NO_ROOM) == verdict
    assert words in room.text


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("gang", "finding"),
    [
        pytest.param(_volcano(12, worker=3), (ROOM,), id="one task fits"),
        pytest.param(_volcano(15, worker=3), (NO_ROOM,), id="one task does not fit"),
        pytest.param(_volcano(16, launcher=1, worker=2), UNEQUAL, id="a small launcher"),
        pytest.param(_volcano(12, launcher=1, worker=2), UNEQUAL, id="one Pod may be too large"),
        pytest.param(_volcano(16, worker=2), UNEQUAL, id="a member without a task"),
        pytest.param(_volcano(16, worker=3), UNEQUAL, id="no equal parts"),
        pytest.param(_volcano(16), UNEQUAL, id="no tasks"),
        pytest.param(_volcano(17), (NO_ROOM, f"17 {GPU} in total, and the nodes have 16"), id="the sum"),
        pytest.param(_kueue(count=2), (ROOM,), id="a template fits"),
        pytest.param(_kueue(count=3), (NO_ROOM,), id="limits are requests"),
        pytest.param(_kueue(count=3, minCount=2), (ROOM,), id="partial admission"),
        pytest.param(_kueue(count=2**31 - 1), (UNKNOWN, "a gang of more than 20,000 Pods"), id="huge"),
        pytest.param(_kueue(count=0), (UNKNOWN, "requests no Pods"), id="empty"),
        pytest.param(_kueue(count=-1), (UNKNOWN, f"{INVALID}count: Invalid value: -1"), id="negative"),
        pytest.param(
            _kueue({"affinity": _above()}), (UNKNOWN, f"{INVALID}template.spec.affinity."), id="Gt alone"
        ),
        pytest.param(_kueue({"overhead": {"cpu": "x"}}), (UNKNOWN, f"{INVALID}template: "), id="no quantity"),
        pytest.param(_kueue({"nodeName": "n1"}), (UNKNOWN, "its Pods have a nodeName"), id="nodeName"),
    ],
)
def test_why_and_whatif_report_room_no_room_or_cannot_tell(
    sqlite_store: Store, gang: Manifest, finding: tuple[str, ...]
) -> None:
    _check_answers(Advising(sqlite_store, *NODES, gang), *finding)


def _check_answers(record: Advising, verdict: str, words: str = "") -> None:
    _check_why(record, verdict, words)
    found = whatif(record.cluster, lambda _: [])
    assert found.same
    shown = " ".join(render_whatif(found).plain.lower().split())
    assert ("cannot tell whether" if verdict == UNKNOWN else f". it {verdict}") in shown


def _with_device(count: int) -> Manifest:
    entries = [{"name": "d", "resourceClaimTemplateName": "one"}]
    return _kueue({"containers": [{}], "resourceClaims": entries}, count=count)


def _with_volume(**spec: Any) -> Manifest:
    template = {"spec": volumes.claim("", **spec)["spec"]}
    return _kueue({"volumes": [{"name": "v", "ephemeral": {"volumeClaimTemplate": template}}]}, count=2)


TEMPLATE = volumes.with_metadata(
    devices.resource("ResourceClaimTemplate", "one", spec=devices.claim("")["spec"]), namespace="default"
)
DEVICES = [devices.resource("DeviceClass", "gpu", extendedResourceName=GPU), devices.pool(devices.gpus(4))]
DEFAULT_CLASS = volumes.with_metadata(
    volumes.storage_class("usual"), annotations={"storageclass.kubernetes.io/is-default-class": "true"}
)
LOCAL = [
    volumes.local_class(),
    *({**volumes.volume(name, "local"), "status": {"phase": "Available"}} for name in "ab"),
]
FITS_BUT = "2 Pods fit on n1, n2 by the rules that ganger models, but its"
VOLUME = f"{FITS_BUT} volume v"


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("objects", "finding"),
    [
        pytest.param([*DEVICES, TEMPLATE, _with_device(4)], (ROOM, "4 Pods fit on n1"), id="a device each"),
        pytest.param(
            [*DEVICES, TEMPLATE, _with_device(5)],
            (NO_ROOM, "5 Pods with 1 gpu device each, and only 4"),
            id="too few devices",
        ),
        pytest.param(
            [*DEVICES, _with_device(2)], (UNKNOWN, f"{FITS_BUT} claims may decide"), id="unread template"
        ),
        pytest.param(
            [TEMPLATE, _with_device(2)], (UNKNOWN, f"{FITS_BUT} claims may decide"), id="unread devices"
        ),
        pytest.param([_with_device(2001)], (UNKNOWN, "a gang with more than 2,000 claims"), id="huge"),
        pytest.param([*DEVICES, _volcano(17)], UNEQUAL, id="a sum with devices"),
        pytest.param([DEFAULT_CLASS, _with_volume(storageClassName=None)], (ROOM,), id="default class"),
        pytest.param([*LOCAL, _with_volume(of="local")], (ROOM,), id="a volume each"),
        pytest.param([*LOCAL[:2], _with_volume(of="local")], (NO_ROOM, "1 of the 2"), id="too few volumes"),
        pytest.param(
            [_with_volume(of="other")], (UNKNOWN, f"{VOLUME} has no known StorageClass"), id="no class"
        ),
        pytest.param(
            [_with_volume(accessModes=[])],
            (UNKNOWN, f"{INVALID}template.spec.volumes[0]"),
            id="invalid claim",
        ),
        pytest.param(
            [volumes.storage_class("now", delayed=False), _with_volume(of="now")],
            (UNKNOWN, f"{VOLUME} is bound before"),
            id="Immediate",
        ),
    ],
)
def test_room_check_includes_device_and_volume_claims_of_planned_pods(
    sqlite_store: Store, objects: list[Manifest], finding: tuple[str, ...]
) -> None:
    _check_answers(Advising(sqlite_store, *NODES, *objects), *finding)


@pytest.mark.parametrize(("group", "is_short"), [("g", False), ("other", True)])
def test_gpus_used_by_own_pods_do_not_count_as_shortage_of_gang(
    sqlite_store: Store, group: str, is_short: bool
) -> None:
    runs = volumes.with_metadata(
        pod("a", gpu=8, node="n1"), annotations={"scheduling.k8s.io/group-name": group}
    )
    cluster = Advising(sqlite_store, *NODES, _volcano(16), runs).cluster
    assert (
        bool(describe_total_shortage(cluster, cluster.state, cluster.state.groups["default/g"])) is is_short
    )


@pytest.mark.parametrize("gang", [_volcano(3, worker=3), _kueue()], ids=["Volcano", "Kueue"])
def test_unread_or_tainted_nodes_give_cannot_tell_rather_than_no_room(
    sqlite_store: Store, gang: Manifest
) -> None:
    record = Advising(sqlite_store, gang)
    _check_why(record, UNKNOWN, "no Node was read")
    for gpus, taint, finding in (
        (8, GPU, (UNKNOWN, "it fits only with tainted nodes")),
        (1, GPU, (NO_ROOM,)),
        (8, "node.kubernetes.io/not-ready", (NO_ROOM,)),
    ):
        record.see(node("n1", gpu=gpus, taints=[{"key": taint, "effect": "NoSchedule"}]))
        _check_why(record, *finding)


def test_whatif_reports_difference_if_new_node_may_make_room(sqlite_store: Store) -> None:
    record = Advising(sqlite_store, *NODES, pod("holder", gpu=1, node="n1"), _volcano(16))
    found = whatif(record.cluster, lambda fork: fork.apply([node("n3", gpu=8)]))
    assert not found.same
    assert "Without it, it would not fit" in " ".join(render_whatif(found).plain.split())


def test_planned_pods_get_the_default_priority(sqlite_store: Store) -> None:
    default = {**priority_class("usual", 5), "globalDefault": True}
    cluster = Advising(sqlite_store, default, _kueue()).cluster
    assert [
        each.priority for each in queue_listing_of(cluster, cluster.state, cluster.clock.now()).waiters
    ] == [5]


def _full_pod_set() -> Manifest:
    selector = {"matchExpressions": [{"key": "a", "operator": "In", "values": ["b"]}]}
    term = {"topologyKey": "h", "labelSelector": selector, "matchLabelKeys": ["c"]}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    spec = pod("p", cpu="1", gpu=1, ports=[{"containerPort": 80, "hostPort": 80}])["spec"] | {
        "affinity": {**_above("0"), "podAffinity": {REQUIRED: [deepcopy(term)]}},
        "nodeSelector": {"h": "1"},
        "priority": 1,
        "resourceClaims": [{"name": "d", "resourceClaimTemplateName": "one"}],
        "schedulerName": "other",
        "schedulingGroup": {"podGroupName": "other"},
        "terminationGracePeriodSeconds": 1,
        "tolerations": [{"key": "t", "operator": "Equal", "value": "1", "effect": "NoSchedule"}],
        "topologySpreadConstraints": [{**term, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}],
        "volumes": [{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}],
    }
    return {"count": 3, "template": {"metadata": {"labels": {"a": "b"}}, "spec": spec}}


def test_template_with_all_scheduling_fields_gets_definite_no_room(sqlite_store: Store) -> None:
    _check_why(Advising(sqlite_store, *NODES, _kueue(**_full_pod_set())), NO_ROOM)


ODD_VALUES: tuple[Any, ...] = (None, 0, -1, 2**64, "", "Gt", "a b", "1e400", [], {}, [{}])


@given(st.sampled_from(list(paths(_full_pod_set()))), st.sampled_from(ODD_VALUES))
def test_why_and_whatif_survive_any_malformed_pod_set_field(way: tuple[Any, ...], value: Any) -> None:
    pod_set = _full_pod_set()
    reduce(getitem, way[:-1], pod_set)[way[-1]] = value
    with (
        TemporaryDirectory() as folder,
        closing(open_new_store(Path(folder, "log.db"))) as store,
    ):
        cluster = Advising(store, *NODES, *DEVICES, TEMPLATE, DEFAULT_CLASS, _kueue(**pod_set)).cluster
        held = whatif(cluster, lambda _: []).held
        assert len(held) == len(queue_listing_of(cluster, cluster.state, cluster.clock.now()).waiters)
        if not any(cluster.log.events_of_type("NotUnderstood")):
            assert why(cluster, POD_GROUP, "default/g").findings[0].text
