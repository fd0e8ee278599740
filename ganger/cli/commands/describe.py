"""`ganger describe`."""

import sys
from collections.abc import Sequence

import click

from ganger.cli import options
from ganger.cli.console import wrap_for_stream
from ganger.cli.errors import FromServer
from ganger.cli.options import pass_settings
from ganger.cli.source.backends import Objects, open_object_backend
from ganger.cli.source.objects import ApiObject
from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import POD, Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.labelled_manifests import gang_declared_by, gang_shown_by
from ganger.history.history import HistoryEntry
from ganger.questions.settings import Settings
from ganger.questions.targets import NamedObject, NameQuery, is_single_name, parse_named_targets
from ganger.tables.status_words import pod_group_name
from ganger.tables.unsafe_characters import replace_unsafe_characters
lazy from ganger.cli.text.describe import RelatedItems, kubectl_describe_lines

MAX_HISTORY_ENTRIES = 10


@click.command()
@click.argument("words", metavar="[KIND/]NAME...", nargs=-1, required=True, type=options.KindParam())
@options.namespace_option
@options.at_option
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings, words: tuple[str, ...], namespace: str, at: str | None, server: str | None
) -> None:
    """Print an object in detail, with its Events and recent history."""
    with open_object_backend(settings, server=server, at=at) as objects:
        for number, (kind, place, name) in enumerate(_find_named_objects(objects, words, namespace)):
            shown = objects.get_object(kind, place, name)
            entries = _recent_history(objects, Ref.parse(f"{kind.name}/{kind.key_of(place, name)}"))
            related = RelatedItems(
                _pods_of_group_or_node(objects, kind, shown), objects.events(kind, shown), entries
            )
            if number:
                print("\n")
            lines = kubectl_describe_lines(kind, shown, objects.table_facts(kind, shown), related)
            print(
                "\n".join(
                    wrap_for_stream(line, sys.stdout, hang=4)
                    for line in replace_unsafe_characters("\n".join(lines)).split("\n")
                )
            )


def _recent_history(objects: Objects, ref: Ref) -> Sequence[HistoryEntry]:
    """Return the last entries, the oldest first. A built-in object, such as a system class, has none."""
    try:
        return objects.newest_entries(ref, MAX_HISTORY_ENTRIES).items[::-1]
    except (NotFound, FromServer) as error:
        if error.reason != NotFound.reason:
            raise
        return ()


def _find_named_objects(objects: Objects, words: tuple[str, ...], namespace: str) -> list[NamedObject]:
    if is_single_name(words):
        names = [words]
    elif all("/" in word for word in words):
        names = [(word,) for word in words]
    else:
        return parse_named_targets(words, namespace)
    only = options.is_option_given("namespace")
    return [objects.resolve_name(NameQuery(name, namespace, only)).stored_object for name in names]


def _pods_of_group_or_node(objects: Objects, kind: Kind, shown: ApiObject) -> Sequence[ApiObject]:
    name = shown["metadata"]["name"]
    if kind.name == "PodGroup":
        return [
            pod for pod in objects.list_objects(POD, shown["metadata"]["namespace"]) if _is_member(pod, shown)
        ]
    if kind.name == "Node":
        return [pod for pod in objects.list_objects(POD, None) if pod["spec"].get("nodeName") == name]
    return ()


def _is_member(pod: ApiObject, group: ApiObject) -> bool:
    if gang := gang_declared_by(pod):
        return gang == gang_shown_by(group)
    return bool(pod_group_name(pod) == group["metadata"]["name"])
