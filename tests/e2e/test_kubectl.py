"""A kubectl as everybody has it, against a running server, by its kubeconfig alone."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from support.commands.serving import TIMEOUT_S, Server, serving
from support.objects.build import group, node, pod
from support.objects.claim_kinds import FILE
from support.suite.programs import require_kubectl

pytestmark = pytest.mark.slow


class Kubectl:
    """kubectl in `folder`, whose current context is a cluster of `server`."""

    def __init__(self, folder: Path, server: Server) -> None:
        self.program = require_kubectl()
        self.folder = folder
        self.server = server
        self.use(str(server.client.base_url))

    def use(self, url: str) -> None:
        """Write a kubeconfig for the cluster at `url`."""
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "ganger", "cluster": {"server": url}}],
            "contexts": [{"name": "ganger", "context": {"cluster": "ganger"}}],
            "current-context": "ganger",
        }
        (self.folder / "config").write_text(yaml.safe_dump(config))

    def write(self, name: str, *manifests: object) -> None:
        (self.folder / name).write_text(yaml.safe_dump_all(manifests))

    def start(self, *words: str, **environment: str) -> subprocess.Popen[str]:
        own = {
            "HOME": str(self.folder),
            "KUBECONFIG": str(self.folder / "config"),
            "PATH": os.environ["PATH"],
        }
        return subprocess.Popen(
            [str(self.program), *words],
            cwd=self.folder,
            env=own | environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def __call__(self, line: str, *words: str, code: int = 0, **environment: str) -> str:
        """What it prints, of both kinds, without the end of the line."""
        process = self.start(*line.split(), *words, **environment)
        out, told = process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == code, out + told
        return (told + out).rstrip("\n")

    def get(self, name: str) -> dict[str, object]:
        found: dict[str, object] = json.loads(self(f"get {name} -o json"))
        return found


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Kubectl]:
    with serving(tmp_path_factory.mktemp("server")) as server:
        yield Kubectl(tmp_path_factory.mktemp("client"), server)


def test_kubectl_raw_requests_are_accepted_without_content_type(kubectl: Kubectl) -> None:
    place = "/api/v1/namespaces/default/pods"
    (kubectl.folder / "raw.json").write_text(json.dumps(pod("raw")))
    assert json.loads(kubectl(f"create --raw {place} -f raw.json"))["metadata"]["name"] == "raw"
    kubectl(f"replace --raw {place}/raw -f raw.json")
    kubectl(f"delete --raw {place}/raw")


def test_kubectl_apply_wait_watch_and_delete_work_for_a_gang(kubectl: Kubectl) -> None:
    kubectl.write("all.yaml", node("n1", cpu="4"), group("g", min_count=1), pod("p", cpu="1", group="g"))
    created = "node/n1 created\npodgroup.scheduling.k8s.io/g created\npod/p created"
    assert kubectl("apply -f all.yaml") == created
    assert kubectl("apply -f all.yaml") == created.replace("created", "unchanged")
    assert kubectl("wait pod/p --for=condition=PodScheduled") == "pod/p condition met"
    assert kubectl("wait pod/p --for=jsonpath={.status.phase}=Running") == "pod/p condition met"

    headers, row = (line.split() for line in kubectl("get pod p").splitlines())
    assert (headers, row[:4]) == (["NAME", "STATUS", "GROUP", "NODE", "AGE"], ["p", "Running", "g", "n1"])

    kubectl.write("all.yaml", node("n1", cpu="6"), group("g", min_count=2), pod("p", cpu="1", group="g"))
    assert kubectl("apply -f all.yaml") == (
        "node/n1 configured\npodgroup.scheduling.k8s.io/g configured\npod/p unchanged"
    )
    assert kubectl("get podgroup g -o jsonpath={.spec.schedulingPolicy.gang.minCount}") == "2"
    assert kubectl("diff -f all.yaml") == ""

    watching = kubectl.start("get", "pods", "--watch", "--output=name")
    assert watching.stdout is not None
    assert watching.stdout.readline() == "pod/p\n"
    assert kubectl("label pod p app=a") == "pod/p labeled"
    assert watching.stdout.readline() == "pod/p\n"
    watching.kill()
    watching.communicate(timeout=TIMEOUT_S)

    assert kubectl("delete -f all.yaml --grace-period=1") == (
        'node "n1" deleted\n'
        'podgroup.scheduling.k8s.io "g" deleted from default namespace\n'
        'pod "p" deleted from default namespace'
    )
    assert kubectl("get pods") == "No resources found in default namespace."


def test_kubectl_waits_for_a_ready_pod_and_deletes_its_namespace(kubectl: Kubectl) -> None:
    assert kubectl("get namespace default -o jsonpath={.status.phase}") == "Active"
    team = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team"}}
    kubectl.write("team.yaml", team, node("t1"), pod("p", namespace="team"))
    for deletion in ("delete -f team.yaml", "delete namespace team"):
        kubectl("apply -f team.yaml")
        assert kubectl("wait pod/p -n team --for=condition=Ready") == "pod/p condition met"
        kubectl(deletion)
        assert kubectl("get pods -n team") == "No resources found in team namespace."
    kubectl("delete node t1")


def test_kubectl_cordon_taint_edit_patch_and_replace_update_objects(kubectl: Kubectl) -> None:
    kubectl.write("m.yaml", node("m1"), pod("q"))
    kubectl("create -f m.yaml")
    assert kubectl("cordon m1") == "node/m1 cordoned"
    assert kubectl("uncordon m1") == "node/m1 uncordoned"
    assert kubectl("taint node m1 a=b:NoSchedule c:NoExecute") == "node/m1 tainted"
    assert kubectl("taint node m1 a-") == "node/m1 untainted"
    assert kubectl("get node m1 -o jsonpath={.spec}") == '{"taints":[{"effect":"NoExecute","key":"c"}]}'
    assert kubectl("annotate node m1 note=first") == "node/m1 annotated"
    assert kubectl("edit node m1", KUBE_EDITOR="sed -i s/first/second/") == "node/m1 edited"
    assert kubectl("get node m1 -o jsonpath={.metadata.annotations.note}") == "second"
    assert kubectl("set image pod/q main=new") == "pod/q image updated"
    assert kubectl("patch pod q --patch", '{"metadata": {"labels": {"a": "b"}}}') == "pod/q patched"
    removal = '[{"op": "remove", "path": "/metadata/labels/a"}]'
    assert kubectl("patch pod q --type=json --patch", removal) == "pod/q patched"
    assert kubectl("patch pod q --type=json --patch", removal, code=1).startswith("The request is invalid")
    assert kubectl(
        "patch pod q --type=merge --subresource=status --patch", '{"status": {"phase": "Failed"}}'
    ) == ("pod/q patched")
    (kubectl.folder / "q.yaml").write_text(kubectl("get pod q -o yaml"))
    before = kubectl.get("pod q")
    assert kubectl("replace -f q.yaml") == "pod/q replaced"
    assert kubectl.get("pod q") == before
    assert kubectl("apply --server-side -f m.yaml", code=1).startswith("Server-side apply not available")
    wrong = pod("w")
    wrong["spec"]["colour"] = "red"
    kubectl.write("wrong.yaml", wrong)
    assert kubectl("apply -f wrong.yaml", code=1).endswith(
        'strict decoding error: unknown field "spec.colour"'
    )
    assert kubectl("delete pod q --force --grace-period=0").endswith(
        'pod "q" force deleted from default namespace'
    )
    assert kubectl("delete node m1") == 'node "m1" deleted'


def test_kubectl_reaches_separate_cluster_through_url_prefix(kubectl: Kubectl) -> None:
    url = str(kubectl.server.client.base_url)
    kubectl.write("node.yaml", node("other"))
    kubectl.use(f"{url}/clusters/team")
    kubectl("create -f node.yaml", "--validate=ignore")
    assert kubectl("label -f node.yaml a=b") == "node/other labeled"
    assert kubectl("apply -f node.yaml").endswith("node/other configured")
    assert kubectl("wait node/other --for=jsonpath={.metadata.name}=other") == "node/other condition met"
    kubectl.use(url)
    assert kubectl("get nodes") == "No resources found"


def test_kubectl_create_and_drain_work_with_protobuf_requests(kubectl: Kubectl) -> None:
    assert kubectl("create namespace lab") == "namespace/lab created"
    assert kubectl("create priorityclass high --value=7") == "priorityclass.scheduling.k8s.io/high created"
    budget = "poddisruptionbudget.policy/b created"
    assert kubectl("create pdb b --namespace=lab --selector=app=a --min-available=1") == budget
    assert kubectl("get priorityclass high -o jsonpath={.value}") == "7"
    kubectl.write("bound.yaml", node("d1"), pod("d", node="d1", namespace="lab"))
    kubectl("create -f bound.yaml")
    assert kubectl("drain d1 --force --grace-period=0").endswith("node/d1 drained")
    assert kubectl("get pods --namespace=lab") == "No resources found in lab namespace."


def test_kubectl_applies_and_queries_volume_and_dra_objects(tmp_path: Path) -> None:
    with serving(tmp_path) as server:
        kubectl = Kubectl(tmp_path, server)
        kubectl(f"apply -f {FILE}")
        kubectl("wait resourceclaim/acme-gpu --for=jsonpath={.status.reservedFor[0].name}=acme-pod")
        kubectl("wait pvc/acme-data --for=jsonpath={.status.phase}=Bound")
        assert kubectl(f"diff -f {FILE}") == ""
        assert "acme-pod" in kubectl("describe pvc acme-data")
        assert "acme-gpus" in kubectl("get resourceslices --field-selector spec.nodeName=acme-node")
        kubectl('patch pv acme-disk --subresource=status -p {"status":{"reason":"Tested"}}')
        assert "Tested" in kubectl("get pv acme-disk")


@pytest.mark.parametrize("streams_lists", ["true", "false"])
def test_kubectl_wait_sees_a_condition_that_is_met_while_nothing_changes(kubectl, streams_lists) -> None:
    kubectl("create priorityclass quiet --value=7")
    waiting = "wait priorityclass/quiet --for=jsonpath={.value}=7 --timeout=20s"
    requests = kubectl(waiting, "-v=6", KUBE_FEATURE_WatchListClient=streams_lists)
    assert ("sendInitialEvents=true" in requests) == (streams_lists == "true")
    printed = kubectl(waiting, KUBE_FEATURE_WatchListClient=streams_lists)
    assert printed == "priorityclass.scheduling.k8s.io/quiet condition met"
    kubectl("delete priorityclass quiet")


def test_kubectl_says_that_the_server_has_no_jobs(kubectl: Kubectl) -> None:
    creation = "create job train --image=trainer"
    kubectl.write("job.yaml", json.loads(kubectl(f"{creation} --dry-run=client -o json")))
    printed = kubectl("apply -f job.yaml", code=1)
    assert printed.startswith("Warning: this server has no Jobs")
    assert 'no matches for kind "Job"' in printed
    assert kubectl(creation, code=1).startswith("error: failed to create job: this server has no Jobs")


def test_kubectl_applies_a_list_and_the_server_checks_its_fields(kubectl: Kubectl) -> None:
    items = [node("listed"), node("mistyped") | {"spec": {"typo": 1}}]
    kubectl.write("list.yaml", {"apiVersion": "v1", "kind": "List", "items": items})
    printed = kubectl("apply -f list.yaml --dry-run=server", code=1)
    assert "node/listed created" in printed
    assert 'unknown field "spec.typo"' in printed


def test_kubectl_cannot_orphan_dependents(kubectl: Kubectl) -> None:
    kubectl.write("owner.yaml", pod("owner", cpu="999"))
    uid = kubectl("create -f owner.yaml -o jsonpath={.metadata.uid}")
    child = pod("child", cpu="999")
    child["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "Pod", "name": "owner", "uid": uid}]
    kubectl.write("child.yaml", child)
    kubectl("create -f child.yaml")
    assert "there are dependent pods" in kubectl("delete pod owner --cascade=orphan", code=1)
    kubectl("delete pod child --cascade=foreground --request-timeout=30s")
    kubectl("delete pod owner --cascade=orphan")
