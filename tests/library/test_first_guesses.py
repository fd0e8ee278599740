"""What a Python programmer tries first either works, or fails with the name that does."""

import re
import subprocess
import sys
import tomllib

import pytest

import ganger
from ganger.testing import ClusterMachine, MemoryCluster, composite, group, node, pod
from support.paths import REPO

PROJECT = tomllib.loads((REPO / "pyproject.toml").read_text())["project"]


def test_the_version_is_that_of_the_package():
    assert ganger.__version__ == PROJECT["version"]


def test_the_extra_for_tests_brings_pytest_and_what_the_test_client_needs():
    names = {re.match(r"\w+", each)[0] for each in PROJECT["optional-dependencies"]["testing"]}
    assert names == {"hypothesis", "httpx2", "pytest"}


def test_a_star_imports_the_public_names():
    names = {}
    exec("from ganger import *", names)
    assert {"State", "Event", "fold", "encode_state", "create_app"} <= set(names)
    assert "open" not in names


def test_the_public_modules_need_no_import_of_their_own():
    program = "import ganger; print(ganger.testing.node('n')['kind'])"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "Node\n"


def test_a_tree_is_built_with_parents():
    cluster = MemoryCluster(
        node("n"),
        composite("root", 1),
        composite("branch", 1, parent="root"),
        group("leaf", 2, parent="branch"),
        [pod(name, group="leaf") for name in "ab"],
    )
    assert ganger.quorum_of(cluster.settle().state, "default/root").scheduled == 1


@pytest.mark.parametrize("make", [MemoryCluster, lambda: ClusterMachine().cluster], ids=["memory", "machine"])
def test_a_cluster_takes_one_manifest_and_a_name_without_its_namespace(make):
    cluster = make()
    cluster.apply(pod("p"))
    assert cluster.stored("Pod", "p") == cluster.stored("Pod", "default/p") is not None
    cluster.delete("Pod", "p")
    assert cluster.stored("Pod", "default/p") is None
