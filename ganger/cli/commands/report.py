"""`ganger report`."""

import shlex
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import click

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.cli.source.namespace_hints import print_namespace_hints
from ganger.cli.text.report import render_report
from ganger.domain.errors import GangerError
from ganger.questions.errors import CannotDo
from ganger.questions.notes import print_note
from ganger.questions.open_cluster import may_write_caches
from ganger.questions.settings import Settings
from ganger.questions.targets import PeriodQuery
from ganger.report.totals import BY_LABEL, GROUPINGS, GroupBy, Report, grouping_error_message
from ganger.tables.csv_table import report_csv
lazy from ganger.simulate.traces import describe_trace_format


class CommandSuggestingPlan(click.Command):
    """A command that, when it fails, suggests `ganger plan` if an input is Slurm or CSV job data."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, list(args))  # click empties the list
        except click.UsageError as error:
            words = (each for each in args if not each.startswith("-"))
            _reject_trace_files((Path(each) for each in words if each in error.message), ctx)
            raise

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except GangerError:
            _reject_trace_files(ctx.params["sources"], ctx)
            raise


def _reject_trace_files(paths: Iterable[Path], context: click.Context) -> None:
    for path in paths:
        if kind := describe_trace_format(path):
            nodes = "" if (path / "nodes.csv").exists() else " --node gpu=8,cpu=96,memory=1Ti --nodes N"
            command = f"ganger plan {shlex.quote(str(path))}{nodes} --by namespace"
            raise CannotDo(
                f"{path} is {kind}, which {context.info_name} does not read: for its waits, run `{command}`"
            )


class _GroupingChoice(click.Choice[str]):
    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        if fault := grouping_error_message(value):
            self.fail(f"{value!r} {fault}", param, ctx)
        return value


@click.command(cls=CommandSuggestingPlan)
@click.option("--since", type=MomentParam(), help="Start at this time, age (30d) or position.")
@click.option("--until", type=MomentParam(), help="End just before this time, age or position.")
@click.option(
    "--by",
    type=_GroupingChoice((*GROUPINGS, f"{BY_LABEL}KEY")),
    default="namespace",
    show_default=True,
    help="Group the jobs into rows by this property.",
)
@click.option("-n", "--namespace", type=options.NamespaceParam(), help="Only this namespace. Default: all.")
@click.option("-A", "--all-namespaces", is_flag=True, help="Print all namespaces. This is the default.")
@options.output_option("json", "csv")
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    since: str | None,
    until: str | None,
    by: GroupBy,
    namespace: str | None,
    all_namespaces: bool,
    output: str | None,
    server: str | None,
) -> None:
    """Print who used the GPUs, who waited and why, and how many GPUs were idle meanwhile.

    The default window is all recorded time. JOBS are the jobs created in the window. A wait lasts from the
    creation of a job to its first start, and has three parts: IN QUEUE until a queue admits the job,
    SCHEDULING until its Pods have nodes, and STARTUP until they run. GPU-HOURS are what bound Pods requested
    in the window, also for older jobs. A GPU is a card: a slice or a fraction counts with its share.

    If jobs were preempted, evicted or restarted, STOPS says how often. AFTER STOPS is how long jobs waited
    after their first start, in all. A suspension by a user is no wait.
    """
    # The namespace of the kubeconfig's context does not count.
    only = namespace if options.is_option_given("namespace") and not all_namespaces else None
    period = PeriodQuery(since, until)
    with open_question_backend(
        settings, server, writable=server is None and may_write_caches(settings)
    ) as questions:
        report = questions.report(period, by=by, namespace=only)
        _print_report(report, by, output)
        if only is not None and not (report.total.jobs or report.total.gpu_hours) and output != "json":
            print_namespace_hints(
                questions.source,
                only,
                lambda: (
                    each.name for each in questions.report(period, by="namespace", namespace=None).groups
                ),
            )


def _print_report(report: Report, by: GroupBy, output: str | None) -> None:
    if output == "json":
        print_json(report)
        return
    if output == "csv":
        print(report_csv(report, by))
    else:
        print_text(render_report(report, by, current_screen()))
    for sentence in report.notes:
        print_note(sentence)
