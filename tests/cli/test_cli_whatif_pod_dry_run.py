"""`whatif --dry-run=server` sends Pods, on a real kube-apiserver with an admission policy and a webhook."""

import json
import ssl
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest
import trustme
import yaml

from ganger.domain.kube.wording import plural
from ganger.interpreting.workloads.jobs.harmless_fields import POD_TEMPLATE, SPECS
from ganger.testing.manifests import node
from support.api_servers.admission_policies import enforce_policy
from support.api_servers.real_api_server import needs_assets, wait_until
from support.api_servers.shared_planes import shared_api_server

pytestmark = [needs_assets, pytest.mark.slow]

ADMISSION, RBAC = "admissionregistration.k8s.io/v1", "rbac.authorization.k8s.io"
OF_PODS = [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]
SIDECAR = {"name": "proxy", "image": "registry.example/proxy", "resources": {"requests": {"cpu": "2"}}}
PATCHES = {
    "pool": [{"op": "add", "path": "/spec/nodeSelector", "value": {"pool": "research"}}],
    "scheduler": [{"op": "add", "path": "/spec/schedulerName", "value": "absent"}],
    "tolerate": [{"op": "add", "path": "/spec/tolerations/-", "value": {"operator": "Exists"}}],
    "sidecar": [{"op": "add", "path": "/spec/containers/-", "value": SIDECAR}],
    "queue": [
        {"op": "add", "path": "/spec/schedulingGates", "value": [{"name": "kueue.x-k8s.io/admission"}]}
    ],
}


def manifest(api, kind, name, **fields):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


def job(webhook="none", image="registry.example/app", size=2, **of_pods):
    main = {"name": "main", "image": image, "resources": {"requests": {"cpu": "1"}}}
    spec = {"restartPolicy": "Never", "containers": [main], **of_pods}
    template = {"metadata": {"labels": {"webhook": webhook}}, "spec": spec}
    spec = {"parallelism": size, "completions": size, "completionMode": "Indexed", "template": template}
    return manifest("batch/v1", "Job", "train", spec=spec)


def first_pod(given):
    template = given["spec"]["template"]
    return {"metadata": {"name": "one", **template["metadata"]}, "spec": template["spec"]}


class Webhook(BaseHTTPRequestHandler):
    """Acts on the label `webhook`. With `queue`, it reads the Pod's owner, as Kueue's webhook does."""

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        metadata, answer = review["request"]["object"]["metadata"], {"allowed": True}
        if (wish := metadata["labels"]["webhook"]) == "login":
            answer = {"allowed": False, "status": {"code": 401, "message": "the image is not signed"}}
        elif wish == "queue" and "ownerReferences" in metadata:
            answer = {"allowed": False, "status": {"message": 'Job.batch "train" not found'}}
        elif wish in PATCHES:
            answer |= {
                "patchType": "JSONPatch",
                "patch": b64encode(json.dumps(PATCHES[wish]).encode()).decode(),
            }
        body = json.dumps({**review, "response": {"uid": review.pop("request")["uid"], **answer}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def webhook_config():
    authority, context = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with ThreadingHTTPServer(("127.0.0.1", 0), Webhook) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, daemon=True).start()
        bundle = b64encode(authority.cert_pem.bytes()).decode()
        yield {"url": f"https://127.0.0.1:{server.server_port}/", "caBundle": bundle}
        server.shutdown()


@pytest.fixture(scope="module")
def plane(tmp_path_factory, webhook_config):
    folder = tmp_path_factory.mktemp("plane")
    with shared_api_server(folder) as server:
        config = folder / "admin.kubeconfig"
        as_reader = config.read_text().replace('"token": "admin"', '"token": "reader"')
        config.with_stem("reader").write_text(as_reader)
        hook = {"name": "pods.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None"}
        hook |= {"clientConfig": webhook_config, "rules": OF_PODS}
        rights = [
            {"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]},
            {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": ["create"]},
        ]
        role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "submits"}
        subjects = [{"kind": "User", "name": "reader"}]
        for each in (
            manifest(ADMISSION, "MutatingWebhookConfiguration", "pods", webhooks=[hook]),
            manifest(f"{RBAC}/v1", "ClusterRole", "submits", rules=rights),
            manifest(f"{RBAC}/v1", "ClusterRoleBinding", "submits", roleRef=role, subjects=subjects),
        ):
            server.post(f"/apis/{each['apiVersion']}/{plural(each['kind']).lower()}", each)
        rule = "object.spec.containers.all(each, each.image.startsWith('registry.example/'))"
        validation = {"expression": rule, "message": "images must come from registry.example"}
        enforce_policy(server.client, "registry", "pods", validation)
        server.post("/api/v1/nodes", node("a", cpu=8), node("tainted", cpu=8))
        merging = {"Content-Type": "application/merge-patch+json"}
        for name, taints in (("a", None), ("tainted", [{"key": "gpu", "effect": "NoSchedule"}])):
            server.client.patch(f"/api/v1/nodes/{name}", json={"spec": {"taints": taints}}, headers=merging)

        def is_refused(given):
            path = "/api/v1/namespaces/default/pods?dryRun=All"
            return "denied" in server.client.post(path, json=first_pod(given)).text

        wait_until(lambda: is_refused(job("login")), "the webhook is called")
        yield server, config


@pytest.fixture
def ask(ganger, plane):
    server, config = plane

    def run(*manifests, user="admin"):
        source = ("--kubeconfig", str(config.with_stem(user)), "--dry-run=server", "--require-start")
        return ganger("whatif", "-f", "-", *source, stdin=yaml.safe_dump_all(manifests))

    yield run
    assert server.client.get("/api/v1/pods").json()["items"] == []


QUOTA = manifest("v1", "ResourceQuota", "cpu", spec={"hard": {"requests.cpu": "4"}})
CLASS = manifest("scheduling.k8s.io/v1", "PriorityClass", "high", value=9)
BY_INDEX = {
    "topologyKey": "kubernetes.io/hostname",
    "labelSelector": {"matchLabels": {"webhook": "none"}},
    "matchLabelKeys": ["batch.kubernetes.io/job-completion-index"],
}
APART = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [BY_INDEX]}}
CASES = {
    "nothing objects": ([job()], 0, "would start"),
    "a policy": ([job(image="app")], 1, "images must come from registry.example"),
    "a webhook's 401": ([job("login")], 1, "the image is not signed"),
    "a selector": ([job("pool")], 1, "changes the nodeSelector of its Pods"),
    "a scheduler that may not run": ([job("scheduler")], 2, "schedulerName is absent"),
    "Kueue's gate without a queue": (
        [job(schedulingGates=PATCHES["queue"][0]["value"])],
        2,
        "names no queue",
    ),
    "too large": ([job(size=12)], 1, "would not start"),
    "a toleration makes room": ([job("tolerate", size=12)], 0, "12 Pods"),
    "sidecars take room": ([job("sidecar", size=3)], 1, "changes the requests of its Pods"),
    "sidecars take quota": ([QUOTA, job("sidecar")], 1, "cpu is 4"),
    "a queue reads the owner": ([job("queue")], 0, "would start"),
    "a policy behind a queue": ([job("queue", image="app")], 1, "images must come from"),
    "a class in the file": ([CLASS, job(priorityClassName="high")], 0, "would start"),
    "a policy behind a class in the file": (
        [CLASS, job(image="app", priorityClassName="high")],
        1,
        "images must",
    ),
    "keys of one Pod": ([job(affinity=APART)], 0, "would start"),
}


@pytest.mark.slow(ci_one_in=5)
@pytest.mark.parametrize(("manifests", "code", "said"), CASES.values(), ids=CASES)
def test_job_is_judged_by_the_pod_that_comes_back(ask, manifests, code, said):
    result = ask(*manifests)
    assert (result.code, said in result.unwrapped) == (code, True), result


def test_policy_that_refuses_another_job_is_named_unless_a_dry_run_decides(ask, ganger, plane):
    server, config = plane
    jobs, events = "/apis/batch/v1/namespaces/default/jobs", "/api/v1/namespaces/default/events"
    refused = job(image="app") | {"metadata": {"name": "old"}}
    refusal = server.client.post("/api/v1/namespaces/default/pods", json=first_pod(refused)).json()["message"]
    metadata = server.client.post(jobs, json=refused).json()["metadata"]
    about = {"apiVersion": "batch/v1", "kind": "Job", "namespace": "default", "name": "old"}
    said = {"type": "Warning", "reason": "FailedCreate", "message": f"Error creating: {refusal}"}
    event = manifest("v1", "Event", "old.1", involvedObject=about | {"uid": metadata["uid"]}, **said)
    server.post(events, event | {"lastTimestamp": metadata["creationTimestamp"]})
    try:
        unsent = ganger("whatif", "-f", "-", "--kubeconfig", str(config), stdin=yaml.safe_dump(job()))
        assert "ValidatingAdmissionPolicy registry is rejecting Job old" in unsent.unwrapped, unsent
        sent = ask(job())
        assert (sent.code, "is rejecting" in sent.unwrapped) == (0, False), sent
    finally:
        server.client.delete(f"{jobs}/old", params={"propagationPolicy": "Background"})
        server.client.delete(f"{events}/old.1")


def test_without_the_right_to_create_pods_the_verdict_stays_and_one_line_says_so(ask):
    result = ask(job("pool"), user="reader")
    assert result.code == 0, result
    assert result.unwrapped.count("needs the right to create pods in namespace default") == 1


def test_harmless_fields_of_the_kinds_of_kubernetes_are_in_the_servers_openapi(plane):
    schemas = {}
    for group in ("apps", "batch"):
        schemas |= plane[0].client.get(f"/openapi/v3/apis/{group}/v1").json()["components"]["schemas"]

    def properties(schema):
        schema = schema.get("items", schema)
        named = schema.get("allOf", [schema])[0].get("$ref")
        return (schemas[named.rpartition("/")[2]] if named else schema).get("properties", {})

    def absent(fields, schema):
        for name, inner in fields.items() if isinstance(fields, dict) else ():
            found = properties(schema).get(name)
            yield from [name] if found is None else absent(inner, found)

    newer_or_any = {"evictionResponders", "*"}
    assert set(absent(POD_TEMPLATE, schemas["io.k8s.api.core.v1.PodTemplateSpec"])) <= newer_or_any
    for kind, _, group in (name.partition(".") for name in SPECS if name.count(".") == 1):
        schema = schemas[f"io.k8s.api.{group}.v1.{kind}Spec"]
        assert set(absent(SPECS[f"{kind}.{group}"], schema)) <= newer_or_any
