"""`ganger replay`."""

import sys
from time import monotonic

import click

from ganger.cli.console import (
    escape_to_one_line,
    is_terminal,
    print_json,
    print_note,
    progress_bar,
    wrap_for_stream,
)
from ganger.cli.options import log_file_option, output_option
from ganger.cli.settings import Settings, pass_settings


@click.command()
@click.option(
    "--against-current",
    is_flag=True,
    help="Also repeat decisions that later or unknown revisions of the rules made.",
)
@output_option("json")
@log_file_option("log")
@pass_settings
def command(settings: Settings, against_current: bool, output: str | None) -> int:
    """Repeat every scheduling decision of a log and compare the results.

    LOG is an exported log, or - for standard input. The default is the log in the store, whose snapshots are
    then checked, too. Exit code 0: all decisions are the same; 1: a decision differs, and the first
    difference is printed.
    """
    from ganger.cli.open_cluster import open_log
    from ganger.cli.text.replay import replay_result_lines
    from ganger.replay.replay import ArchivedLog, StoredLog, replay, snapshot_store_of

    started = monotonic()
    with progress_bar("replaying") as bar:
        if settings.file is not None:
            from ganger.cli.archives import rereadable_path
            from ganger.replay.exporting.validate_log import validate_log

            with rereadable_path(settings.file) as file:
                validate_log(ArchivedLog(file))
                result = replay(ArchivedLog(file), bar, against_current=against_current)
        else:
            with open_log(settings) as stored:
                last = stored.head().position
                result = replay(
                    StoredLog(stored),
                    lambda done: bar(done, last),
                    snapshots=snapshot_store_of(stored),
                    against_current=against_current,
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
