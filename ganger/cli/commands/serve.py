"""`ganger serve`, and the options of every command that serves."""

from collections.abc import Callable
from dataclasses import fields, replace
from functools import wraps
from pathlib import Path
from typing import Any, cast

import click

from ganger.api.auth.server_options import KUBERNETES, ServerOptions
from ganger.cli import options
from ganger.cli.options import pass_settings
from ganger.cli.stop_signals import signals_as_interrupt
from ganger.questions.settings import DEFAULT_CLUSTER, ObservedCluster, Settings, is_store_file
lazy from ganger.api.server import bind_port_and_load_auth, serve, serve_saved_cluster

_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)

_OPTIONS = (
    click.option(
        "--host", metavar="ADDRESS", default="127.0.0.1", show_default=True, help="Address to listen on."
    ),
    click.option(
        "--port",
        type=options.WholeNumber(0, 65535),
        metavar="PORT",
        default=8470,
        show_default=True,
        help="Port to listen on. 0 picks a free port.",
    ),
    click.option(
        "--allowed-host",
        "allowed_hosts",
        type=options.HostNameParam(),
        metavar="NAME",
        multiple=True,
        help="A host name that clients use, besides localhost and IP addresses; can be repeated.",
    ),
    click.option(
        "--auth",
        metavar="kubernetes|FILE|none",
        help="Check tokens and permissions with Kubernetes, against a file, or not at all. Without it, "
        "--host must be a loopback address, and on Linux only your account and root get answers.",
    ),
    click.option(
        "--token-audience",
        "token_audiences",
        metavar="NAME",
        multiple=True,
        help="With `--auth kubernetes`, accept only tokens for this audience; can be repeated.",
    ),
    click.option("--tls-cert", type=_FILE, metavar="FILE", help="Serve HTTPS with this certificate, in PEM."),
    click.option("--tls-key", type=_FILE, metavar="FILE", help="Private key of the certificate, in PEM."),
    click.option(
        "--read-only", is_flag=True, help="Reject all changes over HTTP, and do not run the scheduler."
    ),
)


def serve_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add the HTTP server's options to a command, which gets them as a ServerOptions named `serving`.

    The command must declare `--context` and `--kubeconfig` itself: `--auth kubernetes` needs them.
    """

    @wraps(command)
    def collect_server_options(*args: object, **given: Any) -> object:
        serving = ServerOptions(**{field.name: given.pop(field.name) for field in fields(ServerOptions)})
        return command(
            *args, serving=serving, context=serving.context, kubeconfig=serving.kubeconfig, **given
        )

    for option in reversed(_OPTIONS):
        collect_server_options = option(collect_server_options)
    return cast(Command, collect_server_options)


@click.command()
@options.saved_files_option("-f", "--from")
@options.kinds_option
@serve_options
@click.option(
    "--context",
    metavar="NAME",
    help="The kubeconfig context of the cluster that checks tokens for `--auth kubernetes`.",
)
@options.kubeconfig_option
@click.option("--no-worker", is_flag=True, help="Do not run the scheduler, because another process runs it.")
@pass_settings
def command(
    settings: Settings,
    serving: ServerOptions,
    sources: tuple[Path, ...],
    context: str | None,
    kubeconfig: Path | None,
    no_worker: bool,
) -> int:
    """Serve the HTTP API and the web page of a store, and schedule its simulated clusters.

    kubectl works with this server. ganger's own API is under /ganger/v1, /docs describes all routes, and /ui
    is the web page. At its start, the server checks the hash chain of the log.

    A simulated cluster continues at today's time, which adds events to its log. An imported one continues
    only after you change it. To accept no changes, give --read-only, or -f with a file such as an exported
    log. Unless that file is a store, the clock stays at the end of the file.
    """
    if (context or kubeconfig) and serving.auth != KUBERNETES:
        raise click.UsageError("--context and --kubeconfig are only for --auth kubernetes")
    if sources:
        serving = replace(serving, read_only=True)
        if not is_store_file(sources):
            _serve_saved_files(sources, serving, settings)
            return 0
        settings = replace(settings, store=str(sources[0]))
    with bind_port_and_load_auth(serving, settings.cluster) as endpoint:
        return serve(settings.store, settings.cluster, endpoint, worker=not no_worker)


def _serve_saved_files(files: tuple[Path, ...], serving: ServerOptions, settings: Settings) -> None:
    """Read `files` into a temporary store, and serve that store until SIGTERM or SIGINT."""
    from ganger.questions.observing import open_saved_or_running_cluster

    with (
        signals_as_interrupt(),
        bind_port_and_load_auth(serving, DEFAULT_CLUSTER) as endpoint,
        open_saved_or_running_cluster(ObservedCluster(files), settings.declarations) as cluster,
    ):
        serve_saved_cluster(cluster, endpoint)
