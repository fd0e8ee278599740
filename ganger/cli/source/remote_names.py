"""Asks a server what a name means. The server has the same resolver as the command."""

from ganger.cli.errors import FromServer
from ganger.cli.source.client import Client
from ganger.questions.errors import CannotDo
from ganger.questions.named_objects import Purpose, ResolvedName, find_stored_kind, is_well_known_kind
from ganger.questions.notes import print_note
from ganger.questions.targets import NameQuery, split_name

_NO_RIGHT_TO_ROUTE = "cannot get path"


def resolve_name_on_server(
    client: Client, target: NameQuery, purpose: Purpose, at: str | None
) -> ResolvedName:
    """Return what the user has named, and print its notes. Raises FromServer, CannotDo and WrongUse.

    A name with a kind is taken as it is if the user may not search, and has rights only to single objects.
    """
    kind, namespace, name = split_name(target.words)
    try:
        resolved = client.find_name(target, purpose, at=at)
    except FromServer as refusal:
        may_not_search = _NO_RIGHT_TO_ROUTE in refusal.message
        if may_not_search and kind is None:
            raise CannotDo(
                f"{client.who} cannot search for {name!r}: give KIND/NAMESPACE/NAME. {refusal}"
            ) from refusal
        is_surely_kind = namespace is not None or is_well_known_kind(kind or "")
        may_ask_directly = may_not_search or (refusal.reason == "Forbidden" and is_surely_kind)
        if kind is None or not may_ask_directly:
            raise
        return _as_typed(kind, namespace or target.namespace, name)
    for note in resolved.notes:
        print_note(note)
    return resolved


def _as_typed(kind_word: str, namespace: str, name: str) -> ResolvedName:
    if (kind := find_stored_kind(kind_word)) is not None:
        return ResolvedName(f"{kind.name}/{kind.key_of(namespace, name)}")
    job = f"{kind_word}/{namespace}/{name}"
    return ResolvedName(job, job)
