"""Each `$ command` of the manual prints what its page shows. `make docs` writes the outputs anew.

The commands of a page run in order, in a folder that has only `examples/`. The context `prod` is an API
server with the objects of `examples/clusters/native.json`. In an output, `…` stands for any text.
"""

import json
import re
import subprocess
from collections.abc import Iterator
from textwrap import indent

import pytest

from support.api_servers.scripted_api_server import (
    ScriptedApiServer,
    http_reply,
    small_cluster,
    write_kubeconfig,
)
from support.commands.forking import search_path
from support.paths import REPO

NOW = "Thu, 17 Dec 2026 07:47:10 GMT"
COMMAND_AND_OUTPUT = re.compile(
    r"^    \$ ((?:.*\\\n)*.+)\n((?:    (?!\$ ).*\n|\n(?=\n*    (?!\$ )))*)", re.MULTILINE
)
NEED_A_SERVER = (
    "record.md",
    "first-gang.md",
    "first-tree.md",
    "audit.md",
    "schedule.md",
    "operate.md",
    "monitor.md",
    "access.md",
    "serve.md",
    "postgresql.md",
    "uninstall.md",
)
"""Other tests run the commands of these pages."""
PAGES = [
    page
    for page in sorted([*REPO.glob("docs/*.md"), *REPO.glob("docs/reference/*.md")])
    if page.relative_to(REPO / "docs").as_posix() not in NEED_A_SERVER
    and COMMAND_AND_OUTPUT.search(page.read_text(encoding="utf-8"))
]


@pytest.fixture
def prod() -> Iterator[ScriptedApiServer]:
    """An API server with the objects of the example `native`."""
    items = json.loads((REPO / "examples/clusters/native.json").read_text())["items"]
    with small_cluster(ScriptedApiServer()).running() as server:
        for kind, path in (
            ("Node", "/api/v1/nodes"),
            ("Pod", "/api/v1/pods"),
            ("PodGroup", "/apis/scheduling.k8s.io/v1beta1/podgroups"),
        ):
            found = [item for item in items if item["kind"] == kind]
            server.answer(path, http_reply({"kind": f"{kind}List", "metadata": {}, "items": found}, Date=NOW))
        yield server


def expected_exit_code(command, shown):
    """Each `whatif` of the manual affects a job, and each `why` is about a job that waits or is Scheduled."""
    if "    error: " in shown:
        return 2
    if command.startswith("ganger changes "):
        return int(
            any(not effect.endswith("if submitted again") for effect in re.findall(" effect: .*", shown))
        )
    ends_with_question = re.search(r"ganger (why|whatif|diff|replay \S+ --config) [^|;&]*$", command)
    return 1 if ends_with_question and " is Scheduled" not in shown else 0


@pytest.mark.slow(one_in=20)
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(REPO).as_posix())
def test_each_command_prints_what_its_page_shows(page, prod, tmp_path, golden_page):
    (tmp_path / "examples").symlink_to(REPO / "examples")
    environment = {
        "HOME": str(tmp_path),
        "KUBECONFIG": str(write_kubeconfig(tmp_path, prod.url)),
        "PATH": search_path(),
        "PYTHONPATH": str(REPO),
        "TZ": "UTC",
    }

    def with_real_output(block):
        command, shown = block.groups()
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=tmp_path,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert done.returncode == expected_exit_code(command, shown), (command, done.stdout)
        printed = indent("".join(f"{line.rstrip()}\n" for line in done.stdout.splitlines()), "    ")
        is_as_shown = re.fullmatch(".*?".join(map(re.escape, shown.split("…"))), printed, re.DOTALL)
        return block[0] if is_as_shown else f"    $ {command}\n{printed}"

    golden_page(page, COMMAND_AND_OUTPUT.sub(with_real_output, page.read_text(encoding="utf-8")))
