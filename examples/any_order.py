"""A stateful Hypothesis test: change a cluster in any order, and check its log after each step.

`ClusterMachine` checks the rules of scheduling, such as whole gangs, gates and the order of the queue. It
also checks that the log folds to the running State, and that each decision is the same when it is made again,
also in other processes. Copy this file, and add rules, invariants and a `configuration` of your own.
"""

import sys
from contextlib import closing
from tempfile import TemporaryDirectory

from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from ganger.store.catalog import stream_names
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from ganger.testing import ClusterMachine, Processes

SETTINGS = settings(
    max_examples=10,
    stateful_step_count=15,
    deadline=None,
    database=None,
    phases=(Phase.generate, Phase.shrink),  # a failure explains itself, and Phase.explain takes a minute
    suppress_health_check=list(HealthCheck),
)


class ReportingMachine(ClusterMachine):
    """Prints a line to standard error after each run."""

    def teardown(self) -> None:
        super().teardown()  # it checks the whole log, also in other processes
        number = len(stream_names(self.store))
        print(f"cluster {number}: {self.cluster.state.position} events", file=sys.stderr)


if __name__ == "__main__":
    print(f"Testing about {SETTINGS.max_examples} random clusters; a minute or two", file=sys.stderr)
    with TemporaryDirectory() as folder, closing(open_store(f"{folder}/test.db", create=True)) as store:
        with Processes(("1", "random")) as processes:
            run_state_machine_as_test(lambda: ReportingMachine(store, processes=processes), settings=SETTINGS)
        events = [LogReader(store, name).head().position for name in stream_names(store)]
    print(f"passed: {len(events)} clusters, {sum(events)} events")
