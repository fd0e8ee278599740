"""docs/first-gang.md: its commands run against `ganger serve`, and its queries against both databases."""

import re
import shutil
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path
from typing import Any

import psycopg
import pytest

from support.commands.forking import search_path
from support.commands.serving import Server, serving
from support.paths import REPO
from support.running.api_world import GANGER_V1, PODS
from support.stores.waiting import wait_for
from support.suite.golden import GoldenBlock

PAGE = REPO / "docs" / "first-gang.md"
COMMANDS = re.findall(r"^    \$ (.*(?:\n {6}.*)*)", PAGE.read_text(), re.MULTILINE)
"""The further lines of a command are indented more than its output."""
FOR_SQLITE, FOR_POSTGRESQL = re.findall(r"^```sql\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE)


def is_at_rest(server: Server) -> bool:
    """Return True once no attempt is due, and each bound Pod runs."""
    lanes = {each["lane"] for each in server.get(f"{GANGER_V1}/queue")["waiters"]}
    bound = [each for each in server.get(PODS)["items"] if each["spec"].get("nodeName")]
    return not lanes & {"active", "backoff"} and all(each["status"]["phase"] == "Running" for each in bound)


def query(store: str, folder: Path) -> list[tuple[Any, ...]]:
    if store == "ganger.db":
        with closing(sqlite3.connect(f"file:{folder / store}?mode=ro", uri=True)) as database:
            return database.execute(FOR_SQLITE).fetchall()
    with psycopg.connect(store.replace("+psycopg", "")) as connection:
        return connection.execute(FOR_POSTGRESQL).fetchall()


@pytest.mark.processes
@pytest.mark.skipif(not (shutil.which("curl") and shutil.which("jq")), reason="it needs curl and jq")
@pytest.mark.parametrize("database", ["sqlite", "postgres"])
def test_first_gang_doc_matches_output_of_its_commands_and_sql_queries(
    database: str, tmp_path: Path, golden_block: GoldenBlock, request: pytest.FixtureRequest
) -> None:
    store = "ganger.db" if database == "sqlite" else request.getfixturevalue("postgres_url")
    environment = {"HOME": str(tmp_path), "PATH": search_path()}
    assert len(COMMANDS) == PAGE.read_text().count("    $ ") > 0
    with serving(tmp_path, store=store) as server:
        for command in COMMANDS:
            done = subprocess.run(
                ["bash", "-o", "pipefail", "-c", command.replace("localhost:8470", server.url)],
                cwd=tmp_path,
                env=environment,
                capture_output=True,
                text=True,
                check=False,
            )
            assert (done.returncode, done.stderr, bool(done.stdout)) == (0, "", True), command
            golden_block(PAGE, f"$ {command}", re.sub(r"\b[0-9a-f]{64}\b", "…", done.stdout))
            wait_for(lambda: is_at_rest(server))
        rows = query(store, tmp_path)
    assert [row[2] for row in rows] == ["unschedulable", "scheduled"]
    golden_block(PAGE, "position|entity|outcome", "\n".join("|".join(map(str, row)) for row in rows))
