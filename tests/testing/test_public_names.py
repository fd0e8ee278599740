"""The names of `ganger.testing`, and what its builders and assertions take."""

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from ganger import testing
from ganger.testing import ClusterMachine, DifferenceFound, MemoryCluster, manifests, node, pod
from ganger.testing.failures import FOLDER_VARIABLE
from support.objects.claim_kinds import example
from support.objects.planted_faults import clock_in_the_reducer
from support.paths import REPO


def test_each_promised_name_imports_from_the_package_and_is_typed():
    page = (REPO / "docs/reference/stability.md").read_text()
    rows = re.findall(r"^\| `ganger\.testing\..*?\|(.*)", page, re.MULTILINE)
    promised = set(re.findall(r"`(\w+)`", "".join(rows))) - {"TestCase", "actions", "profiles"}
    assert promised == set(testing.__all__)
    typed = Path(testing.__file__).read_text()
    for name in testing.__all__:
        (module,) = re.findall(rf"from ganger\.testing\.(\w+) import {name} as {name}$", typed, re.MULTILINE)
        assert getattr(testing, name) is getattr(import_module(f"ganger.testing.{module}"), name)
    assert not hasattr(testing, "anything")


@pytest.mark.parametrize("name", ["actions", "profiles"])
def test_a_module_is_not_hidden_by_the_strategy_of_its_name(name):
    program = f"from ganger import testing; print(testing.{name}.__name__)"
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=REPO, capture_output=True, check=True, text=True
    )
    assert done.stdout == f"ganger.testing.{name}\n"


@pytest.mark.parametrize(
    ("builder", "wrong", "hint"),
    [
        ("pod", "gpus", "'gpu'"),
        ("pod", "GPU", "'gpu'"),
        ("pod", "mem", "'memory'"),
        ("pod", "node_selector", "'nodeSelector'"),
        ("pod", "priority_class", "'priorityClassName'"),
        ("pod", "xyz", "It takes: name, cpu, .* the fields of a PodSpec"),
        ("node", "gpus", "'gpu'"),
        ("group", "minCount", "'min_count'"),
        ("composite", "minGroupCount", "'min_groups'"),
        ("child_composite", "parents", "'parent'"),
        ("group_with_pods", "pod", "'pods'"),
        ("priority_class", "polcy", "'policy'"),
        ("budget", "min_available", "'minAvailable'"),
        ("configuration", "profile", "'profiles'"),
    ],
)
def test_a_builder_refuses_a_misspelt_argument(builder, wrong, hint):
    with pytest.raises(TypeError, match=rf"{builder}\(\) has no argument '{wrong}'.*{hint}"):
        getattr(manifests, builder)("a", **{wrong: 2})


def test_a_builder_takes_the_fields_of_its_spec():
    assert pod(name="p", hostIPC=True)["spec"]["hostIPC"] is True
    gang = manifests.group_with_pods("g", 1, [1], namespace="lab", priorityClassName="high")
    assert list(map(manifests.key_of, gang)) == ["lab/g", "lab/g-0"]


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("make", "log_of"),
    [
        pytest.param(MemoryCluster, lambda made: made, id="cluster in memory"),
        pytest.param(MemoryCluster, lambda made: made.events, id="events"),
        pytest.param(ClusterMachine, lambda made: made.cluster, id="cluster of a machine"),
        pytest.param(ClusterMachine, lambda made: made.cluster.log, id="log of a machine"),
    ],
)
def test_assertions_take_a_cluster_and_find_its_fault(make, log_of, monkeypatch, tmp_path):
    made = make()
    made.apply([node("n"), pod("p")])
    made.settle()
    testing.assert_deterministic(log_of(made))
    testing.assert_replays(log_of(made))
    testing.assert_policy_holds(log_of(made))
    monkeypatch.setenv(FOLDER_VARIABLE, str(tmp_path))
    clock_in_the_reducer(monkeypatch.setitem)
    with pytest.raises(DifferenceFound, match="created_us"):
        testing.assert_deterministic(log_of(made))


def test_a_claim_that_follows_a_decision_at_once_is_no_part_of_it():
    cluster = MemoryCluster(node("n"), pod("p")).decide()
    cluster.apply([example("ResourceClaim")])
    testing.assert_replays(cluster.events)


@pytest.mark.parametrize("value", [None, MemoryCluster().state, [pod("p")]])
def test_an_assertion_says_what_it_takes(value):
    with pytest.raises(TypeError, match="pass a MemoryCluster"):
        testing.assert_deterministic(value)
