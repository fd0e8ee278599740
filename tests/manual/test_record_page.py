"""The commands of docs/record.md, against an API server with the objects of the example `native`."""

import json
import subprocess
from contextlib import closing

from support.api_servers.changing_api_server import ChangingApiServer
from support.commands.forking import search_path
from support.commands.record_process import RecordProcess
from support.paths import REPO
from support.stores.waiting import wait_for

PAGE = REPO / "docs" / "record.md"
WHY = "ganger why llm | head -3"


def test_the_record_explains_a_waiting_gang(tmp_path, monkeypatch, golden_block):
    monkeypatch.chdir(tmp_path)
    items = json.loads((REPO / "examples/clusters/native.json").read_text())["items"]

    def ask():
        return subprocess.check_output(["bash", "-c", WHY], env={"PATH": search_path()}, text=True)

    with ChangingApiServer().running() as server:
        for kind in server.kinds:
            for item in items:
                if item["kind"] == kind.name:
                    server.put(kind, item)
        with closing(RecordProcess(server.url, "ganger.db", tmp_path)) as recorder:
            recorder.start("--context", "prod")
            wait_for(lambda: "3 of 3 created, 0 running, 2 fit" in ask())
            notes = recorder.notes().replace(server.url, "…").replace(str(tmp_path), "…")
            golden_block(PAGE, "$ ganger record --context prod", notes)
            golden_block(PAGE, f"$ {WHY}", ask())
