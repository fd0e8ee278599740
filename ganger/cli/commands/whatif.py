"""`ganger whatif`."""

import click
from click.core import ParameterSource

from ganger.cli import options
from ganger.cli.commands.delete import object_named_by_manifest
from ganger.cli.console import current_screen, print_json, print_text, staleness_notes
from ganger.cli.options import pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.cli.source.flags import hint_command
from ganger.history.times.moments import parse_duration_us
from ganger.questions.job_objects import JobObjects
from ganger.questions.manifest_files import (
    Manifests,
    add_location_to_errors,
    read_configuration,
    read_manifests,
)
from ganger.questions.notes import print_note
from ganger.questions.requested_changes import (
    RequestedChanges,
    WhatIfOptions,
    parse_node_changes,
    read_change_manifests,
)
from ganger.questions.settings import Settings
from ganger.questions.targets import NamedObject, parse_named_targets
from ganger.whatif.answer import WhatIf
from ganger.whatif.deleted_jobs import parse_kind_to_delete
from ganger.whatif.harm_gate import harms_beyond, is_verdict_certain
from ganger.whatif.overall_result import would_all_jobs_start
from ganger.whatif.whatif import DEADLINE_S
lazy from ganger.cli.text.whatif import NO_JOB_MESSAGE, render_whatif
lazy from ganger.cli.text.whatif_totals import describe_gate


def _validate_duration_option(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> str | None:
    if text is not None:
        try:
            parse_duration_us(text)
        except ValueError as error:
            raise click.BadParameter(f"{text!r} {error}", context, parameter) from error
    return text


@click.command()
@options.at_option
@options.files_option
@options.recursive_option
@click.option(
    "--delete",
    "deleted",
    metavar="KIND/NAME",
    multiple=True,
    help="Delete an object or a job; can be repeated.",
)
@click.option(
    "--delete-file",
    "deleted_files",
    metavar="PATH",
    multiple=True,
    help="Delete the objects of manifests; can be repeated.",
)
@click.option("--config", "config", metavar="PATH", help="Apply a scheduler configuration file.")
@click.option("--cordon", metavar="NODE", multiple=True, help="Cordon a node; can be repeated.")
@click.option("--drain", metavar="NODE", multiple=True, help="Drain a node; can be repeated.")
@click.option("--add-nodes", metavar="N", type=int, multiple=True, help="Add N nodes; can be repeated.")
@click.option("--like", metavar="NODE", multiple=True, help="The node to copy, once for each --add-nodes.")
@click.option("--all-waiting", is_flag=True, help="List every job that would still be waiting.")
@click.option(
    "--require-start",
    is_flag=True,
    help="Exit with 0 if all submitted jobs would start, 1 if one would not, 2 if ganger cannot tell.",
)
@click.option(
    "--max-delay",
    metavar="SPAN",
    callback=_validate_duration_option,
    help="Exit with 1 only if a job would start more than SPAN later, not start, or be stopped more often.",
)
@click.option(
    "--dry-run",
    type=click.Choice(["none", "server"]),
    default="none",
    help="With --dry-run=server, the API server checks and completes the manifests of -f. It stores nothing.",
)
@options.namespace_option
@click.option(
    "--for",
    "span",
    metavar="SPAN",
    callback=_validate_duration_option,
    help="Simulate this long (15m), not until nothing more happens.",
)
@click.option(
    "--deadline",
    type=options.SecondsParam(),
    default=DEADLINE_S,
    show_default=True,
    help="Stop computing after this many seconds.",
)
@click.option("--save", metavar="NAME", help="Save the simulation with the change as a cluster of this name.")
@options.output_option("json")
@options.server_option
@options.cluster_source_options()
@pass_settings
def command(
    settings: Settings,
    at: str | None,
    files: tuple[str, ...],
    recursive: bool,
    deleted: tuple[str, ...],
    deleted_files: tuple[str, ...],
    config: str | None,
    cordon: tuple[str, ...],
    drain: tuple[str, ...],
    add_nodes: tuple[int, ...],
    like: tuple[str, ...],
    all_waiting: bool,
    require_start: bool,
    max_delay: str | None,
    dry_run: str,
    namespace: str,
    span: str | None,
    deadline: float,
    save: str | None,
    output: str | None,
    server: str | None,
) -> int:
    """Simulate a change, now or in the past, and print which jobs it affects.

    ganger simulates the cluster twice, with and without the change, from --at until nothing more happens.
    Both simulations repeat the later requests in the log. The cluster itself does not change. -f applies
    manifests, and ganger says whether each job among them would start.

    Exit code 0: no job is affected; 1: a job is affected; 2: no affected job was found before the deadline,
    or before damage in the log, or ganger cannot tell. With --require-start, 0: all submitted jobs would
    start; 1: a job would not start; 2: ganger cannot tell, or found no job. With --max-delay, 0: no job is
    harmed that much; 1: a job is; 2: the simulation was cut short, or ganger cannot tell.
    """
    if save is not None and server is None and settings.observed is not None:
        raise click.UsageError("--save needs a cluster of the store: use `ganger log import` first")
    if require_start and max_delay is not None:
        raise click.UsageError("give either --require-start or --max-delay, which also tests submitted jobs")
    changes = RequestedChanges(
        nodes=parse_node_changes(add_nodes, like, cordon, drain),
        namespace=namespace,
        config=None if config is None else read_configuration(config),
        delete=_targets_to_delete(deleted, deleted_files, namespace, recursive=recursive),
        apply=_manifests_to_apply(settings, files, recursive=recursive)
        if files and dry_run == "none"
        else None,
    )
    if dry_run == "server":
        if server is not None or settings.observed is None or settings.observed.files or not files:
            raise click.UsageError(
                "--dry-run=server needs -f, and a running cluster: --context or --kubeconfig"
            )
        changes = changes.with_server_dry_run(settings, files, recursive=recursive)
    with open_question_backend(settings, server, writable=save is not None) as questions:
        result = questions.whatif(WhatIfOptions(changes, at, span, deadline, save, all_waiting))
    for sentence in staleness_notes(result.not_watched):
        print_note(sentence)
    if output == "json":
        print_json(result)
        if require_start and not result.submitted:
            print_note(NO_JOB_MESSAGE)
    else:
        print_text(
            render_whatif(result, all_waiting=all_waiting, needs_job=require_start, screen=current_screen())
        )
    if save is not None:
        print_note(f"Saved as cluster {save}. Try: `{hint_command('why -A', cluster=save)}`")
    if require_start:
        return {True: 0, False: 1, None: 2}[would_all_jobs_start(result.submitted)]
    if max_delay is not None:
        return _report_gate(result, max_delay)
    if result.cannot_tell:
        return 2
    if not result.same:
        return 1
    return 0 if result.complete and not result.next_runs_cut_off else 2


def _report_gate(result: WhatIf, max_delay: str) -> int:
    """Print the verdict of `--max-delay`, and return the exit code."""
    # In a simulation that was cut short, a job may only seem not to start.
    harms = harms_beyond(result, parse_duration_us(max_delay)) if result.complete else []
    for sentence in describe_gate(result, harms, max_delay):
        print_note(sentence)
    if harms:
        return 1
    return 0 if is_verdict_certain(result) else 2


def _manifests_to_apply(settings: Settings, files: tuple[str, ...], *, recursive: bool) -> Manifests:
    """Read the manifests given with `-f`. Warn if one looks like a cluster dump, which needs `--from`.

    Users pass a dump here by mistake, because `-f` names the cluster in `ganger why`.
    """
    context = click.get_current_context()
    named = (
        (context, ("sources", "context", "kubeconfig", "server")),
        (context.find_root(), ("store", "cluster")),
    )
    has_source = any(
        each.get_parameter_source(name) is ParameterSource.COMMANDLINE
        for each, names in named
        for name in names
    )
    hint = "" if has_source else "but -f applies it as a change to another one. To ask about it, use --from"
    return read_change_manifests(settings, files, recursive=recursive, if_saved_cluster=hint)


def _targets_to_delete(
    words: tuple[str, ...], files: tuple[str, ...], namespace: str, *, recursive: bool
) -> list[NamedObject]:
    targets = parse_named_targets(words, namespace, parse_kind_to_delete) if words else []
    if files:
        given = read_manifests(files, recursive=recursive)
        manifests = JobObjects(given, lambda kind, namespace: (), namespace).to_delete()  # a job's Pods
        with add_location_to_errors(manifests):
            targets += [object_named_by_manifest(manifest, namespace) for manifest in manifests]
    return targets
