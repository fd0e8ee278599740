"""The flags after a command that choose which store or cluster it reads.

`--store` and `--cluster` mean the same there as before the command. `kubectl ganger` also takes kubectl's
flags for who asks which cluster. A command that is printed as a hint repeats all these flags.
"""

import copy
import os
import re
import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import click
from click.core import ParameterSource

from ganger.cli.errors import FromServer
from ganger.domain.errors import GangerError
from ganger.questions.errors import CannotDo, WrongUse
from ganger.questions.settings import DEFAULT_CLUSTER, DEFAULT_STORE, ObservedCluster, Settings, is_store_file
from ganger.sources.api_server.overrides import NO_OVERRIDES, Overrides
from ganger.text.url_masking import mask_secrets
lazy from ganger.domain.kube.times import parse_duration_nanos

_OPTIONS: Final = {
    name: click.Option([f"--{name}"], metavar=metavar, multiple=True, help=text)
    for name, metavar, text in (
        ("store", "URL", "The store: the path of an SQLite file, or a PostgreSQL URL."),
        ("cluster", "NAME", "Name of the cluster in the store."),
    )
}
"""The store options, by the field of Settings that each sets."""

_COMMANDS_WITHOUT_STORE: Final = frozenset({"dump", "dump-command", "test", "version", "completion"})
_WITH_STORE_AND_CONTEXT: Final = frozenset({"record", "schedule", "serve"})
"""The commands for which `--context` does not replace the store."""

_STORE_OPTIONS_KEY: Final = "ganger.store_options"
"""The key in `Context.meta` for the values that were given after a command."""

_INSECURE_FLAG: Final = "--insecure-skip-tls-verify"

_HINT: Final = (
    r"`ganger ((?:why |changes |quota |history |reproduce |whatif|replay|apply"
    r"|db upgrade|db backup --salvage|log verify(?=`))[^`]*)`"
)
"""A command in a message that is meant for the source that is being read."""
_COMPLETE_HINT: Final = r" (-f|--from|--store|--cluster|--server|--context|--kubeconfig|--help)\b"


def add_store_options(name: str, command: click.Command) -> click.Command:
    """Add `--store` and `--cluster` to the command `name` and its subcommands, if they use a store.

    If the command already has kubectl's `--cluster` flag, that flag is left as it is.
    """
    if name in _COMMANDS_WITHOUT_STORE or command.callback is None:
        return command
    taken = {flag for each in command.params for flag in each.opts}
    added = [field for field in _OPTIONS if f"--{field}" not in taken]
    extended = copy.copy(command)
    extended.params = [*command.params, *(_OPTIONS[field] for field in added)]
    extended.callback = _wrap_with_store_options(name, command.callback, added)
    if isinstance(extended, click.Group):
        extended.commands = {word: add_store_options(name, each) for word, each in extended.commands.items()}
    return extended


def skip_store_options(words: Sequence[str]) -> Sequence[str]:
    """Return `words` without the leading `--store` and `--cluster` options."""
    while words and words[0].partition("=")[0] in (f"--{field}" for field in _OPTIONS):
        words = words[1 if "=" in words[0] else 2 :]
    return words


def _wrap_with_store_options(
    name: str, callback: Callable[..., object], fields: Sequence[str]
) -> Callable[..., object]:
    def apply_store_options(**options: Any) -> object:
        context = click.get_current_context()
        store_options = context.meta.setdefault(_STORE_OPTIONS_KEY, {})
        for field in fields:
            for value in options.pop(field):
                _validate_store_option(context, field, value, store_options)
                store_options[field] = value
        if store_options:
            if name not in _WITH_STORE_AND_CONTEXT or options.get("sources"):
                _reject_source_conflict(context, store_options, options)
            settings: Settings = context.obj
            # As before the command, a store replaces the cluster that `kubectl ganger` asks by default.
            observed = None if settings.overrides == NO_OVERRIDES else settings.observed
            context.obj = replace(settings, **store_options, observed=observed)
        try:
            return callback(**options)
        except WrongUse as error:
            raise click.UsageError(str(error), context) from error
        except GangerError as error:
            message = add_source_to_hints(str(error))
            if message == str(error) or isinstance(error, FromServer):
                raise
            raise CannotDo(message) from error

    return apply_store_options


def _validate_store_option(
    context: click.Context, field: str, value: str, store_options: Mapping[str, str]
) -> None:
    """Raise a usage error if `--store` or `--cluster` is empty, or given twice with different values."""
    if not value:
        raise click.BadParameter("must not be empty", context, param_hint=f"--{field}")
    root = context.find_root()
    is_before_command = root.get_parameter_source(field) is ParameterSource.COMMANDLINE
    earlier = store_options.get(field, root.params[field] if is_before_command else value)
    if earlier != value:
        values = f"{mask_secrets(earlier)!r} and {mask_secrets(value)!r}"
        raise click.UsageError(f"--{field} has two values, {values}: give only one", context)


def _reject_source_conflict(
    context: click.Context, store_options: Mapping[str, str], options: Mapping[str, Any]
) -> None:
    """Raise a usage error if `--store` or `--cluster` is combined with another source."""
    reads_cluster = any(options.get(each) for each in ("sources", "context", "kubeconfig"))
    if "store" in store_options and (reads_cluster or options.get("server") is not None):
        problem = "give only one of --store, --server, --context and -f"
    elif context.obj.overrides != NO_OVERRIDES:
        problem = (
            "kubectl's flags do not apply to a store: to choose a cluster in the store, put --cluster "
            "before the command"
        )
    elif reads_cluster and not is_store_file(options.get("sources", ())):
        problem = "--cluster names a cluster of a store here: give kubectl's flags to `kubectl ganger`"
    else:
        return
    raise click.UsageError(problem, context)


class DurationParam(click.ParamType[float]):
    """Whole seconds, or a duration as Go writes it."""

    name = "DURATION"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Return `value` in seconds."""
        nanos = parse_duration_nanos(f"{value}s" if value.isdecimal() else value)
        if nanos is None or nanos < 0:
            self.fail(f"{value!r} is not a duration, such as 5s or 1m30s", param, ctx)
        return nanos / 1e9


def _save_kubectl_flag_value(context: click.Context, option: click.Parameter, value: Any) -> None:
    """Store a kubectl flag as a kubeconfig override, which makes the command read a live cluster."""
    if value and isinstance(settings := context.obj, Settings):
        overrides = replace(settings.overrides, **{str(option.name): value})
        context.obj = replace(settings, observed=ObservedCluster(overrides=overrides))


def _kubectl_flag(*names: str, **details: Any) -> click.Option:
    return click.Option(names, callback=_save_kubectl_flag_value, expose_value=False, **details)


_KUBECTL_FLAGS: Final = (
    _kubectl_flag(
        "--cluster", metavar="NAME", help="The cluster of the kubeconfig, instead of the context's."
    ),
    _kubectl_flag("--user", metavar="NAME", help="The user of the kubeconfig, instead of the context's."),
    _kubectl_flag("--token", metavar="TOKEN", help="Bearer token for the API server."),
    _kubectl_flag("--as", "as_user", metavar="NAME", help="User to impersonate."),
    _kubectl_flag("--as-group", metavar="NAME", multiple=True, help="Group to impersonate; can be repeated."),
    _kubectl_flag("--as-uid", metavar="UID", help="UID to impersonate."),
    _kubectl_flag(
        "--request-timeout",
        "request_timeout_s",
        type=DurationParam(),
        help="How long to wait for the API server.",
    ),
    _kubectl_flag(_INSECURE_FLAG, is_flag=True, help="Do not check the certificate of the API server."),
)


def add_kubectl_flags(command: click.Command) -> click.Command:
    """Return `command` with kubectl's flags added, if it reads a kubeconfig."""
    if not any(each.name == "kubeconfig" for each in command.params):
        return command
    extended = copy.copy(command)
    extended.params = [*command.params, *_KUBECTL_FLAGS]
    return extended


def is_kubectl_plugin_flag(option: str, command: click.Command) -> bool:
    added = add_kubectl_flags(command).params[len(command.params) :]
    return any(option in flag.opts for flag in added)


def move_kubectl_flags_after_command(words: Sequence[str]) -> list[str]:
    """Move the flags of kubectl that stand before the command to directly after it.

    `--cluster` names a cluster of the store there, unless another flag chooses a running cluster instead.
    """
    connection = {"--context", "--kubeconfig", *(each.opts[0] for each in _KUBECTL_FLAGS)} - {"--cluster"}
    known = {"-n", "--namespace", "--store", "--cluster", *connection}
    leading: list[tuple[str, Sequence[str]]] = []
    while words and (flag := "-n" if words[0].startswith("-n") else words[0].partition("=")[0]) in known:
        length = 2 if words[0] == flag != _INSECURE_FLAG else 1
        leading.append((flag, words[:length]))
        words = words[length:]
    is_live = any(flag in connection for flag, _ in leading) and _WITH_STORE_AND_CONTEXT.isdisjoint(words[:1])
    staying = ("--store",) if is_live else ("--store", "--cluster")
    before = [word for flag, given in leading if flag in staying for word in given]
    after = [word for flag, given in leading if flag not in staying for word in given]
    if not words or words[0] in ("-h", "--help", "--version"):
        return [*before, *words]
    return [*before, words[0], *after, *words[1:]]


def normalize_boolean_flags(words: Iterable[str]) -> list[str]:
    """Rewrite kubectl's `--flag=true` to `--flag` and drop `--flag=false`, as click needs."""
    return [
        _INSECURE_FLAG if word == f"{_INSECURE_FLAG}=true" else word
        for word in words
        if word != f"{_INSECURE_FLAG}=false"
    ]


def add_source_to_hints(message: str) -> str:
    """Add the source flags to each suggested command in `message` that names no source."""
    if "`ganger " not in message:
        return message

    def complete(hint: re.Match[str]) -> str:
        return hint[0] if re.search(_COMPLETE_HINT, hint[1]) else f"`{hint_command(hint[1])}`"

    return re.sub(_HINT, complete, message)


def hint_command(words: str, *, cluster: str | None = None) -> str:
    """Return the command line that runs `words`, such as `why -A`, on the source of the running command.

    `cluster` names another cluster of the same store or server. Passwords and tokens are hidden.
    """
    context = click.get_current_context(silent=True)
    settings = None if context is None else context.find_object(Settings)
    if context is None or settings is None:
        return f"ganger {words}"
    command = words.partition(" ")[0]
    server = context.params.get("server")
    observed = settings.observed
    if command == "dump" and (observed is None or observed.files):
        return f"ganger {words}"  # it reads only a running cluster
    if observed is None or server is not None or command in ("db", "apply"):
        place = _store_flag("store", settings.store, DEFAULT_STORE)
        if server is not None:
            place = _format_flag("--server", mask_secrets(server))
        return f"ganger {words}{place}{_store_flag('cluster', cluster or settings.cluster, DEFAULT_CLUSTER)}"
    flags = [_format_flag("--from" if command == "whatif" else "-f", file) for file in observed.files]
    flags.append(_format_flag("--context", observed.context))
    flags.append(_format_flag("--kubeconfig", observed.kubeconfig))
    flags.append(format_kubectl_flags(observed.overrides))
    if command not in ("log", "replay"):
        flags += (_format_flag("--kinds", file) for file in settings.kind_files)
    return f"{context.find_root().info_name} {words}{''.join(flags)}"


def hint_command_at_same_moment(words: str) -> str:
    """Return `hint_command(words)`. A further `why` also gets the `--at` of the running command."""
    context = click.get_current_context(silent=True)
    at = context.params.get("at") if context and words.startswith("why ") else None
    return hint_command(words + _format_flag("--at", at))


def _store_flag(name: str, value: str, default: str) -> str:
    """Format `--store` or `--cluster`; nothing if the next command has this value without the flag."""
    if value == (os.environ.get(f"GANGER_{name.upper()}") or default):
        return ""
    is_file = os.access(value, os.F_OK)
    return _format_flag(f"--{name}", value if is_file else mask_secrets(value))


def _format_flag(flag: str, value: object) -> str:
    return "" if value is None else f" {flag} {shlex.quote(str(value))}"


def format_kubectl_flags(overrides: Overrides) -> str:
    """Format kubeconfig overrides as shell-quoted kubectl flags, with `$TOKEN` in place of the token."""
    words = []
    for flag in _KUBECTL_FLAGS:
        given = getattr(overrides, str(flag.name))
        for value in filter(None, given if flag.multiple else [given]):
            text = f"{value:f}".rstrip("0").rstrip(".") + "s" if isinstance(value, float) else str(value)
            written = '"$TOKEN"' if flag.name == "token" else shlex.quote(text)
            words += [flag.opts[0]] if flag.is_flag else [flag.opts[0], written]
    return "".join(f" {word}" for word in words)
