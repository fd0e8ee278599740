"""`ganger periods`."""

import sys

import click
from msgspec.structs import replace

from ganger.audit.all_periods.rows import PeriodRows
from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.cli.source.namespace_hints import print_namespace_hints
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery
lazy from ganger.cli.text.periods import periods_csv, render_periods
lazy from ganger.questions.open_cluster import may_write_caches
lazy from ganger.questions.period_question import PeriodQuestion


@click.command()
@click.argument("words", metavar="[[KIND/]NAME]", nargs=-1, type=options.KindParam())
@options.namespace_option
@click.option("-A", "--all-namespaces", is_flag=True, help="Print the periods of all namespaces.")
@click.option("--since", type=MomentParam(), help="Start at this position, time or age (2h).")
@click.option("--until", type=MomentParam(), help="End at this position, time or age.")
@click.option(
    "--activity",
    type=click.Choice([each.value for each in PeriodActivity]),
    help="Print only the periods with this activity, such as the waits.",
)
@click.option("--cause", metavar="CODE", help="Print only waits with this cause (scheduling.taints).")
@options.order_option("periods")
@click.option("--limit", type=options.WholeNumber(1), metavar="N", help="Print only the first N rows.")
@options.output_option("json", "csv")
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    all_namespaces: bool,
    since: str | None,
    until: str | None,
    activity: str | None,
    cause: str | None,
    order: str,
    limit: int | None,
    output: str | None,
    server: str | None,
) -> None:
    """List the waits and runs of jobs, each wait with its length and its cause.

    In a period, a job ran, was suspended, or waited for one cause. A name selects one job. With --since and
    --until, each period that overlaps that time is listed whole. CSV and JSON have further columns, such as
    the jobs that were in the way.

    With -A, and without --since and --until, the command also fills the table `job_periods` of the store.
    """
    target = NameQuery(words, namespace, options.is_option_given("namespace")) if words else None
    only_namespace = None if all_namespaces or words else namespace
    question = PeriodQuestion(
        since=since,
        until=until,
        namespace=only_namespace,
        activity=None if activity is None else PeriodActivity(activity),
        cause=cause,
    )
    writable = server is None and may_write_caches(settings)
    with open_question_backend(settings, server, writable=writable) as questions:
        answer = _first_rows(questions.period_rows(target, question), order, limit)
        _print_answer(answer, question, output)
        if target is not None and not answer.items and not (activity or cause or since or until):
            print_note("Only a whole job has periods. For a Pod or a group of a job, name that job.")
        if only_namespace and not answer.items:
            print_namespace_hints(questions.source, only_namespace, tuple)
        if only_namespace and not options.is_option_given("namespace"):
            print_note(f"This covers only namespace {namespace}. For all namespaces, add -A.")
    if output != "json":
        for note in answer.notes:
            print_note(note)


def _first_rows(answer: PeriodRows, order: str, limit: int | None) -> PeriodRows:
    rows = answer.items[::-1] if order == "newest" else answer.items
    if limit is None or len(rows) <= limit:
        return replace(answer, items=rows)
    note = f"These are {limit} of {len(rows)} periods: raise --limit."
    return PeriodRows(items=rows[:limit], notes=(note, *answer.notes))


def _print_answer(answer: PeriodRows, question: PeriodQuestion, output: str | None) -> None:
    if output == "json":
        print_json(answer)
    elif output == "csv":
        print(periods_csv(answer.items))
    elif answer.items:
        print_text(render_periods(answer.items, current_screen()))
    else:
        in_namespace = f" in namespace {question.namespace}" if question.namespace else ""
        such = "such " if question.activity or question.cause else ""
        print_note(f"No {such}periods{in_namespace}.")
    sys.stdout.flush()  # the notes follow the table, also if both go to one file
