"""How gangs of other systems get into the log: their names, their Pods, whichever is seen first."""

import re
from collections.abc import Sequence
from itertools import permutations, product
from pathlib import Path
from random import Random
from typing import Any

import pytest

from ganger.domain.events import ClusterObserved, Event, NotUnderstood, Payload
from ganger.domain.kube.kinds import kind_named
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.interpreting.workloads.needed_kinds import is_needed_kind
from ganger.interpreting.workloads.trimming.trimmed_objects import RETAINED_ANNOTATIONS
from ganger.why.question import why
from support.objects.build import VIRTUAL_START_US
from support.running.observed import FOREIGN, Change, added, as_listed, observed, read_changes

POD_GROUP = kind_named("podgroup")

Manifest = dict[str, Any]


def pod(name: str, gpus: int = 1, **metadata: Any) -> Manifest:
    """A Pod that waits; `scheduler` and `gates` are those of its spec."""
    spec = {
        "containers": [{"name": "main", "resources": {"requests": {"nvidia.com/gpu": str(gpus)}}}],
        "schedulerName": metadata.pop("scheduler", "default-scheduler"),
        "schedulingGates": [{"name": gate} for gate in metadata.pop("gates", ())],
    }
    return _object("v1", "Pod", name, spec, **metadata)


def node(name: str, gpus: int) -> Manifest:
    """A Node with nothing but GPUs to run out of."""
    amounts = {"cpu": "32", "memory": "64Gi", "nvidia.com/gpu": str(gpus), "pods": "110"}
    return {**_object("v1", "Node", name, {}, namespace=None), "status": {"allocatable": amounts}}


def volcano(name: str, minimum: int = 2) -> Manifest:
    """A PodGroup of Volcano."""
    return _object("scheduling.volcano.sh/v1beta1", "PodGroup", name, {"minMember": minimum})


def coscheduling(name: str, minimum: int = 2) -> Manifest:
    """A PodGroup of scheduler-plugins."""
    return _object("scheduling.x-k8s.io/v1alpha1", "PodGroup", name, {"minMember": minimum})


def native(name: str, minimum: int = 2) -> Manifest:
    """A PodGroup of Kubernetes' own."""
    spec = {"schedulingPolicy": {"gang": {"minCount": minimum}}}
    return _object("scheduling.k8s.io/v1beta1", "PodGroup", name, spec)


def in_volcano(group: str) -> Manifest:
    return {"scheduler": "volcano", "annotations": {"scheduling.k8s.io/group-name": group}}


def in_coscheduling(group: str) -> Manifest:
    return {"labels": {"scheduling.x-k8s.io/pod-group": group}}


def _object(api_version: str, kind: str, name: str, spec: Manifest, **metadata: Any) -> Manifest:
    metadata = {"name": name, "namespace": "default", "uid": f"{api_version}/{kind}/{name}", **metadata}
    present = {field: value for field, value in metadata.items() if value is not None}
    present["creationTimestamp"] = "2026-12-17T07:00:00Z"
    return {"apiVersion": api_version, "kind": kind, "metadata": present, "spec": spec}


def groups_in(state: State) -> dict[str, list[str]]:
    """The Pods of each PodGroup, by the keys in the log."""
    return {
        key.removeprefix("default/"): sorted(pod.name for pod in state.pods.values() if pod.group == key)
        for key in state.groups
    }


def _state(folder: Path, changes: Sequence[Change]) -> State:
    with observed(folder, changes) as cluster:
        return cluster.state


def test_same_named_groups_of_two_gang_systems_get_distinct_keys(tmp_path: Path) -> None:
    state = _state(
        tmp_path,
        added(
            volcano("train"),
            coscheduling("train"),
            pod("v", **in_volcano("train")),
            pod("c", **in_coscheduling("train")),
        ),
    )
    assert groups_in(state) == {"train": ["v"], "train@coscheduling": ["c"]}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("order", list(permutations(range(4))), ids=str)
def test_native_pod_group_wins_name_clash_with_volcano_in_any_order(
    order: tuple[int, ...], tmp_path: Path
) -> None:
    own = pod("n")
    own["spec"]["schedulingGroup"] = {"podGroupName": "train"}
    objects = [native("train"), volcano("train"), own, pod("v", **in_volcano("train"))]
    state = _state(tmp_path, added(*(objects[index] for index in order)))
    assert groups_in(state) == {"train": ["n"], "train@volcano": ["v"]}


def test_why_mentions_same_named_group_of_another_gang_system(tmp_path: Path) -> None:
    objects = added(
        node("n1", 1), volcano("train"), coscheduling("train", 3), pod("c", **in_coscheduling("train"))
    )
    with observed(tmp_path, objects) as cluster:
        told = why(cluster, POD_GROUP, "default/train")
        other = why(cluster, POD_GROUP, "default/train@coscheduling")
    assert told.note.startswith("it has no Pods")
    assert "podgroup/train@coscheduling" in told.note
    assert other.findings[0].text == "it needs 3 Pods, and only 1 exists"


KAI_TREE = _object(
    "scheduling.run.ai/v2alpha2",
    "PodGroup",
    "serve",
    {
        "subGroups": [
            {"name": "decode", "minSubGroup": 1},
            {"name": "decode-0", "parent": "decode", "minMember": 1},
            {"name": "decode-1", "parent": "decode", "minMember": 1},
            {"name": "prefill", "minMember": 2},
        ]
    },
)


def in_kai(subgroup: str) -> Manifest:
    return {
        "scheduler": "kai-scheduler",
        "annotations": {"pod-group-name": "serve"},
        "labels": {"kai.scheduler/subgroup-name": subgroup},
    }


def test_kai_subgroups_are_observed_as_composite_pod_group_tree(tmp_path: Path) -> None:
    pods = [pod("d", **in_kai("decode-0")), pod("p0", **in_kai("prefill")), pod("p1", **in_kai("prefill"))]
    with observed(tmp_path, added(node("n1", 2), KAI_TREE, *pods)) as cluster:
        state = cluster.state
        told = why(cluster, POD_GROUP, "default/serve")
    assert groups_in(state) == {"serve.decode-0": ["d"], "serve.decode-1": [], "serve.prefill": ["p0", "p1"]}
    assert {key: group.min_count for key, group in state.composites.items()} == {
        "default/serve": 2,
        "default/serve.decode": 1,
    }
    assert told.object.kind == "CompositePodGroup"
    assert told.cause is not None
    assert told.cause.resource == "nvidia.com/gpu"
    assert told.findings[0].text == told.cause.text


def test_a_kai_group_that_gets_subgroups_becomes_a_tree(tmp_path: Path) -> None:
    plain = {**KAI_TREE, "spec": {"minMember": 1}}
    changes = [*added(plain), {"type": "MODIFIED", "object": KAI_TREE}]
    state = _state(tmp_path, changes)
    assert sorted(groups_in(state)) == ["serve.decode-0", "serve.decode-1", "serve.prefill"]
    assert _state(tmp_path, [*changes, {"type": "DELETED", "object": KAI_TREE}]).composites == {}


def workload(name: str, owner: str, *, admitted: bool) -> Manifest:
    """A Workload of Kueue for two Pods of what `owner` is the uid of."""
    body = _object(
        "kueue.x-k8s.io/v1beta1",
        "Workload",
        name,
        {"podSets": [{"name": "main", "count": 2, "template": {"spec": pod("any")["spec"]}}]},
        ownerReferences=[{"apiVersion": "batch/v1", "kind": "Job", "name": "train", "uid": owner}],
    )
    status = "True" if admitted else "False"
    conditions = [
        {"type": kind, "status": status, "message": "said"} for kind in ("QuotaReserved", "Admitted")
    ]
    return {**body, "status": {"conditions": conditions}}


def owned_by(uid: str) -> Manifest:
    reference = {"apiVersion": "batch/v1", "kind": "Job", "name": "train", "uid": uid, "controller": True}
    return {"ownerReferences": [reference]}


@pytest.mark.parametrize(
    "member",
    [
        pytest.param(owned_by("owner"), id="of a Job"),
        pytest.param(
            {**owned_by("job"), "labels": {"jobset.sigs.k8s.io/jobset-uid": "owner"}}, id="of a JobSet"
        ),
        pytest.param({"uid": "owner", "labels": {"kueue.x-k8s.io/managed": "true"}}, id="alone"),
    ],
)
@pytest.mark.parametrize("pods_first", [False, True])
def test_pods_join_kueue_workload_by_owner_uid_in_either_order(
    member: Manifest, pods_first: bool, tmp_path: Path
) -> None:
    objects = [workload("w", "owner", admitted=True), pod("a", **member)]
    state = _state(tmp_path, added(*(reversed(objects) if pods_first else objects)))
    assert groups_in(state) == {"w": ["a"]}


def test_why_of_admitted_workload_explains_its_single_unschedulable_pod(tmp_path: Path) -> None:
    objects = added(node("n1", 1), workload("w", "job", admitted=True), pod("a", 2, **owned_by("job")))
    with observed(tmp_path, objects) as cluster:
        told = why(cluster, POD_GROUP, "default/w")
    assert told.findings[0].text.endswith(
        "it requests 2 nvidia.com/gpu, and the largest node has only 1; Kueue has admitted it"
    )


def test_pod_with_kueue_gate_but_no_workload_is_explained_as_not_admitted(tmp_path: Path) -> None:
    objects = added(node("n1", 1), pod("a", gates=["kueue.x-k8s.io/admission"]))
    with observed(tmp_path, objects) as cluster:
        told = why(cluster, kind_named("pod"), "default/a")
    assert told.summary == "not admitted: Kueue has not said why"


def test_why_names_user_scheduling_gate_beside_kueue_gate(tmp_path: Path) -> None:
    objects = added(node("n1", 1), pod("a", gates=["kueue.x-k8s.io/admission", "example.com/data"]))
    with observed(tmp_path, objects) as cluster:
        assert "example.com/data" in why(cluster, kind_named("pod"), "default/a").findings[0].text


def in_leaderworkerset(index: int) -> Manifest:
    return {
        "annotations": {"leaderworkerset.sigs.k8s.io/size": "3"},
        "labels": {
            "leaderworkerset.sigs.k8s.io/name": "serve",
            "leaderworkerset.sigs.k8s.io/group-index": str(index),
            "leaderworkerset.sigs.k8s.io/group-key": "c64651e2dc36faeae2eea7f1bc984c8f9688432f",
        },
    }


def test_leaderworkerset_group_exists_only_while_it_has_pods(tmp_path: Path) -> None:
    pods = [pod("serve-0", 2, **in_leaderworkerset(0)), pod("serve-1", **in_leaderworkerset(1))]
    with observed(tmp_path, added(node("n1", 1), *pods)) as cluster:
        assert groups_in(cluster.state) == {"serve-0": ["serve-0"], "serve-1": ["serve-1"]}
        told = why(cluster, POD_GROUP, "default/serve-0")
    assert "it requests 2 nvidia.com/gpu, and the largest node has only 1" in told.findings[0].text
    gone = {"type": "DELETED", "object": pods[0]}
    assert groups_in(_state(tmp_path, [*added(*pods), gone])) == {"serve-1": ["serve-1"]}


def event(api_version: str, about: Manifest, **fields: Any) -> Manifest:
    """A Kubernetes Event about an object."""
    metadata = about["metadata"]
    reference = {
        "apiVersion": about["apiVersion"],
        "kind": about["kind"],
        "name": metadata["name"],
        "namespace": "default",
        "uid": metadata["uid"],
    }
    regards = "involvedObject" if api_version == "v1" else "regarding"
    return {**_object(api_version, "Event", "e", {}), regards: reference, **fields}


@pytest.mark.parametrize("events_first", [False, True])
@pytest.mark.parametrize(
    ("api_version", "fields"),
    [
        ("v1", {"message": "no quota", "count": 7, "source": {"component": "volcano"}}),
        (
            "events.k8s.io/v1",
            {"note": "no quota", "series": {"count": 7}, "reportingController": "volcano"},
        ),
    ],
)
def test_why_reads_message_and_count_from_both_event_api_versions(
    api_version: str, fields: Manifest, events_first: bool, tmp_path: Path
) -> None:
    group = volcano("train")
    said = event(api_version, group, reason="Unschedulable", **fields)
    objects = [said, group] if events_first else [group, said]
    group["status"] = {"phase": "Pending"}
    with observed(tmp_path, added(*objects)) as cluster:
        told = why(cluster, POD_GROUP, "default/train")
    assert (told.summary, told.attempts) == ("not admitted to its queue: no quota", 7)


def test_why_ignores_unschedulable_event_once_volcano_group_is_inqueue(tmp_path: Path) -> None:
    group = volcano("train")
    group["status"] = {"phase": "Inqueue"}
    said = event("v1", group, reason="Unschedulable", message="no quota", source={"component": "volcano"})
    with observed(tmp_path, added(group, said)) as cluster:
        assert why(cluster, POD_GROUP, "default/train").scheduler is None


def test_failed_scheduling_event_count_becomes_attempt_count_in_why(tmp_path: Path) -> None:
    waiting = pod("a", 2)
    refusal = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no room"}
    waiting["status"] = {"conditions": [refusal]}
    said = event("events.k8s.io/v1", waiting, reason="FailedScheduling", note="no room", series={"count": 5})
    once = event("events.k8s.io/v1", waiting, reason="FailedScheduling", note="no room")
    with observed(tmp_path, added(node("n1", 1), waiting, once)) as cluster:
        before = cluster.state.position
    with observed(tmp_path, added(node("n1", 1), waiting, once, said)) as cluster:
        told = why(cluster, kind_named("pod"), "default/a")
        assert cluster.state.position == before + 1
    assert (told.attempts, told.summary) == (5, "no room")


@pytest.mark.slow(one_in=9, ci_one_in=3)
@pytest.mark.parametrize("path", sorted(FOREIGN.glob("*/*")), ids=lambda path: path.stem)
def test_relisting_unchanged_objects_appends_no_log_events(path: Path, tmp_path: Path) -> None:
    changes = read_changes(path)
    again = added(*as_listed(changes)["items"])
    with observed(tmp_path, changes) as once, observed(tmp_path, [*changes, *again, *again]) as often:
        assert often.state.position == once.state.position


def _folded(changes: Sequence[Change]) -> State:
    """The State after `changes`, all of which can be read."""
    observer = Observer()
    payloads: list[Payload] = [ClusterObserved(source="watch")]
    for change in changes:
        body = change["object"]
        api_group = body["apiVersion"].rpartition("/")[0]
        if is_needed_kind(api_group, body["kind"]):
            payloads += observer.observe(
                Observation(change["type"], api_group, body["kind"], body), VIRTUAL_START_US
            )
    assert not any(isinstance(payload, NotUnderstood) for payload in payloads)
    return fold(
        State(), [Event(position, VIRTUAL_START_US, each) for position, each in enumerate(payloads, 1)]
    )


ODD_TEXTS = ["", "a/b", "a b", "\0", "0", "9" * 30, "9" * 9000]
GANG_LABELS = [
    {},
    {"kueue.x-k8s.io/pod-group-name": "g"},
    {"leaderworkerset.sigs.k8s.io/name": "g", "leaderworkerset.sigs.k8s.io/group-index": "0"},
]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("annotation", sorted(RETAINED_ANNOTATIONS))
def test_pod_with_malformed_gang_annotation_is_still_logged_and_queued(annotation: str) -> None:
    for text, labels in product(ODD_TEXTS, GANG_LABELS):
        state = _folded(added(pod("p", labels=labels, annotations={annotation: text})))
        (entity,) = state.queue.entities
        assert re.fullmatch(r"\w+/default/[\w-]+", entity)


def test_kai_subgroup_name_with_slash_or_space_is_sanitized() -> None:
    parts = [{"name": "a/b"}, {"name": "c d", "parent": "a/b"}]
    state = _folded(added(_object("scheduling.run.ai/v2alpha2", "PodGroup", "g", {"subGroups": parts})))
    assert state.leaf_group_keys("CompositePodGroup", "default/g") == ["default/g.c_d"]


@pytest.mark.slow(one_in=3, ci_one_in=3)
@pytest.mark.parametrize("path", sorted(FOREIGN.glob("*/*")), ids=lambda path: path.stem)
def test_group_membership_does_not_depend_on_observation_order(path: Path) -> None:
    changes, choose = read_changes(path), Random(path.stem)
    for end in (len(changes) // 2, len(changes)):
        objects = added(*as_listed(changes[:end])["items"])
        expected = groups_in(_folded(objects))
        for _ in range(3):
            choose.shuffle(objects)
            assert groups_in(_folded(objects)) == expected
        gone: list[Change] = [{"type": "DELETED", "object": each["object"]} for each in objects]
        left = _folded([*objects, *choose.sample(gone, len(gone))])
        assert (left.pods, left.groups, left.queue.entities) == ({}, {}, {})


@pytest.mark.parametrize("order", list(permutations(range(3))), ids=str)
def test_pod_of_a_daemon_set_joins_the_gang_that_it_names_whatever_its_siblings_do(order, tmp_path) -> None:
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "uid": "u", "controller": True}
    pods = [
        pod("alone", labels={"app": "agent"}, ownerReferences=[owner]),
        pod("labelled", **in_coscheduling("train"), ownerReferences=[owner]),
        pod("annotated", **in_volcano("other"), labels={"app": "agent"}, ownerReferences=[owner]),
    ]
    for each in pods:
        each["spec"]["nodeName"] = "n1"
    gangs = node("n1", 8), coscheduling("train"), volcano("other")

    state = _state(tmp_path, added(*gangs, *(pods[index] for index in order)))

    assert groups_in(state) == {"train": ["labelled"], "other": ["annotated"]}


@pytest.mark.parametrize("order", list(permutations(range(3))), ids=str)
def test_bound_pods_of_a_daemon_set_join_its_workload_in_any_order(order, tmp_path) -> None:
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "uid": "u", "controller": True}
    pods = [pod(name, labels={"app": "agent"}, ownerReferences=[owner]) for name in "ab"]
    for each in pods:
        each["spec"]["nodeName"] = "n1"
    spec = {
        "queueName": "q",
        "podSets": [{"name": "main", "count": 2, "template": {"spec": pod("t")["spec"]}}],
    }
    objects = [*pods, _object("kueue.x-k8s.io/v1beta2", "Workload", "w", spec, ownerReferences=[owner])]

    state = _state(tmp_path, added(node("n1", 8), *(objects[index] for index in order)))

    assert groups_in(state) == {"w": ["a", "b"]}
