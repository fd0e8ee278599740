"""`ganger disagreements`."""

import sys
from collections import Counter

import click

from ganger.cli import options
from ganger.cli.console import align_columns, print_json, wrap_for_stream
from ganger.cli.options import MomentParam, pass_settings
from ganger.domain.kube.wording import count_noun
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery
from ganger.store.skipped_damage import skipping_damage
from ganger.tables.unsafe_characters import replace_unsafe_characters
lazy from ganger.cli.source.backends import open_for_reading
lazy from ganger.disagreements.listing import DisagreementList, SchedulerDisagreement, find_disagreements
lazy from ganger.questions.named_objects import Purpose, resolve_name
lazy from ganger.tables.object_output import format_json_or_yaml


@click.command()
@click.argument("words", metavar="[[KIND/]NAME]", nargs=-1, type=options.KindParam())
@options.namespace_option
@click.option("--since", type=MomentParam(), help="Start at this position, time or age (2h).")
@click.option("--until", type=MomentParam(), help="End at this position, time or age.")
@click.option(
    "--limit",
    type=options.WholeNumber(1),
    default=20,
    show_default=True,
    metavar="N",
    help="Print only the newest N cases.",
)
@options.output_option("json", "yaml")
@options.cluster_source_options("-f")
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

    Either the scheduler has rejected Pods that ganger would start, or it has bound a Pod to a node that
    ganger's filters reject. `-o yaml` prints the smallest manifests that reproduce each case, as one List for
    `ganger apply`. Exit code 1: there is a disagreement; 2: none was found, but a part of the log is damaged.
    """
    with open_for_reading(settings) as cluster, skipping_damage():
        first, last = (
            parse_moment_option(cluster, since, "--since", may_precede=True),
            parse_moment_option(cluster, until, "--until"),
        )
        entity = None
        if words:
            target = NameQuery(words, namespace, options.is_option_given("namespace"))
            entity = resolve_name(cluster, target, Purpose.OBJECT).subject
        listing = find_disagreements(cluster, since=first, until=last, entity=entity, limit=limit)
    if output == "json":
        print_json(listing)
    elif output == "yaml":
        print("---\n".join(map(_format_as_yaml_list, listing.items)), end="")
    elif listing.items:
        told = (
            (wrap_for_stream(line, sys.stdout, hang=4) for line in _disagreement_lines(each))
            for each in listing.items
        )
        print("\n\n".join(map("\n".join, told)))
    _print_omissions_and_hints(listing, output)
    if listing.items:
        raise click.exceptions.Exit(1)
    if listing.notes:
        raise click.exceptions.Exit(2)


def _disagreement_lines(disagreement: SchedulerDisagreement) -> list[str]:
    kinds = Counter(manifest["kind"] for manifest in disagreement.manifests)
    example = filter(None, (*(count_noun(number, kind) for kind, number in kinds.items()), disagreement.note))
    rows = [
        (disagreement.scheduler, disagreement.said),
        ("ganger", disagreement.finding),
        ("example", ", ".join(example)),
    ]
    subject = disagreement.entity.replace("/", " ", 1)
    when = f"{disagreement.at} (position {disagreement.position})"
    lines = [
        f"{disagreement.scheduler} and ganger disagree about {subject} at {when}",
        *(f"  {row}" for row in align_columns(rows)),
    ]
    return [replace_unsafe_characters(" ".join(line.splitlines())) for line in lines]


def _format_as_yaml_list(disagreement: SchedulerDisagreement) -> str:
    comment = "".join(f"# {line}\n" for line in _disagreement_lines(disagreement))
    return comment + format_json_or_yaml(
        {"apiVersion": "v1", "kind": "List", "items": list(disagreement.manifests)}, "yaml"
    )


def _print_omissions_and_hints(listing: DisagreementList, output: str | None) -> None:
    if not listing.items:
        print_note("No disagreements in what could be read." if listing.notes else "No disagreements.")
    elif output is None:
        print_note("To get manifests that reproduce one, add its name and `--limit 1 -o yaml`.")
    if listing.explained:
        print_note(
            f"ganger left out {count_noun(listing.explained, 'difference')} "
            "caused by events shortly before or after the decision."
        )
    if listing.more:
        print_note("To see older disagreements, use --limit or --until.")
    for note in listing.notes or ():
        print_note(note)
