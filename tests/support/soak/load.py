"""Many writers and many watches, some of which never read. Each reading watch gets every Pod."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from support.commands.serving import Server
from support.soak.acknowledged import Acknowledged
from support.soak.clients import watching, writing
from support.soak.harness import PATIENCE_S, Harness

MOST_S: Final = 30
"""Until a watch has told of all Pods, once the writers have stopped."""

MOST_MIB: Final = 1_000


def run(harness: Harness, *, watches: int = 100, deaf: int = 50, writers: int = 20) -> None:
    """Write for the whole time; `deaf` watches never read."""
    store, acknowledged = harness.new_file_store(), Acknowledged()
    with (
        harness.serving(store) as server,
        _stalled_watches(server, deaf),
        watching(server, watches) as following,
    ):
        made = {harness.start_gang(server, MOST_S, "beside watches")}

        def tell_all() -> None:
            told = "until all watches have told of all Pods"
            harness.wait(lambda: all(each.heard >= made for each in following), MOST_S, told)

        tell_all()
        for _ in harness.rounds():
            with writing(server, acknowledged, harness.random, writers):
                acknowledged.wait_for(1_000, PATIENCE_S)
            made |= {change.uid for change in acknowledged if change.subject.startswith("Pod/")}
            tell_all()
    harness.figures.check(harness.figures.memory_mib < MOST_MIB, "the server's memory grows")
    harness.check(store, acknowledged)


@contextmanager
def _stalled_watches(server: Server, number: int) -> Iterator[None]:
    """Open watches whose clients never read."""
    address = (server.client.base_url.host, server.client.base_url.port)
    with ExitStack() as stack:
        for _ in range(number):
            connection = stack.enter_context(socket.create_connection(address))
            connection.sendall(b"GET /api/v1/pods?watch=true HTTP/1.1\r\nHost: localhost\r\n\r\n")
        yield
