"""The process of the `ganger` command: its start, and errors as a line and a code.

Its imports are lazy, so that `main` runs before them and can defer what they import.
"""

import codecs
import gc
import os
import sys
from io import TextIOWrapper
lazy import json
lazy from collections.abc import Iterable, Sequence

lazy import click

from ganger.cli.deferred_imports import defer_imports, stop_deferring_imports
lazy from ganger.cli.errors import FromServer, format_usage_error
lazy from ganger.cli.root_command import KUBECTL_PLUGIN, ganger
lazy from ganger.cli.source.flags import is_kubectl_plugin_flag
lazy from ganger.domain.errors import GangerError
lazy from ganger.domain.nodes.plugins.installed import Plugin, set_plugin_loader
lazy from ganger.questions.errors import format_os_error
lazy from ganger.tables.unsafe_characters import replace_unsafe_characters
lazy from ganger.worker.load_plugins import load_installed_plugin

EXIT_ERROR = 2
EXIT_INTERRUPTED = 130
EXIT_PIPE_CLOSED = 141
"""The exit code if the reader of the output has closed the pipe, as in a shell."""

_GC_THRESHOLD = 200_000
"""The number of new objects after which Python collects garbage."""
_FIRST_GC_THRESHOLD = 500_000
"""The same for the first collection: imports create many objects, but no garbage."""

_ESCAPE_ERROR_HANDLER = "ganger.escaped"

_INSTEAD_OF_KUBECTL_OPTION = {
    ("delete", "--force"): "--grace-period=0 alone deletes at once",
    ("get", "--sort-by"): "sort the output of -o json, as with jq '.items | sort_by(.metadata.name)'",
    ("version", "--client"): "leave it out, since this command asks no server",
}
"""What to do instead, by a command and an option that it has only in kubectl."""


def run(arguments: Sequence[str], program: str = "ganger") -> int:
    """Run a command line and return its exit code. `program` is the name in help and errors."""
    set_plugin_loader(_load_plugin)
    try:
        with ganger.make_context(program, list(arguments)) as context:
            code = ganger.invoke(context)
        sys.stdout.flush()
        return code or 0
    except MemoryError:  # first, since the other clauses may have to import their classes
        pass  # reported below: this error and those before it retain the memory that printing needs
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


def _load_plugin(name: str) -> Plugin | None:
    stop_deferring_imports()  # a plugin may be any code
    return load_installed_plugin(name)


def kubectl_plugin() -> None:
    """Run the command line of `kubectl ganger`, which asks the cluster that kubectl would ask."""
    defer_imports()  # before the next line imports click
    main(KUBECTL_PLUGIN)


def main(program: str = "ganger") -> None:
    defer_imports()
    gc.set_threshold(_FIRST_GC_THRESHOLD)
    gc.callbacks.append(_end_first_gc_threshold)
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


def _end_first_gc_threshold(phase: str, details: object) -> None:
    gc.callbacks.remove(_end_first_gc_threshold)
    if gc.get_threshold()[0] == _FIRST_GC_THRESHOLD:  # a command may have set its own
        gc.set_threshold(_GC_THRESHOLD)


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
