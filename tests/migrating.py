"""Takes a store back to an older schema."""

from pathlib import Path

from alembic import command
from alembic.config import Config

from ganger.store.engine import Store


def down_and_up(store: Store, revision: str) -> None:
    """Downgrade to `revision`, then upgrade again."""
    config = Config(Path(__file__).resolve().parent.parent / "alembic.ini")
    with store.writing() as connection:
        config.attributes["connection"] = connection
        command.downgrade(config, revision)
        command.upgrade(config, "head")
