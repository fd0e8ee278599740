"""`--store` and `--cluster` after a command, where they mean the same as before the command."""

import copy
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import click
from click.core import ParameterSource

from ganger.cli.settings import Settings
from ganger.domain.kube.locations import shown
from ganger.sources.api_server.overrides import NO_OVERRIDES

_OPTIONS: Final = {
    name: click.Option([f"--{name}"], metavar=metavar, multiple=True, help=text)
    for name, metavar, text in (
        ("store", "URL", "Path of an SQLite file, or an SQLAlchemy URL."),
        ("cluster", "NAME", "Name of the cluster in the store."),
    )
}
"""By the field of Settings that each option sets."""

_WITHOUT_STORE: Final = frozenset({"dump", "dump-command", "test", "version", "completion"})
_WITH_STORE_AND_CONTEXT: Final = frozenset({"record", "schedule", "serve"})
"""The commands for which `--context` does not replace the store."""

_GIVEN: Final = "ganger.store_options"
"""The key in `Context.meta` for the values that were given after a command."""


def with_store_options(name: str, command: click.Command) -> click.Command:
    """The command `name` and its subcommands, with the options if they use a store.

    A command that has kubectl's `--cluster` keeps that meaning.
    """
    if name in _WITHOUT_STORE or command.callback is None:
        return command
    taken = {flag for each in command.params for flag in each.opts}
    added = [field for field in _OPTIONS if f"--{field}" not in taken]
    extended = copy.copy(command)
    extended.params = [*command.params, *(_OPTIONS[field] for field in added)]
    extended.callback = _with_settings(name, command.callback, added)
    if isinstance(extended, click.Group):
        extended.commands = {word: with_store_options(name, each) for word, each in extended.commands.items()}
    return extended


def after_store_options(words: Sequence[str]) -> Sequence[str]:
    """`words` without the `--store` and `--cluster` at their beginning."""
    while words and words[0].partition("=")[0] in (f"--{field}" for field in _OPTIONS):
        words = words[1 if "=" in words[0] else 2 :]
    return words


def _with_settings(
    name: str, callback: Callable[..., object], fields: Sequence[str]
) -> Callable[..., object]:
    def run(**options: Any) -> object:
        context = click.get_current_context()
        given = context.meta.setdefault(_GIVEN, {})
        for field in fields:
            for value in options.pop(field):
                _check_value(context, field, value, given)
                given[field] = value
        if given:
            if name not in _WITH_STORE_AND_CONTEXT:
                _check_source(context, given, options)
            settings: Settings = context.obj
            # As before the command, a store replaces the cluster that `kubectl ganger` asks by default.
            observed = None if settings.overrides == NO_OVERRIDES else settings.observed
            context.obj = replace(settings, **given, observed=observed)
        return callback(**options)

    return run


def _check_value(context: click.Context, field: str, value: str, given: Mapping[str, str]) -> None:
    """Raise a usage error if `value` is empty, or if the command line had another value earlier."""
    if not value:
        raise click.BadParameter("must not be empty", context, param_hint=f"--{field}")
    root = context.find_root()
    is_before_command = root.get_parameter_source(field) is ParameterSource.COMMANDLINE
    earlier = given.get(field, root.params[field] if is_before_command else value)
    if earlier != value:
        values = f"{shown(earlier)!r} and {shown(value)!r}"
        raise click.UsageError(f"--{field} has two values, {values}: give only one", context)


def _check_source(context: click.Context, given: Mapping[str, str], options: Mapping[str, Any]) -> None:
    """Raise a usage error if the command would read another source, and ignore what is `given`."""
    reads_cluster = any(options.get(each) for each in ("sources", "context", "kubeconfig"))
    if "store" in given and (reads_cluster or options.get("server") is not None):
        problem = "give only one of --store, --server, --context and -f"
    elif context.obj.overrides != NO_OVERRIDES:
        problem = "kubectl's flags are not for a store; for its clusters, put --cluster before the command"
    elif reads_cluster:
        problem = "--cluster names a cluster of a store here: give kubectl's flags to `kubectl ganger`"
    else:
        return
    raise click.UsageError(problem, context)
