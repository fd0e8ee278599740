"""The first request to a new read-only server with tokens, in the CPU time of that server.

The record is that of `rejections`, and the tenant sees the namespaces of all its jobs.
"""

import json
from contextlib import closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final
from urllib.request import Request, urlopen

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.rejections import OLD_EVENTS, YOUNG_EVENTS, write_record
from benchmarks.workbench import cpu_s, serving
from ganger.store.engine import open_store

RUNS: Final = sized(3, tiny=1)
TENANT_TOKEN: Final = "the-token-of-a-tenant"
ADMIN_TOKEN: Final = "the-token-of-an-administrator"


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with TemporaryDirectory() as folder:
        old = _write_store_and_tokens(f"{folder}/old.db", OLD_EVENTS)
        young = _write_store_and_tokens(f"{folder}/young.db", YOUNG_EVENTS)
        cases = ((old, TENANT_TOKEN), (young, TENANT_TOKEN), (old, ADMIN_TOKEN))
        runs = [[_first_request_s(store, token) for store, token in cases] for _ in range(RUNS)]
    old_s, young_s, admin_s = map(median, zip(*runs, strict=True))
    what = f"a server's first request, a tenant's `why`, {OLD_EVENTS:,} events"
    return [
        Row("P196", what, f"with {YOUNG_EVENTS:,}", old_s / young_s, THE_COST),
        Row("P197", what, "an administrator's", old_s / admin_s, THE_COST),
    ]


def _write_store_and_tokens(path: str, events: int) -> str:
    with closing(open_store(path, create=True)) as store:
        namespaces = sorted({key.partition("/")[0] for key in write_record(store, events).state.pods})
    tokens = [
        {"user": "tenant", "token": TENANT_TOKEN, "namespaces": namespaces},
        {"user": "admin", "token": ADMIN_TOKEN, "namespaces": ["*"]},
    ]
    Path(f"{path}.tokens").write_text(json.dumps({"tokens": tokens}))
    return path


def _first_request_s(store: str, token: str) -> float:
    with serving(store, "--read-only", "--auth", f"{store}.tokens") as (server, port):
        request = Request(
            f"http://127.0.0.1:{port}/ganger/v1/why", headers={"Authorization": f"Bearer {token}"}
        )
        before = cpu_s(server)
        with urlopen(request) as reply:
            reply.read()
        return cpu_s(server) - before
