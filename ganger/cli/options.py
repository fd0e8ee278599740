"""Options and arguments that several subcommands have."""

import re
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import wraps
from pathlib import Path
from typing import Any, Protocol, cast

import click
from click.core import ParameterSource
from click.shell_completion import CompletionItem

from ganger.domain.kube.kinds import KINDS
from ganger.interpreting.admission.label_selectors import LabelSelector, parse_label_selector
from ganger.questions.moments import STORE_MOMENT_PATTERN, normalize_moment
from ganger.questions.settings import DEFAULT_NAMESPACE, STDIO_PATH, ObservedCluster, Settings, is_store_file
from ganger.sources.api_server.overrides import NO_OVERRIDES
lazy from ganger.domain.kube.quantities import to_whole_units
lazy from ganger.history.times.moments import parse_duration_us
lazy from ganger.questions.manifest_files import read_job_kinds
lazy from ganger.sources.api_server.opening import resolve_cluster_access

pass_settings = click.make_pass_decorator(Settings)


class Decorator(Protocol):
    """Adds options to a command, and keeps its type."""

    def __call__[Command: Callable[..., object]](self, command: Command, /) -> Command: ...


class KindParam(click.ParamType[str]):
    """An argument that is a resource kind (singular, plural or short name) or `KIND/NAME`."""

    name = "KIND"

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem]:
        return [
            CompletionItem(kind.singular) for kind in KINDS if kind.singular.startswith(incomplete.lower())
        ]


class RetentionParam(click.ParamType[int]):
    name = "AGE"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        """Return `value` in microseconds."""
        try:
            return parse_duration_us(value) or self.fail(f"{value!r} must be longer than 0", param, ctx)
        except ValueError as error:
            self.fail(f"{value!r} {error}", param, ctx)


class BytesParam(click.ParamType[int]):
    name = "SIZE"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        fault = f"{value!r} must be a size such as 100Gi"
        try:
            size = to_whole_units(value)
        except ValueError:
            self.fail(fault, param, ctx)
        return size if size > 0 else self.fail(fault, param, ctx)


class MomentParam(click.ParamType[str]):
    """An option for a log position, time or age."""

    name = "MOMENT"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        try:
            return normalize_moment(value)
        except ValueError as error:
            self.fail(str(error), param, ctx)


class MomentOrFileParam(MomentParam):
    """An option for a log position, time or age, or for the path of a cluster dump."""

    name = "MOMENT|FILE"

    def convert(  # type: ignore[override]
        self, value: str | Path, param: click.Parameter | None, ctx: click.Context | None
    ) -> str | Path:
        path = Path(value)
        if path == STDIO_PATH or path.exists():
            return path
        if path.suffix and STORE_MOMENT_PATTERN.fullmatch(str(value)) is None:
            self.fail(f"there is no file {str(value)!r}", param, ctx)
        return super().convert(str(value), param, ctx)


class SelectorParam(click.ParamType[LabelSelector]):
    name = "SELECTOR"

    def convert(
        self, value: str | LabelSelector, param: click.Parameter | None, ctx: click.Context | None
    ) -> LabelSelector:
        if not isinstance(value, str):
            return value
        try:
            return parse_label_selector(value)
        except ValueError as error:
            self.fail(f"{value!r}: {error}", param, ctx)


class SecondsParam(click.ParamType[float]):
    name = "SECONDS"

    def convert(self, value: str | float, param: click.Parameter | None, ctx: click.Context | None) -> float:
        if not isinstance(value, str):
            return value
        number = value.removesuffix("s")
        if not (number.isascii() and number.replace(".", "", 1).isdecimal()):
            self.fail(f"{value!r} is not a number of seconds, such as 5s or 0.5", param, ctx)
        return float(number)


class HostNameParam(click.ParamType[str]):
    name = "NAME"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        if re.fullmatch(r"\w[-\w.]*", value, flags=re.ASCII) is None:
            self.fail(f"{value!r} is not a host name, such as ganger.example.com", param, ctx)
        return value


class NamespaceParam(click.ParamType[str]):
    name = "NAME"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        if re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", value) is None:
            self.fail(f"{value!r} must be a lowercase RFC 1123 label, such as team-a", param, ctx)
        return value


class WholeNumber(click.IntRange):
    """An integer option with a range, by default limited to the API's 64 bits."""

    name = "whole number"

    def __init__(self, least: int, most: int | None = None) -> None:
        super().__init__(least, most)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        """Check the 64 bits apart from the range, so that the help does not print them."""
        return click.IntRange(self.min, 2**63 - 1).convert(super().convert(value, param, ctx), param, ctx)


namespace_option: Decorator = click.option(
    "-n",
    "--namespace",
    metavar="NAME",
    default=DEFAULT_NAMESPACE,
    show_default=True,
    help="Namespace of the object. With --context, the default is the namespace of the context.",
)
given_namespace_option: Decorator = click.option(
    "-n",
    "--namespace",
    metavar="NAME",
    help="Namespace for manifests that have none. A manifest with a different namespace is rejected.",
)
followed_namespaces_option: Decorator = click.option(
    "-n",
    "--namespace",
    "namespaces",
    type=NamespaceParam(),
    multiple=True,
    help="Follow only this namespace of a running cluster; can be repeated. Default: all.",
)
at_option: Decorator = click.option(
    "--at",
    type=MomentParam(),
    help="Use the state at a position (120), a time (02:00, 'yesterday 14:30') or an age (2h).",
)
server_option: Decorator = click.option(
    "--server", metavar="URL", help="Ask a running `ganger serve` instead of the store."
)
context_option: Decorator = click.option(
    "--context", metavar="NAME", help="Ask about the cluster of this kubeconfig context."
)
kubeconfig_option: Decorator = click.option(
    "--kubeconfig",
    metavar="FILE",
    type=click.Path(path_type=Path),
    help="Kubeconfig to use, instead of $KUBECONFIG or ~/.kube/config.",
)


def _load_job_kinds_into_settings(context: click.Context, _: click.Parameter, paths: tuple[str, ...]) -> None:
    paths = tuple(filter(None, paths))  # as in PATH, the variable can have an empty entry
    if paths and not context.resilient_parsing:
        context.obj = replace(_settings_of(context), declarations=read_job_kinds(paths), kind_files=paths)


kinds_option: Decorator = click.option(
    "--kinds",
    type=click.Path(),
    metavar="FILE",
    multiple=True,
    envvar="GANGER_KINDS",
    show_envvar=True,
    expose_value=False,
    callback=_load_job_kinds_into_settings,
    help="Also recognize the kinds of job that the JobKinds in this file declare. Can be repeated.",
)


def saved_files_option(*names: str) -> Decorator:
    """Return the option for the files of a saved cluster, which the command gets as `sources`."""
    return click.option(
        *names,
        "sources",
        type=click.Path(path_type=Path),
        metavar="FILE|-",
        multiple=True,
        help="Ask about the cluster saved in a file, folder or archive: the output of `kubectl get -o "
        "yaml`, a support bundle, a recorded watch, or an audit log. Can be repeated. Also accepts a "
        "single exported log or store.",
    )


def cluster_source_options(*names: str, files: str = "--from") -> Decorator:
    """Return a decorator that adds `--context`, `--kubeconfig`, `--kinds` and an option for dump files."""

    def decorate[Command: Callable[..., object]](command: Command) -> Command:
        @wraps(command)
        def apply_source_options(
            *args: object,
            sources: tuple[Path, ...],
            context: str | None,
            kubeconfig: Path | None,
            **options: Any,
        ) -> object:
            _reject_file_arguments(options.get("words", ()), names[0] if names else files)
            overrides = _settings_of(click.get_current_context()).overrides
            asked = ObservedCluster(sources, context, kubeconfig, overrides)
            if asked != ObservedCluster():
                _use_cluster_instead_of_store(asked, options.get("server"))
            if is_option_given("namespace"):
                _set_observed_namespace(options["namespace"])
            return command(*args, **_default_to_context_namespace(options))

        for option in (kinds_option, kubeconfig_option, context_option, saved_files_option(*names, files)):
            apply_source_options = option(apply_source_options)
        return cast(Command, apply_source_options)

    return decorate


def log_file_option(argument: str | None = None) -> Decorator:
    """Return a decorator that adds `-f` for one log or store, which sets `Settings.file` or the store.

    With `argument`, the file can also be given as an argument of that name.
    """

    def decorate[Command: Callable[..., object]](command: Command) -> Command:
        @wraps(command)
        def apply_log_file(*args: object, sources: tuple[Path, ...], **options: Any) -> object:
            if argument is not None and (file := options.pop(argument)) is not None:
                sources = (*sources, file)
            if len(sources) > 1:
                raise click.UsageError("give only one file to read", click.get_current_context())
            if sources:
                _use_cluster_instead_of_store(ObservedCluster(sources), options.get("server"))
            return command(*args, **options)

        path = click.Path(path_type=Path)
        if argument is not None:
            click.argument(argument, type=path, required=False)(apply_log_file)
        text = "Read this exported log or SQLite store."
        option = click.option(
            "-f", "--filename", "sources", type=path, metavar="FILE|-", multiple=True, help=text
        )
        return cast(Command, option(apply_log_file))

    return decorate


def _reject_file_arguments(words: Iterable[str], option: str) -> None:
    for word in words:
        if Path(word).suffix and Path(word).is_file():
            text = f"for a file, use {option} {word}"
            raise click.UsageError(text, click.get_current_context())


def _use_cluster_instead_of_store(cluster: ObservedCluster, server: object) -> None:
    """Make the current command read `cluster` instead of the store. Reject conflicting options.

    If its file is a store, the command opens that store.
    """
    context = click.get_current_context()
    if server is not None:
        raise click.UsageError("give either --server or a cluster to read, not both", context)
    if cluster.files and (cluster.context or cluster.kubeconfig):
        raise click.UsageError("give either --from or --context, not both", context)
    if cluster.files and cluster.overrides != NO_OVERRIDES:
        raise click.UsageError("kubectl's flags are for a running cluster, not for a file", context)
    if is_store_file(cluster.files):
        context.obj = replace(
            _settings_of(context), store=str(cluster.files[0]), observed=None, is_store_given_as_file=True
        )
    else:
        context.obj = replace(_settings_of(context), observed=cluster)


def _set_observed_namespace(namespace: str) -> None:
    context = click.get_current_context()
    if (observed := _settings_of(context).observed) is not None:
        context.obj = replace(_settings_of(context), observed=replace(observed, namespace=namespace))


def _default_to_context_namespace(options: dict[str, Any]) -> dict[str, Any]:
    """Return `options` with the namespace from the kubeconfig, if a live cluster is read without `-n`."""
    cluster = _settings_of(click.get_current_context()).observed
    is_running = cluster is not None and not cluster.files and options.get("server") is None
    if cluster is None or not is_running or "namespace" not in options or is_option_given("namespace"):
        return options
    access = resolve_cluster_access(cluster.context, cluster.kubeconfig, overrides=cluster.overrides)
    return {**options, "namespace": access.namespace}


def is_option_given(option: str) -> bool:
    source = click.get_current_context().get_parameter_source(option)
    return source not in (None, ParameterSource.DEFAULT)


def _settings_of(context: click.Context) -> Settings:
    settings = context.find_object(Settings)
    assert settings is not None, "the group has made it"
    return settings


files_option: Decorator = click.option(
    "-f",
    "--filename",
    "files",
    metavar="PATH|-",
    multiple=True,
    help="A manifest, a folder of manifests, or - for standard input; can be repeated.",
)
recursive_option: Decorator = click.option("-R", "--recursive", is_flag=True, help="Also read subfolders.")
dry_run_option: Decorator = click.option(
    "--dry-run", is_flag=True, help="Only print what would happen; change nothing."
)


def order_option(items: str) -> Decorator:
    return click.option(
        "--order",
        type=click.Choice(["oldest", "newest"]),
        default="oldest",
        show_default=True,
        help=f"Which {items} come first.",
    )


def output_option(*formats: str) -> Decorator:
    return click.option("-o", "--output", type=click.Choice(formats), help="Output format.")
