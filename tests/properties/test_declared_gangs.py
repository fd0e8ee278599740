"""A gang starts whole, however its job has declared it, or else `ganger apply` says that it will not."""

import json
from collections import Counter, defaultdict
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from support.commands.odd_input import ganger, no_settings
from support.objects.gang_jobs import GANG, IN_RACK, WAYS, gang_jobs, nodes_in_racks
from support.suite.rounds import rounds


def save(name, objects):
    Path(name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return name


def nodes_by_group():
    """Return the node of each Pod of each group, with None for a Pod that has no node."""
    found = defaultdict(list)
    for pod in json.loads(ganger("get", "pods", "-o", "json").out)["items"]:
        found[pod["spec"].get("schedulingGroup", {}).get("podGroupName")].append(pod["spec"].get("nodeName"))
    return found


def minimum_by_group():
    groups = json.loads(ganger("get", "podgroups", "-o", "json").out)["items"]
    return {each["metadata"]["name"]: each["spec"]["schedulingPolicy"]["gang"]["minCount"] for each in groups}


@pytest.mark.parametrize("way", WAYS)
@settings(max_examples=rounds(1, ci=3, full=40), deadline=None)
@given(
    racks=st.lists(st.integers(1, 4), min_size=1, max_size=3),
    size=st.integers(2, 4),
    spare=st.integers(0, 1),
    replicas=st.integers(1, 2),
    block=st.sampled_from([GANG, IN_RACK]),
)
@example(racks=[3, 2], size=3, spare=0, replicas=2, block=IN_RACK)
def test_a_gang_starts_whole_as_whatif_says_or_apply_warns(way, racks, size, spare, replicas, block):
    job = gang_jobs(size, size - spare, replicas, block)[way]
    with TemporaryDirectory() as folder, chdir(folder), no_settings():
        assert ganger("apply", "-f", save("nodes.json", nodes_in_racks(*racks))).code == 0
        predicted = ganger("whatif", "-f", save("job.json", job.objects), "-o", "json")
        applied = ganger("apply", "-f", "job.json")
        if job.gangs is None:
            assert applied.code == 2 or "one by one" in applied.err, applied
            return
        assert applied.code == 0, applied
        assert "warning" not in applied.err.lower()
        ganger("run", "--until-settled", "--virtual-time")
        nodes, minimums = nodes_by_group(), minimum_by_group()

    assert Counter((len(nodes[name]), minimums.get(name)) for name in nodes) == Counter(job.gangs)
    bound = {name: list(filter(None, nodes[name])) for name in nodes}
    for name, minimum in minimums.items():
        assert not 0 < len(bound[name]) < minimum
        assert block is GANG or len({node.partition("-")[0] for node in bound[name]}) <= 1

    answer = json.loads(predicted.out)
    assert sum(each["with"]["bound"] for each in answer["differences"]) == sum(map(len, bound.values()))
    assert answer["submitted"][0]["starts"] is all(bound.values()), answer["submitted"]
