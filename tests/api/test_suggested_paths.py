"""A path that a 404 suggests exists, and leads to what was asked for."""

import re
from pathlib import Path

import pytest

from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, NODES, SCHEDULING, Api
from support.running.tokens import bearer, require_tokens

GANG = "namespaces/ml/podgroups/train"
HISTORY = f"{GANGER_V1}/{GANG}/history"
JOB = {"apiVersion": "batch/v1", "kind": "Job", "name": "tune", "uid": "1", "controller": True}


@pytest.fixture
def cluster(api: Api) -> Api:
    of_job = pod("tune-0", namespace="lab")
    of_job["metadata"]["ownerReferences"] = [JOB]
    for prefix in ("", "/clusters/b"):
        api.post(f"{prefix}{NODES}", node("n1", cpu="1"))
        api.post(f"{prefix}{SCHEDULING}/namespaces/ml/podgroups", group("train", 1, namespace="ml"))
        api.post(
            f"{prefix}/api/v1/namespaces/ml/pods", pod("train-0", cpu="2", group="train", namespace="ml")
        )
    api.post("/api/v1/namespaces/lab/pods", of_job)
    api.settle()
    return api


def suggestion(api: Api, path: str, **headers: str) -> str | None:
    answer = api.client.get(path, headers=headers)
    assert answer.status_code == 404, answer.text
    found = re.search(r"; did you mean ((?:[A-Z]+ )?\S+)\?[\"<]", answer.text)
    return found and found[1]


SUGGESTIONS = {
    "/ganger/v1/rejection": "/ganger/v1/rejections",
    "/ganger/v2/queue": "/ganger/v1/queue",
    "/rejections?object=ml/train": "/ganger/v1/rejections?object=ml/train",
    "/ganger": "/ganger/v1",
    "/health": "/healthz",
    "/ganger/v1/logs/1": "/ganger/v1/log/1",
    "/clusters/b/ganger/v1/qeue": "/clusters/b/ganger/v1/queue",
    f"/ganger/v1/{GANG}/histroy": HISTORY,
    f"/{GANG}/history?limit=1": f"{HISTORY}?limit=1",
    f"/apis/scheduling.k8s.io/v1beta1/{GANG}/history": HISTORY,
    f"/gangr/v1/{GANG}/history": HISTORY,
    "/ganger/v1/ns/ml/podgroups/train/history": HISTORY,
    "/ganger/v1/namespaces/ml/podgrups/train/history": HISTORY,
    "/ganger/v1/namespaces/ml/podgrups/train/why": f"/ganger/v1/{GANG}/why",
    "/podgroups/train/history?namespace=ml&colour=red": HISTORY,
    "/podgroups/train/history": HISTORY,
    "/podgrops/train/history": HISTORY,
    "/ganger/v1/podgroups/train/history": HISTORY,
    "/ganger/v1/ml/train/history": HISTORY,
    "/ganger/v1/ml/podgroups/train/history": HISTORY,
    "/ganger/v1/podgroups/ml/train/history": HISTORY,
    "/ganger/v1/namespace/ml/podgroups/train/history": HISTORY,
    "/ganger/v1/history/train": HISTORY,
    "/clusters/b/ganger/v1/podgroups/train/history": f"/clusters/b{HISTORY}",
    "/ganger/v1/pg/train/why": "/ganger/v1/namespaces/ml/pg/train/why",
    "/ganger/v1/podgroups/train/map": f"/ganger/v1/{GANG}/map",
    "/ganger/v1/jobs/tune/why": "/ganger/v1/namespaces/lab/jobs/tune/why",
    "/history/tune": "/ganger/v1/namespaces/lab/job/tune/history",
    "/ganger/v1/namespaces/ml/nodes/n1/history": "/ganger/v1/nodes/n1/history",
    "/api/v1/nodes/n1/why": "/ganger/v1/nodes/n1/why",
    f"/ganger/v1/{GANG}": f"/ganger/v1/{GANG}/why",
    "/podgroups/train": f"{SCHEDULING}/{GANG}",
    "/podgroups/train/rejections?by=gang": f"/ganger/v1/{GANG}/rejections?by=gang",
    "/ganger/v1/jobs/tune/rejections": "/ganger/v1/namespaces/lab/jobs/tune/rejections",
    "/ganger/v1/namespaces/ml/rejections": "/ganger/v1/rejections?namespace=ml",
    "/podgroups/train/attempts?limit=1": "/ganger/v1/attempts?object=podgroups/ml/train&limit=1",
    "/ganger/v1/namespaces/ml/report": "/ganger/v1/report?namespace=ml",
    "/gangs": f"{SCHEDULING}/podgroups",
    "/gangs/train/why": f"/ganger/v1/{GANG}/why",
    "/api/v1/namespaces/ml/gangs/train": f"{SCHEDULING}/{GANG}",
    "/ui/podgroups/train": f"/ui/{GANG}",
    "/ui/namespaces/ml/nodes/n1": "/ui/nodes/n1",
    "/clusters/b/ui/decision": "/clusters/b/ui/decisions",
}


def test_a_suggested_path_has_the_given_names_and_can_be_read(cluster: Api) -> None:
    assert {path: suggestion(cluster, path) for path in SUGGESTIONS} == SUGGESTIONS
    assert [path for path in SUGGESTIONS.values() if cluster.client.get(path).status_code != 200] == []


@pytest.mark.slow
def test_no_combination_of_likely_words_gets_a_suggestion_in_vain(cluster: Api) -> None:
    objects = (GANG, "podgroups/train", "ml/train", "train", "pod/train-0", "jobs/tune", "nodes/n1", "x/y")
    questions = ("", "history", "wy", "map", "rejections", "timeline", "log", "queue", "events")
    paths = [
        f"{root}/{named}/{question}"
        for root in ("", "/ganger/v1", "/api/v1", "/ui")
        for named in objects
        for question in questions
    ]
    unknown = [path for path in paths if cluster.client.get(path).status_code == 404]
    suggested = {meant: path for path in unknown if (meant := suggestion(cluster, path))}
    assert len(suggested) > 20
    for meant, path in suggested.items():
        assert cluster.client.get(meant.replace("&amp;", "&")).status_code == 200, path
        assert re.search("train-0|train|tune|n1", path)[0] in meant, path


@pytest.mark.parametrize(
    "path",
    [
        "/ganger/v1/zzz",
        "/ganger/v1/x/y",
        "/ganger/v1/history",
        "/ganger/v1/history/trai",
        "/ganger/v1/attempt/first",
        "/ganger/v1/nodes/n1/map",
        "/ganger/v1/nodes/n1/rejections",
        "/ganger/v1/namespaces/ml/find",
    ],
)
def test_without_a_path_that_leads_there_the_answer_names_the_index(cluster: Api, path: str) -> None:
    assert cluster.refused("GET", path)[2].endswith("; /ganger/v1 lists the routes")


@pytest.mark.parametrize("path", ["/history", "/history?since=1h", "/ganger/v1/history"])
def test_a_question_without_an_object_names_the_form_of_its_route(cluster: Api, path: str) -> None:
    form = re.search(r"name an object: (\S+);", cluster.refused("GET", path)[2])[1]
    assert form.format(namespace="ml", kind="podgroups", name="train") == HISTORY


def test_what_kubernetes_has_and_this_server_lacks_gets_no_guess(cluster: Api) -> None:
    for path in ("/api/v1/services", "/api/v2", "/favicon.ico", "/api/v1/namespaces/ml/pods/train-0/log"):
        assert cluster.refused("GET", path)[2].endswith("the requested resource")


def test_a_job_without_its_namespace_is_not_called_an_unknown_kind(cluster: Api) -> None:
    assert cluster.refused("GET", f"{GANGER_V1}/jobs/tune/why")[2].startswith("jobs are in namespaces; did")


def test_a_suggestion_names_its_method_if_that_differs(api: Api) -> None:
    assert suggestion(api, "/ganger/v1/replai") == "POST /ganger/v1/replay"
    assert suggestion(api, "/replay") == "POST /ganger/v1/replay"
    assert api.refused("POST", "/ganger/v1/replai")[2].endswith("did you mean /ganger/v1/replay?")


def test_a_server_with_tokens_does_not_tell_the_namespace_of_a_name(cluster: Api, tmp_path: Path) -> None:
    require_tokens(cluster, tmp_path, ada={"namespaces": ["lab"]})
    for name in ("train", "missing"):
        meant = f"{GANGER_V1}/namespaces/{{namespace}}/podgroups/{name}/history"
        assert suggestion(cluster, f"/podgroups/{name}/history") == meant
        assert suggestion(cluster, f"{GANGER_V1}/podgroups/{name}/history", **bearer("ada")) == meant


def test_the_namespace_of_the_query_chooses_between_namesakes(cluster: Api) -> None:
    cluster.post(f"{SCHEDULING}/namespaces/default/podgroups", group("train", 1))
    assert suggestion(cluster, "/podgroups/train/history?namespace=ml") == HISTORY
