"""`ganger version`."""

import click

from ganger.domain.scheduler_version import VERSION


@click.command()
def command() -> None:
    """Print the version."""
    print(f"ganger {VERSION}")
