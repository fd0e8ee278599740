"""The factory for another ASGI server: `uvicorn --factory ganger.asgi:create_app`."""

import os

import click

from ganger.api.app import Application
from ganger.api.auth.policy_setup import BadServerOptions
from ganger.api.auth.server_options import AccessOptions
from ganger.api.server import open_application
from ganger.cli.options import HostNameParam
from ganger.questions.settings import DEFAULT_CLUSTER, DEFAULT_STORE


def create_app() -> Application:
    """Return the application of `ganger serve`, configured by environment variables. Raises GangerError."""
    auth = os.environ.get("GANGER_AUTH")
    if not auth:
        raise BadServerOptions(
            "GANGER_AUTH: Required value: ganger cannot know who can reach this server: "
            "set it to kubernetes, to a file of tokens, or to none to allow everything to everyone"
        )
    options = AccessOptions(
        auth=auth,
        token_audiences=_read_list("GANGER_TOKEN_AUDIENCES"),
        allowed_hosts=_read_host_names("GANGER_ALLOWED_HOSTS"),
        read_only=_read_flag("GANGER_READ_ONLY"),
    )
    store_url = os.environ.get("GANGER_STORE") or DEFAULT_STORE
    cluster_name = os.environ.get("GANGER_CLUSTER") or DEFAULT_CLUSTER
    return open_application(store_url, cluster_name, options)


def _read_list(variable: str) -> tuple[str, ...]:
    return tuple(os.environ.get(variable, "").replace(",", " ").split())


def _read_host_names(variable: str) -> tuple[str, ...]:
    try:
        return tuple(HostNameParam().convert(name, None, None) for name in _read_list(variable))
    except click.BadParameter as error:
        raise BadServerOptions(f"{variable}: {error.message}") from None


def _read_flag(variable: str) -> bool:
    value = os.environ.get(variable) or "false"
    if value not in ("true", "false"):
        raise BadServerOptions(f'{variable}: Invalid value: "{value}": must be true or false')
    return value == "true"
