"""The official Python client of Kubernetes, against a running server."""

import pytest

from support.commands.serving import TIMEOUT_S, serving
from support.objects.build import group, node, pod


@pytest.mark.slow
def test_the_official_client_creates_watches_changes_and_deletes_a_gang(tmp_path):
    from kubernetes import client, watch  # slow to import, and each worker collects this module

    with serving(tmp_path) as server, client.ApiClient(client.Configuration(host=server.url)) as connection:
        core = client.CoreV1Api(connection)
        core.create_node(node("n", cpu="2"))
        gang = group("g", min_count=2)
        api_group, version = gang["apiVersion"].split("/")
        custom = client.CustomObjectsApi(connection)
        custom.create_namespaced_custom_object(api_group, version, "default", "podgroups", gang)
        for name in ("a", "b"):
            core.create_namespaced_pod("default", pod(name, cpu="1", group="g"))

        nodes = {}
        watcher = watch.Watch()
        for change in watcher.stream(core.list_namespaced_pod, "default", timeout_seconds=TIMEOUT_S):
            if change["object"].status.phase == "Running":
                nodes[change["object"].metadata.name] = change["object"].spec.node_name
            if len(nodes) == 2:
                watcher.stop()
        assert nodes == {"a": "n", "b": "n"}

        labelled = core.patch_node("n", {"metadata": {"labels": {"rack": "r1"}}})
        labelled.spec = client.V1NodeSpec(unschedulable=True)
        replaced = core.replace_node("n", labelled)
        assert (replaced.metadata.labels["rack"], replaced.spec.unschedulable) == ("r1", True)

        core.delete_namespaced_pod("a", "default", body=client.V1DeleteOptions(grace_period_seconds=0))
        assert [each.metadata.name for each in core.list_namespaced_pod("default").items] == ["b"]
