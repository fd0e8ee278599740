"""pytest, in a user's project without any set-up."""

import subprocess
import sys

import pytest

TWO_STATES = """
from ganger.testing import MemoryCluster, node, pod

def test_it():
    first, second = (MemoryCluster(node("a"), node("b"), pod("p", node=name)).state for name in "ab")
    assert first == second
"""
WITHOUT_GANGER = """
import sys
import pytest

def test_it():
    with pytest.raises(AssertionError, match="At index 0 diff"):
        assert [1] == [2]
    loaded = {name for name in sys.modules if name.startswith(("ganger", "numpy", "msgspec"))}
    assert loaded == {"ganger", "ganger.testing", "ganger.testing.pytest_plugin"}
"""


def output_of_pytest(folder, source):
    (folder / "test_own.py").write_text(source)
    command = [sys.executable, "-m", "pytest", "-W", "error"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout


@pytest.mark.slow
def test_pytest_shows_where_two_states_differ(tmp_path):
    assert "pods['default/p'].node: 'a' != 'b'" in output_of_pytest(tmp_path, TWO_STATES)


def test_a_run_without_states_imports_only_the_plugin(tmp_path):
    assert "1 passed" in output_of_pytest(tmp_path, WITHOUT_GANGER)
