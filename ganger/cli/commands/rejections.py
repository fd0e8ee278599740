"""`ganger rejections`."""

import sys

import click

from ganger.audit.rejection_items import RejectionCounts, RejectionPage
from ganger.audit.rejections import DEFAULT_DEADLINE_S, GROUPINGS, STAGES, Paging, RejectionFilter
from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.cli.source.namespace_hints import print_namespace_hints
from ganger.interpreting.findings.finding import Stage
from ganger.questions.notes import print_note
from ganger.questions.open_cluster import may_write_caches
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery
lazy from ganger.cli.text.rejections import rejections_csv, render_rejections


@click.command()
@click.argument("words", metavar="[[KIND/]NAME]", nargs=-1, type=options.KindParam())
@options.namespace_option
@click.option("-A", "--all-namespaces", is_flag=True, help="Print the rejections of all namespaces.")
@click.option("--since", type=MomentParam(), help="Start at this position, time or age (2h).")
@click.option("--until", type=MomentParam(), help="End at this position, time or age.")
@click.option("--reason", metavar="TEXT", help="Print only rejections with this reason ('Insufficient cpu').")
@click.option("--cause", metavar="CODE", help="Print only rejections with this cause (scheduling.taints).")
@click.option("--stage", type=click.Choice(STAGES), help="Print only the rejections at this stage.")
@click.option(
    "--explain/--no-explain",
    default=None,
    help="Add the cause that `why` finds at the start of each wait. The table has it by default.",
)
@click.option(
    "--deadline",
    type=options.SecondsParam(),
    help=f"Time to look up causes and jobs. Default: {DEFAULT_DEADLINE_S}s for the table, and no limit with "
    "--explain, --cause or --by.",
)
@click.option("--by", type=click.Choice(GROUPINGS), help="Count the rejections and their distinct gangs.")
@options.order_option("rejections")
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
    reason: str | None,
    cause: str | None,
    stage: str | None,
    explain: bool | None,
    deadline: float | None,
    by: str | None,
    order: str,
    limit: int | None,
    output: str | None,
    server: str | None,
) -> None:
    """List the rejections of gangs and Pods with their causes, or count them.

    A job can be rejected by a queue of Kueue, Volcano or KAI, by the API server when a controller creates
    its Pods, or by a scheduler. A name selects a job, a Pod, or a group with its tree.
    """
    if explain is None and output is None and not (by or cause):
        explain = True
        deadline = DEFAULT_DEADLINE_S if deadline is None else deadline
    target = NameQuery(words, namespace, options.is_option_given("namespace")) if words else None
    only_namespace = None if all_namespaces or words else namespace
    wanted = RejectionFilter(
        since=since, until=until, namespace=only_namespace, reason=reason, cause=cause, stage=stage
    )
    paging = Paging(limit=limit, newest_first=order == "newest")
    writes_caches = server is None and may_write_caches(settings)
    with open_question_backend(settings, server, writable=writes_caches) as questions:
        answer = questions.rejections(
            target, wanted, by=by, paging=paging, explain=bool(explain), deadline=deadline
        )
        _print_answer(answer, wanted, output, has_causes=bool(explain or cause))
        if only_namespace and not answer.items:
            print_namespace_hints(questions.source, only_namespace, tuple)  # the notes name the others
        if only_namespace and not options.is_option_given("namespace"):
            print_note(f"This covers only namespace {namespace}. For all namespaces, add -A.")
    if output == "json":
        return
    if isinstance(answer, RejectionPage) and answer.next is not None:
        print_note("There are more rejections: raise --limit.")
    for note in answer.notes:
        print_note(note)


def _print_answer(
    answer: RejectionPage | RejectionCounts, wanted: RejectionFilter, output: str | None, *, has_causes: bool
) -> None:
    if output == "json":
        print_json(answer)
    elif output == "csv":
        print(rejections_csv(answer, has_causes=has_causes, has_stages=wanted.stage != Stage.SCHEDULING))
    elif answer.items:
        print_text(render_rejections(answer, current_screen()))
    else:
        at_stage = f" at the stage {wanted.stage}" if wanted.stage else ""
        in_namespace = f" in namespace {wanted.namespace}" if wanted.namespace else ""
        such = "such " if wanted.reason or wanted.cause else ""
        print_note(f"No {such}rejections{at_stage}{in_namespace}.")
    sys.stdout.flush()  # the notes follow the table, also if both go to one file
