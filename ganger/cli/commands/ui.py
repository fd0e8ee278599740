"""`ganger ui`."""

import logging
import platform
import secrets
import time
import webbrowser
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread

import click

from ganger.api.auth.server_options import ServerOptions
from ganger.cli import options
from ganger.cli.options import pass_settings
from ganger.cli.stop_signals import Shutdown, signals_as_interrupt
from ganger.questions.errors import CannotDo
from ganger.questions.notes import print_logs_as_notes, print_note
from ganger.questions.settings import DEFAULT_CLUSTER, ObservedCluster, Settings
lazy from ganger.api.auth.address_token import TOKEN_PARAMETER, single_use_token_of
lazy from ganger.api.connection_owner import can_find_connection_owners
lazy from ganger.api.listening import listener_url
lazy from ganger.api.server import bind_port_and_load_auth, serve, serve_saved_cluster
lazy from ganger.cli.recording import run_recorder_thread, serve_until_shutdown
lazy from ganger.interpreting.workloads.jobs.job_kind import JobKind
lazy from ganger.interpreting.workloads.read_scope import summarize_missing_rights
lazy from ganger.questions.open_cluster import open_for_writing, open_log
lazy from ganger.record.recorder import Recorder
lazy from ganger.sources.api_server.client import ApiClient
lazy from ganger.sources.api_server.link import ServerLink
lazy from ganger.sources.api_server.opening import resolve_cluster_access
lazy from ganger.sources.api_server.watch_rights import probe_watch_rights
lazy from ganger.store.errors import StoreMissing


@click.command()
@options.cluster_source_options("-f")
@options.followed_namespaces_option
@click.option(
    "--port",
    type=options.WholeNumber(0, 65535),
    metavar="PORT",
    default=0,
    help="Port to listen on. Default: any free port.",
)
@click.option("--no-browser", is_flag=True, help="Only print the address.")
@pass_settings
def command(settings: Settings, namespaces: tuple[str, ...], port: int, no_browser: bool) -> None:
    """Open the web page of a store, or of a saved or running cluster.

    The server is read-only, listens on 127.0.0.1, and runs until you interrupt it. It answers only your
    account and root; where the system cannot tell accounts apart, the address has a token. It leaves no file
    behind. If you may not read all namespaces, the page shows the namespace of the context. If you may not
    watch Pods, it shows the cluster as it was at the start.
    """
    observed = settings.observed
    if namespaces and (observed is None or observed.files):
        raise click.UsageError("-n is for a running cluster, not for a file or a store")
    if observed is None:
        _require_stored_cluster(settings)
    from ganger.questions.observing import open_saved_or_running_cluster

    logging.basicConfig(format="%(message)s")  # of the server's log, only warnings
    with signals_as_interrupt(), ExitStack() as opened:
        serving = ServerOptions(host="127.0.0.1", port=port, read_only=True)
        endpoint = opened.enter_context(bind_port_and_load_auth(serving, DEFAULT_CLUSTER))
        if not _can_find_owner_of_browser():
            endpoint = endpoint._replace(address_token=secrets.token_urlsafe())
        run: Callable[[], object]
        if observed is None:
            recorder, run = None, partial(serve, settings.store, settings.cluster, endpoint, worker=False)
        elif (
            observed.files
            or (followed := _prepare_live_recorder(observed, namespaces, settings.declarations or (), opened))
            is None
        ):
            recorder, once = None, replace(observed, namespace=next(iter(namespaces), None))
            run = partial(
                serve_saved_cluster,
                opened.enter_context(open_saved_or_running_cluster(once, settings.declarations)),
                endpoint,
            )
            if not observed.files:
                print_note("the Pods cannot be watched, so the page will not be updated")
        else:
            store, recorder, context = followed
            endpoint = endpoint._replace(title=context)
            run = partial(serve, store, DEFAULT_CLUSTER, endpoint, worker=False)
        ending = opened.enter_context(Shutdown(working=True))
        if recorder is not None:
            opened.enter_context(run_recorder_thread(recorder, ending, reports=False))
            while not recorder.has_listed_all_kinds():  # or the page would say that nothing waits
                if ending.is_requested():
                    ending.wait()
                    return
                time.sleep(0.05)
        url = browser_url = f"{listener_url(endpoint.listener)}/ui"
        if endpoint.address_token is not None:
            browser_url += f"?{TOKEN_PARAMETER}={single_use_token_of(endpoint.address_token)}"
            url += f"?{TOKEN_PARAMETER}={endpoint.address_token}"
        print(url, flush=True)
        if not no_browser:
            # Some browsers return only at their end.
            Thread(target=_open_browser, args=(browser_url,), daemon=True).start()
        serve_until_shutdown(ending, run)


def _can_find_owner_of_browser() -> bool:
    is_wsl = "microsoft" in platform.release().lower()  # there the browser runs on Windows
    return not is_wsl and can_find_connection_owners()


def _require_stored_cluster(settings: Settings) -> None:
    """Raise an error before an address is printed, unless the store exists and has the cluster."""
    try:
        with open_log(settings):
            return
    except StoreMissing as error:
        raise CannotDo(f"{error}; for another source, give -f FILE or --context NAME") from error


def _prepare_live_recorder(
    observed: ObservedCluster,
    namespaces: tuple[str, ...],
    declarations: Sequence[JobKind],
    opened: ExitStack,
) -> tuple[str, Recorder, str] | None:
    """Return a temporary store's path, its recorder (not yet started) and the context's name.

    None if the user may not watch the Pods.
    """
    access = resolve_cluster_access(observed.context, observed.kubeconfig, overrides=observed.overrides)
    client = opened.enter_context(closing(ApiClient(ServerLink(access, warn=print_note))))
    if (rights := probe_watch_rights(client, namespaces, access.namespace, declarations)) is None:
        return None
    store = Path(opened.enter_context(TemporaryDirectory(prefix="ganger-")), "followed.db")
    cluster = opened.enter_context(open_for_writing(Settings(str(store), DEFAULT_CLUSTER), durable=False))
    opened.enter_context(print_logs_as_notes("ganger.recorder"))
    recorder = Recorder(
        cluster,
        client,
        namespaces=rights.namespaces,
        left_out=rights.forbidden,
        lacks=rights.lacks,
        read_scope=rights.scope,
        declarations=declarations,
    )
    for sentence in (f"following {client.who}", *summarize_missing_rights(rights.lacks, rights.scope)):
        print_note(sentence)
    return str(store), recorder, access.name


def _open_browser(url: str) -> None:
    if not webbrowser.open(url):
        print_note(f"no browser was found: open {url}")
