"""Watches and disturbs the transactions of a cluster."""

from contextlib import contextmanager

from ganger.store.errors import StoreUnavailable


def count_batches(log):
    """Return a list that gets the number of batches of each further transaction, also of one that fails."""
    counts, begin = [], log.transaction

    @contextmanager
    def counted(*arguments):
        with begin(*arguments) as transaction:
            append, batches = transaction.append, []
            transaction.append = lambda batch: batches.append(batch) or append(batch)
            try:
                yield transaction
            finally:
                counts.extend([len(batches)] if batches else [])

    log.transaction = counted
    return counts


def losing_connection(log, *, written):
    """Return a replacement for `log.transaction` that fails just before its commit, or just after it."""
    begin = log.transaction

    @contextmanager
    def failing(*arguments):
        with begin(*arguments) as transaction:
            yield transaction
            if not written:
                raise StoreUnavailable("the connection is gone")
        raise StoreUnavailable("the connection is gone")

    return failing
