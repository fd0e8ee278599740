"""The `ganger` command: its global options, and a module for each subcommand."""

from collections.abc import Mapping
from importlib import import_module

import click
from click.core import ParameterSource
from click.shell_completion import CompletionItem

from ganger.cli.deferred_imports import stop_deferring_imports
from ganger.cli.source.flags import (
    add_kubectl_flags,
    add_store_options,
    move_kubectl_flags_after_command,
    normalize_boolean_flags,
)
from ganger.domain.scheduler_version import VERSION
from ganger.questions.settings import DEFAULT_CLUSTER, DEFAULT_STORE, ObservedCluster, Settings
lazy from ganger.cli.console import StderrDisplay
lazy from ganger.domain.kube.wording import nearest_name
lazy from ganger.questions.notes import set_display

KUBECTL_PLUGIN = "kubectl ganger"
"""The name of the command that kubectl starts as `kubectl-ganger`."""

HELP_SECTIONS: Mapping[str, Mapping[str, str]] = {
    "Schedule, audit and replay a gang": {
        "serve": "Serve the HTTP API and the web page of a store, and schedule its simulated clusters.",
        "apply": "Create or update objects of a simulated cluster from manifests.",
        "get": "Print objects as a table, JSON or YAML.",
        "history": "Print all events and scheduling attempts of an object.",
        "rejections": "List the rejections of gangs and Pods with their causes, or count them.",
        "periods": "List the waits and runs of jobs, each wait with its length and its cause.",
        "replay": "Repeat every scheduling decision of a log and compare the results.",
        "why": "Explain why a job has not started, or why a Pod or a group is not scheduled.",
    },
    "Ask about a real cluster": {
        "report": "Print who used the GPUs, who waited and why, and how many GPUs were idle meanwhile.",
        "quota": "Print the queues of Kueue, Volcano or KAI: their quota, and which jobs use it.",
        "queue": "Print the scheduling queue, in the order of the next attempts.",
        "whatif": "Simulate a change, now or in the past, and print which jobs it affects.",
        "plan": "Simulate past jobs with other nodes, other queues or another policy.",
        "ui": "Open the web page of a store, or of a saved or running cluster.",
        "mcp": "Answer the questions of an agent, as an MCP server on standard input and output.",
        "reproduce": "Print the fewest objects that still give the answer of `why` for a job.",
        "dump": "Save a running cluster in a file, to ask about it later or elsewhere.",
        "dump-command": "Print a kubectl command that saves the cluster, for a machine without ganger.",
    },
    "Record or schedule a real cluster": {
        "record": "Record a running cluster, so that you can ask about its past.",
        "schedule": "Schedule gangs in a real cluster: bind their Pods, and record the cluster.",
        "disagreements": "Print where ganger and the scheduler of a cluster decide differently.",
    },
    "Look into a store": {
        "changes": "List the changes of a period that affected a job or its next run.",
        "timeline": "Print charts of a cluster over time: what is in use, and what waits.",
        "diff": "Print what changed between two points in time.",
        "describe": "Print an object in detail, with its Events and recent history.",
        "config": "Show or set the scheduler configuration.",
        "log": "Verify, export, import or prune the event log, or print its head.",
        "db": "Back up or restore the store, show its size, show or upgrade its schema.",
    },
    "Change a simulated cluster": {
        "delete": "Delete objects of a simulated cluster, by name or by manifests.",
        "run": "Schedule the Pods of a simulated cluster, without an HTTP API.",
        "simulate": "Run a trace of jobs on a new simulated cluster, and keep its log in the store.",
        "test": "Run scenario files.",
    },
    "About ganger": {
        "version": "Print the version.",
        "completion": "Print the completion script for a shell.",
    },
}
COMMANDS = {name: text for commands in HELP_SECTIONS.values() for name, text in commands.items()}

_LONG_RUNNING = ("mcp", "plan", "record", "run", "schedule", "serve", "simulate", "ui")
"""They import their code at the start. Later, work would wait for it, or an upgrade may have replaced it."""

_GROUPS = ("config", "db", "log")
_SYNONYMS = {
    "attempts": "rejections",
    "audit": "rejections",
    "cluster-info": "get nodes",
    "create": "apply",
    "decisions": "rejections",
    "events": "get events",
    "explain": "why",
    "help": "--help",
    "list": "get",
    "logs": "history",
    "rollout": "history",
    "status": "get all",
    "top": "report",
}
"""The commands for words that users know from kubectl, the manual or the web page."""


class LazyCommands(click.Group):
    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return the subcommand of this name; None if there is none."""
        if cmd_name not in COMMANDS:
            return None
        if cmd_name in _LONG_RUNNING:
            stop_deferring_imports()
        module = cmd_name.replace("-", "_")
        command: click.Command = import_module(f"ganger.cli.commands.{module}").command
        # The kubeconfig of `serve` is not for a cluster to read, but for --auth.
        is_plugin = ctx.info_name == KUBECTL_PLUGIN and cmd_name != "serve"
        return add_store_options(cmd_name, add_kubectl_flags(command) if is_plugin else command)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        is_plugin = ctx.info_name == KUBECTL_PLUGIN
        return super().parse_args(ctx, move_kubectl_flags_after_command(args) if is_plugin else args)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """As in click, but the error for an unknown command names the nearest command."""
        words = args[:1] + normalize_boolean_flags(args[1:]) if ctx.info_name == KUBECTL_PLUGIN else args
        try:
            return super().resolve_command(ctx, words)
        except click.exceptions.NoSuchCommand as error:
            if meant := self._find_meant_command(ctx, args[0]):
                raise click.UsageError(
                    f"No such command {args[0]!r}. Did you mean {meant!r}?", ctx
                ) from error
            raise

    def _find_meant_command(self, ctx: click.Context, word: str) -> str | None:
        """Return the command that is nearest to `word`, such as `log export` for `export`."""
        if word in _SYNONYMS:
            return _SYNONYMS[word]
        meanings = {name: name for name in COMMANDS}
        for name in _GROUPS:
            group = self.get_command(ctx, name)
            assert isinstance(group, click.Group)
            meanings |= {each: f"{name} {each}" for each in group.commands}
        nearest = nearest_name(word, meanings)
        return nearest and meanings[nearest]

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the subcommands by section, without importing them."""
        for title, commands in HELP_SECTIONS.items():
            with formatter.section(title):
                formatter.write_dl(list(commands.items()))

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """The subcommands and options that begin with `incomplete`, without importing any."""
        found = [
            CompletionItem(name, help=text) for name, text in COMMANDS.items() if name.startswith(incomplete)
        ]
        return found + click.Command.shell_complete(self, ctx, incomplete)


@click.group(cls=LazyCommands, context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--store",
    metavar="URL",
    envvar="GANGER_STORE",
    default=DEFAULT_STORE,
    show_default=True,
    show_envvar=True,
    help="The store: the path of an SQLite file, or a PostgreSQL URL.",
)
@click.option(
    "--cluster",
    metavar="NAME",
    envvar="GANGER_CLUSTER",
    default=DEFAULT_CLUSTER,
    show_default=True,
    show_envvar=True,
    help="Name of the cluster in the store.",
)
@click.version_option(VERSION, message="ganger %(version)s", help="Print the version.")
@click.pass_context
def ganger(context: click.Context, store: str, cluster: str) -> None:
    """Schedule gangs of Kubernetes Pods, log every decision, and explain why a gang did not start.

    Start a server with a simulated cluster: ganger serve

    Ask about a job in your own cluster: ganger why JOB --context NAME

    Results go to standard output, notes and progress to standard error. Exit code 0 means yes, 1 means no,
    and 2 means a usage error or a failure.
    """
    set_display(StderrDisplay())
    if not cluster:
        raise click.BadParameter("must not be empty", context, param_hint="--cluster")
    context.obj = Settings(store=store, cluster=cluster, observed=_kubectl_default_cluster(context))


def _kubectl_default_cluster(context: click.Context) -> ObservedCluster | None:
    """The cluster that kubectl would ask, if this is `kubectl ganger` and no store is given."""
    given = {context.get_parameter_source(name) for name in ("store", "cluster")}
    is_plugin = context.info_name == KUBECTL_PLUGIN
    return ObservedCluster() if is_plugin and ParameterSource.COMMANDLINE not in given else None
