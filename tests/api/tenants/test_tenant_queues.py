"""A tenant reads the queues that it uses, but no other queue, and no namespace that a queue selects."""

import gzip
import json
import re
from copy import deepcopy

import pytest

from support.objects.build import node, pod
from support.paths import DATA
from support.running.advising import Advising
from support.running.api_world import GANGER_V1
from support.running.tokens import bearer, require_tokens

READER, ADMIN = bearer("ada"), bearer("root")
KUEUE, VOLCANO, KAI = "kueue.x-k8s.io/v1beta2", "scheduling.volcano.sh/v1beta1", "scheduling.run.ai/v2"
NAMED = DATA / "saved_clusters" / "quota" / "named"
MARKER = re.compile(r".{0,120}zz.{0,40}")


def _object(version, kind, key, **spec):
    namespace, _, name = key.rpartition("/")
    metadata = {"name": name, "uid": f"{kind}-{namespace}-{name}"} | (
        {"namespace": namespace} if namespace else {}
    )
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def _selecting(*namespaces):
    return {
        "matchExpressions": [
            {"key": "kubernetes.io/metadata.name", "operator": "In", "values": list(namespaces)},
            {"key": "zzorg.tree.hnc.x-k8s.io/depth", "operator": "DoesNotExist"},
        ]
    }


def _kueue_objects(step):
    selector = _selecting("lab", "zzteam", *(f"zz{'z' * 30}{number}" for number in range(step * 4)))
    return [
        _object(KUEUE, "Cohort", "ourtop", fairSharing={"weight": step}),
        _object(KUEUE, "Cohort", "ourmiddle", parentName="ourtop"),
        _object(KUEUE, "Cohort", "zzcohort", parentName="zzcohort", fairSharing={"weight": step}),
        _object(KUEUE, "ClusterQueue", "ourqueue", cohortName="ourmiddle", namespaceSelector=selector),
        _object(KUEUE, "ClusterQueue", "zzqueue", cohortName="ourtop", namespaceSelector=selector),
        _object(KUEUE, "ClusterQueue", "zzbroken", cohortName="zzimplied", stopPolicy="wrong"),
        _object(KUEUE, "LocalQueue", "lab/main", clusterQueue="ourqueue"),
        _object(KUEUE, "LocalQueue", "zzteam/main", clusterQueue="zzqueue"),
    ]


def _gang_queue_objects(version, group_version, parent, changing, **member):
    def objects(step):
        return [
            _object(version, "Queue", "ourtop", **{changing: step}),
            _object(version, "Queue", "ourqueue", **{parent: "ourtop", changing: step}),
            _object(version, "Queue", "zzqueue", **{parent: "ourtop", changing: step}),
            _object(version, "Queue", "zzbroken", **{parent: "zzmissing", changing: "wrong"}),
            _object(group_version, "PodGroup", "lab/train", queue="ourqueue", minMember=1),
            _object(group_version, "PodGroup", "zzteam/train", queue="zzqueue", minMember=1),
            pod("train-0", namespace="lab", **member),
        ]

    return objects


SYSTEMS = {
    "kueue": _kueue_objects,
    "volcano": _gang_queue_objects(
        VOLCANO,
        VOLCANO,
        "parent",
        "weight",
        schedulerName="volcano",
        annotations={"scheduling.k8s.io/group-name": "train"},
    ),
    "kai": _gang_queue_objects(
        KAI,
        "scheduling.run.ai/v2alpha2",
        "parentQueue",
        "priority",
        schedulerName="kai-scheduler",
        annotations={"pod-group-name": "train"},
    ),
}


def _serve(api, tmp_path, namespace, *steps):
    """Record the steps, and then begin to serve tenants. Returns the position after the first step."""
    record = Advising(api.served.cluster.log.store, *steps[0])
    past = record.cluster.position
    for objects in steps[1:]:
        record.see(*objects)
    api.served.cluster.refresh()
    require_tokens(api, tmp_path, ada={"namespaces": [namespace]}, root={"namespaces": ["*"]})
    return past


def _urls_without_object(api, past):
    routes = (path for path, methods in api.app.openapi()["paths"].items() if "get" in methods)
    yield from (path for path in routes if path.startswith(GANGER_V1) and "{" not in path)
    queries = ("diff?since=1", f"diff?since={past}", f"quota?at={past}", "log?limit=1000", "report?by=queue")
    yield from (f"{GANGER_V1}/{each}" for each in queries)
    yield from ("/ui", "/ui/quota", "/ui/report", "/ui/why", "/ui/decisions", "/ui/find?object=queue")
    yield from (f"{GANGER_V1}/changes?all=true", "/ui/changes?all=true")
    yield from (f"/ui/report.csv?by={each}" for each in ("namespace", "queue", "job"))
    yield from (f"/ui/log/{each + 1}" for each in range(past, api.served.log.head().position))


def _leaks(api, urls):
    replies = {url: api.client.get(url, headers=READER) for url in urls}
    assert [url for url, reply in replies.items() if reply.status_code >= 500] == []
    return {url: found for url, reply in replies.items() if (found := MARKER.findall(reply.text))}


@pytest.mark.slow
@pytest.mark.parametrize("system", SYSTEMS)
def test_all_routes_show_the_same_queues_as_quota(api, tmp_path, system):
    objects = SYSTEMS[system]
    past = _serve(api, tmp_path, "lab", [node("n1"), *objects(1)], objects(2))
    assert _leaks(api, _urls_without_object(api, past)) == {}
    for route in ("quota", "log", "diff?since=1", f"diff?since={past}"):
        shown, whole = (str(api.get(f"{GANGER_V1}/{route}", **user)) for user in (READER, ADMIN))
        assert "zzqueue" in whole, route
        assert {"ourqueue", "ourtop"} <= set(re.findall(r"\w+", shown)), route


@pytest.mark.slow
def test_a_training_runtime_does_not_show_the_namespaces_in_its_affinity(api, tmp_path):
    def runtime(*namespaces):
        term = {"topologyKey": "rack", "labelSelector": {}, "namespaces": list(namespaces)}
        affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
        pod = {"spec": {"affinity": affinity, "containers": [{"name": "node", "image": "torch"}]}}
        template = {"spec": {"replicatedJobs": [{"name": "node", "template": {"spec": {"template": pod}}}]}}
        return _object("trainer.kubeflow.org/v1alpha1", "ClusterTrainingRuntime", "torch", template=template)

    past = _serve(api, tmp_path, "lab", [runtime("zzteam")], [runtime("zzteam", "zzmore")])
    assert "zzmore" in str(api.get(f"{GANGER_V1}/log", **ADMIN))
    assert "ClusterTrainingRuntime/torch" in str(api.get(f"{GANGER_V1}/log", **READER))
    assert _leaks(api, _urls_without_object(api, past)) == {}


def _with_other_teams_queues(case):
    """Return the namespace and the objects of a case in which only the queue of `train` is the reader's."""
    objects = json.loads(gzip.decompress((NAMED / case / "after.json.gz").read_bytes()))["items"]
    train = next(each for each in objects if (each["kind"], each["metadata"]["name"]) == ("Job", "train"))
    home, local = train["metadata"]["namespace"], train["metadata"]["labels"]["kueue.x-k8s.io/queue-name"]
    theirs = []
    for each in objects:
        metadata = each["metadata"]
        if "namespace" in metadata and "train" not in metadata["name"] and metadata["name"] != local:
            metadata["namespace"] = each.get("involvedObject", {})["namespace"] = "zzteam"
            if each["kind"] == "LocalQueue":
                theirs.append(each["spec"]["clusterQueue"])
    text = json.dumps(objects)
    for number, name in enumerate(theirs):
        text = re.sub(rf"\b{name}\b", f"zzqueue{'s' * number}", text)
    return home, json.loads(text)


def _urls_of_train(home):
    path = f"/namespaces/{home}/jobs/train"
    of_job = (f"{GANGER_V1}{path}/{end}" for end in ("why?level=2", "history", "history?view=story"))
    return (*of_job, f"/ui{path}", f"{GANGER_V1}/why", f"{GANGER_V1}/quota")


@pytest.mark.slow
@pytest.mark.parametrize(
    "case", ["lent-no-reclaim", "reclaim-only-lower", "strict-neighbour-blocks-borrowing"]
)
def test_why_does_not_name_the_other_queues_of_a_cohort(api, tmp_path, case):
    home, objects = _with_other_teams_queues(case)
    _serve(api, tmp_path, home, objects)
    urls = _urls_of_train(home)
    assert _leaks(api, urls) == {}
    shown, whole = (api.get(urls[0], **user) for user in (READER, ADMIN))
    assert "zzqueue" in str(whole)
    assert [each["code"] for each in shown["findings"]] == [each["code"] for each in whole["findings"]]
    assert "hidden" not in str([each["commands"] for each in shown["wouldHelp"]])


@pytest.mark.slow
@pytest.mark.parametrize("selector", [_selecting("zzteam"), {"matchLabels": {"team": "zzteam"}}])
def test_why_does_not_say_which_namespaces_a_queue_selects_instead(api, tmp_path, selector):
    home, objects = _with_other_teams_queues("namespace-selector-missing")
    before = next(each for each in objects if each["kind"] == "ClusterQueue")
    before["spec"]["namespaceSelector"] = _selecting("z" * 40, "z" * 41, home)
    after = deepcopy(before)
    after["spec"]["namespaceSelector"] = selector
    _serve(api, tmp_path, home, objects, [after])
    urls = _urls_of_train(home)
    assert _leaks(api, urls) == {}
    shown = api.get(urls[0], **READER)
    assert shown["findings"][0]["code"] == "queue.namespaceNotSelected"
    assert "hidden" not in str([each["commands"] for each in shown["wouldHelp"]])


def test_report_names_the_queue_of_a_job_that_only_its_cache_has(api, tmp_path):
    objects = json.loads(json.dumps(SYSTEMS["volcano"](1)).replace("ourqueue", "our-queue"))
    objects[-1]["spec"]["containers"][0]["resources"] = {"limits": {"nvidia.com/gpu": "1"}}
    record = Advising(api.served.cluster.log.store, *objects)
    record.see(node("n1"))
    record.write([{"type": "DELETED", "object": each} for each in objects if each["kind"] != "Queue"])
    record.see(node("n2"))
    record.cluster.save_snapshot(record.cluster.state)
    api.served.cluster.refresh()
    urls = (f"{GANGER_V1}/report?by=queue", "/ui/report?by=queue", "/ui/report.csv?by=queue")
    assert "our-queue" in str(api.get(urls[0]))
    require_tokens(api, tmp_path, ada={"namespaces": ["lab"]})
    for url in urls:
        assert "our-queue" in api.client.get(url, headers=READER).text, url


def test_a_history_does_not_name_the_job_for_which_kueue_preempted(api, tmp_path):
    def workload(key, *conditions):
        made = _object(KUEUE, "Workload", key, podSets=[{"name": "main", "template": pod("x")}])
        return made | {"status": {"conditions": list(conditions)}}

    preemptor = workload("zzteam/zzurgent")
    preemptor["metadata"]["uid"] = "1234"
    evicted = {
        "type": "Evicted",
        "status": "True",
        "reason": "Preempted",
        "message": "Preempted to accommodate a workload (UID: 1234) due to reclamation within the cohort",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }
    _serve(api, tmp_path, "lab", [workload("lab/train"), preemptor], [workload("lab/train", evicted)])
    path = "/namespaces/lab/workloads/train"
    urls = (*(f"{GANGER_V1}{path}/history?view={view}" for view in ("entries", "story")), f"/ui{path}")
    for url in urls:
        assert "zzurgent" in api.client.get(url, headers=ADMIN).text, url
        assert "in another namespace" in api.client.get(url, headers=READER).text, url
    assert _leaks(api, urls) == {}


def test_page_of_a_queue_shows_a_tenant_only_its_own_queue(api, tmp_path):
    past = _serve(api, tmp_path, "lab", _kueue_objects(1), _kueue_objects(2))
    own = api.client.get(f"/ui/clusterqueues/ourqueue?at={past}", headers=READER, follow_redirects=True)
    assert (own.status_code, own.url.params["at"]) == (200, str(past))
    assert "ourqueue" in own.text
    assert MARKER.findall(own.text) == []
    other, absent = (
        api.client.get(f"/ui/clusterqueues/{name}", headers=READER, follow_redirects=True)
        for name in ("zzqueue", "zzabsent")
    )
    assert other.status_code == 404
    assert other.text.replace("zzqueue", "zzabsent") == absent.text
    assert "History" in api.client.get("/ui/clusterqueues/zzqueue", headers=ADMIN).text
