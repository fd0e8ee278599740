"""The options and background threads that `ganger record` and `ganger schedule` share."""

from collections.abc import Callable
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import fields
from pathlib import Path

import click

from ganger.api.auth.server_options import NO_AUTH, ServerOptions
from ganger.cli import options
from ganger.cli.commands.serve import serve_options
from ganger.cli.options import RetentionParam
from ganger.cli.stop_signals import Shutdown
from ganger.questions.notes import print_logs_as_notes, print_note
from ganger.questions.settings import Settings
from ganger.sources.api_server.overrides import NO_OVERRIDES
lazy from ganger.audit.all_periods.keeper import keep_periods_in_background
lazy from ganger.cli.recording import (
    RecorderOrScheduler,
    begin_when_store_has_room,
    prepare_http_server,
    run_recorder_thread,
    serve_metrics,
    serve_until_shutdown,
)
lazy from ganger.domain.events import Keep
lazy from ganger.exporting.retention import prune_in_background
lazy from ganger.questions.open_cluster import open_for_writing
lazy from ganger.report.caches import fill_caches_in_background
lazy from ganger.sources.api_server.client import ApiClient
lazy from ganger.sources.api_server.link import ServerLink
lazy from ganger.sources.api_server.opening import resolve_cluster_access
lazy from ganger.store.space import watch_space
lazy from ganger.worker.cluster import Cluster
lazy from ganger.worker.cluster_view import ClusterView
lazy from ganger.worker.heap import use_one_malloc_arena

KEEP_ALL_WARNING = (
    "--keep all: whole manifests are recorded, with the env, args and annotations of Pods. Secrets in them "
    "stay in the log, and everyone who can read the store can see them"
)

UNSEEN_DISK_NOTE = (
    "the log keeps all events, and ganger cannot see the disk of the database: give --store-capacity to be "
    "warned before it is full"
)

_OPTIONS = (
    options.kinds_option,
    click.option(
        "--keep",
        type=click.Choice(["scheduling", "all"]),
        default="scheduling",
        show_default=True,
        help="Record only the fields that scheduling reads, or whole manifests, which can contain secrets.",
    ),
    click.option(
        "--metrics-port",
        type=options.WholeNumber(0, 65535),
        metavar="PORT",
        help="Serve /metrics, /livez and /readyz on this port, without a token. On a loopback address, other "
        "accounts get /metrics only with `--auth none`.",
    ),
    click.option(
        "--metrics-host",
        metavar="ADDRESS",
        default="127.0.0.1",
        show_default=True,
        help="Address on which --metrics-port listens.",
    ),
    click.option(
        "--metrics-namespaces",
        is_flag=True,
        help="Show the namespaces of waiting jobs on --metrics-port. Everyone who can read the metrics "
        "sees them.",
    ),
    click.option(
        "--retain",
        type=RetentionParam(),
        help="Prune events older than this, such as 30d. Default: keep all.",
    ),
    click.option(
        "--store-capacity",
        type=options.BytesParam(),
        help="Warn before the store reaches this size, such as 100Gi. ganger cannot see PostgreSQL's disk.",
    ),
    click.option(
        "--serve",
        "serves",
        is_flag=True,
        help="Also serve the HTTP API and the web page, with the options of `ganger serve`.",
    ),
)


def recording_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add the options shared by `ganger record` and `ganger schedule`, except the kubeconfig ones."""
    command = serve_options(command)
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


def run_recorder_until_signal(
    settings: Settings,
    doing: Callable[[ClusterView], str],
    begin: Callable[[Cluster, ApiClient, Keep], RecorderOrScheduler],
    *,
    context: str | None,
    kubeconfig: Path | None,
    keep: Keep,
    metrics_port: int | None,
    metrics_host: str,
    metrics_namespaces: bool,
    retain: int | None,
    store_capacity: int | None,
    serves: bool,
    serving: ServerOptions,
) -> None:
    """Run a recorder or scheduler against a live cluster until a signal stops it.

    The callback `begin` creates it; the callback `doing` returns the first words of the startup note.
    """
    opens_metrics = metrics_port is not None and serving.auth == NO_AUTH
    if not serves:
        _reject_options_needing_serve(allows_auth=opens_metrics)
    elif settings.overrides != NO_OVERRIDES:  # --auth kubernetes would ask without them
        raise click.UsageError(
            "kubectl's flags cannot be used with --serve: put these settings into a context of the kubeconfig"
        )
    for option in ("host", "namespaces"):
        if metrics_port is None and options.is_option_given(f"metrics_{option}"):
            raise click.UsageError(f"--metrics-{option} needs --metrics-port")
    with Shutdown() as ending, print_logs_as_notes("ganger.recorder"), print_logs_as_notes("ganger.caches"):

        def connect() -> ApiClient:
            access = resolve_cluster_access(context, kubeconfig, overrides=settings.overrides)
            return ApiClient(ServerLink(access, warn=print_note))

        use_one_malloc_arena()
        with (
            prepare_http_server(settings, serving) if serves else nullcontext() as serve,
            closing(connect()) as client,
            open_for_writing(Settings(settings.store, settings.cluster)) as cluster,
            watch_space(cluster.log.store, store_capacity) as space,
        ):

            def pruning() -> AbstractContextManager[None]:
                return nullcontext() if retain is None else prune_in_background(cluster, retain, print_note)

            recorder = begin_when_store_has_room(lambda: begin(cluster, client, keep), pruning)
            where = cluster.log.store.where
            print_note(f"{doing(cluster)} {client.who} into cluster {settings.cluster!r} of {where}")
            if keep == "all":
                print_note(KEEP_ALL_WARNING)
            if retain is None and space.latest is not None and space.latest.capacity is None:
                print_note(UNSEEN_DISK_NOTE)
            with (
                serve_metrics(
                    cluster,
                    recorder,
                    space,
                    metrics_host,
                    metrics_port,
                    names_namespaces=metrics_namespaces,
                    admits_all_accounts=opens_metrics,
                ),
                pruning(),
                fill_caches_in_background(cluster.log.store, settings.cluster),
                keep_periods_in_background(cluster.log.store, settings.cluster),
                run_recorder_thread(recorder, ending),
            ):
                if serve is not None:
                    serve_until_shutdown(ending, lambda: serve(recorder, space))
                else:
                    ending.wait()


def _reject_options_needing_serve(*, allows_auth: bool) -> None:
    names = {field.name for field in fields(ServerOptions)} - {"context", "kubeconfig"}
    if allows_auth:
        names.remove("auth")
    for option in click.get_current_context().command.params:
        if option.name in names and options.is_option_given(option.name):
            raise click.UsageError(f"{option.opts[0]} needs --serve", click.get_current_context())
