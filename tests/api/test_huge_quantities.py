"""Quantities and their sums can exceed 64 bits, on Pods, templates, nodes and quotas."""

import json
from itertools import product

import pytest
import yaml

from ganger.domain.kube.times import SECOND
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from support.objects.build import group, node, pod
from support.paths import REPO

FIELDS = {
    "requests": {"requests", "limits", "minResources", "resourceUsage"},
    "nodes": {"allocatable", "capacity"},
    "quotas": {"hard", "nominalQuota", "capability", "deserved"},
}
FIELDS["all"] = set().union(*FIELDS.values())


def _with_amount(value, fields, amount, key=None):
    if key in fields:
        return dict.fromkeys(value, amount) if isinstance(value, dict) else amount
    if isinstance(value, dict):
        return {name: _with_amount(each, fields, amount, name) for name, each in value.items()}
    if isinstance(value, list):
        return [_with_amount(each, fields, amount) for each in value]
    return value


def _ask_all_questions(api):
    """Return the outlook of each waiting job, after checking that all answers and a snapshot can be made."""
    jobs = api.get("/ganger/v1/why")["items"]
    pages = ["/ui/namespaces/{namespace}/{kind}s/{name}".format(**each["job"]).lower() for each in jobs]
    for path in ("/ui", "/ui/quota", "/ui/report", "/ganger/v1/queue", *pages):
        reply = api.client.get(path)
        assert (reply.status_code, "</html>" in reply.text) == (200, path.startswith("/ui")), path
    snapshot = encode_state(api.served.cluster.state)
    assert encode_state(decode_state(snapshot)) == snapshot
    return {each["job"]["name"]: each["outlook"] for each in jobs}


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("resource", "amount"), [("memory", "8Ei"), ("memory", "1e30"), ("cpu", "4Ei"), ("nvidia.com/gpu", "8Ei")]
)
def test_gang_with_huge_requests_is_stuck(api, resource, amount):
    pods = [pod(name, group="g") for name in "ab"]
    for each in pods:
        each["spec"]["containers"][0]["resources"] = {"limits": {resource: amount}}
    api.served.requests.cluster.configure(yaml.safe_load((REPO / "examples/policy-gpu.yaml").read_text()))
    api.served.requests.cluster.apply([node("n", gpu=8), group("g", 2), *pods])
    api.settle()
    assert _ask_all_questions(api) == {"g": "stuck"}


@pytest.mark.slow
def test_policy_gpu_reserves_nodes_beside_a_hugely_overcommitted_node(api):
    cluster = api.served.requests.cluster
    cluster.configure(yaml.safe_load((REPO / "examples/policy-gpu.yaml").read_text()))
    huge = _with_amount(pod("huge", gpu=1, node="n"), FIELDS["requests"], "1e30")
    cluster.apply([node("n", gpu=8), node("m", gpu=8), huge])
    cluster.apply([group("g", 2), pod("a", gpu=8, group="g"), pod("b", gpu=8, group="g")])
    api.settle()
    api.clock.advance_to(api.clock.now() + 4_000 * SECOND)
    cluster.apply([pod("small", gpu=1)])
    api.settle()
    assert "g" in _ask_all_questions(api)


@pytest.mark.slow(one_in=20, ci_one_in=3)
@pytest.mark.parametrize(("saved", "where"), list(product(["kueue", "volcano", "no-pods"], FIELDS)))
def test_real_cluster_with_huge_quantities_is_explained(api, tmp_path, saved, where):
    objects = json.loads((REPO / "examples" / "clusters" / f"{saved}.json").read_text())
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps(_with_amount(objects, FIELDS[where], "1e30")))
    with open_file_source(file, file.name, ReadTally()) as source:
        write_sources_to_log(api.served.requests.cluster, api.clock, [source])
    assert _ask_all_questions(api)
