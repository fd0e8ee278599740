"""The routes of the ordered system load none of the tools. Each test needs a new interpreter."""

import subprocess
import sys

import pytest

from support.paths import TESTS

TOOLS = ("why", "trial", "counterfactuals", "whatif", "changes", "plan", "simulate", "schedule")


def tool_modules_after(code: str) -> list[str]:
    """Return the modules of tools that a new interpreter has loaded after `code`, which must succeed."""
    program = f"{code}\nimport sys; print(*sys.modules)"
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, cwd=TESTS, check=False
    )
    assert done.returncode == 0, done.stderr
    folders = tuple(f"ganger.{tool}." for tool in TOOLS)
    return sorted(module for module in done.stdout.split() if f"{module}.".startswith(folders))


@pytest.mark.parametrize("routes", ["objects", "history", "log", "replay"])
def test_importing_the_routes_loads_no_tool(routes: str) -> None:
    assert tool_modules_after(f"import ganger.api.routers.{routes}") == []


def test_the_way_of_a_gang_from_its_post_to_its_replay_loads_no_tool() -> None:
    code = "from support.running.bare_routes import follow_gang; follow_gang()"
    assert tool_modules_after(code) == []


def test_the_story_loads_why_when_it_is_asked_for() -> None:
    code = "from support.running.bare_routes import follow_gang; follow_gang(views=['story'])"
    assert "ganger.why" in tool_modules_after(code)
