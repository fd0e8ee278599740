"""Two machines of one name, as cloned images are, work on one database: neither takes the other for dead."""

from typing import Final

from support.soak.acknowledged import Acknowledged
from support.soak.clients import writing
from support.soak.harness import PATIENCE_S, Harness, on_other_machine

MOST_S: Final = 5
"""Until a gang is started, whichever server it was sent to."""

MOST_WARNINGS: Final = 1
"""That a server logs, however long it works beside the other."""


def run(harness: Harness) -> None:
    """Both servers are written to, and start what either was sent."""
    acknowledged, twin = Acknowledged(), on_other_machine("twin")
    with (
        harness.database() as store,
        harness.serving(store, through=twin) as first,
        harness.serving(store, through=twin) as second,
    ):
        for _ in harness.rounds():
            with writing(first, acknowledged, harness.random), writing(second, acknowledged, harness.random):
                acknowledged.wait_for(200, PATIENCE_S)
            for server in (first, second):
                harness.start_gang(server, MOST_S, "beside a machine of the same name")
        for server in (first, second):
            warnings = [line for line in server.told if " WARNING " in line]
            harness.figures.check(len(warnings) <= MOST_WARNINGS, f"{len(warnings)} times {warnings[-1:]}")
        harness.check(store, acknowledged)
