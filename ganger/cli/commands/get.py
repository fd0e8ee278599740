"""`ganger get`."""

import sys
from collections.abc import Sequence

import click

from ganger.cli import options
from ganger.cli.console import align_columns, current_screen, wants_colour
from ganger.cli.errors import FromServer
from ganger.cli.options import pass_settings
from ganger.cli.source.backends import Objects, open_object_backend
from ganger.cli.source.namespace_hints import print_namespace_hints
from ganger.cli.source.objects import ApiObject, labels_of
from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, WORKLOAD, Kind, kind_or_event_named
from ganger.interpreting.admission.label_selectors import LabelSelector, matches_labels
from ganger.questions.notes import collect_notes, print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NamedObject, NameQuery, is_single_name, parse_targets, split_name
from ganger.tables.printer_columns import Header
from ganger.tables.unsafe_characters import escape_to_one_line
lazy from ganger.cli.text.tables import print_table
lazy from ganger.tables.object_output import format_json_or_yaml

Tables = dict[tuple[Kind, tuple[Header, ...]], list[tuple[ApiObject, list[str]]]]
"""Objects and their cells, by kind and the headers of the table."""

_ESSENTIAL_COLUMNS = ("NAMESPACE", "NAME", "STATUS", "OBJECT", "MESSAGE")

_KINDS_OF_ALL = (POD, POD_GROUP, COMPOSITE_POD_GROUP, WORKLOAD)


@click.command()
@click.argument("words", metavar="KIND [NAME]...", nargs=-1, required=True, type=options.KindParam())
@options.namespace_option
@click.option("-A", "--all-namespaces", is_flag=True, help="List objects of all namespaces.")
@click.option(
    "-l",
    "--selector",
    type=options.SelectorParam(),
    default=(),
    help="Only objects with these labels: a=b, a!=b, a in (b,c), a notin (b,c), a, !a, joined by commas.",
)
@options.output_option("json", "yaml", "wide", "name")
@options.at_option
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    all_namespaces: bool,
    selector: LabelSelector,
    output: str | None,
    at: str | None,
    server: str | None,
) -> None:
    """Print objects as a table, JSON or YAML.

    KIND is singular, plural or a short name: pods, po, podgroup, pg, node, no. Separate several kinds with
    commas. `all` stands for Pods, PodGroups, CompositePodGroups and Workloads. KIND/NAME and NAMESPACE/NAME
    work, too. `get events` prints the Kubernetes Events of the last hour. For older Events, give a name or
    use `describe`.
    """
    if wants_all := "all" in words[0].split(","):
        words = _with_all_expanded(words)
    place = None if all_namespaces else namespace
    with open_object_backend(settings, server=server, at=at) as objects:
        targets = _find_targets(objects, words, namespace)
        if any(target.name for target in targets) and (all_namespaces or selector):
            raise click.UsageError("give either names or -A and -l, not both")
        if output in (None, "wide"):
            tables = _build_tables(objects, targets, place, selector)
            with_kinds = wants_all or len(tables) > 1
            _print_tables(tables, wide=output == "wide", namespaces=all_namespaces, with_kinds=with_kinds)
            nothing = not tables
        else:
            selected = [
                (kind, shown)
                for kind, namespace, name in targets
                for shown in _select_objects(objects, kind, namespace if name else place, name, selector)
            ]
            if output == "name":
                for kind, shown in selected:
                    print(escape_to_one_line(f"{kind.singular}/{shown['metadata']['name']}"))
            else:
                _print_manifests(
                    [shown for _, shown in selected], output, one=_is_single_named_object(targets)
                )
            nothing = output == "name" and not selected
        if nothing:
            _print_no_resources_found(objects, targets, place, selector)


def _with_all_expanded(words: tuple[str, ...]) -> tuple[str, ...]:
    """Replace `all` in a list of kinds by the kinds that it stands for, so that each kind is named once."""
    if len(words) > 1:
        raise click.UsageError("`all` takes no names: use KIND NAME, or all,KIND for further kinds")
    kinds: list[Kind] = []
    for word in words[0].split(","):
        kinds += _KINDS_OF_ALL if word == "all" else [kind_or_event_named(word)]
    return (",".join(dict.fromkeys(kind.plural for kind in kinds)),)


def _find_targets(objects: Objects, words: tuple[str, ...], namespace: str) -> list[NamedObject]:
    """Parse the words as kubectl does. If they begin with no such kind, take them as printed names."""
    try:
        return parse_targets(words, namespace, kind_or_event_named)
    except NotFound:
        only = options.is_option_given("namespace")
        if any("/" in word for word in words):
            names = [words] if is_single_name(words) else [(word,) for word in words]
            return [objects.resolve_name(NameQuery(name, namespace, only)).stored_object for name in names]
        if is_single_name(words) and (
            named := _find_by_whole_name(objects, NameQuery(words, namespace, only))
        ):
            return [named]
        raise


def _find_by_whole_name(objects: Objects, target: NameQuery) -> NamedObject | None:
    """Return the object with exactly this name. Any other word is more likely a kind that ganger lacks."""
    try:
        with collect_notes() as notes:
            resolved = objects.resolve_name(target)
    except (NotFound, FromServer) as error:
        if error.reason != NotFound.reason:
            raise
        return None
    if resolved.named.name != split_name(target.words).name:
        return None
    for note in notes:
        print_note(note)
    return resolved.stored_object


def _select_objects(
    objects: Objects, kind: Kind, namespace: str | None, name: str, selector: LabelSelector
) -> list[ApiObject]:
    if name:
        assert namespace is not None
        return [objects.get_object(kind, namespace, name)]
    return [
        shown for shown in objects.list_objects(kind, namespace) if matches_labels(selector, labels_of(shown))
    ]


def _is_single_named_object(targets: Sequence[NamedObject]) -> bool:
    return len(targets) == 1 and bool(targets[0].name)


def _print_manifests(manifests: Sequence[ApiObject], output: str, *, one: bool) -> None:
    body = manifests[0] if one else {"apiVersion": "v1", "kind": "List", "items": list(manifests)}
    sys.stdout.write(format_json_or_yaml(body, output))


def _build_tables(
    objects: Objects, targets: Sequence[NamedObject], namespace: str | None, selector: LabelSelector
) -> Tables:
    tables: Tables = {}
    for kind, own, name in targets:
        found, table = objects.objects_and_table(kind, own if name else namespace, name)
        rows = [
            (shown, cells)
            for shown, cells in zip(found, table.rows, strict=True)
            if matches_labels(selector, labels_of(shown))
        ]
        if rows:
            tables.setdefault((kind, table.headers), []).extend(rows)
    return tables


def _print_tables(tables: Tables, *, wide: bool, namespaces: bool, with_kinds: bool) -> None:
    for number, ((kind, headers), rows) in enumerate(tables.items()):
        if number:
            print()
        names = [header.name.upper() for header in headers]
        if with_kinds and "NAME" in names:
            place = names.index("NAME")
            for _, cells in rows:
                cells[place] = f"{kind.singular}/{cells[place]}"
        printed = [column for column, header in enumerate(headers) if wide or not header.wide]
        table = [[cells[column] for column in printed] for cells in [names, *(cells for _, cells in rows)]]
        if namespaces and kind.namespaced:
            first = ["NAMESPACE", *(shown["metadata"]["namespace"] for shown, _ in rows)]
            table = [[cell, *cells] for cell, cells in zip(first, table, strict=True)]
        _print_table_fitted_to_screen(table, wide=wide)


def _print_table_fitted_to_screen(table: Sequence[Sequence[str]], *, wide: bool) -> None:
    """Print a table. On a narrow screen, drop its last columns unless `wide` is set."""
    lines, screen = align_columns(table), current_screen()
    if not wants_colour(sys.stdout) and (screen.is_pipe or max(map(len, lines)) <= screen.width):
        print("\n".join(lines))  # the same lines, without the time to import rich
        return
    headers, *rows = table
    sides = "".join("~" if each == "MESSAGE" else "<" for each in headers)
    spare = () if wide else [each for each in reversed(headers) if each not in _ESSENTIAL_COLUMNS]
    print_table(headers, rows, align=sides, spare=spare)


def _print_no_resources_found(
    objects: Objects, targets: Sequence[NamedObject], namespace: str | None, selector: LabelSelector
) -> None:
    kinds = [kind for kind, _, _ in targets if kind.namespaced]
    if namespace is None or not kinds:
        print_note("No resources found")
        return
    print_note(f"No resources found in {namespace} namespace.")
    elsewhere = (shown for kind in kinds for shown in _select_objects(objects, kind, None, "", selector))
    print_namespace_hints(
        objects.source, namespace, lambda: (each["metadata"]["namespace"] for each in elsewhere)
    )
