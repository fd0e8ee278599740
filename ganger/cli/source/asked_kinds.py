"""What must be read of a saved or running cluster for a question about one name."""

from dataclasses import replace

from ganger.cli.settings import ObservedCluster
from ganger.cli.targets import split_name


def read_for(words: tuple[str, ...], observed: ObservedCluster) -> tuple[tuple[str, ...], ObservedCluster]:
    """`words` with the full name of their kind, and `observed` with that kind."""
    words = _with_full_kind(words, observed)
    name = split_name(words)
    if name.namespace and not observed.files:  # it may be the only namespace that the user can read
        observed = replace(observed, namespace=name.namespace)
    return words, replace(observed, kind=name.kind or "")


def _with_full_kind(words: tuple[str, ...], observed: ObservedCluster) -> tuple[str, ...]:
    """A running cluster knows the short names of all its kinds."""
    kind = split_name(words).kind
    if kind is None or observed.files:
        return words
    from ganger.sources.api_server.opening import find_access, is_unknown_word, spelt_out

    if not is_unknown_word(kind):
        return words
    access = find_access(observed.context, observed.kubeconfig, overrides=observed.overrides)
    return (spelt_out(access, kind) + words[0].removeprefix(kind), *words[1:])
