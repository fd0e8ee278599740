"""`ganger config`."""

import sys
from collections.abc import Sequence
from typing import Any

import click

from ganger.cli import options
from ganger.cli.errors import FromServer
from ganger.cli.options import pass_settings
from ganger.cli.source.flags import skip_store_options
from ganger.interpreting.admission.configuration.write import CONFIGURATION, dump_configuration
from ganger.questions.manifest_files import Manifests, add_location_to_errors, read_configuration
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import warn
from ganger.questions.settings import Settings
lazy from ganger.cli.source.backends import open_for_reading
lazy from ganger.cli.source.client import Client
lazy from ganger.questions.open_cluster import open_for_dry_run, open_for_writing
lazy from ganger.tables.object_output import format_json_or_yaml


class _ShowByDefault(click.Group):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, with `show` before them if they name no command."""
        rest = skip_store_options(args)
        named = bool(rest) and (not rest[0].startswith("-") or rest[0] in ctx.help_option_names)
        return super().parse_args(ctx, args if named else ["show", *args])


@click.group(cls=_ShowByDefault)
def command() -> None:
    """Show or set the scheduler configuration.

    The configuration is a KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1). It is part of
    the event log. The default command is `show`.
    """


@command.command()
@options.output_option("yaml", "json")
@options.at_option
@options.server_option
@options.log_file_option()
@pass_settings
def show(settings: Settings, output: str | None, at: str | None, server: str | None) -> None:
    """Print the current configuration. `set` accepts the output."""
    sys.stdout.write(
        format_json_or_yaml(_current_configuration(settings, at=at, server=server), output or "yaml")
    )


@command.command("set")
@click.option(
    "-f",
    "--filename",
    "file",
    metavar="PATH|-",
    required=True,
    help="A KubeSchedulerConfiguration, or - for standard input.",
)
@options.dry_run_option
@options.server_option
@pass_settings
def set_(settings: Settings, file: str, dry_run: bool, server: str | None) -> None:
    """Replace the whole configuration with a kube-scheduler configuration file.

    Fields that the file does not set get their defaults. If the file uses settings that ganger does not
    support, ganger names all of them and changes nothing.
    """
    documents = read_configuration(file)
    if server is None:
        change, notes = _configure_in_store(settings, documents, dry_run=dry_run)
    else:
        change, notes = _configure_remotely(server, settings, documents, dry_run=dry_run)
    for note in notes:
        warn(note)
    print(f"{CONFIGURATION.singular} {change}{' (dry run)' if dry_run else ''}")


def _current_configuration(settings: Settings, *, at: str | None, server: str | None) -> dict[str, Any]:
    if server is not None:
        return Client(server, settings.cluster).config(at=at)
    with open_for_reading(settings) as cluster:
        moment = parse_moment_option(cluster, at)
        state = cluster.state if moment is None else cluster.state_at(moment.position)
        return dump_configuration(state.config)


def _configure_in_store(
    settings: Settings, documents: Manifests, *, dry_run: bool
) -> tuple[str, Sequence[str]]:
    """Set the configuration; return `configured` or `unchanged`, and warnings. Raises CannotDo."""
    opening = open_for_dry_run(settings) if dry_run else open_for_writing(settings)
    with opening as cluster, add_location_to_errors(documents):
        outcome = cluster.configure(documents[0], dry_run=dry_run)
    return outcome.change, outcome.warnings


def _configure_remotely(
    server: str, settings: Settings, documents: Manifests, *, dry_run: bool
) -> tuple[str, Sequence[str]]:
    """Set a server's configuration; return `configured` or `unchanged`, and warnings. Raises FromServer."""
    client = Client(server, settings.cluster)
    try:
        before = client.config()
    except FromServer as refusal:
        if refusal.reason != "NotFound":  # a cluster begins with its first event
            raise
        before = None
    after = client.configure(documents[0], dry_run=dry_run)
    return "unchanged" if after == before else "configured", client.take_warnings()
