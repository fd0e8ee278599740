"""Requests in audit logs, each with something that a log may lack, or have twice, or have in another form."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import count
from pathlib import Path
from typing import Any

import msgspec
import pytest

from ganger.domain.errors import BadRequest
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339_micro
from ganger.sources.audit.entries import AuditedRequest, is_audit_log
from ganger.sources.audit.followed_objects import apply_strategic_merge
from ganger.sources.reading.audit_logs import RequestsByTime, open_audit_log
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.store.files.compression import open_archive
from support.objects.build import Manifest, group, node, pod

START = parse_rfc3339("2026-12-17T08:00:00Z")
ON_N1 = {"kind": "Binding", "target": {"kind": "Node", "name": "n1"}}
VERSIONS = count(100)

Line = dict[str, Any]


def line(
    verb: str,
    what: str,
    *,
    after: float = 0,
    sent: Any = None,
    answer: Any = None,
    **fields: Any,
) -> Line:
    """A request for `pods/default/a` or `pods/default/a/status`, received so many seconds after the start."""
    resource, namespace, name, subresource = [*what.split("/"), ""][:4]
    resource, _, api_group = resource.partition(".")
    about = {"resource": resource, "namespace": namespace, "name": name, "subresource": subresource}
    at = rfc3339_micro(START + int(after * SECOND))
    found = {
        "kind": "Event",
        "apiVersion": "audit.k8s.io/v1",
        "auditID": f"{verb} {what}",
        "stage": "ResponseComplete",
        "requestURI": f"/{what}",
        "verb": verb,
        "objectRef": {**about, "apiGroup": api_group},
        "responseStatus": {"code": 200},
        "requestReceivedTimestamp": at,
        "stageTimestamp": at,
        "requestObject": sent,
        "responseObject": answer,
        **fields,
    }
    return {name: value for name, value in found.items() if value is not None}


def stored(manifest: Manifest, **metadata: Any) -> Manifest:
    """`manifest` as an API server answers with it, each time in a newer version."""
    name = manifest["metadata"]["name"]
    added = {"uid": f"uid-of-{name}", "resourceVersion": str(next(VERSIONS)), **metadata}
    return {**manifest, "metadata": {**manifest["metadata"], **added}}


def created(name: str = "a", **spec: Any) -> Line:
    """The request that created a Pod."""
    return line("create", f"pods/default/{name}", answer=stored(pod(name, **spec)))


def read(*lines: Line) -> tuple[list[str], Sequence[str]]:
    """What is observed, as `MODIFIED a on n1 Running`, and what the log lacks."""
    with open_audit_log(map(msgspec.json.encode, lines), "log") as log:
        return [
            _text(seen.change, msgspec.json.decode(seen.object)) for _, _, seen in log.observations
        ], log.lacks


def _text(change: str, body: Mapping[str, Any]) -> str:
    on, phase = (body.get("spec") or {}).get("nodeName"), (body.get("status") or {}).get("phase")
    return " ".join(
        [change, body["metadata"]["name"], *(["on", on] if on else []), *([phase] if phase else [])]
    )


@pytest.mark.parametrize(
    "changed",
    [
        pytest.param({"responseStatus": {"code": 409}}, id="refused"),
        pytest.param({"requestURI": "/api/v1/pods?dryRun=All"}, id="dry run"),
        pytest.param({"verb": "delete", "requestObject": {"dryRun": ["All"]}}, id="dry run of a deletion"),
        pytest.param({"stage": "RequestReceived"}, id="not complete"),
        pytest.param({"verb": "get"}, id="read"),
        pytest.param({"objectRef": None}, id="about no object"),
    ],
)
def test_failed_dry_run_read_and_incomplete_requests_are_ignored(changed: Line) -> None:
    nothing = {**created("b"), **changed}
    assert read(created(), nothing)[0] == ["MODIFIED a"]
    assert is_audit_log([_lines([nothing])])
    with pytest.raises(BadRequest, match=r"^log: no change of a Node, Pod or PodGroup is in this audit log$"):
        read(nothing)


def test_response_with_empty_or_unchanged_resource_version_is_ignored() -> None:
    first = created()
    dry = line("create", "pods/default/b", answer=stored(pod("b"), resourceVersion=""))
    again = line("patch", "pods/default/a", after=1, answer=first["responseObject"])
    assert read(first, dry, again)[0] == ["MODIFIED a"]


def test_binding_or_deleting_an_unknown_object_yields_no_observation() -> None:
    bound = line("create", "pods/default/a/binding", sent=ON_N1)
    assert read(bound, line("delete", "pods/default/a"), line("delete", "nodes//n1"))[0] == []


def test_pod_node_and_phase_are_tracked_from_request_bodies_alone() -> None:
    running = line("patch", "pods/default/a/status", after=2, sent={"status": {"phase": "Running"}})
    put = line("update", "pods/default/a/status", after=3, sent=pod("a") | {"status": {"phase": "Succeeded"}})
    found, _ = read(created(), line("create", "pods/default/a/binding", after=1, sent=ON_N1), running, put)
    assert found == [
        "MODIFIED a",
        "MODIFIED a on n1",
        "MODIFIED a on n1 Running",
        "MODIFIED a on n1 Succeeded",
    ]


def test_requests_reordered_by_api_server_clock_skew_give_correct_history() -> None:
    binding = {**ON_N1, "metadata": {"uid": "uid-of-a"}}
    early = line("create", "pods/default/a/binding", after=-0.01, sent=binding)
    other = line("create", "pods/default/a/binding", after=-1, sent={**binding, "metadata": {"uid": "older"}})
    gone = line("delete", "pods/default/a", after=1, answer=stored(pod("a")))
    late = line("patch", "pods/default/a/status", after=1.01, answer=stored(pod("a")))
    assert read(early, other, created(), gone, late)[0] == [
        "MODIFIED a",
        "MODIFIED a on n1",
        "DELETED a on n1",
    ]


def test_evicted_bound_pod_is_deleted_only_by_its_kubelets_delete() -> None:
    here, there = created("here"), created("there", node="n1")
    evicted = [line("create", f"pods/default/{name}/eviction", after=1) for name in ("here", "there")]
    kubelet = line("delete", "pods/default/there", after=2, user={"username": "system:node:n1"})
    found, _ = read(here, there, *evicted, kubelet)
    assert found == ["MODIFIED here", "MODIFIED there on n1", "DELETED here", "DELETED there on n1"]


def test_object_is_deleted_only_when_its_finalizer_is_removed() -> None:
    place, gang = "podgroups.scheduling.k8s.io/default/g", group("g", 2)
    deletion = {"deletionTimestamp": "2026-12-17T08:00:01Z"}
    found, _ = read(
        line("create", place, answer=stored(gang, finalizers=["x"])),
        line("delete", place, after=1, answer=stored(gang, finalizers=["x"], **deletion)),
        line("patch", place, after=2, answer=stored(gang, **deletion)),
    )
    assert found == ["MODIFIED g", "MODIFIED g", "DELETED g"]


@pytest.mark.parametrize(
    ("fields", "gone"),
    [
        pytest.param({}, ["DELETED a", "DELETED b"], id="all"),
        pytest.param({"answer": {"items": [stored(pod("b"))]}}, ["DELETED b"], id="those in the answer"),
        pytest.param({"requestURI": "/pods?labelSelector=x"}, [], id="some, but not known which"),
    ],
)
def test_deletecollection_deletes_only_objects_known_to_be_affected(fields: Line, gone: list[str]) -> None:
    found, _ = read(created("a"), created("b"), line("deletecollection", "pods/default/", after=1, **fields))
    assert found == ["MODIFIED a", "MODIFIED b", *gone]


def test_malformed_object_is_still_yielded_as_an_observation() -> None:
    bad = stored(pod("a")) | {"spec": {"priority": "high"}}
    assert read(line("create", "pods/default/a", answer=bad))[0] == ["MODIFIED a"]
    assert read(line("create", "pods/default/a", answer=stored(pod("a"), uid=1)))[0] == ["MODIFIED a"]


FIRST = "what existed before 2026-12-17T08:00:00Z is known only where a later request shows it"
STATUS = line("patch", "pods/default/a/status", after=1, answer=stored(pod("a")))
TOO_BIG = "skipped-too-big-size-object"
WITHOUT_SPECS = "are in this log without their specs"
AS_REQUESTED = (
    "Pods are in this log as they were requested: what the API server added to them, such as a priority,"
    " is unknown"
)


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        pytest.param([], [], id="nothing wrong"),
        pytest.param(
            [
                line("create", "pods/default/b/binding", sent=ON_N1),
                line("patch", "nodes//n2/status", sent={}),
            ],
            ["2 Nodes are named in this log but not described: n1, n2"],
            id="nodes that were there before",
        ),
        pytest.param(
            [line("create", "pods/default/b/binding")],
            ["bindings are in this log without their Nodes: where a Pod ran is not always known"],
            id="bindings by name",
        ),
        pytest.param(
            [line("create", "podgroups.scheduling.volcano.sh/default/g")],
            [f"PodGroups of Volcano {WITHOUT_SPECS}: how many Pods each needs is unknown, and taken to be 1"],
            id="gangs of others by name",
        ),
        pytest.param(
            [line("create", "priorityclasses.scheduling.k8s.io//p")],
            [f"PriorityClasses {WITHOUT_SPECS}"],
            id="objects by name",
        ),
        pytest.param(
            [line("create", "pods/default/b", sent=pod("b"))],
            [AS_REQUESTED],
            id="objects as requested",
        ),
        pytest.param(
            [line("create", "pods/default/b", sent=TOO_BIG, answer=TOO_BIG)],
            ["1 line of this log was cut"],
            id="an object that was too big",
        ),
    ],
)
def test_each_kind_of_missing_data_in_audit_log_gets_a_warning(
    lines: list[Line], expected: list[str]
) -> None:
    assert read(line("create", "nodes//n0", answer=stored(node("n0"))), STATUS, *lines)[1] == (
        FIRST,
        *expected,
    )


def test_audit_log_without_nodes_warns_that_a_node_file_is_needed() -> None:
    found = "no Node is described in this log: to check what fits, give a file with the Nodes, too"
    assert read(created(), STATUS)[1] == (FIRST, found)


def test_volcano_pod_group_logged_without_body_is_observed_by_name() -> None:
    found, _ = read(line("create", "podgroups.scheduling.volcano.sh/default/g"))
    assert found == ["MODIFIED g"]


def _text_of(each: Line) -> str:
    return msgspec.json.encode(each).decode()


def _table_row(each: Line) -> Line:
    return {
        "TimeGenerated": each["stageTimestamp"],
        "AuditId": each["auditID"],
        "Stage": each["stage"],
        "Verb": each["verb"],
        "RequestReceivedTime": each["requestReceivedTimestamp"],
        "RequestUri": each["requestURI"],
        "ObjectRef": _text_of(each["objectRef"]),
        "ResponseStatus": each["responseStatus"],
        "ResponseObject": _text_of(each["responseObject"]),
        "RequestObject": "",
    }


def _log_entry(each: Line, cluster: str = "train") -> Line:
    return {
        "protoPayload": {
            "serviceName": "k8s.io",
            "methodName": "io.k8s.core.v1.pods.create",
            "resourceName": f"core/v1/namespaces/default/pods/{each['objectRef']['name']}",
            "response": {"@type": "core.k8s.io/v1.Pod", **each["responseObject"]},
        },
        "resource": {"labels": {"cluster_name": cluster}},
        "timestamp": each["requestReceivedTimestamp"],
    }


def _lines(entries: Iterable[Any]) -> bytes:
    return b"".join(msgspec.json.encode(each) + b"\n" for each in entries)


def _printed(value: Any) -> bytes:
    return msgspec.json.format(msgspec.json.encode(value), indent=2)


TWO = [created("a"), created("b")]


@pytest.mark.parametrize(
    "content",
    [
        pytest.param(_lines(TWO), id="plain"),
        pytest.param(
            _lines([{"kind": "EventList", "apiVersion": "audit.k8s.io/v1", "items": TWO}]), id="webhook"
        ),
        pytest.param(_lines({"message": _text_of(each)} for each in TWO), id="CloudWatch"),
        pytest.param(
            _printed({"events": [{"message": _text_of(each)} for each in TWO], "searchedLogStreams": []}),
            id="aws logs filter-log-events",
        ),
        pytest.param(
            b"".join(b"2026-12-17T08:00:00.717Z " + _lines([each]) for each in TWO), id="CloudWatch in S3"
        ),
        pytest.param(_lines([{"message": "I1217 started"}, *TWO]), id="other lines before"),
        pytest.param(_lines({"properties": {"log": _text_of(each)}} for each in TWO), id="AKS"),
        pytest.param(
            _lines([{"records": [{"properties": {"log": _text_of(each)}} for each in TWO]}]), id="Event Hub"
        ),
        pytest.param(_printed([_table_row(each) for each in TWO]), id="az monitor log-analytics query"),
        pytest.param(_lines(map(_log_entry, TWO)), id="GKE"),
        pytest.param(_printed([_log_entry(each) for each in reversed(TWO)]), id="gcloud logging read"),
        pytest.param(b"[\n" + b",\n".join(map(msgspec.json.encode, TWO)) + b"\n]\n", id="a list by lines"),
        pytest.param(_lines(TWO) + _lines(TWO)[:900], id="last line cut off"),
    ],
)
@pytest.mark.parametrize("name", ["log", "log.zst"])
def test_audit_log_is_detected_in_each_cloud_wrapper_and_compression(
    tmp_path: Path, content: bytes, name: str
) -> None:
    with open_archive(tmp_path / name, "w") as file:
        file.write(content)
    tally = ReadTally()
    with open_file_source(tmp_path / name, name, tally) as source:
        assert source.kind == "audit"
        assert len(list(source.moments)) == 2
    assert tally.read == {"Pod": 2}


def test_pod_with_audit_event_in_annotation_is_not_detected_as_audit_log() -> None:
    mentions = pod("a") | {"metadata": {"name": "a", "annotations": {"x": _text_of(TWO[0])}}}
    assert not is_audit_log(
        [_lines([mentions]), _lines([{"kind": "List", "apiVersion": "v1", "items": [mentions]}])]
    )


def test_a_log_of_two_clusters_is_refused() -> None:
    with pytest.raises(BadRequest, match=r"^log covers 2 clusters: serve, train\."):
        read(_log_entry(TWO[0]), _log_entry(TWO[1], "serve"))


@pytest.mark.parametrize("most", [1, 300, 1 << 20])
def test_requests_are_sorted_by_time_for_any_buffer_size(most: int) -> None:
    times = [5, 3, 9, 3, 1, 7, 2, 8]
    with RequestsByTime(most) as requests:
        for number, at in enumerate(times):
            requests.add(AuditedRequest(at=at, verb="create", name=str(number)))
        assert [(each.at, int(each.name)) for each in requests] == sorted(zip(times, count(), strict=False))


BODY = {"a": 1, "b": {"c": 2}, "conditions": [{"type": "x", "status": "False"}], "list": [1, 2]}


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        pytest.param({"b": {"d": 3}}, {"b": {"c": 2, "d": 3}}, id="fields are merged"),
        pytest.param({"a": {"d": 3}}, {"a": {"d": 3}}, id="a value becomes fields"),
        pytest.param({"b": {"$patch": "replace", "d": 3}}, {"b": {"d": 3}}, id="fields are replaced"),
        pytest.param({"list": [3]}, {"list": [3]}, id="a list is replaced"),
        pytest.param(
            {
                "$setElementOrder/conditions": [],
                "conditions": [{"type": "y"}, {"type": "x", "status": "True"}],
            },
            {"conditions": [{"type": "x", "status": "True"}, {"type": "y"}]},
            id="conditions are merged by type",
        ),
        pytest.param(
            {"conditions": [{"$patch": "delete", "type": "x"}]}, {"conditions": []}, id="one is deleted"
        ),
    ],
)
def test_patched_merges_fields_replaces_lists_and_merges_conditions_by_type(
    patch: dict[str, Any], expected: dict[str, Any]
) -> None:
    assert apply_strategic_merge(BODY, patch) == BODY | expected


def test_null_in_a_patch_removes_the_field() -> None:
    assert apply_strategic_merge(BODY, {"a": None}) == {
        key: value for key, value in BODY.items() if key != "a"
    }


def unnamed(**spec: Any) -> Line:
    """The request that created a Pod of a Job, at the level Request."""
    sent = {**pod("", **spec), "metadata": {"generateName": "train-"}}
    return line("create", "pods/default/", sent=sent)


def test_pods_with_generated_names_are_found_by_the_requests_of_the_scheduler() -> None:
    refused = {"status": {"conditions": [{"type": "PodScheduled", "status": "False"}]}}
    seen, lacks = read(
        *[unnamed()] * 2,
        line("patch", "pods/default/train-older/status", after=1, sent={"status": {"phase": "Running"}}),
        line("create", "pods/default/other-aaaaa/binding", after=2, sent=ON_N1),
        line("create", "pods/default/train-aaaaa/binding", after=3, sent=ON_N1),
        line("patch", "pods/default/train-bbbbb/status", after=4, sent=refused),
        line("create", "pods/default/train-ccccc/binding", after=5, sent=ON_N1),
    )
    assert seen == ["MODIFIED train-aaaaa", "MODIFIED train-aaaaa on n1", *["MODIFIED train-bbbbb"] * 2]
    assert any("without their names (2): each is lost unless" in each for each in lacks)


def test_pods_that_differ_are_not_guessed_from_a_generated_name() -> None:
    bound = line("create", "pods/default/train-aaaaa/binding", after=1, sent=ON_N1)
    assert read(unnamed(cpu="1"), unnamed(cpu="2"), bound)[0] == []


def test_an_entry_that_the_api_server_truncated_is_counted() -> None:
    cut = line("patch", "pods/default/a/status", after=1, annotations={"audit.k8s.io/truncated": "true"})
    assert read(created(), cut)[1][-1] == "1 line of this log was cut"


def test_string_none_in_azure_table_row_is_read_as_an_empty_cell() -> None:
    row = {
        "AuditId": "1",
        "Annotations": "None",
        "ObjectRef": '{"resource": "pods", "namespace": "default", "name": "a"}',
        "RequestObject": "None",
        "RequestReceivedTime": "2026-12-17T08:00:00Z",
        "ResponseObject": msgspec.json.encode(stored(pod("a"))).decode(),
        "ResponseStatus": "None",
        "Stage": "ResponseComplete",
        "Verb": "create",
    }
    assert read(row) == read(created())
