"""docs/first-gang.md, first-tree.md and audit.md: their commands run against `ganger serve`."""

import re
import shutil
import sqlite3
import subprocess
from contextlib import closing

import psycopg
import pytest
import trustme

from ganger.cli.main import run as run_ganger
from support.commands.forking import search_path
from support.commands.serving import Server, serving
from support.paths import REPO
from support.running.api_world import GANGER_V1, PODS
from support.running.tokens import token_of, write_tokens
from support.stores.waiting import wait_for

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not (shutil.which("curl") and shutil.which("jq")), reason="it needs curl and jq"),
]

FIRST_GANG = REPO / "docs" / "first-gang.md"
FIRST_TREE = REPO / "docs" / "first-tree.md"
AUDIT = REPO / "docs" / "audit.md"
INCIDENT = "examples/incidents/too-few-gpus.jsonl"
IMPORT = f"ganger log import {INCIDENT} --store audit.db"


def commands_of(page):
    """The further lines of a command are indented, and follow a line that leaves the command open."""
    text = page.read_text()
    commands = re.findall(r"^    \$ (.*(?:[{|&\\]|do)(?:\n {6}.*)+|.*)", text, re.MULTILINE)
    assert len(commands) == text.count("    $ ") > 0
    return commands


def query_of(page):
    (query,) = re.findall(r"^```sql\n(.*?)^```$", page.read_text(), re.DOTALL | re.MULTILINE)
    return query


@pytest.fixture
def check(tmp_path, golden_block):
    """Runs a command with the variables that its page sets, and compares the output with the page."""
    (tmp_path / "examples").symlink_to(REPO / "examples")
    environment = {
        "HOME": str(tmp_path),
        "PATH": search_path(),
        "COLUMNS": "126",
        "TZ": "UTC",
        "GANGER_TOKEN": token_of("ada"),
    }

    def run(page, command, replacements):
        script = "\n".join([*re.findall(r"^    ([A-Z_]+=.*)", page.read_text(), re.MULTILINE), command])
        for shown, real in replacements.items():
            script = script.replace(shown, real)
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", script],
            cwd=tmp_path,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert done.returncode == command.startswith("ganger why"), (command, done.stdout)
        golden_block(page, f"$ {command}", re.sub(r"\b[0-9a-f]{64}\b", "…", done.stdout))

    return run


def is_at_rest(server: Server) -> bool:
    """Return True once no attempt is due, and each bound Pod runs."""
    lanes = {each["lane"] for each in server.get(f"{GANGER_V1}/queue")["waiters"]}
    bound = [each for each in server.get(PODS)["items"] if each["spec"].get("nodeName")]
    return not lanes & {"active", "backoff"} and all(each["status"]["phase"] == "Running" for each in bound)


@pytest.mark.parametrize("database", ["sqlite", "postgres"])
def test_first_gang_doc_matches_output_of_its_commands(database, check, tmp_path, request):
    store = "ganger.db" if database == "sqlite" else request.getfixturevalue("postgres_url")
    with serving(tmp_path, store=store) as server:
        for command in commands_of(FIRST_GANG):
            check(FIRST_GANG, command, {"localhost:8470": server.url})
            wait_for(lambda: is_at_rest(server))


def test_first_tree_doc_matches_output_of_its_commands(check, tmp_path):
    with serving(tmp_path, store="ganger.db") as server:
        for command in commands_of(FIRST_TREE):
            check(FIRST_TREE, command, {"localhost:8470": server.url})
            wait_for(lambda: is_at_rest(server))


def test_audit_doc_matches_output_of_its_commands_and_its_query(check, tmp_path, golden_block):
    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "tls.crt")
    authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(tmp_path / "tls.pem")
    tokens = write_tokens(tmp_path, ada={"namespaces": ["research"]})
    secure = f"--auth={tokens}", "--tls-cert=tls.pem", "--tls-key=tls.pem"
    with (
        serving(tmp_path, "-f", INCIDENT) as local,
        serving(tmp_path, "-f", INCIDENT, *secure) as installed,
    ):
        for command in commands_of(AUDIT):
            check(
                AUDIT, command, {"http://localhost:8470": local.url, "https://localhost:8443": installed.url}
            )
    with closing(sqlite3.connect(tmp_path / "audit.db")) as database:
        rows = database.execute(query_of(AUDIT)).fetchall()
    golden_block(AUDIT, "position|entity", "\n".join(f"{position}|{entity}" for position, entity in rows))


def test_a_gang_of_ones_own_can_be_audited_as_the_audit_doc_says(tmp_path):
    section = AUDIT.read_text().partition("## Audit a gang of your own")[2]
    script, *_ = re.findall(r"^```\w+\n(.*?)^```$", section, re.DOTALL | re.MULTILINE)
    (tmp_path / "examples").symlink_to(REPO / "examples")
    environment = {"HOME": str(tmp_path), "PATH": search_path()}
    subprocess.run(["bash", "-ec", script], cwd=tmp_path, env=environment, check=True)
    with serving(tmp_path, "--read-only", store="mine.db") as server:
        last = server.get(f"{GANGER_V1}/namespaces/default/podgroups/train/history")["items"][-1]["event"]
        (count,) = server.get(f"{GANGER_V1}/rejections?since=12h&by=cause")["items"]
    assert (last["type"], last["payload"]["outcome"]) == ("GroupAttempted", "unschedulable")
    assert (count["name"], count["stuck"]) == ("scheduling.resources", 1)


def test_deleted_gang_can_be_audited_as_the_audit_doc_says(check, tmp_path):
    check(AUDIT, IMPORT, {})
    objects = ["pod/llama-pretrain-0", "pod/llama-pretrain-1", "podgroup/llama-pretrain"]
    gang = f"{GANGER_V1}/namespaces/research/podgroups/llama-pretrain"
    with serving(tmp_path, "--read-only", store="audit.db") as server:
        assert run_ganger(["delete", *objects, "-n", "research", "--store", str(tmp_path / "audit.db")]) == 0
        history = server.get(f"{gang}/history")["items"]
        rejections = server.get(f"{GANGER_V1}/rejections?object=podgroup/research/llama-pretrain")["items"]
        assert server.get(f"{gang}/why?at=33")["started"] is False
    assert [item["position"] for item in rejections] == [33, 39, 41]
    assert [item["event"]["type"] for item in history] == [
        *("PodGroupAdded", "PodAdded", "PodAdded"),
        *("GroupAttempted", "GroupAttempted", "GroupAttempted"),
        *("PodDeleted", "PodDeleted", "PodGroupDeleted"),
    ]


def test_query_for_postgresql_finds_the_rejections_of_the_audit_doc(check, postgres_url):
    check(AUDIT, IMPORT, {"audit.db": f"'{postgres_url}'"})
    with psycopg.connect(postgres_url.replace("+psycopg", "")) as connection:
        rows = connection.execute(query_of(REPO / "docs/reference/log-format.md")).fetchall()
    assert rows == [(position, "PodGroup/research/llama-pretrain") for position in (33, 39, 41)]
