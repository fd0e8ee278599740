"""Who holds the lease of a stream."""

from sqlalchemy import select

from ganger.store.engine import Store
from ganger.store.leases import Lease
from ganger.store.tables import streams


def current_lease(store: Store, stream: str) -> Lease | None:
    """The lease of `stream`; None if it was released or there was none."""
    query = select(streams.c.name, streams.c.lease_holder, streams.c.lease_epoch).where(
        streams.c.name == stream, streams.c.lease_holder.is_not(None)
    )
    with store.read_transaction() as connection:
        row = connection.execute(query).one_or_none()
    return None if row is None else Lease(*row)
