"""`ganger mcp`."""

import os
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path
from threading import Thread

import click

from ganger.cli import options
from ganger.cli.options import pass_settings
from ganger.cli.stop_signals import Shutdown
from ganger.questions.errors import CannotDo
from ganger.questions.notes import print_note
from ganger.questions.settings import STDIO_PATH, Settings
lazy from ganger.cli.agents.server import AgentServer
lazy from ganger.cli.agents.source import ServedSource
lazy from ganger.cli.agents.tools import Tools


@click.command()
@options.server_option
@options.namespace_option
@options.cluster_source_options("-f")
@pass_settings
def command(settings: Settings, server: str | None, namespace: str) -> None:
    """Answer the questions of an agent, as an MCP server on standard input and output.

    Its tools are why, pending, history, changes, quota, whatif and report. They read only the store, server,
    file or running cluster that is given here, and change nothing. ganger must be installed with the extra
    `mcp`.
    """
    if find_spec("mcp") is None:
        raise CannotDo(
            "this needs the extra `mcp`. In your clone of ganger, run: pipx install --force '.[mcp]'"
        )
    if settings.observed is not None and any(map(_is_standard_input, settings.observed.files)):
        raise click.UsageError("standard input is for the client: give -f a file")
    with closing(ServedSource(settings, server)) as source, Shutdown() as ending:
        for each in source.notes:
            print_note(each)
        ending.working = True
        Thread(target=_serve_mcp, args=(source, namespace, ending), daemon=True).start()
        ending.wait()


def _serve_mcp(source: ServedSource, namespace: str, ending: Shutdown) -> None:
    """Run the MCP server. It needs a daemon thread: the SDK cannot be stopped while it waits for input."""
    try:
        AgentServer(Tools(source, namespace)).serve()
    except Exception as error:  # noqa: BLE001 — raised in the main thread
        ending.request(error)
    else:
        ending.request()


def _is_standard_input(file: Path) -> bool:
    return file == STDIO_PATH or (file.exists() and os.path.samestat(file.stat(), os.fstat(0)))
