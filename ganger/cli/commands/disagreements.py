"""`ganger disagreements`."""

import sys
from collections import Counter
from typing import TYPE_CHECKING

import click

from ganger.cli import options
from ganger.cli.console import align, fitted, note, print_json
from ganger.cli.moments import MomentText, moment_of
from ganger.cli.settings import Settings, pass_settings
from ganger.domain.kube.wording import count_noun
from ganger.tables.unsafe_characters import visible

if TYPE_CHECKING:
    from ganger.why.disagreements.listing import DisagreementList, SchedulerDisagreement


@click.command()
@click.argument("words", metavar="[[KIND/]NAME]", nargs=-1, type=options.KindName())
@options.namespace_option
@click.option("--since", type=MomentText(), help="Start at this position, time or age (2h).")
@click.option("--until", type=MomentText(), help="End at this position, time or age.")
@click.option(
    "--limit",
    type=options.WholeNumber(1),
    default=20,
    show_default=True,
    metavar="N",
    help="Print at most N, the newest ones.",
)
@options.output_option("json", "yaml")
@options.observed_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    since: str | None,
    until: str | None,
    limit: int,
    output: str | None,
) -> None:
    """Print where ganger and the scheduler of a cluster decide differently.

    The scheduler has refused what ganger would start, or has bound a Pod to a node that ganger's filters
    refuse. `-o yaml` prints the smallest manifests that show each, as one List for `ganger apply`.

    The exit code is 0 if there is none, and 1 if there are some.
    """
    from ganger.cli.named_objects import find_object
    from ganger.cli.source.choose import open_for_reading
    from ganger.why.disagreements.listing import find_disagreements

    with open_for_reading(settings) as cluster:
        first, last = (
            moment_of(cluster, since, "--since", may_precede=True),
            moment_of(cluster, until, "--until"),
        )
        entity = None
        if words:
            kind, key = find_object(cluster, words, namespace, None, only=options.is_given("namespace"))
            entity = f"{kind.name}/{key}"
        found = find_disagreements(cluster, since=first, until=last, entity=entity, limit=limit)
    if output == "json":
        print_json(found)
    elif output == "yaml":
        print("---\n".join(map(_as_list, found.items)), end="")
    elif found.items:
        told = ((fitted(line, sys.stdout, hang=4) for line in _lines(each)) for each in found.items)
        print("\n\n".join(map("\n".join, told)))
    _notes(found, output)
    if found.items:
        raise click.exceptions.Exit(1)


def _lines(found: "SchedulerDisagreement") -> list[str]:
    kinds = Counter(manifest["kind"] for manifest in found.manifests)
    example = filter(None, (*(count_noun(number, kind) for kind, number in kinds.items()), found.note))
    rows = [(found.scheduler, found.said), ("ganger", found.finding), ("example", ", ".join(example))]
    lines = [
        f"{found.entity} at {found.at} (position {found.position})",
        *(f"  {row}" for row in align(rows)),
    ]
    return [visible(" ".join(line.splitlines())) for line in lines]


def _as_list(found: "SchedulerDisagreement") -> str:
    from ganger.tables.dumping import dump

    comment = "".join(f"# {line}\n" for line in _lines(found))
    return comment + dump({"apiVersion": "v1", "kind": "List", "items": list(found.manifests)}, "yaml")


def _notes(found: "DisagreementList", output: str | None) -> None:
    if not found.items:
        note("No disagreements.")
    elif output is None:
        note("For the manifests of one, add its name and `--limit 1 -o yaml`.")
    if found.explained:
        note(
            f"Left out: {count_noun(found.explained, 'difference')} "
            f"that events shortly before or after explain."
        )
    if found.more:
        note("There are older differences: use --limit or --until.")
