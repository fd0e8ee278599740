"""The answers about a ComputeDomain, from a running cluster, a store and a server."""

import pytest
import yaml

from ganger.testing.manifests import node
from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    http_reply,
    small_cluster,
    write_kubeconfig,
)
from support.objects.saved import SAVED
from support.objects.submitted_jobs import job, thing
from support.questions.asking import report
from support.running.threaded_server import serving


def test_daemon_is_found_in_a_running_cluster(ganger, folder):
    objects = report("domain-daemon-crashes", SAVED / "evidence")
    server = small_cluster(ScriptedApiServer())
    for kind in ("Pod", "Node", "Event"):
        reply = http_reply({"items": [each for each in objects if each["kind"] == kind]})
        server.answer(f"/api/v1/{kind.lower()}s", reply)
    with server.running():
        told = ganger(
            "why", "pod/ring", "-n", "lab", "--kubeconfig", str(write_kubeconfig(folder, server.url))
        )
    assert "kubectl logs fabric-q7x2m-5872c" in told.out


def test_store_and_server_both_cannot_tell(memory_cluster, ganger, folder):
    spec = {"channel": {"resourceClaimTemplate": {"name": "link"}}}
    domain = thing("resource.nvidia.com/v1beta1", "ComputeDomain", "weave", spec)
    user = job(2, 1, resourceClaims=[{"name": "a", "resourceClaimTemplateName": "link"}])
    (folder / "node.yaml").write_text(yaml.safe_dump(node("n", gpu=8)))
    (folder / "job.yaml").write_text(yaml.safe_dump_all([domain, user]))
    ganger.out("apply", "-f", "node.yaml")
    with serving(memory_cluster) as url:
        for source in ((), ("--server", url)):
            told = ganger("whatif", "-f", "job.yaml", "--require-start", *source)
            assert (told.code, "the skipped ComputeDomain weave" in told.out) == (2, True), told


@pytest.mark.slow
def test_reproduction_still_points_to_the_daemon(ganger, folder):
    (folder / "all.yaml").write_text(yaml.safe_dump_all(report("domain-daemon-crashes", SAVED / "evidence")))
    (folder / "few.yaml").write_text(ganger("reproduce", "pod/ring", "-n", "lab", "-f", "all.yaml").out)
    assert "kubectl logs fabric-q7x2m-5872c" in ganger("why", "pod/ring", "-n", "lab", "-f", "few.yaml").out
