"""A store is backed up while it is written to: the copy is whole, and has what was acknowledged before."""

from support.soak.acknowledged import Acknowledged
from support.soak.clients import writing
from support.soak.harness import PATIENCE_S, Harness


def run(harness: Harness) -> None:
    """Back up a database and a file in turn; each backup is restored into a new file."""
    with harness.database() as database:
        stores = [(database, Acknowledged()), (harness.new_file_store(), Acknowledged())]
        for number in harness.rounds():
            back_up(harness, *stores[number % 2], f"{number}.backup")
        for store, acknowledged in stores:
            harness.check(store, acknowledged)


def back_up(harness: Harness, store: str, acknowledged: Acknowledged, backup: str) -> None:
    """Write `backup` under load, and look into what comes of it."""
    with harness.serving(store) as server, writing(server, acknowledged, harness.random):
        acknowledged.wait_for(harness.random.randint(1, 300), PATIENCE_S)
        before = list(acknowledged)
        harness.command(store, "db", "backup", backup).check_returncode()
    copy = f"{backup}.db"
    harness.command(copy, "db", "restore", backup).check_returncode()
    harness.check_log(copy, before)
