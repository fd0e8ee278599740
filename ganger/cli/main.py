"""The `ganger` command: global options, a module for each subcommand, errors as a line and a code."""

import codecs
import gc
import json
import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from importlib import import_module
from io import TextIOWrapper

import click
from click.core import ParameterSource
from click.shell_completion import CompletionItem

from ganger.cli.errors import FromServer, format_usage_error
from ganger.cli.source.flags import (
    add_kubectl_flags,
    add_store_options,
    is_kubectl_plugin_flag,
    move_kubectl_flags_after_command,
    normalize_boolean_flags,
)
from ganger.domain.errors import GangerError
from ganger.domain.nodes.plugins.installed import set_plugin_loader
from ganger.domain.scheduler_version import VERSION
from ganger.questions.errors import format_os_error
from ganger.questions.settings import DEFAULT_CLUSTER, DEFAULT_STORE, ObservedCluster, Settings
from ganger.tables.unsafe_characters import replace_unsafe_characters
from ganger.worker.load_plugins import load_installed_plugin
lazy from ganger.cli.console import StderrDisplay
lazy from ganger.domain.kube.wording import nearest_name
lazy from ganger.questions.notes import set_display

EXIT_ERROR = 2
EXIT_INTERRUPTED = 130
EXIT_PIPE_CLOSED = 141
"""The exit code if the reader of the output has closed the pipe, as in a shell."""

KUBECTL_PLUGIN = "kubectl ganger"
"""The name of the command that kubectl starts as `kubectl-ganger`."""

_GC_THRESHOLD = 200_000
"""The number of new objects after which Python collects garbage; imports create many, but no garbage."""

_ESCAPE_ERROR_HANDLER = "ganger.escaped"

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

_INSTEAD_OF_KUBECTL_OPTION = {
    ("delete", "--force"): "--grace-period=0 alone deletes at once",
    ("get", "--sort-by"): "sort the output of -o json, as with jq '.items | sort_by(.metadata.name)'",
    ("version", "--client"): "leave it out, since this command asks no server",
}
"""What to do instead, by a command and an option that it has only in kubectl."""


class LazyCommands(click.Group):
    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return the subcommand of this name; None if there is none."""
        if cmd_name not in COMMANDS:
            return None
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


def run(arguments: Sequence[str], program: str = "ganger") -> int:
    """Run a command line and return its exit code. `program` is the name in help and errors."""
    set_plugin_loader(load_installed_plugin)
    try:
        with ganger.make_context(program, list(arguments)) as context:
            code = ganger.invoke(context)
        sys.stdout.flush()
        return code or 0
    except click.exceptions.Exit as done:
        return done.exit_code
    except KeyboardInterrupt, click.Abort:
        return EXIT_INTERRUPTED
    except BrokenPipeError:
        _discard_stdout()
        return EXIT_PIPE_CLOSED
    except click.exceptions.NoArgsIsHelpError as error:
        error.show()
        return EXIT_ERROR
    except click.ClickException as error:
        return _report_error_and_get_code(f"error: {_usage_error_with_help_hint(error)}")
    except FromServer as error:
        return _report_error_and_get_code(str(error))
    except GangerError as error:
        return _report_error_and_get_code(f"error: {error}")
    except OSError as error:
        return _report_error_and_get_code(f"error: {format_os_error(error)}")
    except MemoryError:
        pass  # reported below: this error and those before it retain the memory that printing needs
    except Exception as error:  # a bug: Python would exit with 1, which means "no"
        if "GANGER_TRACEBACK" in os.environ:
            raise
        kind = type(error).__name__
        return _report_error_and_get_code(
            f"error: a bug in ganger: {kind}: {error} (GANGER_TRACEBACK=1 shows where). If `why` fails for "
            f"a job, `{program} reproduce JOB --redact` prints a small file to attach to a bug report"
        )
    return _report_error_and_get_code(
        "error: out of memory: the input is too large for this machine, container or ulimit"
    )


def kubectl_plugin() -> None:
    """Run the command line of `kubectl ganger`, which asks the cluster that kubectl would ask."""
    main(KUBECTL_PLUGIN)


def main(program: str = "ganger") -> None:
    gc.set_threshold(_GC_THRESHOLD)
    # ganger uses no linear algebra. numpy would start a thread for it on each core, which waits in a loop.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    _reopen_closed_streams()
    if isinstance(sys.stdout, TextIOWrapper):
        codecs.register_error(_ESCAPE_ERROR_HANDLER, _escape_unencodable)
        sys.stdout.reconfigure(errors=_ESCAPE_ERROR_HANDLER)
    if "_GANGER_COMPLETE" in os.environ:
        ganger.main(prog_name="ganger")
    code = run(sys.argv[1:], program)
    gc.freeze()  # no last collection: the memory is freed anyway
    sys.exit(code)


def _reopen_closed_streams() -> None:
    """Point closed standard streams (`>&-`) at /dev/null, so that no file gets their descriptors."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, os.fdopen(os.open(os.devnull, os.O_RDWR), mode))


def _escape_unencodable(error: UnicodeError) -> tuple[str, int]:
    """Return JSON escapes for characters that the locale cannot encode, so that JSON stays valid."""
    assert isinstance(error, UnicodeEncodeError), "only output has this handler"
    return json.dumps(error.object[error.start : error.end])[1:-1], error.end


def _usage_error_with_help_hint(error: click.ClickException) -> str:
    message = format_usage_error(error)
    context = error.ctx if isinstance(error, click.UsageError) else None
    if context and isinstance(error, click.NoSuchOption):
        if is_kubectl_plugin_flag(error.option_name, context.command):
            return f"no such option {error.option_name!r} here: give kubectl's flags to `kubectl ganger`"
        if instead := _INSTEAD_OF_KUBECTL_OPTION.get((context.info_name or "", error.option_name)):
            return f"no such option {error.option_name!r}: {instead}"
    return message if context is None else f"{message} (see `{context.command_path} --help`)"


def _report_error_and_get_code(line: str) -> int:
    print(replace_unsafe_characters(_join_into_one_line(line.splitlines())), file=sys.stderr)
    return EXIT_ERROR


def _join_into_one_line(lines: Iterable[str]) -> str:
    return " ".join(line.strip() for line in lines if line.strip())


def _discard_stdout() -> None:
    """Discard what is left in the buffer of standard output, since its reader is gone."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
