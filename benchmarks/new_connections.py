"""What a request on a new connection costs if the server looks up the account of its client.

The reference is `--auth none`, or the command that the variable GANGER_REFERENCE names, without `--auth`.
"""

import os
import resource
import socket
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.harness import THE_COST, Row, median_ratio, sized
from benchmarks.workbench import serving

REQUESTS: Final = sized(100, tiny=2)
RUNS: Final = sized(41, tiny=1)
OPEN_SOCKETS: Final = sized(18_000, tiny=10)

_REQUEST: Final = b"GET /api/v1/nodes HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"


def measure() -> list[Row]:
    """Alternate between two servers with empty stores, whose answers cost the least."""
    if sys.platform != "linux":
        return []
    other = os.environ.get("GANGER_REFERENCE")
    options = () if other else ("--auth", "none")
    rows = []
    with (
        TemporaryDirectory() as folder,
        serving(f"{folder}/ours.db") as (_, ours),
        serving(f"{folder}/reference.db", *options, program=other) as (_, reference),
    ):
        for name, count in (("P272", 0), ("P273", OPEN_SOCKETS)):
            with _open_sockets(count):
                speed = median_ratio(partial(_ask, ours), partial(_ask, reference), RUNS)
            what = f"a request on a new connection, beside {count:,} open sockets"
            rows.append(Row(name, what, other or "--auth none", 1 / speed, THE_COST))
    return rows


def _ask(port: int) -> None:
    for _ in range(REQUESTS):
        with socket.create_connection(("127.0.0.1", port)) as client, client.makefile("rb") as answer:
            client.sendall(_REQUEST)
            assert answer.read().startswith(b"HTTP/1.1 200")


@contextmanager
def _open_sockets(count: int) -> Iterator[None]:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with socket.create_server(("127.0.0.1", 0)) as listener, ExitStack() as opened:
        for _ in range(count // 2):
            opened.enter_context(socket.create_connection(listener.getsockname()))
            opened.enter_context(listener.accept()[0])
        yield
