"""`ganger replay`."""

import shlex
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from time import monotonic

import click
lazy import msgspec

from ganger.cli import options
from ganger.cli.console import current_screen, is_terminal, print_json, print_text, wrap_for_stream
from ganger.cli.options import MomentParam
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import print_note, progress_bar
from ganger.questions.settings import DEFAULT_NAMESPACE, ObservedCluster, Settings
from ganger.questions.targets import NameQuery, PeriodQuery
from ganger.tables.unsafe_characters import escape_to_one_line
lazy from ganger.cli.source.backends import open_for_reading
lazy from ganger.cli.source.flags import hint_command
lazy from ganger.cli.text.configured_replay import render_configured_replay
lazy from ganger.cli.text.replay import replay_result_lines
lazy from ganger.exporting.validate_log import validating_while_reading
lazy from ganger.questions.archives import rereadable_path
lazy from ganger.questions.manifest_files import read_configuration
lazy from ganger.questions.open_cluster import open_log
lazy from ganger.questions.replaying import moment_of_fork, replay_under, start_replay
lazy from ganger.replay.replay import replay
lazy from ganger.replay.result import ReplayResult
lazy from ganger.replay.snapshot_checker import snapshot_store_of
lazy from ganger.replay.sources import ArchivedLog, StoredLog
lazy from ganger.replay.steps import Step
lazy from ganger.tables.step_rows import format_steps
lazy from ganger.tables.unsafe_characters import escape_unsafe_characters
lazy from ganger.worker.cluster_view import ClusterView


@click.command()
@click.option(
    "--steps", is_flag=True, help="Print each batch of events, with its effect on queue and quorum."
)
@click.option(
    "--for",
    "name",
    metavar="[KIND/]NAME",
    help="Print only the steps of this job, gang or object, and the steps that had an effect on it.",
)
@click.option("-n", "--namespace", metavar="NAME", help="The namespace of --for.")
@click.option(
    "--since",
    type=MomentParam(),
    help="Print the steps, or apply --config, from this position, time or age on.",
)
@click.option(
    "--until", type=MomentParam(), help="Stop after the batch of events at this position, time or age."
)
@click.option(
    "--against-current",
    is_flag=True,
    help="Also repeat the decisions of a newer or unknown scheduler version.",
)
@click.option(
    "--config", metavar="PATH", help="Find the first decision that this scheduler configuration changes."
)
@options.output_option("json")
@options.log_file_option("log")
@options.pass_settings
def command(
    settings: Settings,
    steps: bool,
    name: str | None,
    namespace: str | None,
    since: str | None,
    until: str | None,
    against_current: bool,
    config: str | None,
    output: str | None,
) -> int:
    """Repeat every scheduling decision of a log and compare the results.

    LOG is an exported log, or - for standard input. The default is the log in the store, whose snapshots are
    then checked, too. --for and --since imply --steps, and still compare all decisions. With `-o json`, each
    step is a line, and the result goes to standard error. Exit code 0: all decisions are the same; 1: a
    decision differs, and the first difference is printed; 2: no decision of the log could be compared.

    With --config, ganger simulates the log's requests twice, as `whatif` does: under the log's configuration,
    and from --since on under this one. It prints the first decision that binds, evicts, nominates or reserves
    otherwise, or at another time, and then exits with 1.
    """
    if config is not None:
        if steps or name is not None or namespace is not None or against_current:
            raise click.UsageError("--config goes only with --since, --until and -o")
        return _replay_with_configuration(settings, config, PeriodQuery(since, until), output)
    if namespace is not None and name is None:
        raise click.UsageError("--namespace needs --for")
    has_steps = steps or name is not None or since is not None
    if has_steps:
        target = None
        if name is not None:
            target = NameQuery((name,), namespace or DEFAULT_NAMESPACE, only=namespace is not None)
        period = PeriodQuery(since, until)
        result = _replay_with_steps(settings, target, period, output, against_current=against_current)
    else:
        result = _replay_with_progress(settings, until, against_current=against_current)
    lines = map(escape_to_one_line, replay_result_lines(result, against_current=against_current))
    if output != "json":
        print("\n".join(wrap_for_stream(line, sys.stdout, hang=4) for line in lines))
    elif has_steps:
        for line in lines:
            print_note(line)
    else:
        print_json(result)
    if result.differs:
        return 1
    return 0 if result.same else 2


def _replay_with_configuration(
    settings: Settings, config: str, period: PeriodQuery, output: str | None
) -> int:
    configuration = read_configuration(config)
    with ExitStack() as opened:
        cluster = _open_cluster_of_log(settings, opened)
        result = replay_under(cluster, configuration, period)
        at = moment_of_fork(cluster, result.fork)
    if output == "json":
        print_json(result)
    else:
        whatif = hint_command(f"whatif --at {at} --config {shlex.quote(config)}")
        print_text(render_configured_replay(result, whatif, current_screen()))
    if result.difference is not None:
        return 1
    return 0 if result.same else 2


def _open_cluster_of_log(settings: Settings, opened: ExitStack) -> ClusterView:
    if settings.file is not None:
        file = opened.enter_context(rereadable_path(settings.file))
        ArchivedLog(file).beginning()  # raises unless the file is a log
        settings = replace(settings, observed=ObservedCluster((file,)))
    return opened.enter_context(open_for_reading(settings))


def _replay_with_steps(
    settings: Settings,
    target: NameQuery | None,
    period: PeriodQuery,
    output: str | None,
    *,
    against_current: bool,
) -> ReplayResult:
    with ExitStack() as opened:
        cluster = _open_cluster_of_log(settings, opened)
        snapshots = snapshot_store_of(cluster.log) if settings.file is None else None
        replay, steps = start_replay(
            cluster, target, period, against_current=against_current, snapshots=snapshots
        )
        _print_steps(steps, cluster.position, output)
        return replay.result()


def _print_steps(steps: Iterator[Step], last_position: int, output: str | None) -> None:
    screen = current_screen()
    lines: Iterator[str]
    if output == "json":
        lines = (escape_unsafe_characters(msgspec.json.encode(step).decode()) for step in steps)
    else:
        lines = format_steps(steps, last_position, None if screen.is_pipe else screen.width)
    is_empty = True
    for line in lines:
        print(line)
        is_empty = False
    if is_empty:
        print_note("No steps found.")


def _replay_with_progress(settings: Settings, until: str | None, *, against_current: bool) -> ReplayResult:
    started = monotonic()
    with progress_bar("replaying") as bar:
        if settings.file is not None:
            with rereadable_path(settings.file) as file, validating_while_reading(ArchivedLog(file)) as log:
                end = _resolve_end(replace(settings, observed=ObservedCluster((file,))), until)
                result = replay(log, bar, against_current=against_current, until=end)
        else:
            with open_log(settings) as stored:
                end = _resolve_end(settings, until)
                last = end or stored.head().position
                result = replay(
                    StoredLog(stored),
                    lambda done: bar(done, last),
                    snapshots=snapshot_store_of(stored),
                    against_current=against_current,
                    until=end,
                )
    if is_terminal(sys.stderr):
        seconds = monotonic() - started
        print_note(f"took {seconds:.1f} s ({result.events / seconds:,.0f} events a second)")
    return result


def _resolve_end(settings: Settings, until: str | None) -> int | None:
    """Return the position of `--until`; None without that option."""
    if until is None:
        return None
    with open_for_reading(settings) as cluster:
        moment = parse_moment_option(cluster, until, "--until")
    return moment and moment.position
