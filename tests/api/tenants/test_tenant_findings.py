"""A tenant gets the findings about its own jobs, and they reveal nothing of another tenant."""

import json
import re
from datetime import UTC, datetime

import msgspec
import pytest

from ganger.api.tenants.common_words import WORD, is_common_word
from ganger.domain.events import NodeAdded, NodeDeleted
from ganger.domain.events.envelope import Writers
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.testing.manifests import node, pod
from support.objects.autoscaler_status import config_map, status_text
from support.pages.html_pages import Page
from support.questions.asking import REPORTS, preempted_job, report
from support.running.api_world import GANGER_V1
from support.running.tokens import bearer, require_tokens

READER, ADMIN = bearer("ada"), bearer("root")
CASES = {each.parent.name: json.loads(each.read_text()) for each in sorted(REPORTS.glob("*/case.json"))}
SECRET = re.compile(r"\bzz[a-z]+|\b(?:platform|scheduler-plugins)/")
"""The names in the other tenant's copy, and the other namespaces that the findings of a report name."""


def _serve(api, tmp_path, objects, namespace):
    require_tokens(api, tmp_path, ada={"namespaces": [namespace]}, root={"namespaces": ["*"]})
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    with open_file_source(file, file.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []


def _other_tenant_copy(objects, namespace):
    """The objects of `namespace` once more, with other names and uids."""
    text = json.dumps([each for each in objects if each["metadata"].get("namespace") == namespace])
    text = re.sub(
        r"\b(tune|rival|team-cap|run-conf|runner|tiny)\b", r"zz\1", text.replace(namespace, "zzteam")
    )
    return json.loads(re.sub(r'"uid": "', '"uid": "zzuid', text))


@pytest.mark.slow(ci_one_in=12)
@pytest.mark.parametrize("name", list(CASES))
def test_tenant_gets_its_own_findings_without_names_of_other_tenants(api, tmp_path, name):
    (job, _, namespace), objects = CASES[name]["ask"], report(name)
    _serve(api, tmp_path, [*objects, *_other_tenant_copy(objects, namespace)], namespace)
    path = f"/namespaces/{namespace}/{job.replace('/', 's/')}"
    urls = (
        f"{GANGER_V1}{path}/why",
        f"{GANGER_V1}{path}/why?at={api.served.log.head().position}",
        f"/ui{path}",
    )
    for url in (*urls, f"{GANGER_V1}/log?limit=1000", f"{GANGER_V1}/queue", "/ui", "/ui/find?object=tun"):
        reply = api.client.get(url, headers=READER)
        assert reply.status_code == 200, (url, reply.text)
        assert not SECRET.findall(reply.text), url
    assert SECRET.search(api.client.get(f"{GANGER_V1}/log?limit=1000", headers=ADMIN).text)
    whole, shown = (api.get(urls[0], **user)["findings"] for user in (ADMIN, READER))
    assert [each["code"] for each in shown] == [each["code"] for each in whole]
    if name != "webhook-down":  # the name of a webhook can be that of another tenant
        own = [
            (one["text"], other["text"])
            for one, other in zip(whole, shown, strict=True)
            if not SECRET.search(one["text"])
        ]
        assert all(one == other for one, other in own), own
    if CASES[name]["exit"]:
        page = api.client.get(urls[2], headers=READER).text
        marked = re.findall(r'aria-current="step"><b>(\w+)', page)
        assert marked == [shown[0]["stage"].capitalize()]
        assert "Would help" in Page(page).text


@pytest.mark.slow
def test_tenant_learns_of_its_preemption_without_the_name_of_the_preemptor(api, tmp_path):
    text = re.sub(r"\bhot\b", "zzhot", json.dumps(preempted_job()))
    objects = json.loads(text.replace("preemptor path: /nlp", "for zzteam/zzhot"))
    for each in objects:
        if "zzhot" in each["metadata"]["name"]:
            each["metadata"]["namespace"] = "zzteam"
    _serve(api, tmp_path, objects, "nlp")
    path = "/namespaces/nlp/jobs/train"
    url = f"{GANGER_V1}{path}/why"
    assert api.get(url, **ADMIN)["stops"][0]["text"] == "was preempted by Job zzteam/zzhot"
    shown = api.get(url, **READER)
    assert shown["stops"][0]["text"] == "was preempted by a Job in another namespace"
    assert shown["stopSummary"]["byCause"] == {"preemptedByQueue": 1}
    for each in (f"{url}?level=0", f"{url}?level=2", f"/ui{path}"):
        reply = api.client.get(each, headers=READER)
        assert "preempted by a Job in another namespace" in reply.text, each
        assert not SECRET.findall(reply.text), each


def test_webhook_configuration_in_the_log_is_visible_only_to_admins(api, tmp_path):
    webhook = {
        "name": "zzhook.example.com",
        "clientConfig": {"service": {"namespace": "zzteam", "name": "zzs"}},
    }
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "zzhooks", "uid": "1"},
        "webhooks": [webhook],
    }
    _serve(api, tmp_path, [*report("suspended"), configuration], "team-ba")
    assert "zzhook.example.com" in api.client.get(f"{GANGER_V1}/log?limit=1000", headers=ADMIN).text
    assert not SECRET.findall(api.client.get(f"{GANGER_V1}/log?limit=1000", headers=READER).text)


def test_a_writer_of_another_namespace_is_visible_only_to_admins(api, tmp_path):
    _serve(api, tmp_path, report("suspended"), "team-ba")
    writers = Writers(audited=True, object="system:serviceaccount:zzteam:zzbot")
    deleted = NodeDeleted(key="gone", uid="1")
    manifest = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "gone", "uid": "1"}}
    added = NodeAdded(key="gone", object=msgspec.Raw(msgspec.json.encode(manifest)))
    api.served.requests.cluster.append_observed([added, deleted], writers={0: writers, 1: writers})
    assert writers.object in api.client.get(f"{GANGER_V1}/log?limit=1000", headers=ADMIN).text
    for url in (f"{GANGER_V1}/log?limit=1000", f"{GANGER_V1}/nodes/gone/history", "/ui/nodes/gone"):
        reply = api.client.get(url, headers=READER)
        assert reply.status_code == 200, url
        assert not SECRET.findall(reply.text), url


@pytest.mark.parametrize(
    "message",
    [
        "Error creating: pods is forbidden: exceeded quota, requested: limits.cpu=2, used: 8, limited: 8",
        "error looking up service account: serviceaccount not found",
        "violates PodSecurity baseline:latest: host namespaces (hostPID=true)",
        "Internal error occurred: failed calling webhook: dial tcp: connect: connection refused",
        "admission webhook denied the request",
        "Back-off pulling image",
        "Back-off restarting failed container",
        "Failed to create pod sandbox: rpc error: code = Unknown desc = failed to setup network",
        "Unable to attach or mount volumes: unmounted volumes: timed out waiting for the condition",
        "pod didn't trigger scale-up: 1 max node group size reached",
        "pod triggered scale-up",
        "Failed to schedule pod, incompatible with nodepool, no instance type satisfied resources",
    ],
)
def test_words_of_standard_kubernetes_messages_are_never_redacted(message):
    assert [word for word in WORD.findall(message) if not is_common_word(word)] == []


@pytest.mark.slow
@pytest.mark.parametrize("namespace", ["team", "kube-system"])
def test_tenant_gets_only_the_code_of_a_providers_error(api, tmp_path, namespace):
    now = datetime.fromtimestamp(api.clock.now() // 10**6, UTC)
    waiting = pod("train", gpu=8)
    waiting["metadata"] |= {"namespace": namespace, "uid": "1"}
    refusal = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "train.1", "namespace": namespace},
        "involvedObject": {"kind": "Pod", "name": "train", "namespace": namespace, "uid": "1"},
        "reason": "NotTriggerScaleUp",
        "message": "pod didn't trigger scale-up: 1 in backoff after failed scale-up",
        "source": {"component": "cluster-autoscaler"},
        "lastTimestamp": now.isoformat(),
    }
    _serve(
        api,
        tmp_path,
        [node("system"), waiting, refusal, config_map(status_text(now, has_failed=True))],
        namespace,
    )
    path = f"/namespaces/{namespace}/pods/train"
    for url in (f"{GANGER_V1}{path}/why", f"/ui{path}"):
        assert "zzacme" in api.client.get(url, headers=ADMIN).text
        assert "QUOTA_EXCEEDED" in api.client.get(url, headers=READER).text
    status = "/namespaces/kube-system/configmaps/cluster-autoscaler-status"
    routes = (
        "/log?limit=1000",
        "/why",
        "/queue",
        "/report",
        "/timeline",
        "/diff?from=1",
        "/state",
        "/export",
    )
    routes += (f"{path}/why?level=2", f"{path}/history", f"{status}/history", f"/namespaces/{namespace}/why")
    for url in (*(GANGER_V1 + each for each in routes), "/ui", f"/ui{path}", f"/ui{status}"):
        api.client.get(url, headers=ADMIN)  # fills the caches
        reply = api.client.get(url, headers=READER)
        assert reply.status_code < 500, url
        assert not SECRET.findall(reply.text), url
