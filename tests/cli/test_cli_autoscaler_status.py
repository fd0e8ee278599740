"""The status of Cluster Autoscaler, from files and from a real API server."""

import json
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from ganger.interpreting.workloads.trimming.observed_manifests import best_effort_object_key
from ganger.record.autoscaler_follower import AutoscalerFollower
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.opening import resolve_cluster_access
from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.objects.autoscaler_status import config_map, status_text
from support.questions.asking import case_of
from support.real_cluster.cluster import node_of, shared_cluster

NOW = datetime(2026, 5, 4, 12, tzinfo=UTC)
MAY_ADD = "Cluster Autoscaler may add nodes"
VARIABLE = "GANGER_AUTOSCALER_NAMESPACE"
CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"


def _save(*objects):
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}
    namespace["metadata"]["creationTimestamp"] = "2026-05-04T12:00:00Z"
    Path("cluster.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": [namespace, *objects]})
    )
    return "cluster.json"


def _whatif(ganger, *source):
    Path("train.json").write_text(json.dumps(pod("train", gpu=8)))
    answer = ganger("whatif", "-f", "train.json", *source)
    return " ".join((answer.out + answer.err).split())


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "text",
    [
        pytest.param(status_text(NOW), id="running"),
        pytest.param("autoscalerStatus: Initializing", id="initializing"),
        pytest.param(
            "Cluster-autoscaler status at 2026-05-04 05:00:00.1 -0700 PDT:\nInitializing", id="plain text"
        ),
        pytest.param("nodeGroups: [7, {name: [a]}]", id="other types"),
        pytest.param("\0{[", id="no YAML"),
        pytest.param("", id="empty"),
    ],
)
def test_any_status_reveals_the_autoscaler(ganger, text):
    assert MAY_ADD in _whatif(ganger, "--from", _save(node("system"), config_map(text)))


def test_a_cluster_without_nodes_may_get_some(ganger):
    assert MAY_ADD in _whatif(ganger, "--from", _save(config_map(status_text(NOW))))


def test_a_stale_status_promises_no_node(ganger):
    stale = config_map(status_text(NOW - timedelta(hours=1)))
    answer = _whatif(ganger, "--from", _save(node("system"), stale))
    assert "has not written its status since 2026-05-04T11:00:00Z" in answer
    assert MAY_ADD not in answer


def test_the_status_of_an_uninstalled_autoscaler_is_ignored(ganger):
    left_over = config_map(status_text(NOW - timedelta(days=30)))
    answer = _whatif(ganger, "--from", _save(node("system"), left_over))
    assert "nvidia.com/gpu" in answer
    assert "Autoscaler" not in answer


def test_a_support_bundle_has_the_status(ganger):
    folder = Path("bundle/cluster-resources/configmaps")
    folder.mkdir(parents=True)
    Path(_save(node("system"))).rename("bundle/cluster.json")
    status = config_map(status_text(NOW))
    del status["kind"], status["apiVersion"]
    (folder / "kube-system.json").write_text(json.dumps([status]))
    assert MAY_ADD in _whatif(ganger, "--from", "bundle")


def test_a_log_has_no_other_config_map_and_a_redacted_log_has_only_the_error_code(ganger):
    others = config_map("zzother", name="zzother"), config_map("zzother", namespace="zzother")
    ganger("log", "import", _save(node("system"), config_map(status_text(NOW, has_failed=True)), *others))
    whole = ganger("log", "export").out
    assert "zzacme" in whole
    assert "zzother" not in whole
    redacted = ganger("log", "export", "--redact").out
    assert "QUOTA_EXCEEDED" in redacted
    assert "errorMessage" not in redacted
    assert '"key":"kube-system/cluster-autoscaler-status"' in redacted


def test_a_status_in_another_namespace_needs_the_setting_but_its_log_does_not(ganger, monkeypatch):
    saved = _save(node("system"), config_map(status_text(NOW), namespace="zzscaling"))
    answer = _whatif(ganger, "--from", saved)
    assert MAY_ADD not in answer
    assert f"set {VARIABLE}=zzscaling" in answer
    monkeypatch.setenv(VARIABLE, "zzscaling")
    ganger("log", "import", saved)
    monkeypatch.delenv(VARIABLE)
    redacted = ganger("log", "export", "--redact").out
    assert "zzscaling" not in redacted
    Path("log.jsonl").write_text(redacted)
    assert MAY_ADD in _whatif(ganger, "--from", "log.jsonl")


def test_the_setting_must_name_a_namespace(ganger, monkeypatch):
    monkeypatch.setenv(VARIABLE, "a/b")
    assert f'{VARIABLE}: Invalid value: "a/b"' in _whatif(ganger, "--from", _save(node("system")))


@pytest.mark.parametrize(("namespace", "is_marked"), [("kube-system", True), ("default", False)])
def test_a_redacted_log_marks_only_the_pod_of_a_real_autoscaler(ganger, namespace, is_marked):
    ganger("log", "import", _save(node("system"), pod("karpenter-1", node="system", namespace=namespace)))
    assert ("(karpenter)" in ganger("log", "export", "--redact").out) == is_marked


@needs_assets
@pytest.mark.slow
def test_the_setting_reaches_questions_dumps_and_records(ganger, tmp_path, monkeypatch):
    with case_of([pod("a", namespace="default"), config_map("")], "Pod/default/a") as before_setting:
        state = before_setting.state
    monkeypatch.setenv(VARIABLE, "default")
    with shared_cluster(tmp_path) as cluster:
        status = config_map(status_text(datetime.now(UTC)), namespace="default")
        cluster.client.post("/api/v1/namespaces/default/configmaps", json=status).raise_for_status()
        live = "--kubeconfig", str(cluster.kubeconfig)
        assert MAY_ADD in _whatif(ganger, *live)
        ganger("dump", "-o", "dump.json", *live)
        with closing(ApiClient(resolve_cluster_access(kubeconfig=cluster.kubeconfig))) as client:
            follower = AutoscalerFollower(client, state)
            with follower.running(retry_s=60):
                changes = [(each.change, best_effort_object_key(each.object)) for each in follower.take()]
    assert changes == [
        ("DELETED", "kube-system/cluster-autoscaler-status"),
        ("ADDED", "default/cluster-autoscaler-status"),
    ]
    monkeypatch.delenv(VARIABLE)
    assert MAY_ADD in _whatif(ganger, "--from", "dump.json")


@needs_assets
@pytest.mark.slow
def test_the_shipped_role_reads_only_the_status_and_can_omit_it(ganger, tmp_path):
    def write_status(**group):
        manifest = config_map(status_text(datetime.now(UTC), **group))
        cluster.client.put(f"{CONFIG_MAPS}/cluster-autoscaler-status", json=manifest).raise_for_status()

    def logged():
        return [
            line for line in ganger("--store", store, "log", "export").out.splitlines() if "ConfigMap" in line
        ]

    def bind_pod(name):
        cluster.create(pod(name, schedulerName="ganger"))
        cluster.wait_for(lambda pods: node_of(pods[name]), f"{name} is bound")

    store = f"sqlite:///{tmp_path}/scheduler.db"
    with shared_cluster(tmp_path) as cluster:
        live = "--kubeconfig", str(cluster.kubeconfig)
        for each in (config_map(status_text(datetime.now(UTC))), config_map("zzother", name="zzother")):
            cluster.client.post(CONFIG_MAPS, json=each).raise_for_status()
        assert MAY_ADD in _whatif(ganger, *live)
        ganger("dump", "-o", "dump.json", *live)
        assert MAY_ADD in _whatif(ganger, "--from", "dump.json")
        assert not any(word in Path("dump.json").read_text() for word in ("zzother", "lastProbeTime"))

        cluster.create(node("system"))
        with cluster.ganger(store) as scheduler:
            bind_pod("first")
            write_status()
            bind_pod("after-heartbeat")
            write_status(has_failed=True)
            wait_until(lambda: "QUOTA_EXCEEDED" in logged()[-1], "the error is logged")
            assert len(logged()) == 2
            scheduler.terminate()
            assert scheduler.wait() == 0

        path = "/apis/rbac.authorization.k8s.io/v1/clusterroles/ganger-recorder"
        role = cluster.client.get(path).json()
        assert role["rules"].pop()["resources"] == ["configmaps"]
        cluster.client.put(path, json=role).raise_for_status()
        wait_until(lambda: "Autoscaler" not in _whatif(ganger, *live), "the right is gone")
        with cluster.ganger(store):
            bind_pod("without-right")
            assert "ObjectGone" in logged()[-1]
        assert "configmap" not in (cluster.notes() + _whatif(ganger, *live)).lower()
