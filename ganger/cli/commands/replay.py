"""`ganger replay`."""

import sys
from dataclasses import replace
from time import monotonic

import click

from ganger.cli.console import escape_to_one_line, is_terminal, print_json, wrap_for_stream
from ganger.cli.options import MomentParam, log_file_option, output_option, pass_settings
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import print_note, progress_bar
from ganger.questions.settings import ObservedCluster, Settings


@click.command()
@click.option(
    "--against-current",
    is_flag=True,
    help="Also repeat decisions that later or unknown revisions of the rules made.",
)
@click.option("--until", type=MomentParam(), help="End at this position, time or age, with its whole batch.")
@output_option("json")
@log_file_option("log")
@pass_settings
def command(settings: Settings, against_current: bool, until: str | None, output: str | None) -> int:
    """Repeat every scheduling decision of a log and compare the results.

    LOG is an exported log, or - for standard input. The default is the log in the store, whose snapshots are
    then checked, too. Exit code 0: all decisions are the same; 1: a decision differs, and the first
    difference is printed.
    """
    from ganger.cli.text.replay import replay_result_lines
    from ganger.questions.open_cluster import open_log
    from ganger.replay.replay import ArchivedLog, StoredLog, replay, snapshot_store_of

    started = monotonic()
    with progress_bar("replaying") as bar:
        if settings.file is not None:
            from ganger.questions.archives import rereadable_path
            from ganger.replay.exporting.validate_log import validate_log

            with rereadable_path(settings.file) as file:
                validate_log(ArchivedLog(file))
                end = _resolve_end(replace(settings, observed=ObservedCluster((file,))), until)
                result = replay(ArchivedLog(file), bar, against_current=against_current, until=end)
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
        print_note(f"{result.events} events in {seconds:.1f} s, {result.events / seconds:,.0f} a second")
    if output == "json":
        print_json(result)
    else:
        print(
            "\n".join(
                wrap_for_stream(escape_to_one_line(line), sys.stdout, hang=4)
                for line in replay_result_lines(result)
            )
        )
    return 0 if result.same else 1


def _resolve_end(settings: Settings, until: str | None) -> int | None:
    """Return the position of `--until`; None without that option."""
    if until is None:
        return None
    from ganger.cli.source.backends import open_for_reading

    with open_for_reading(settings) as cluster:
        moment = parse_moment_option(cluster, until, "--until")
    return moment and moment.position
