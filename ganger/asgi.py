"""The factory for another ASGI server, as in `uvicorn --factory ganger.asgi:create_app`, and for tests."""

import os
from collections.abc import Sequence
from pathlib import Path

import click

from ganger.api.app import Application
from ganger.api.auth.policy_setup import BadServerOptions
from ganger.api.auth.server_options import KUBERNETES, AccessOptions
from ganger.api.embedding import open_application
from ganger.cli.options import HostNameParam
from ganger.library.arguments import StrPath
from ganger.questions.settings import DEFAULT_CLUSTER, DEFAULT_STORE


def create_app(
    store: StrPath | None = None,
    *,
    cluster: str | None = None,
    auth: StrPath | None = None,
    allowed_hosts: str | Sequence[str] | None = None,
    token_audiences: str | Sequence[str] | None = None,
    read_only: bool | None = None,
    context: str | None = None,
    kubeconfig: StrPath | None = None,
) -> Application:
    """Return the application of `ganger serve`, and start its scheduler. Raises GangerError.

    The arguments are the options of that command. `store` is the path of an SQLite file, which is created if
    it is missing, or a PostgreSQL URL. For an argument that is None, its environment variable counts, such
    as GANGER_STORE; `context` and `kubeconfig` default as for kubectl.

    `auth` is "kubernetes", the path of a file of tokens, or "none". A call that names its `store` can leave
    it out, and then only the server's own account and root get answers, on this machine.
    """
    auth = _read_text(auth, "GANGER_AUTH")
    if auth is None and store is None:
        raise BadServerOptions(
            "GANGER_AUTH: Required value: ganger cannot know who can reach this server: "
            "set it to kubernetes, to a file of tokens, or to none to allow everything to everyone. "
            'In a test, call create_app(store="PATH")'
        )
    if (context or kubeconfig) and auth != KUBERNETES:
        raise BadServerOptions('context and kubeconfig are only for auth="kubernetes"')
    options = AccessOptions(
        auth=auth,
        token_audiences=_read_list(token_audiences, "GANGER_TOKEN_AUDIENCES"),
        allowed_hosts=_read_host_names(allowed_hosts),
        read_only=_read_flag("GANGER_READ_ONLY") if read_only is None else read_only,
        context=context,
        kubeconfig=None if kubeconfig is None else Path(kubeconfig),
    )
    store_url = _read_text(store, "GANGER_STORE") or DEFAULT_STORE
    cluster_name = _read_text(cluster, "GANGER_CLUSTER") or DEFAULT_CLUSTER
    return open_application(store_url, cluster_name, options)


def _read_text(given: StrPath | None, variable: str) -> str | None:
    """Return the argument, or else the environment variable; None if neither has a value."""
    if given is None:
        return os.environ.get(variable) or None
    if given == "":
        argument = variable.removeprefix("GANGER_").lower()
        raise BadServerOptions(f'{argument}: Invalid value: "": must not be empty')
    return os.fspath(given)


def _read_list(given: str | Sequence[str] | None, variable: str) -> tuple[str, ...]:
    if given is None:
        given = os.environ.get(variable, "")
    if isinstance(given, str):
        return tuple(given.replace(",", " ").split())
    return tuple(given)


def _read_host_names(given: str | Sequence[str] | None) -> tuple[str, ...]:
    variable = "GANGER_ALLOWED_HOSTS"
    try:
        return tuple(HostNameParam().convert(name, None, None) for name in _read_list(given, variable))
    except click.BadParameter as error:
        source = variable if given is None else "allowed_hosts"
        raise BadServerOptions(f"{source}: {error.message}") from None


def _read_flag(variable: str) -> bool:
    value = os.environ.get(variable) or "false"
    if value not in ("true", "false"):
        raise BadServerOptions(f'{variable}: Invalid value: "{value}": must be true or false')
    return value == "true"
