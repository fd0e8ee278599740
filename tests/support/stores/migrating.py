"""Takes a store back to an older schema."""

from alembic import command
from alembic.config import Config

from ganger.store.engine import Store
from support.paths import REPO


def downgrade(store: Store, revision: str) -> None:
    config = Config(REPO / "alembic.ini")
    with store.engine.begin() as connection:
        config.attributes["connection"] = connection
        command.downgrade(config, revision)


def down_and_up(store: Store, revision: str) -> None:
    """Downgrade to `revision`, then upgrade again."""
    config = Config(REPO / "alembic.ini")
    with store.write_transaction() as connection:
        config.attributes["connection"] = connection
        command.downgrade(config, revision)
        command.upgrade(config, "head")
