"""`ganger dump`."""

import shutil
import sys
from pathlib import Path
from tempfile import TemporaryFile

import click

from ganger.cli import options
from ganger.cli.options import pass_settings
from ganger.questions.notes import print_note
from ganger.questions.settings import STDIO_PATH, Settings
lazy from ganger.cli.atomic_write import protect_inputs_and_stores, write_atomically
lazy from ganger.cli.file_kinds import DUMP
lazy from ganger.interpreting.workloads.read_scope import summarize_missing_rights
lazy from ganger.questions.notes import format_kind_counts
lazy from ganger.sources.api_server.opening import open_live_cluster_source
lazy from ganger.sources.reading.dump_writer import write_dump
lazy from ganger.sources.reading.observation_source import ReadTally
lazy from ganger.store.files.compression import open_archive


@click.command()
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Write to this file, compressed if its name ends in .zst. Default: standard output.",
)
@click.option(
    "-n",
    "--namespace",
    metavar="NAME",
    help="Namespace for the kinds that you may not list in all namespaces. Default: the context's.",
)
@click.option(
    "--also",
    multiple=True,
    metavar="KIND",
    help="Also save the objects of this kind, such as jobs that have no Pod yet. Can be repeated.",
)
@options.context_option
@options.kubeconfig_option
@options.kinds_option
@pass_settings
def command(
    settings: Settings,
    output: Path | None,
    namespace: str | None,
    also: tuple[str, ...],
    context: str | None,
    kubeconfig: Path | None,
) -> None:
    """Save a running cluster in a file, to ask about it later or elsewhere.

    The file is a JSON List, which -f reads. It contains only the fields that ganger reads: no Secret, `env`
    or command line, and no ConfigMap except the status of Cluster Autoscaler. It does contain names, labels,
    images, conditions and messages, so read it before you share it.
    """
    if output is not None and output != STDIO_PATH:
        protect_inputs_and_stores(output)
    tally = ReadTally(declarations=settings.declarations or ())
    with open_live_cluster_source(
        context,
        kubeconfig,
        namespace=namespace,
        overrides=settings.overrides,
        tally=tally,
        with_owners=True,
        also=also,
    ) as source:
        if output is None or str(output) == "-":
            with TemporaryFile() as whole:
                saved, lacks = write_dump(source, whole, tally.declarations)
                whole.seek(0)
                shutil.copyfileobj(whole, sys.stdout.buffer)
        else:
            with write_atomically(output, DUMP) as part, open_archive(part, "w") as file:
                saved, lacks = write_dump(source, file, tally.declarations)
    for sentence in (
        f"saved {format_kind_counts(saved) or 'no objects'}",
        *tally.notes,
        *summarize_missing_rights(lacks, source.scope),
    ):
        print_note(sentence)
