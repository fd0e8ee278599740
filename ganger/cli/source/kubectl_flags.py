"""kubectl's flags for who asks which cluster. `kubectl ganger` takes them after a command."""

import copy
import shlex
from collections.abc import Iterable
from dataclasses import replace
from typing import Any, Final

import click

from ganger.cli.settings import ObservedCluster, Settings
from ganger.sources.api_server.overrides import Overrides

_INSECURE: Final = "--insecure-skip-tls-verify"


class RequestTimeout(click.ParamType):
    """Whole seconds, or a duration as Go writes it."""

    name = "DURATION"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """`value` in seconds."""
        from ganger.domain.kube.times import nanoseconds_in

        nanos = nanoseconds_in(f"{value}s" if value.isdecimal() else value)
        if nanos is None or nanos < 0:
            self.fail(f"{value!r} is not a duration, such as 5s or 1m30s", param, ctx)
        return nanos / 1e9


def _override(context: click.Context, option: click.Parameter, value: Any) -> None:
    """Have the command ask a running cluster, with `value` in place of what the kubeconfig says."""
    if value and isinstance(settings := context.obj, Settings):
        overrides = replace(settings.overrides, **{str(option.name): value})
        context.obj = replace(settings, observed=ObservedCluster(overrides=overrides))


def _flag(*names: str, **details: Any) -> click.Option:
    return click.Option(names, callback=_override, expose_value=False, **details)


_FLAGS: Final = (
    _flag("--cluster", metavar="NAME", help="The cluster of the kubeconfig, instead of the context's."),
    _flag("--user", metavar="NAME", help="The user of the kubeconfig, instead of the context's."),
    _flag("--token", metavar="TOKEN", help="Bearer token for the API server."),
    _flag("--as", "as_user", metavar="NAME", help="User to impersonate."),
    _flag("--as-group", metavar="NAME", multiple=True, help="Group to impersonate; can be repeated."),
    _flag("--as-uid", metavar="UID", help="UID to impersonate."),
    _flag(
        "--request-timeout",
        "request_timeout_s",
        type=RequestTimeout(),
        help="How long to wait for the API server.",
    ),
    _flag(_INSECURE, is_flag=True, help="Do not check the certificate of the API server."),
)


def with_kubectl_flags(command: click.Command) -> click.Command:
    """`command`, with the flags if it reads a kubeconfig."""
    if not any(each.name == "kubeconfig" for each in command.params):
        return command
    extended = copy.copy(command)
    extended.params = [*command.params, *_FLAGS]
    return extended


def is_only_of_plugin(option: str, command: click.Command) -> bool:
    """Whether `command` takes `option` after `kubectl ganger`, and not after `ganger`."""
    added = with_kubectl_flags(command).params[len(command.params) :]
    return any(option in flag.opts for flag in added)


def without_truth_values(words: Iterable[str]) -> list[str]:
    """`words`, in which kubectl's `--flag=true` is `--flag` and `--flag=false` is left out, for click."""
    return [
        _INSECURE if word == f"{_INSECURE}=true" else word for word in words if word != f"{_INSECURE}=false"
    ]


def flags_of(overrides: Overrides) -> str:
    """`overrides` for a shell, each flag after a space. A variable stands for the token."""
    words = []
    for flag in _FLAGS:
        given = getattr(overrides, str(flag.name))
        for value in filter(None, given if flag.multiple else [given]):
            text = f"{value:f}".rstrip("0").rstrip(".") + "s" if isinstance(value, float) else str(value)
            written = '"$TOKEN"' if flag.name == "token" else shlex.quote(text)
            words += [flag.opts[0]] if flag.is_flag else [flag.opts[0], written]
    return "".join(f" {word}" for word in words)
