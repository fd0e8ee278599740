"""PostgreSQL goes away and comes back under load: watches and the worker go on, no write is lost."""

import time
from collections.abc import Callable
from typing import Final

from support.soak.acknowledged import Acknowledged
from support.soak.clients import watching, writing
from support.soak.harness import PATIENCE_S, Harness
from support.stores.postgres import Postgres

Outage = Callable[[Postgres, float], None]
"""Takes something away for so many seconds."""

MOST_S: Final = 30
"""From the end of an outage until a gang has started, and a watch has told of its Pod."""


def run(harness: Harness) -> None:
    """One kind of outage after the other; two servers write, one of them has to tell what the other wrote."""
    acknowledged = Acknowledged()
    with (
        harness.database() as store,
        harness.serving(store) as server,
        harness.serving(store) as other,
        watching(server) as (watch,),
    ):
        for number in harness.rounds():
            happened = list(OUTAGES)[number % len(OUTAGES)]
            with writing(server, acknowledged, harness.random):
                acknowledged.wait_for(harness.random.randint(1, 100), PATIENCE_S)
                OUTAGES[happened](harness.postgres(), harness.random.uniform(0, 5))
            uid = harness.start_gang(other, MOST_S, f"after PostgreSQL {happened}")
            told = f"until a watch tells of a Pod after PostgreSQL {happened}"
            harness.wait(lambda uid=uid: uid in watch.heard, MOST_S, told)
        harness.check(store, acknowledged)


def crash(postgres: Postgres, seconds: float) -> None:
    """The server stops at once, and is back after `seconds`."""
    postgres.stop()
    time.sleep(seconds)
    postgres.start()


def end_connections(postgres: Postgres, seconds: float) -> None:
    """All connections end; new ones are accepted."""
    postgres.execute(_END)


def refuse(postgres: Postgres, seconds: float) -> None:
    """Connections that listen end; new ones are refused for `seconds`, as by a server that has too many."""
    databases = [name for (name,) in postgres.execute(_DATABASES)]
    for name in databases:
        postgres.execute(f"ALTER DATABASE {name} ALLOW_CONNECTIONS false")
    postgres.execute(f"{_END} AND query LIKE 'LISTEN%'")
    time.sleep(seconds)
    for name in databases:
        postgres.execute(f"ALTER DATABASE {name} ALLOW_CONNECTIONS true")


def be_read_only(postgres: Postgres, seconds: float) -> None:
    """Nothing can be written for `seconds`, as after a failover that reached the standby first."""
    postgres.configure(default_transaction_read_only="on")
    time.sleep(seconds)
    postgres.configure(default_transaction_read_only="off")


OUTAGES: Final[dict[str, Outage]] = {
    "has crashed": crash,
    "has ended all connections": end_connections,
    "has refused connections": refuse,
    "was read-only": be_read_only,
}

_DATABASES: Final = "SELECT datname FROM pg_database WHERE datname LIKE 'ganger_%'"
_END: Final = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
"""
