"""Hundreds of clusters in one store that nobody touches: they cost nothing."""

import time
from typing import Final

import psutil

from ganger.testing.manifests import node
from support.soak.harness import Harness

CLUSTERS: Final = 300
REST_S: Final = 10
MOST_CPU: Final = 0.1
"""Of one core, for all of them together."""

MOST_CONNECTIONS: Final = 30
"""To PostgreSQL, whatever the number of clusters."""

MOST_S: Final = 10

_CONNECTIONS: Final = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'"


def run(harness: Harness, clusters: int = CLUSTERS) -> None:
    """Make the clusters, let them rest, start anew, and let them rest again."""
    with harness.database() as store:
        with harness.serving(store) as server:
            for number in range(clusters):
                server.post(f"/clusters/c{number}/api/v1/nodes", node("n"))
            check_idle_cost(harness, server.process.pid)
            harness.start_gang(server, MOST_S, "beside many clusters", cluster="/clusters/c0")
        with harness.serving(store) as server:
            for _ in harness.rounds():
                check_idle_cost(harness, server.process.pid)
                harness.start_gang(server, MOST_S, "beside many clusters", cluster="/clusters/c1")


def check_idle_cost(harness: Harness, process: int) -> None:
    """Check the CPU use and the database connections of a server that gets no requests."""
    time.sleep(REST_S)  # what was begun is done
    before = sum(psutil.Process(process).cpu_times()[:2])
    time.sleep(REST_S)
    cpu = (sum(psutil.Process(process).cpu_times()[:2]) - before) / REST_S
    harness.figures.check(cpu <= MOST_CPU, f"at rest the server takes {cpu:.0%} of a core")
    ((connections,),) = harness.postgres().execute(_CONNECTIONS)
    told = f"{connections} connections to PostgreSQL"
    harness.figures.check(connections <= MOST_CONNECTIONS, told)
