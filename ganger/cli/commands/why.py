"""`ganger why`."""

import math
import sys
from dataclasses import replace

import click

from ganger.cli import options
from ganger.cli.console import current_screen, print_json_or_yaml, print_text, staleness_notes
from ganger.cli.options import pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.cli.source.flags import DurationParam
from ganger.cli.source.namespace_hints import print_namespace_hints
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery, scope_cluster_read_to_target
from ganger.why.answer.explanation import LEVELS, Explanation, explanation_at_level
lazy from ganger.cli.text.overview import render_unstarted_jobs
lazy from ganger.cli.text.why import render_why
lazy from ganger.cli.waiting import WhyPoller, wait_for_start
lazy from ganger.why.waiting.overview_items import UnstartedJobs


def _validate_level_option(context: click.Context, parameter: click.Parameter, level: int) -> int:
    if level not in LEVELS:
        known = ", ".join(map(str, LEVELS))
        raise click.BadParameter(f"must be one of {known}", context, parameter)
    return level


class _WaitTimeoutParam(DurationParam):
    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> float:
        return math.inf if value == "never" else super().convert(value, param, ctx)


class _WhyCommand(click.Command):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Let `--wait` stand without a value: in `--wait job/train`, the job is not the timeout."""
        followed = zip(args, [*args[1:], ""], strict=False)
        words = [
            "--wait=never" if word == "--wait" and not then[:1].isdecimal() else word
            for word, then in followed
        ]
        return super().parse_args(ctx, words)


@click.command(cls=_WhyCommand)
@click.argument("words", metavar="[[KIND/]NAME]", nargs=-1, type=options.KindParam())
@options.namespace_option
@click.option(
    "-A", "--all-namespaces", is_flag=True, help="List the jobs of all namespaces. Use it without a name."
)
@click.option(
    "--level",
    type=int,
    callback=_validate_level_option,
    default=1,
    show_default=True,
    help="0: one-line answer; 1: the cause and what would help; 2: also all remedies, the evidence and "
    "tables; 3: also every node with its scores.",
)
@click.option(
    "--deadline",
    type=options.SecondsParam(),
    help="How long to search for remedies. 0 skips the search. Default: a fixed number of simulations, "
    "which gives the same answer on every machine.",
)
@click.option(
    "--wait",
    type=_WaitTimeoutParam(),
    metavar="[TIMEOUT]",
    help="Wait until the job starts, cannot start, or the timeout passes, as in --wait=10m. Prints the "
    "answer whenever the cause changes. Needs --context or --server.",
)
@options.output_option("json", "yaml")
@options.at_option
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    all_namespaces: bool,
    level: int,
    deadline: float | None,
    wait: float | None,
    output: str | None,
    at: str | None,
    server: str | None,
) -> int:
    """Explain why a job has not started, or why a Pod or a group is not scheduled.

    KIND can be any kind of job: job/llama, pytorchjob/llama, deployment/web. NAMESPACE/NAME or a unique part
    of a name is enough. The first line of the answer gives the cause. "Cannot start" means that waiting will
    not help, which is the same as the outlook `stuck` in JSON.

    The exit code is 0 if the job has started, or if the Pod or the group's minimum of Pods is scheduled. It
    is 1 if not, if the group's Pods have failed, or if ganger cannot tell. It is 2 if the name is unknown.

    Without a name, ganger lists the jobs that have not started, grouped by cause and without remedies. The
    exit code is 1 if there is such a job, or if no Pod was read.

    With --wait, the exit code is 0 once the Pods are running. It is 1 after the timeout, or once it has been
    clear for 10 seconds that waiting will not help. It is 2 if the cluster has not answered for 15 seconds.
    """
    if wait is not None:
        _validate_wait_option(settings, server, has_name=bool(words), at=at)
    if not words:
        return _print_unstarted_jobs(
            settings, None if all_namespaces else namespace, at=at, server=server, output=output
        )
    if all_namespaces:
        raise click.UsageError("give either a name or -A, not both")

    def print_explanation(explanation: Explanation) -> None:
        if output:
            print("---\n" if output == "yaml" and wait is not None else "", end="")
            print_json_or_yaml(explanation_at_level(explanation, level), output)
        else:
            print_text(render_why(explanation, level=level, searched=deadline != 0, screen=current_screen()))
        sys.stdout.flush()

    if settings.observed is not None:
        words, observed = scope_cluster_read_to_target(words, settings.observed)
        settings = replace(settings, observed=observed)
    target = NameQuery(words, namespace, options.is_option_given("namespace"))
    if wait is not None:
        return wait_for_start(WhyPoller(settings, server, target, level, deadline), wait, print_explanation)
    with open_question_backend(settings, server) as questions:
        explanation, is_job = questions.why(target, at=at, level=level, deadline=deadline if level else 0.0)
    print_explanation(explanation)
    if explanation.is_failed_group:
        return 1
    return 0 if (explanation.started if is_job else explanation.placed) else 1


def _print_unstarted_jobs(
    settings: Settings, namespace: str | None, *, at: str | None, server: str | None, output: str | None
) -> int:
    """Print the jobs that have not started, in `namespace` or in all; return the exit code."""
    with open_question_backend(settings, server) as questions:
        jobs = questions.overview(namespace, at=at)
        _print_overview(settings, jobs, output)
        if namespace is not None and not jobs.items and output is None:
            print_namespace_hints(questions.source, namespace, lambda: questions.waiting_namespaces(at=at))
    return 1 if jobs.items or not jobs.has_read_pods else 0


def _print_overview(settings: Settings, jobs: UnstartedJobs, output: str | None) -> None:
    for sentence in staleness_notes(jobs.not_watched):
        print_note(sentence)
    has_noted_rights = jobs.is_restricted and settings.observed is not None
    for sentence in () if has_noted_rights else jobs.lacks:
        print_note(sentence)
    if output:
        print_json_or_yaml(jobs, output)
    else:
        print_text(render_unstarted_jobs(jobs, current_screen()))


def _validate_wait_option(settings: Settings, server: str | None, *, has_name: bool, at: str | None) -> None:
    if server is None and (settings.observed is None or settings.observed.files):
        raise click.UsageError("--wait needs a running cluster, not a file: give --context or --server")
    if not has_name:
        raise click.UsageError("--wait needs the name of a job")
    if at is not None:
        raise click.UsageError("give either --wait or --at, not both")
