"""`kill -9` of the server at any moment under load: all that was acknowledged is there, and decided once."""

import signal
import time
from typing import Final

from support.soak.acknowledged import Acknowledged
from support.soak.clients import writing
from support.soak.harness import PATIENCE_S, Harness

MOST_S: Final = 30
"""From the start of a server, after one that was killed, until it has started a gang."""


def run(harness: Harness) -> None:
    """Kill servers of a file and of a database in turn."""
    with harness.database() as database:
        stores = [(database, Acknowledged()), (harness.new_file_store(), Acknowledged())]
        for number in harness.rounds():
            interrupt(harness, stores[number % 2][0])
            kill(harness, *stores[number % 2])
        for store, acknowledged in stores:
            harness.check(store, acknowledged)


def interrupt(harness: Harness, store: str) -> None:
    """End a worker at any moment, in any way."""
    number = harness.random.choice([signal.SIGKILL, signal.SIGTERM, signal.SIGINT])
    harness.interrupt(number, harness.random.uniform(0.5, 3), store, "run")


def kill(harness: Harness, store: str, acknowledged: Acknowledged) -> None:
    """Start a server, which has to go on where the last one was, and kill it as it acknowledges changes."""
    began = time.monotonic()
    with harness.serving(store) as server:
        harness.start_gang(server, MOST_S, "after a kill", since=began)
        with writing(server, acknowledged, harness.random):
            enough = acknowledged.wait_for(harness.random.randint(1, 300), PATIENCE_S)
            server.kill()
    harness.figures.check(enough, "a server acknowledges nothing")
