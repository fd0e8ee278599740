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


@click.command()
@click.argument("position", type=options.WholeNumber(1), required=False)
@click.option("--since", type=MomentParam(), help="Start at this time (18:00) or age, or after a position.")
@click.option("--until", type=MomentParam(), help="End at this time, age or position.")
@click.option("--all", "with_harmless", is_flag=True, help="Also list the changes without a victim.")
@click.option("-A", "--all-namespaces", is_flag=True, expose_value=False, help="This is the default.")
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
    """List the changes of a period that hurt a job, and the next runs that cannot start.

    The default period is the last 24 hours, in all namespaces. Equal changes, such as the deletion of a
    pool's nodes, are one operation. With the POSITION of an operation, print its objects, its victims and
    their first remedies. It needs a log or a store, as from `ganger record`.

    Exit code 1: a job was hurt; 2: no harm was found, but a part was not examined. A job that ran only once
    is listed with "if submitted again", and does not change the exit code. Neither does a job that only
    waits because of a change.
    """
    from ganger.cli.text.operations import render_one_operation, render_operations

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
