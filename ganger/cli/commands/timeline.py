"""`ganger timeline`."""

import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import click

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.source.namespace_hints import explaining_unknown_namespace
from ganger.history.timeline import DEFAULT_POINTS, MAX_POINTS, MIN_POINTS, Timeline
from ganger.questions.moments import parse_moment_option
from ganger.questions.named_objects import Purpose, resolve_name
from ganger.questions.settings import ObservedCluster, Settings
from ganger.questions.targets import NameQuery
from ganger.store.skipped_damage import skipping_damage
lazy from ganger.cli.source.backends import open_for_reading
lazy from ganger.cli.source.client import Client
lazy from ganger.cli.source.remote_names import resolve_name_on_server
lazy from ganger.cli.text.timeline import BLOCKS, PLAIN, chart_column_count, render_timeline
lazy from ganger.questions.named_timeline import build_timeline_of
lazy from ganger.report.gpu_time_series import add_gpu_counts_to_timeline


@click.command()
@click.argument("words", metavar="[[KIND/]NAME]", nargs=-1, type=options.KindParam())
@options.namespace_option
@click.option(
    "--since",
    "--from",
    "since",
    type=options.MomentOrFileParam(),
    multiple=True,
    help="Start at this position, time or age (2h); default: a day before the end. Can be a file, as -f.",
)
@click.option(
    "--until", "--to", "until", type=MomentParam(), help="End at this position, time or age; default: now."
)
@click.option(
    "--points",
    type=click.IntRange(MIN_POINTS, MAX_POINTS),
    help=f"Print at most this many samples; default: one for each column, with -o json {DEFAULT_POINTS}.",
)
@click.option("--gpus", is_flag=True, help="Count GPU cards, even if that takes long.")
@options.output_option("json")
@options.server_option
@options.cluster_source_options("-f", files="--filename")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    since: Sequence[str | Path],
    until: str | None,
    points: int | None,
    gpus: bool,
    output: str | None,
    server: str | None,
) -> None:
    """Print charts of a cluster over time: what is in use, and what waits.

    There are charts for GPUs, other devices, cpu and memory. `in use` is scaled to the capacity of the nodes,
    and `waiting` to its own peak. For a gang or a Pod, the charts begin at its creation, and show its
    scheduling attempts and the jobs that occupied eligible nodes.
    """
    settings, start = _split_files_and_start_time(settings, since, server)
    wanted = points or (DEFAULT_POINTS if output == "json" else chart_column_count(current_screen()))
    found = _read_timeline(settings, words, namespace, start, until, points=wanted, gpus=gpus, server=server)
    if output == "json":
        print_json(found)
    else:
        print_text(
            render_timeline(found, BLOCKS if _stdout_can_encode(BLOCKS.heights) else PLAIN, current_screen())
        )


def _split_files_and_start_time(
    settings: Settings, since: Sequence[str | Path], server: str | None
) -> tuple[Settings, str | None]:
    """Split the `--from` values: return the settings with the files added, and the start time or None."""
    files = tuple(each for each in since if isinstance(each, Path))
    moments = [each for each in since if isinstance(each, str)]
    if len(moments) > 1:
        raise click.UsageError("give one point in time with --since or --from", click.get_current_context())
    if files:
        observed = settings.observed or ObservedCluster()
        if server is not None or observed.context is not None or observed.kubeconfig is not None:
            context = click.get_current_context()
            raise click.UsageError("give one cluster: a file, --context or --server", context)
        settings = replace(settings, observed=replace(observed, files=(*observed.files, *files)))
    return settings, moments[0] if moments else None


def _read_timeline(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    since: str | None,
    until: str | None,
    *,
    points: int,
    gpus: bool,
    server: str | None,
) -> Timeline:
    target = NameQuery(words, namespace, options.is_option_given("namespace"))
    if server is not None:
        client = Client(server, settings.cluster)
        with explaining_unknown_namespace(client):
            about = None
            if words:
                about = resolve_name_on_server(client, target, Purpose.OBJECT, until).named.subject
            return client.timeline(since, until, points=points, about=about, gpus=gpus)
    with open_for_reading(settings) as cluster, skipping_damage():
        first = parse_moment_option(cluster, since, "--since/--from", may_precede=True)
        last = parse_moment_option(cluster, until, "--until/--to")
        named = resolve_name(cluster, target, Purpose.OBJECT, last) if words else None
        timeline = build_timeline_of(cluster, named, first, last, points=points)
        return add_gpu_counts_to_timeline(cluster, timeline, is_asked=gpus)


def _stdout_can_encode(text: str) -> bool:
    try:
        text.encode(sys.stdout.encoding or "ascii")
    except UnicodeEncodeError:
        return False
    return True
