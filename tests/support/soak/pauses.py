"""The leader is stopped (SIGSTOP) with a transaction open, as by a machine that hangs: others go on."""

import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from ganger.testing.manifests import node
from support.commands.serving import Server
from support.soak.acknowledged import Acknowledged
from support.soak.clients import writing
from support.soak.harness import Harness, try_create
from support.stores.postgres import Postgres

MOST_WRITE_S: Final = 15
"""Until another server has written."""

MOST_S: Final = 30
"""From then on until it has started a gang."""

_TRIES: Final = 500
_HOLDS_ROWS: Final = """
SELECT 1 FROM pg_stat_activity JOIN pg_locks USING (pid)
WHERE state = 'idle in transaction' AND mode IN ('RowShareLock', 'RowExclusiveLock')
  AND state_change < clock_timestamp() - interval '50 ms'
"""


def run(harness: Harness) -> None:
    """Pause two servers of one database in turn, so that it is always the one that leads."""
    acknowledged = Acknowledged()
    with (
        harness.database() as store,
        harness.serving(store) as first,
        harness.serving(store) as second,
    ):
        servers = [second, first]
        for number in harness.rounds():
            pause(harness, servers[number % 2], servers[(number + 1) % 2], acknowledged)
        harness.check(store, acknowledged)


def pause(harness: Harness, leader: Server, other: Server, acknowledged: Acknowledged) -> None:
    """Pause `leader` until `other` has taken over."""
    with writing(leader, acknowledged, harness.random), paused(harness, leader):
        write(harness, other)
        harness.start_gang(other, MOST_S, "while the leader is paused")
    harness.start_gang(leader, MOST_S, "after the pause")


def write(harness: Harness, other: Server) -> None:
    """What is written through `other` while the leader is paused is acknowledged soon."""
    path, manifest = "/api/v1/nodes", node(f"n-{harness.random.randrange(10**9)}")
    harness.wait(
        lambda: try_create(other, path, manifest), MOST_WRITE_S, "to write while the leader is paused"
    )


@contextmanager
def paused(harness: Harness, leader: Server) -> Iterator[None]:
    """Stop `leader`, which is being written to, while it has a transaction open; let it go on at the end."""
    try:
        harness.figures.check(_stop(harness, leader), "the leader was never seen in a transaction")
        yield
    finally:
        leader.process.send_signal(signal.SIGCONT)


def _stop(harness: Harness, leader: Server) -> bool:
    """Stop `leader` at a moment at which it holds rows; whether there was one."""
    postgres: Postgres = harness.postgres()
    for _ in range(_TRIES):
        time.sleep(harness.random.uniform(0, 0.05))
        leader.process.send_signal(signal.SIGSTOP)
        time.sleep(0.1)
        if postgres.execute(_HOLDS_ROWS):
            return True
        leader.process.send_signal(signal.SIGCONT)
    return False
