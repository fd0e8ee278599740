"""`ganger diff`."""

from pathlib import Path

import click

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import pass_settings
from ganger.interpreting.describing.difference import StateDifference
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import print_note
from ganger.questions.settings import ObservedCluster, Settings
lazy from ganger.cli.source.backends import open_for_reading
lazy from ganger.cli.source.client import Client
lazy from ganger.cli.text.difference import render_difference
lazy from ganger.history.diff import diff_cluster_between
lazy from ganger.questions.observing import open_cluster_for_diff


@click.command()
@click.option(
    "--since",
    "--from",
    "since",
    type=options.MomentOrFileParam(),
    required=True,
    help="A position (120), a time, or an age (2h); or a file with the output of `kubectl get -o yaml`.",
)
@click.option(
    "--until",
    "--to",
    "until",
    type=options.MomentOrFileParam(),
    help="The later moment or file; default: the end of the log, or now with --context.",
)
@options.output_option("json", "wide")
@options.server_option
@options.cluster_source_options("-f", files="--filename")
@pass_settings
def command(
    settings: Settings,
    since: str | Path,
    until: str | Path | None,
    output: str | None,
    server: str | None,
) -> int:
    """Print what changed between two points in time.

    It lists changed queue states, and objects that were created (+), deleted (-), changed (~) or replaced
    under the same name (!). Pods of one group with the same change share a line, except with `-o wide`. It
    also compares two saved files, or a file and the cluster of --context. Exit code 1: something differs.
    """
    running = settings.observed if settings.reads_running_cluster else None
    if isinstance(since, Path):
        if options.is_option_given("sources"):
            raise click.UsageError("with -f, --since and --until must be moments of that log, not files")
        difference = _diff_from_saved_file(since, until, running, settings, server=server)
    elif isinstance(until, Path) or running is not None:
        raise click.UsageError("a running cluster or a file has no history, so --from must be a file too")
    else:
        difference = _diff_between_moments(settings, since, until, server=server)
    if output == "json":
        print_json(difference)
    else:
        print_text(render_difference(difference, wide=output == "wide", screen=current_screen()))
        for note in difference.notes or ():
            print_note(note)
    return 0 if difference.same else 1


def _diff_from_saved_file(
    since: Path,
    until: str | Path | None,
    running: ObservedCluster | None,
    settings: Settings,
    *,
    server: str | None,
) -> StateDifference:
    """Compare a saved file with another file, or with a running cluster."""
    if server is not None:
        raise click.UsageError("give either --server or files, not both")
    if isinstance(until, Path):
        running = ObservedCluster((until,))
    if running is None or isinstance(until, str):
        raise click.UsageError("give what to compare the file with: --to FILE or --context NAME")
    with open_cluster_for_diff(ObservedCluster((since,)), running, settings.declarations or ()) as (
        cluster,
        first,
        second,
    ):
        return diff_cluster_between(cluster, first, second)


def _diff_between_moments(
    settings: Settings, since: str, until: str | None, *, server: str | None
) -> StateDifference:
    if server is not None:
        return Client(server, settings.cluster).diff(since, until)
    with open_for_reading(settings) as cluster:
        first = parse_moment_option(cluster, since, "--since/--from")
        assert first is not None
        return diff_cluster_between(cluster, first, parse_moment_option(cluster, until, "--until/--to"))
