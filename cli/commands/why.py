"""`ganger why`."""

import click

from ganger.cli import options
from ganger.cli.console import print_json, print_text
from ganger.cli.moments import moment_of
from ganger.cli.named_objects import find_asked, job_in
from ganger.cli.settings import Settings, pass_settings
from ganger.cli.targets import parse_target
from ganger.domain.explaining.explanation import LEVELS, Explanation, at_level
from ganger.domain.findings.phrase import Ref


def _check_level(context: click.Context, parameter: click.Parameter, level: int) -> int:
    if level not in LEVELS:
        known = ", ".join(map(str, LEVELS))
        raise click.BadParameter(f"must be one of {known}", context, parameter)
    return level


@click.command()
@click.argument("words", metavar="[[KIND/]NAME]", nargs=-1, type=options.KindName())
@options.namespace_option
@click.option("-A", "--all-namespaces", is_flag=True, help="Without a name: ask about all namespaces.")
@click.option(
    "--level",
    type=int,
    callback=_check_level,
    default=1,
    show_default=True,
    help="0: one-line answer; 1: reasons and what would help; 2: also nodes, topology domains and "
    "preemption; 3: also every node with its scores.",
)
@click.option(
    "--deadline",
    type=options.SecondsText(),
    help="Time to search for changes that would help; 0: no search. Default: a number of tries, with "
    "the same answer on every machine.",
)
@options.output_option("json")
@options.at_option
@options.server_option
@options.observed_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    all_namespaces: bool,
    level: int,
    deadline: float | None,
    output: str | None,
    at: str | None,
    server: str | None,
) -> int:
    """Explain why a job has not started, or why a Pod or a group is not scheduled.

    KIND can be any kind of job: job/llama, pytorchjob/llama, jobset/llama, deployment/web. Without a kind,
    any part of a name will do if only one object has it.

    Without a name, it lists the jobs that have not started, by cause. Exit code 1: there is one.

    Exit code 0: the job has started, or the Pod or group is scheduled; 1: it is not so; 2: it never existed.
    """
    if not words:
        from ganger.cli.overview import print_overview

        return print_overview(
            settings, None if all_namespaces else namespace, at=at, server=server, output=output
        )
    if all_namespaces:
        raise click.UsageError("give either a name or -A, not both")
    from ganger.cli.text.why import render_why

    wanted = deadline if level else 0.0
    explanation, is_job = _explanation(
        settings, words, namespace, at=at, level=level, deadline=wanted, server=server
    )
    if output == "json":
        print_json(at_level(explanation, level))
    else:
        print_text(render_why(explanation, level=level, searched=deadline != 0))
    return 0 if (explanation.started if is_job else explanation.placed) else 1


def _explanation(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    *,
    at: str | None,
    level: int,
    deadline: float | None,
    server: str | None,
) -> tuple[Explanation, bool]:
    """The answer, and whether it is about a job."""
    if server is not None:
        from ganger.cli.source.client import Client

        job = job_in(words)
        kind, place, name = job or parse_target(words, namespace)
        assert kind is not None
        client = Client(server, settings.cluster)
        told = client.why(kind, place or namespace, name, at=at, level=max(level, 1), deadline=deadline)
        return told, job is not None and told.job is not None
    from ganger.cli.open_cluster import open_for_reading
    from ganger.queries.past.gaps import naming_gaps
    from ganger.queries.why import until, why, why_job

    with open_for_reading(settings) as cluster:
        position, now = moment_of(cluster, at) or (None, None)
        with naming_gaps(cluster.log, now or cluster.clock.now()):
            asked = find_asked(cluster, words, namespace, position)
        budget = until(deadline)
        if isinstance(asked, Ref):
            return why_job(cluster, asked, position=position, now=now, level=level, budget=budget), True
        return why(cluster, *asked, position=position, now=now, level=level, budget=budget), False
