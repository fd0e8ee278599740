"""`whatif --dry-run=server`, judged by a real kube-apiserver and by kubectl."""

import json
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
import yaml

import ganger as library
from ganger.domain.errors import GangerError
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.dry_run import DryRunSender
from ganger.sources.api_server.opening import resolve_cluster_access
from ganger.sources.http_client.transport import Transport
from support.api_servers.real_api_server import ASSETS, has_pod_groups, needs_assets, wait_until
from support.api_servers.shared_planes import shared_api_server
from support.objects.build import node

NOT_ASKED = "To have the API server check"
RBAC = "rbac.authorization.k8s.io"


def manifest(api, kind, name, **fields):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


def in_namespace(namespace, found):
    return {**found, "metadata": {**found["metadata"], "namespace": namespace}}


def template(restart="Never", spec=None, **container):
    main = {"name": "main", "image": "app", "resources": {"requests": {"cpu": "1"}}, **container}
    return {
        "metadata": {"labels": {"app": "a"}},
        "spec": {"restartPolicy": restart, "containers": [main], **(spec or {})},
    }


def job(name="train", pods=None, **spec):
    return manifest("batch/v1", "Job", name, spec={"template": pods or template(), **spec})


def deployment(name="web", pods=None, **spec):
    spec = {"selector": {"matchLabels": {"app": "a"}}, "template": pods or template("Always"), **spec}
    return manifest("apps/v1", "Deployment", name, spec=spec)


def cron_job(schedule):
    return manifest(
        "batch/v1", "CronJob", "nightly", spec={"schedule": schedule, "jobTemplate": {"spec": job()["spec"]}}
    )


def pod(name="one", **spec):
    return manifest("v1", "Pod", name, spec=template(spec=spec)["spec"])


def variables(*names):
    return [{"name": name, "value": "1"} for name in names]


def crd(kind, group="example.com", version="v1"):
    plural, schema = f"{kind.lower()}s", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    versions = [{"name": version, "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}]
    names = {"kind": kind, "plural": plural}
    spec = {"group": group, "scope": "Namespaced", "names": names, "versions": versions}
    return manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{plural}.{group}", spec=spec)


def sweep(name, kind="Sweep", **spec):
    return manifest("example.com/v1", kind, name, spec={"template": template(), **spec})


EXISTING = [
    job("old", template(env=variables("A", "B"))),
    deployment("up", template("Always", {"nodeSelector": {"a": "b"}}, env=variables("A", "B"))),
    sweep("old", trials=3),
    pod("old"),
    manifest("v1", "Secret", "old", stringData={"key": "hunter2"}),
]
ACCEPTED = {
    "a Job": job(),
    "an indexed Job": job(completionMode="Indexed", completions=2, parallelism=2),
    "a CronJob": cron_job("0 3 * * *"),
    "a Deployment": deployment(),
    "a Pod": pod(),
    "a Pod as it is": EXISTING[3],
    "a Job as it is": EXISTING[0],
    "more Pods of a Job": job("old", template(env=variables("A", "B")), parallelism=2),
    "fields are removed": deployment("up", template("Always", env=variables("B", "C"))),
    "another strategy": deployment("up", strategy={"type": "Recreate"}),
    "a field of a custom resource is removed": sweep("old"),
}
REFUSED = {
    "an unknown field": job(pods=template(imag="a")),
    "an unknown field in a patch": job("old", template(env=variables("A", "B")), paralelism=2),
    "a probe without a handler": job(pods=template(livenessProbe={"periodSeconds": 1})),
    "an hour of 24": cron_job("0 24 * * *"),
    "another image of a Job": job("old", template(image="other", env=variables("A", "B"))),
    "a Job loses a variable": job("old", template(env=variables("A"))),
    "no such namespace": in_namespace("nowhere", job()),
    "no such PriorityClass": pod(priorityClassName="high"),
    "Pod Security": in_namespace("strict", pod()),
    "a kind that is not served": sweep("new", "Sweeep"),
    "a version that is not served": {**cron_job("0 3 * * *"), "apiVersion": "batch/v1beta1"},
    "a kind that whatif skips": manifest(
        "v1", "Service", "web", spec={"ports": [{"port": 70_000, "targetPort": 80}]}
    ),
}


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    if not Path(ASSETS or "", "kubectl").exists():
        pytest.skip("KUBEBUILDER_ASSETS names no folder with kubectl")
    folder = tmp_path_factory.mktemp("plane")
    with shared_api_server(folder) as server:
        config = folder / "admin.kubeconfig"
        (folder / "reader.kubeconfig").write_text(
            config.read_text().replace('"token": "admin"', '"token": "reader"')
        )
        strict = manifest("v1", "Namespace", "strict")
        strict["metadata"]["labels"] = {
            f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")
        }
        rules = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]}]
        role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "lists"}
        subjects = [{"kind": "User", "name": "reader"}]
        first = [
            strict,
            crd("Sweep"),
            node("a", cpu=16),
            manifest(f"{RBAC}/v1", "ClusterRole", "lists", rules=rules),
            manifest(f"{RBAC}/v1", "ClusterRoleBinding", "lists", roleRef=role, subjects=subjects),
        ]
        assert not kubectl_apply(config, first).stderr
        merging = {"Content-Type": "application/merge-patch+json"}
        server.client.patch("/api/v1/nodes/a", json={"spec": {"taints": None}}, headers=merging)
        wait_until(lambda: kubectl_apply(config, EXISTING).returncode == 0, "the new kind is served")
        yield server, config


def kubectl_apply(config, manifests, *options):
    command = [Path(ASSETS, "kubectl"), "--kubeconfig", config, "--cache-dir", config.parent / "cache"]
    given = yaml.safe_dump_all(manifests)
    return subprocess.run(
        [*command, "apply", "-f", "-", *options], input=given, text=True, capture_output=True, check=False
    )


@pytest.fixture
def ask(ganger, plane, monkeypatch):
    """Asks with a dry run. No test may change an object, or send a request that could."""
    server, config = plane
    sent, request = [], Transport.request

    def watched(self, method, target, *more, **options):
        sent.append((method, target))
        return request(self, method, target, *more, **options)

    def versions():
        paths = (
            "api/v1/pods",
            "api/v1/secrets",
            "api/v1/namespaces",
            "apis/batch/v1/jobs",
            "apis/apps/v1/deployments",
        )
        items = (each for path in paths for each in server.client.get(path).json()["items"])
        return {each["metadata"]["uid"]: each["metadata"]["resourceVersion"] for each in items}

    def run(manifests, *options, user="admin"):
        source = ("--kubeconfig", str(config.with_stem(user)), "--dry-run=server", "--require-start")
        return ganger("whatif", "-f", "-", *source, *options, stdin=yaml.safe_dump_all(manifests))

    monkeypatch.setattr(Transport, "request", watched)
    before = versions()
    yield run
    assert versions() == before
    assert sent
    assert all(method == "GET" or target.endswith("&dryRun=All") for method, target in sent)


@pytest.mark.slow(ci_one_in=5)
@needs_assets
@pytest.mark.parametrize("given", ACCEPTED.values(), ids=ACCEPTED)
def test_server_dry_run_accepts_the_manifests_that_kubectl_accepts(ask, plane, given):
    result = ask([given], "-o", "json")
    assert json.loads(result.out)["dryRun"]["accepted"] == [
        f"{given['kind']}/default/{given['metadata']['name']}"
    ]
    assert NOT_ASKED not in result.out
    if given["kind"] in ("Deployment", "Sweep", "CronJob"):  # the others have generated or ignored fields
        expected = json.loads(kubectl_apply(plane[1], [given], "--dry-run=server", "-o", "json").stdout)
        with closing(ApiClient(resolve_cluster_access(kubeconfig=plane[1]))) as client:
            assert DryRunSender(client, "default", ()).send(given).manifest["spec"] == expected["spec"]
    else:
        assert kubectl_apply(plane[1], [given], "--dry-run=server").returncode == 0


@pytest.mark.slow(ci_one_in=5)
@needs_assets
@pytest.mark.parametrize("given", REFUSED.values(), ids=REFUSED)
def test_dry_run_rejection_has_the_same_message_as_kubectl(ask, plane, given):
    result, peer = ask([job("first"), given]), kubectl_apply(plane[1], [given], "--dry-run=server")
    assert (result.code, result.out, peer.returncode) == (2, "", 1)
    place, _, words = " ".join(result.err.split()).partition(
        f'refuses {given["kind"]} "{given["metadata"]["name"]}": '
    )
    assert "standard input, document 2" in place
    assert 20 < len(words) < 700
    assert words.rpartition(" is invalid: ")[2].rpartition("{...}")[2][-60:] in " ".join(peer.stderr.split())


@needs_assets
def test_dry_run_without_create_permission_names_it_and_cannot_tell(ask):
    for given in (job(), job(parallelism=100)):
        result = ask([given], user="reader")
        assert result.code == 2
        assert result.unwrapped.startswith(
            "Cannot tell whether Job default/train would start: "
            "the dry run needs the right to create jobs.batch in namespace default\n"
        )


@needs_assets
@pytest.mark.parametrize(
    ("needed", "given"),
    [
        (manifest("v1", "Namespace", "new"), in_namespace("new", job())),
        (manifest("scheduling.k8s.io/v1", "PriorityClass", "high", value=1), pod(priorityClassName="high")),
        (crd("Trial"), sweep("new", "Trial")),
    ],
)
def test_dependency_on_an_earlier_manifest_is_unjudged_not_rejected(ask, needed, given):
    result = ask([needed, given, job("other")], "-o", "json")
    doubt = f"it needs {needed['kind']} {needed['metadata']['name']}, which a dry run does not create"
    submitted = json.loads(result.out)["submitted"]
    assert [(each["starts"], each["notJudged"].endswith(doubt)) for each in submitted] == [(None, True)] * 2
    assert "the API server refuses" in ask([given, needed]).err


@needs_assets
def test_a_kind_that_is_not_installed_is_refused_without_a_dry_run_too(ask, plane):
    roles = {"Worker": {"replicas": 1, "template": template()}}
    given = manifest("kubeflow.org/v2beta1", "MPIJob", "train", spec={"mpiReplicaSpecs": roles})
    its_definition = crd("MPIJob", "kubeflow.org", "v2beta1")
    assert "no matches for kind" in kubectl_apply(plane[1], [given], "--dry-run=server").stderr
    result = ask([given], "--dry-run=none")
    assert (result.code, "the kind is not installed" in " ".join(result.err.split())) == (2, True)
    assert ask([its_definition, given], "--dry-run=none").code == 0
    assert not kubectl_apply(plane[1], [its_definition]).stderr
    wait_until(lambda: ask([given], "--dry-run=none").code == 0, "MPIJobs are served")


@needs_assets
@pytest.mark.skipif(has_pod_groups(), reason="this control plane has PodGroups")
def test_gangs_that_kubernetes_1_34_lacks_are_refused_without_a_dry_run_too(ask, plane):
    policy = {"schedulingPolicy": {"gang": {"minCount": 1}}}
    for given in (
        manifest("scheduling.k8s.io/v1beta1", "PodGroup", "train", spec=policy),
        job(scheduling=policy),
        job(pods=template(spec={"schedulingGroup": {"podGroupName": "train"}})),
    ):
        assert kubectl_apply(plane[1], [given], "--dry-run=server").returncode != 0
        result = ask([given], "--dry-run=none")
        assert (result.code, "(the API server is 1.34)" in " ".join(result.err.split())) == (2, True)


@needs_assets
def test_a_deleted_job_is_replaced_and_not_patched(ask):
    result = ask([job("old", template(image="other"))], "--delete", "jobs/old")
    assert (result.code, result.out.splitlines()[0]) == (0, "Job default/old would start")
    assert "refuses" in ask([job("old", template(imag="other"))], "--delete", "job/old").err


@needs_assets
def test_dry_run_reports_the_servers_generated_names_and_warnings(ask):
    result = ask([{**job(), "metadata": {"generateName": "run-"}}], "-n", "strict", "-o", "json")
    (submitted,) = json.loads(result.out)["submitted"]
    assert (submitted["namespace"], submitted["name"][:4], len(submitted["name"])) == ("strict", "run-", 9)
    assert submitted["warnings"][0].startswith('would violate PodSecurity "restricted:latest"')


@needs_assets
def test_whatif_cannot_tell_if_an_admission_webhook_is_down(ask, plane):
    hook = {
        "name": "down.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"name": "missing", "namespace": "default"}},
        "matchConditions": [{"name": "only", "expression": "object.metadata.name == 'hooked'"}],
        "rules": [
            {"apiGroups": ["batch"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["jobs"]}
        ],
    }
    kubectl_apply(
        plane[1],
        [
            manifest(
                "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "down", webhooks=[hook]
            )
        ],
    )
    wait_until(
        lambda: kubectl_apply(plane[1], [job("hooked")], "--dry-run=server").returncode, "it is called"
    )
    result = ask([job("hooked")])
    assert result.code == 2
    assert result.out.startswith("Cannot tell whether Job default/hooked would start: the dry run failed")
    assert 'failed calling webhook "down.example.com"' in result.unwrapped


@needs_assets
def test_dry_run_result_overrides_the_simulated_kueue_webhook(ask, plane):
    of_kueue = crd("LocalQueue", "kueue.x-k8s.io", "v1beta2")
    queue = in_namespace(
        "kube-public", manifest("kueue.x-k8s.io/v1beta2", "LocalQueue", "default", spec={"clusterQueue": "a"})
    )
    wait_until(lambda: not kubectl_apply(plane[1], [of_kueue, queue]).returncode, "LocalQueues are served")
    given = [in_namespace("kube-public", job()), in_namespace("kube-public", pod())]
    assert "LocalQueue default" in ask(given, "--dry-run=none").unwrapped
    result = ask(given)
    assert (result.code, "LocalQueue" in result.out) == (0, False)


@needs_assets
def test_a_job_that_no_webhook_suspends_is_not_queued(ask):
    queued = job()
    queued["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "main"}
    result = ask([queued])
    assert result.code == 0
    assert "it names the queue main, but no webhook of Kueue stops it" in result.unwrapped


@needs_assets
@pytest.mark.parametrize("name", ["new", "old"])
def test_the_content_of_a_secret_is_never_shown(ask, name):
    result = ask([job(), manifest("v1", "Secret", name, stringData={"key": "hunter2"}, hunter2=1)])
    assert result.code == 2
    assert f'refuses Secret "{name}"' in result.err
    assert "hunter2" not in result.err + result.out


@needs_assets
def test_object_name_cannot_inject_a_url_path_or_query(ask):
    assert "apiVersion: Required value" in ask([{"kind": "Job", "metadata": {"name": "a"}}]).err
    for name in ("old?a=b", "old#", "old/status", ".."):
        assert "refuses" in ask([job(name)]).err


@needs_assets
def test_python_library_supports_server_dry_run(plane):
    with library.open(kubeconfig=plane[1]) as cluster:
        assert not cluster.whatif(job()).dry_run.asked
        assert cluster.whatif(job(), dry_run="server").dry_run.accepted == ("Job/default/train",)
        with pytest.raises(GangerError, match="must specify a handler type"):
            cluster.whatif(REFUSED["a probe without a handler"], dry_run="server")


@pytest.mark.slow
def test_no_dry_run_note_appears_only_if_job_would_start_on_a_real_cluster(ganger):
    Path("cluster.yaml").write_text(yaml.safe_dump(node("a", cpu=16)))
    ganger("apply", "-f", "cluster.yaml")

    def answer(given, *options):
        return ganger("whatif", "-f", "-", *options, stdin=yaml.safe_dump(given)).out

    assert answer(job(), "--from", "cluster.yaml").count(NOT_ASKED) == 1
    assert NOT_ASKED not in answer(job(parallelism=100), "--from", "cluster.yaml")
    assert json.loads(answer(job(), "--from", "cluster.yaml", "-o", "json"))["dryRun"]["asked"] is False
    assert "would start" in (simulated := answer(job()))
    assert NOT_ASKED not in simulated


@pytest.mark.parametrize(
    ("options", "error"),
    [
        (("--dry-run=server",), "needs -f, and a running cluster"),
        (("--dry-run=server", "--from", "job.yaml"), "needs -f, and a running cluster"),
        (("--dry-run=server", "--server", "http://127.0.0.1:1"), "needs -f, and a running cluster"),
        (("--dry-run=client",), "'client' is not one of 'none', 'server'"),
    ],
)
def test_a_dry_run_needs_a_running_cluster(ganger, options, error):
    Path("job.yaml").write_text(yaml.safe_dump(job()))
    result = ganger("whatif", "-f", "job.yaml", *options)
    assert result.code == 2
    assert error in result.err
