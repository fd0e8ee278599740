"""`ganger changes`."""

import shlex

import click

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.cli.source.flags import hint_command
from ganger.questions.open_cluster import may_write_caches
from ganger.questions.settings import Settings
from ganger.questions.targets import PeriodQuery
lazy from ganger.cli.text.operations import render_one_operation, render_operations


@click.command()
@click.argument("position", type=options.WholeNumber(1), required=False)
@click.option("--since", type=MomentParam(), help="Start at this time (18:00) or age, or after a position.")
@click.option("--until", type=MomentParam(), help="End at this time, age or position.")
@click.option(
    "--all", "with_harmless", is_flag=True, help="Also list the changes that affected no job, and every note."
)
@click.option(
    "-A",
    "--all-namespaces",
    is_flag=True,
    expose_value=False,
    help="Accepted for convenience. All namespaces are always included.",
)
@click.option(
    "--deadline",
    type=options.SecondsParam(),
    help="Stop after this time, and say what was not examined. Default: no limit.",
)
@options.output_option("json")
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    position: int | None,
    since: str | None,
    until: str | None,
    with_harmless: bool,
    deadline: float | None,
    output: str | None,
    server: str | None,
) -> int:
    """List the changes of a period that affected a job or its next run.

    The default period is the last 24 hours, in all namespaces. Similar edits, such as the deletion of a
    pool's nodes, count as one change. Give the POSITION of a change to see its objects, the jobs that it
    affected, and a remedy for each. This command needs a log or a store, as from `ganger record`.

    The exit code is 1 if a job was stopped or could not start, and 2 if ganger found no harm but the search
    was incomplete. A job that only has to wait does not change the exit code. Neither does a job that ran
    only once, which is listed with "if submitted again".
    """
    period = PeriodQuery(since, until)
    writes_caches = server is None and may_write_caches(settings)
    with open_question_backend(settings, server, writable=writes_caches) as questions:
        answer = questions.changes(period, position=position, with_harmless=with_harmless, deadline=deadline)
    if output == "json":
        print_json(answer)
    elif position is None:
        print_text(render_operations(answer, current_screen(), _command_for_one_operation(until)))
    else:
        print_text(render_one_operation(answer, current_screen()))
    if answer.any_hurt:
        return 1
    return 2 if answer.unexamined else 0


def _command_for_one_operation(until: str | None) -> str:
    """Repeat only the end of the period, since the period of one operation begins with that operation."""
    end = "" if until is None else f" --until {shlex.quote(until.removeprefix('-'))}"
    return hint_command(f"changes POSITION{end}")
