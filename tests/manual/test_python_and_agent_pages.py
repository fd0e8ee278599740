"""The examples of docs/python.md, docs/agents.md and docs/reference/mcp.md give what the pages show."""

import json
import re
import subprocess
import sys

import pytest
import yaml

from support.commands.agent import in_process
from support.commands.walkthrough import python_blocks
from support.manual.markdown import REFERENCE, with_generated
from support.paths import REPO


@pytest.mark.slow
@pytest.mark.parametrize("page", [REPO / "docs/python.md", REFERENCE / "python.md"], ids=["guide", "core"])
def test_python_example_prints_what_its_page_shows(golden_page, page):
    outputs = {}
    for number, example in enumerate(python_blocks(page), 1):
        printed = subprocess.check_output([sys.executable, "-c", example], cwd=REPO, text=True)
        outputs[f"output {number}"] = f"```text\n{printed}```"
    assert outputs
    golden_page(page, with_generated(page, outputs))


def test_agent_examples_match_the_real_tool_output(golden_block):
    page = REPO / "docs/agents.md"
    ((line, tool, arguments),) = re.findall(r"^    (> (\w+) (.+))$", page.read_text(), re.MULTILINE)
    with in_process(REPO / "examples/clusters/kueue-lent.json") as agent:
        told = agent.ask(tool, **json.loads(arguments))
    told["source"]["ageSeconds"] = 3
    golden_block(REFERENCE / "mcp.md", line, yaml.safe_dump(told, sort_keys=False, width=110))
    excerpt = {"summary": told["summary"], "wouldHelp": told["wouldHelp"][:1]}
    golden_block(page, line, yaml.safe_dump(excerpt, width=110))
