"""History, diff and the page describe the changed fields of every recorded kind."""

import json

import pytest

from ganger.cli.source.remote_questions import RemoteQuestions
from ganger.questions.history_question import HistoryQuestion
from ganger.questions.local_questions import LocalQuestions
from ganger.questions.targets import NameQuery
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from support.objects.build import node
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, NODES
from support.running.threaded_server import listening
from support.running.tokens import bearer, require_tokens

LOWERED = "went from a limit of 32 to 16 cpu"
HELD = "changed spec.stopPolicy from None to Hold"
RELABELLED = "went from pool=train to pool=serving"
KUEUE = "kueue.x-k8s.io/v1beta2"


def _object(version, kind, name, namespace=None, **parts):
    metadata = {"name": name, "uid": f"uid-{name}"} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **parts}


def _quota(hard, used):
    parts = {"spec": {"hard": {"cpu": hard}}, "status": {"used": {"cpu": used}}}
    return _object("v1", "ResourceQuota", "zzcores", "zzteam", **parts)


@pytest.fixture
def recording(tmp_path):
    first = [
        node("n1", labels={"pool": "train"}),
        _quota("32", "0"),
        _object(KUEUE, "ClusterQueue", "main", spec={"stopPolicy": "None"}),
        _object(KUEUE, "Workload", "zzjob", "zzteam", spec={"queueName": "zzqueue", "podSets": []}),
    ]
    later = [
        _quota("32", "8"),
        _quota("16", "8"),
        node("n1", labels={"pool": "serving"}),
        _object(KUEUE, "ClusterQueue", "main", spec={"stopPolicy": "Hold"}),
    ]
    changes = [{"type": "ADDED", "object": each} for each in first]
    changes += [{"type": "MODIFIED", "object": each} for each in later]
    file = tmp_path / "watch.jsonl"
    file.write_text("\n".join(map(json.dumps, changes)))
    return file


@pytest.fixture
def recorded(api, recording):
    with open_file_source(recording, recording.name, ReadTally()) as source:
        write_sources_to_log(api.served.requests.cluster, api.clock, [source])
    return api


@pytest.mark.parametrize(
    ("name", "expected"), [("node/n1", RELABELLED), ("quota/zzcores", LOWERED), ("clusterqueue/main", HELD)]
)
def test_history_has_the_changed_field_and_no_counters(recorded, name, expected):
    questions = LocalQuestions(recorded.served.cluster)
    target = NameQuery((name,), "default", only=False)
    _, update = questions.history(target, HistoryQuestion()).items
    assert update.summary.endswith(expected)
    (late,) = questions.history(target, HistoryQuestion(since=str(update.position))).items
    assert late.summary == update.summary
    _, story = questions.story(target, HistoryQuestion())
    assert [item.text for item in story.items[1:]] == [update.summary]


def test_a_server_gives_the_version_before_a_late_start(recorded):
    queue = NameQuery(("clusterqueue/main",), "default", only=False)
    with listening(recorded.app) as url:
        questions = RemoteQuestions(url, "default")
        _, update = questions.history(queue, HistoryQuestion()).items
        (late,) = questions.history(queue, HistoryQuestion(since=str(update.position))).items
    assert late.summary == update.summary == f"ClusterQueue main {HELD}"


def test_pages_and_diff_describe_changes_and_hide_them_from_other_tenants(recorded, tmp_path):
    quota = "/namespaces/zzteam/resourcequotas/zzcores"
    for path, expected in ((quota, LOWERED), ("/clusterqueues/main", HELD), ("/nodes/n1", RELABELLED)):
        assert expected in Page(recorded.client.get(f"/ui{path}").text).text
    _, used, _ = (each["event"]["position"] for each in recorded.get(f"{GANGER_V1}{quota}/history")["items"])
    assert recorded.get(f"{GANGER_V1}/diff?from={used - 1}&to={used}")["objects"] == []
    objects = recorded.get(f"{GANGER_V1}/diff?from={used}")["objects"]
    assert [each["descriptions"] for each in objects] == [[RELABELLED], [HELD], [LOWERED]]
    assert objects[-1]["fields"] == [{"field": "spec.hard.cpu", "before": "32", "after": "16"}]

    require_tokens(recorded, tmp_path, ada={"namespaces": ["lab"]}, root={"namespaces": ["*"]})
    for since in (0, used):
        seen = json.dumps(recorded.get(f"{GANGER_V1}/diff?from={since}", **bearer("ada")))
        assert "zz" not in seen
        assert LOWERED not in seen
    for path in (quota, "/clusterqueues/main"):
        for user, code in (("ada", 403), ("root", 200)):
            assert recorded.client.get(f"{GANGER_V1}{path}/history", headers=bearer(user)).status_code == code


def test_history_names_the_writer(api, tmp_path):
    require_tokens(api, tmp_path, root={"namespaces": ["*"], "write": True})
    api.client.post(NODES, json=node("n1"), headers=bearer("root")).raise_for_status()
    api.client.put(f"{NODES}/n1", json=node("n1", unschedulable=True), headers=bearer("root"))
    assert "was cordoned (by root)" in Page(api.client.get("/ui/nodes/n1", headers=bearer("root")).text).text
