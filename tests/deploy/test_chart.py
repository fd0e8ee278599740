"""The Helm chart makes what kustomize makes, takes its values, and is installed on a real API server."""

import json
import re
import shutil
import subprocess
from base64 import b64decode
from pathlib import Path
from typing import Any

import pytest
import yaml

from ganger.cli.policies import read_scheduler_config
from ganger.domain.answers import to_plain_dict
from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.policy import ORDERS, POLICIES
from ganger.domain.scheduler_version import VERSION
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.questions.manifest_files import read_job_kinds
from support.api_servers.real_api_server import needs_assets
from support.api_servers.shared_planes import shared_api_server
from support.commands.deployed import POSTGRESQL, REPO, SCHEDULER, deployed, kustomized
from support.objects.own_kinds import ELASTIC_KIND

pytestmark = pytest.mark.skipif(shutil.which("helm") is None, reason="helm is not installed")

CHART = REPO / "deploy" / "chart"
URL = "postgresql://ganger:a%40b@db.example.com/ganger?sslmode=require"
SETTINGS = {
    "order": "oldest",
    "gpuResources": ["nvidia.com/h100"],
    "holdAfter": "1h30m",
    "holdFactor": 1.5,
    "holdForLostMember": "never",
    "releaseShortGangAfter": "1m",
    "stuckAfter": "5m",
    "siblings": "greedy",
}
PLACE = {
    "nodeSelector": {"pool": "system"},
    "tolerations": [{"operator": "Exists"}],
    "priorityClassName": "high",
    "affinity": {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [{"matchExpressions": [{"key": "gpu", "operator": "DoesNotExist"}]}]
            }
        }
    },
}
(DATABASE_CA,) = map(
    yaml.safe_load,
    re.findall(r"```yaml\n(extraVolumes:.*?)```", (REPO / "docs/operate.md").read_text(), re.DOTALL),
)
EXTRAS = {
    **DATABASE_CA,
    "extraEnvFrom": [{"secretRef": {"name": "proxy"}}],
    "podAnnotations": {"example.com/pod": "true"},
    "podLabels": {"example.com/team": "1"},
    "serviceAccount": {"annotations": {"example.com/role": "ganger"}},
    "service": {"annotations": {"example.com/ports": '{"443": "a: b"}'}},
}
CHANGED = {
    "clusterName": "lab",
    "image": {"repository": "registry.example.com/ganger", "tag": "1", "pullSecrets": ["pull"]},
    "store": {"url": URL},
    "retain": "",
    "policy": SETTINGS,
    "scheduler": {"replicas": 3, "extraArgs": ["--preempt-others"]},
    "server": {"tlsSecret": "page", "extraArgs": ["--allowed-host=ganger.example.com"]},
    **PLACE,
    **EXTRAS,
}


def _helm(verb: str, values: Any, *options: str, chart: Path = CHART) -> subprocess.CompletedProcess[str]:
    command = ["helm", verb, "any", chart, "--values=-", *options]
    values = {"retain": ""} | values
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def _by_name(objects: Any) -> dict[str, Any]:
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in objects if each}


def _rendered(values: Any, namespace: str = "ganger") -> dict[str, Any]:
    run = _helm("template", values, f"--namespace={namespace}")
    assert run.returncode == 0, run.stderr
    return _by_name(yaml.safe_load_all(run.stdout))


def _pod(objects: dict[str, Any], component: str) -> Any:
    return objects[f"Deployment/ganger-{component}"]["spec"]["template"]


@pytest.mark.parametrize(
    ("values", "folder"),
    [
        pytest.param({}, SCHEDULER, id="scheduler"),
        pytest.param({"mode": "recorder"}, POSTGRESQL, id="recorder"),
    ],
)
def test_chart_renders_the_same_objects_as_kustomize(values: Any, folder: Path) -> None:
    """But for the Namespace, in which helm keeps its release."""
    assert _rendered(values) == _by_name(each for each in kustomized(folder) if each["kind"] != "Namespace")


def test_events_are_deleted_only_if_the_user_chooses_that() -> None:
    run = subprocess.run(["helm", "template", CHART], capture_output=True, text=True, check=False)
    assert "retain: Required value" in run.stderr
    assert not [each for each in (REPO / "deploy").rglob("*.yaml") if "--retain=9" in each.read_text()]
    pod = _pod(_rendered({"retain": "90d", "store": {"capacity": "1.5Ti"}}), "scheduler")
    assert {"--retain=90d", "--store-capacity=1.5Ti"} <= set(pod["spec"]["containers"][0]["args"])


def test_chart_can_omit_the_right_to_read_the_autoscalers_status() -> None:
    expected = _rendered({})
    assert expected["ClusterRole/ganger-recorder"]["rules"].pop()["resources"] == ["configmaps"]
    assert _rendered({"readAutoscalerStatus": False}) == expected


@pytest.mark.parametrize("mode", ["scheduler", "recorder"])
def test_chart_names_the_namespace_of_the_autoscalers_status(mode: str) -> None:
    deployment = _rendered({"mode": mode, "autoscalerNamespace": "scaling"})[f"Deployment/ganger-{mode}"]
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert {"name": "GANGER_AUTOSCALER_NAMESPACE", "value": "scaling"} in container["env"]


@pytest.mark.parametrize(
    ("server", "audiences"),
    [
        ({}, ["ganger"]),
        ({"tokenAudiences": None}, ["ganger"]),  # as with the reused values of a chart that lacked it
        ({"tokenAudiences": []}, []),
        ({"tokenAudiences": ["a", "b"]}, ["a", "b"]),
    ],
)
def test_servers_accept_the_clusters_own_tokens_only_on_request(server: Any, audiences: list[str]) -> None:
    words = _pod(_rendered({"server": server}), "server")["spec"]["containers"][0]["args"]
    assert [word.partition("=")[2] for word in words if word.startswith("--token-audience")] == audiences


def test_chart_version_and_policy_schema_match_the_code() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (VERSION, VERSION)
    known = json.loads((CHART / "values.schema.json").read_text())["properties"]["policy"]["properties"]
    assert (known.pop("name")["enum"], known["order"]["enum"]) == (list(POLICIES), list(ORDERS))
    assert {"policy", "retry", *known} == dump_configuration(default_policy_config("gpu"))["ganger"].keys()


def test_helm_values_appear_in_the_rendered_objects() -> None:
    objects = _rendered(CHANGED, "ml")
    named = [each for one in objects.values() for each in (one["metadata"], *one.get("subjects", ()))]
    assert {each.get("namespace") for each in named} == {"ml", None}
    assert b64decode(objects["Secret/ganger-store"]["data"]["url"]).decode() == URL
    assert objects["Deployment/ganger-scheduler"]["spec"]["replicas"] == 3
    scheduler, server = pods = [_pod(objects, each)["spec"] for each in ("scheduler", "server")]
    for pod in pods:
        assert pod.items() >= {**PLACE, "imagePullSecrets": [{"name": "pull"}]}.items()
        assert pod["containers"][0]["image"] == "registry.example.com/ganger:1"
        assert {"name": "GANGER_CLUSTER", "value": "lab"} in pod["containers"][0]["env"]
    assert "--preempt-others" in (words := scheduler["containers"][0]["args"])
    assert not any(word.startswith(("--retain", "--policy")) for word in words)
    assert "--allowed-host=ganger.example.com" in server["containers"][0]["args"]
    assert {"name": "tls", "secret": {"secretName": "page"}} in server["volumes"]


@pytest.mark.parametrize("mode", ["scheduler", "recorder"])
def test_extras_are_added_to_every_container_pod_account_and_service(mode: str) -> None:
    """And they change nothing else."""
    values = {"mode": mode, "policy": SETTINGS, "clusterName": "lab"}
    expected = _rendered(values)
    expected["Service/ganger"]["metadata"] |= EXTRAS["service"]
    for component in (mode, "server"):
        expected[f"ServiceAccount/ganger-{component}"]["metadata"] |= EXTRAS["serviceAccount"]
        pod = _pod(expected, component)
        pod["metadata"].setdefault("annotations", {}).update(EXTRAS["podAnnotations"])
        pod["metadata"]["labels"] |= EXTRAS["podLabels"]
        pod["spec"]["volumes"] += EXTRAS["extraVolumes"]
        for container in (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]):
            container["env"] += EXTRAS["extraEnv"]
            container["envFrom"] = EXTRAS["extraEnvFrom"]
            container["volumeMounts"] += EXTRAS["extraVolumeMounts"]
    assert _rendered(values | EXTRAS) == expected


@pytest.mark.parametrize(("tag", "name"), [("", "ganger"), ("1", "ganger:1")])
def test_image_digest_pins_every_container(tag: str, name: str) -> None:
    digest = "sha256:" + "0a" * 32
    objects = _rendered({"image": {"tag": tag, "digest": digest}})
    scheduler, server = (_pod(objects, each)["spec"] for each in ("scheduler", "server"))
    containers = (*scheduler["initContainers"], *scheduler["containers"], *server["containers"])
    assert {each["image"] for each in containers} == {f"{name}@{digest}"}


def test_recorder_gets_the_gpu_resources_of_the_policy():
    (container,) = _pod(_rendered({"mode": "recorder", "policy": SETTINGS}), "recorder")["spec"]["containers"]
    assert container["args"][:2] == ["record", "--gpu-resource=nvidia.com/h100"]


def test_null_extra_values_render_the_same_as_defaults() -> None:
    assert _rendered(dict.fromkeys(EXTRAS)) == _rendered({})


def test_policy_values_are_mounted_as_config_and_changes_restart_pods(tmp_path: Path) -> None:
    objects = _rendered({"policy": SETTINGS})
    pod = _pod(objects, "scheduler")
    (container,) = pod["spec"]["containers"]
    (volume,) = [each for each in pod["spec"]["volumes"] if "configMap" in each]
    (folder,) = [each["mountPath"] for each in container["volumeMounts"] if each["name"] == volume["name"]]
    ((name, text),) = objects[f"ConfigMap/{volume['configMap']['name']}"]["data"].items()
    assert f"--config={folder}/{name}" in container["args"]
    (tmp_path / name).write_text(text)
    settings = dump_configuration(read_scheduler_config(str(tmp_path / name)))["ganger"]
    assert settings == {"policy": "gpu", "retry": "onChange", **SETTINGS}
    assert _pod(_rendered({"policy": SETTINGS | {"holdAfter": "2h"}}), "scheduler") != pod


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("mode", ["scheduler", "recorder"])
@pytest.mark.parametrize("kinds", [[], [ELASTIC_KIND]], ids=["none", "one"])
def test_custom_kinds_are_mounted_as_a_file_and_get_watch_permission(
    tmp_path: Path, mode: str, kinds: Any
) -> None:
    plain, objects = _rendered({"mode": mode}), _rendered({"mode": mode, "kinds": kinds})
    pod = _pod(objects, mode)
    (container,) = pod["spec"]["containers"]
    (volume,) = [each for each in pod["spec"]["volumes"] if "configMap" in each]
    (folder,) = [each["mountPath"] for each in container["volumeMounts"] if each["name"] == volume["name"]]
    ((name, text),) = objects[f"ConfigMap/{volume['configMap']['name']}"]["data"].items()
    assert f"--kinds={folder}/{name}" in container["args"]
    (tmp_path / name).write_text(text)
    assert list(map(to_plain_dict, read_job_kinds([str(tmp_path / name)]))) == kinds
    rule = {"apiGroups": ["elastic.example.com"], "resources": ["elasticjobs"], "verbs": ["list", "watch"]}
    role = "ClusterRole/ganger-recorder"
    assert objects[role]["rules"] == plain[role]["rules"] + [rule] * len(kinds)


def test_chart_renders_a_scheduler_without_server_using_an_existing_secret() -> None:
    values = {
        "server": {"enabled": False},
        "store": {"existingSecret": "db"},
        "policy": {"name": "kube-scheduler"},
    }
    objects = _rendered(values)
    assert {each.partition("/")[2] for each in objects} == {
        "ganger-recorder",
        "ganger-scheduler",
        "ganger-scheduler-records",
    }
    spec = _pod(objects, "scheduler")["spec"]
    assert "--policy=kube-scheduler" in spec["containers"][0]["args"]
    for container in (*spec["initContainers"], *spec["containers"]):
        assert container["env"][0]["valueFrom"] == {"secretKeyRef": {"name": "db", "key": "url"}}


@pytest.mark.parametrize("mode", ["scheduler", "recorder"])
def test_chart_renders_podmonitor_and_prometheusrule_when_enabled(mode: str) -> None:
    on = {"enabled": True, "labels": {"release": "prometheus"}}
    objects = _rendered({"mode": mode, "podMonitor": on, "alerts": on | {"serverURL": "https://page.test/"}})
    monitor, rules, pod = objects["PodMonitor/ganger"], objects["PrometheusRule/ganger"], _pod(objects, mode)
    assert [each["metadata"]["labels"]["release"] for each in (monitor, rules)] == ["prometheus"] * 2
    assert monitor["spec"] == {
        "selector": {"matchLabels": pod["metadata"]["labels"]},
        "podMetricsEndpoints": [
            {"port": pod["spec"]["containers"][0]["ports"][0]["name"], "honorLabels": True}
        ],
    }
    alerts = (REPO / "examples/monitoring/alerts.yaml").read_text()
    assert rules["spec"] == yaml.safe_load(alerts.replace("https://ganger.example.com", "https://page.test"))


@pytest.mark.parametrize(
    ("values", "words"),
    [
        pytest.param({"mode": "both"}, ["mode", "recorder"], id="mode"),
        pytest.param({"polcy": {}}, ["polcy"], id="unknown key"),
        pytest.param({"clusterName": "a/b"}, ["clusterName"], id="cluster name"),
        pytest.param({"policy": {"name": "fifo"}}, ["policy", "kube-scheduler"], id="unknown policy"),
        pytest.param({"policy": {"hold": "1h"}}, ["policy", "hold"], id="unknown setting"),
        pytest.param({"policy": {"holdAfter": "-1h"}}, ["holdAfter", "never"], id="negative duration"),
        pytest.param({"store": {"url": URL, "existingSecret": "db"}}, ["not both"], id="two stores"),
        pytest.param({"store": {"url": f"my{URL}"}}, ["store.url", "postgresql://"], id="another database"),
        pytest.param({"extraEnv": {"TZ": "UTC"}}, ["extraEnv", "array"], id="variables as a map"),
        pytest.param(
            {"extraEnv": [{"name": "PGPORT", "value": 1}]}, ["value", "string"], id="number as value"
        ),
        pytest.param(
            {"extraEnv": [{"name": "GANGER_STORE", "value": URL}]},
            ['extraEnv[0].name: Invalid value: "GANGER_STORE"', "store.url"],
            id="variable of the chart",
        ),
        pytest.param(
            {"extraEnv": [{"name": "TZ"}] * 2}, ["extraEnv[1].name", "extraEnv[0]"], id="variable twice"
        ),
        pytest.param({"extraEnvFrom": [{"secret": "db"}]}, ["extraEnvFrom", "secret"], id="unknown source"),
        pytest.param({"extraVolumes": [{"name": "ca"}]}, ["extraVolumes", "2"], id="volume without source"),
        pytest.param(
            {"extraVolumes": [{"name": "tls", "emptyDir": {}}]},
            ['extraVolumes[0].name: Invalid value: "tls"', "the chart"],
            id="volume of the chart",
        ),
        pytest.param({"extraVolumeMounts": [{"name": "ca"}]}, ["mountPath"], id="mount without path"),
        pytest.param(
            DATABASE_CA | {"extraVolumes": []},
            ["extraVolumeMounts[0].name", "extraVolumes"],
            id="mount without volume",
        ),
        pytest.param(
            DATABASE_CA | {"extraVolumeMounts": [{"name": "db-ca", "mountPath": "/etc/ganger/tls/"}]},
            ["extraVolumeMounts[0].mountPath", "the chart"],
            id="path of the chart",
        ),
        pytest.param({"podAnnotations": {"a": True}}, ["podAnnotations", "string"], id="boolean annotation"),
        pytest.param(
            {"podAnnotations": {"checksum/config": "1"}},
            ["podAnnotations", "checksum/config"],
            id="annotation of the chart",
        ),
        pytest.param({"podLabels": {"a": 1}}, ["podLabels", "string"], id="number as label"),
        pytest.param(
            {"podLabels": {"app.kubernetes.io/name": "mine"}},
            ['podLabels: Invalid value: "app.kubernetes.io/name"', "the chart"],
            id="label of the chart",
        ),
        pytest.param({"affinity": {"nodeAfinity": {}}}, ["affinity", "nodeAfinity"], id="unknown affinity"),
        pytest.param({"image": {"digest": "0a" * 32}}, ["digest", "sha256:"], id="digest without algorithm"),
        pytest.param({"serviceAccount": {"name": "mine"}}, ["serviceAccount", "name"], id="account name"),
    ],
)
def test_invalid_helm_value_fails_with_an_error_that_names_it(values: Any, words: list[str]) -> None:
    run = _helm("template", values)
    error = run.stderr.partition("Error:")[2]
    assert (run.returncode, [word for word in words if word not in error]) == (1, []), run.stderr
    assert "a%40b" not in run.stderr


def test_chart_fails_with_a_hint_in_a_clone_without_symlinks(tmp_path: Path) -> None:
    shutil.copytree(CHART, chart := tmp_path / "chart")
    (chart / "files/scheduler-role.yaml").write_text(str((CHART / "files/scheduler-role.yaml").readlink()))
    assert "use the chart in a clone with symbolic links" in _helm("template", {}, chart=chart).stderr


@needs_assets
def test_chart_installs_as_recorder_and_upgrades_to_scheduler_on_real_server(
    tmp_path: Path, monkeypatch
) -> None:
    with shared_api_server(tmp_path) as server:
        monkeypatch.setenv("KUBECACHEDIR", str(tmp_path / "cache"))
        there = "--install", "--namespace=ganger", f"--kubeconfig={tmp_path / 'admin.kubeconfig'}"
        server.post("/api/v1/namespaces", *deployed("Namespace").values())
        for name, keys in (("ganger-tls", ["tls.crt"]), ("page", ["tls.crt", "tls.key"])):
            secret = {"metadata": {"name": name}, "stringData": dict.fromkeys(keys, "any")}
            server.post("/api/v1/namespaces/ganger/secrets", secret)
        refused = _helm("upgrade", {}, *there)
        assert refused.returncode == 1
        assert ": Secret ganger-store does not exist; Secret ganger-tls has no key tls.key." in refused.stderr
        unchecked = {"mode": "recorder", "checkSecrets": False, "policy": SETTINGS}
        for mode, values in (("recorder", unchecked), ("scheduler", CHANGED)):
            run = _helm("upgrade", values, *there)
            assert (run.returncode, "Warning" in run.stderr) == (0, False), run.stderr
            assert f"kubectl -n ganger rollout status deployment/ganger-{mode}\n" in run.stdout
            assert ("The Secrets were not checked" in run.stdout) == (values is unchecked)
            found = _by_name(
                each | {"kind": "Deployment"}
                for each in server.client.get("/apis/apps/v1/namespaces/ganger/deployments").json()["items"]
            )
            assert found.keys() == {f"Deployment/ganger-{mode}", "Deployment/ganger-server"}
            for component in (mode, "server"):
                spec = _pod(found, component)["spec"] | {"priorityClassName": ""}
                pod = {"metadata": {"name": f"{mode}-{component}"}, "spec": spec}
                server.post("/api/v1/namespaces/ganger/pods", pod)
        assert "is deleted without that value" in _helm("upgrade", CHANGED | {"store": {}}, *there).stderr
