"""The process that `keeper.py` starts. It updates the periods of one cluster, at a low priority.

It prints why it has failed, and exits with 1. It ends as soon as its parent does, which closes its input.
"""

import gc
import os
import sys
import threading
from contextlib import closing
from typing import Final

import msgspec

lazy from ganger.audit.all_periods.keeper import UpdateRequest
lazy from ganger.audit.all_periods.upkeep import update_period_table
lazy from ganger.domain.errors import Expired, GangerError
lazy from ganger.store.damage import require_no_harm
lazy from ganger.store.engine import is_current_and_writable, open_store
lazy from ganger.store.errors import StoreError
lazy from ganger.store.log_reader import LogReader
lazy from ganger.store.period_table import TableTaken
lazy from ganger.worker.clocks import SystemClock
lazy from ganger.worker.cluster_view import ClusterView

_NICENESS: Final = 10
"""With the lowest priority, a busy machine could keep it from ending a transaction for which others wait."""

_GC_THRESHOLD: Final = 200_000
"""As in a command: imports and States create many objects, but little garbage."""

_MAX_REASON: Final = 1_000
"""The parent reads the reason only after the exit, so it must fit into the pipe."""


def main() -> int:
    os.nice(_NICENESS)  # before the lazy imports, which are most of a small update
    gc.set_threshold(_GC_THRESHOLD)
    request = msgspec.json.decode(sys.stdin.buffer.readline(), type=UpdateRequest)
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    try:
        _update(request)
    except TableTaken, Expired:  # another writer or a prune was faster, which the keeper sees from the mark
        return 0
    except GangerError as error:
        sys.stdout.write(str(error)[:_MAX_REASON])
        return 1
    return 0


def _exit_with_parent() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(0)


def _update(request: UpdateRequest) -> None:
    # A newer ganger may have been installed since the parent's start. It must not upgrade the store.
    if not is_current_and_writable(request.store):
        raise StoreError("the store is not writable, its disk is full, or it has another release's schema")
    with closing(open_store(request.store, create=False)) as store:
        log = LogReader(store, request.cluster, is_followed=True)
        require_no_harm(log)
        update_period_table(ClusterView.of_log(log, clock=SystemClock()))


if __name__ == "__main__":
    sys.exit(main())
