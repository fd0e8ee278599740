"""A program that appends until it is killed, and prints each acknowledged position."""

import sys

from ganger.store.engine import open_store
from ganger.store.log import EventLog
from support.stores.drafts import drafts


def main(location: str, stream: str) -> None:
    """Append batches of one, two, … events, each about objects of its own and a shared one."""
    log = EventLog(open_store(location, create=False, durable=False), stream)
    size = 0
    while True:
        size = size % 400 + 1
        appended = log.append(drafts(size, f"{size}-"), at=size)
        print(appended.last, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
