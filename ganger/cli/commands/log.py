"""`ganger log`."""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack, nullcontext
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
lazy from tempfile import TemporaryDirectory, TemporaryFile

import click

from ganger.cli import options
from ganger.cli.atomic_write import protect_inputs_and_stores
from ganger.cli.console import print_json
from ganger.cli.export_file import (
    ExportedLog,
    open_export_file,
    protect_log_of_other_history,
    read_header_if_log,
)
from ganger.cli.options import MomentParam, pass_settings, server_option
from ganger.cli.stop_signals import signals_as_interrupt
from ganger.questions.archives import import_exported_log, require_empty_cluster_log, rereadable_path
from ganger.questions.errors import CannotDo
from ganger.questions.moments import parse_moment_option, resolve_local_time, resolve_local_time_by_clock
from ganger.questions.notes import print_note, progress_bar, warn
from ganger.questions.open_cluster import create_cluster_atomically
from ganger.questions.settings import STDIO_PATH, Settings
from ganger.questions.targets import PeriodQuery
from ganger.store.chain import LogHead
lazy from ganger.cli.redaction_key import Codebook
lazy from ganger.cli.source.backends import open_for_reading
lazy from ganger.cli.source.client import Client
lazy from ganger.cli.source.remote_export import (
    download_export,
    fetch_export_position_range,
    fetch_hash_at,
    stream_export_lines,
)
lazy from ganger.cli.verification import print_verification, verify_file, verify_store
lazy from ganger.domain.kube.times import rfc3339
lazy from ganger.domain.kube.wording import count_noun
lazy from ganger.exporting import retention
lazy from ganger.exporting.log_window import (
    align_range_to_batches,
    build_start_with_older_events,
    older_event_positions_needed,
)
lazy from ganger.exporting.redact import redact_log
lazy from ganger.exporting.window_edges import window_edge_warnings
lazy from ganger.history.times.written_times import AGE
lazy from ganger.questions.archives import display_name_of
lazy from ganger.questions.observing import has_source_with_history, missing_data_notes, print_read_summary
lazy from ganger.questions.open_cluster import check_cluster_name, open_configured_store, open_log
lazy from ganger.replay.sources import ArchivedLog
lazy from ganger.sources.reading.files import open_file_source
lazy from ganger.sources.reading.observation_source import ReadTally
lazy from ganger.sources.reading.write_observations import write_sources_to_log
lazy from ganger.store.databases.reserve import release_reserve
lazy from ganger.store.files.archive import export_log, may_be_archive
lazy from ganger.store.files.compression import first_line_of
lazy from ganger.store.files.importing import import_log
lazy from ganger.store.verify import verify_log_start
lazy from ganger.worker.clocks import SystemClock, VirtualClock, now_ignoring_forward_jumps
lazy from ganger.worker.cluster_view import ClusterView

FILE = click.Path(path_type=Path)


@click.group()
def command() -> None:
    """Verify, export, import or prune the event log, or print its head.

    An exported log is a file of JSON lines, compressed if its name ends in .zst. It can be imported
    into an empty cluster, and replayed anywhere.
    """


@command.command()
@options.log_file_option("log")
@pass_settings
def head(settings: Settings) -> None:
    """Print the position and hash of the newest event, of the store or of the exported log LOG."""
    if settings.file is not None:
        with rereadable_path(settings.file) as path:
            newest = ArchivedLog(path).head()
    else:
        with open_log(settings) as log:
            newest = log.head()
    print(_format_position_and_hash(newest))


@command.command()
@options.output_option("json")
@options.log_file_option("log")
@pass_settings
def verify(settings: Settings, output: str | None) -> int:
    """Check the hashes and indexes of the whole log.

    LOG is an exported log, or - for standard input. The default is the log in the store. In a store, ganger
    also marks a damaged log, rebuilds a damaged index, and removes the mark from a repaired log.

    The exit code is 1 if the log is damaged, and ganger prints the position of the damage.
    """
    found = verify_store(settings) if settings.file is None else verify_file(settings.file)
    if output == "json":
        print_json(found)
    else:
        print_verification(found)
    return 0 if found.verified else 1


@command.command()
@click.argument("file", type=FILE, required=False)
@click.option("--since", "--from", "since", type=MomentParam(), help="Only events after this time.")
@click.option("--until", "--to", "until", type=MomentParam(), help="Only events up to this time.")
@click.option("--redact", is_flag=True, help="Replace names, labels and images by pseudonyms.")
@click.option(
    "--redact-key",
    type=FILE,
    metavar="KEYFILE",
    help="Redact with the pseudonyms in KEYFILE and add new ones to it.",
)
@server_option
@options.log_file_option()
@pass_settings
def export(
    settings: Settings,
    file: Path | None,
    since: str | None,
    until: str | None,
    redact: bool,
    redact_key: Path | None,
    server: str | None,
) -> None:
    """Write the log as JSON lines to FILE, or to standard output.

    FILE is compressed if its name ends in .zst. A MOMENT is a position (120), a time or an age (2h). An
    export with --since begins with the state of the cluster at that time. KEYFILE maps the pseudonyms to the
    real names, so keep it secret. With --server, you must be allowed to read all namespaces.

    An existing FILE is kept as FILE~, unless it is an export whose events this log still has. Only you can
    read a new FILE that is not redacted.
    """
    if file is not None and file != STDIO_PATH:
        protect_inputs_and_stores(file, [redact_key] if redact_key else [], content="export")
    codebook = None if not redact and redact_key is None else _load_codebook(redact_key)
    with signals_as_interrupt():
        if server is not None:
            written = _export_from_server(server, settings.cluster, file, PeriodQuery(since, until), codebook)
        elif since is None and until is None and codebook is None and settings.file is None:
            written = _export_whole_log(settings, file)
        else:
            with open_for_reading(settings) as cluster:
                written = _export_range(cluster, file, *_parse_export_range(cluster, since, until), codebook)
    if file not in (None, STDIO_PATH):
        print_note(f"{file}: {_format_position_and_hash(written)}")


@command.command("import")
@click.argument("files", type=FILE, nargs=-1, required=True, metavar="FILE...")
@options.kinds_option
@pass_settings
def import_(settings: Settings, files: Sequence[Path]) -> None:
    """Read FILE, or - for standard input, into an empty cluster.

    FILE is an exported log, which keeps its positions and hashes. You can also import files that describe one
    real cluster: the output of `kubectl get -o yaml` or json, a recorded watch, an audit log, or a record or
    an export of kube-scheduler-simulator. ganger explains such a cluster, but does not schedule or change it.
    After an error, nothing is imported.
    """
    check_cluster_name(settings.cluster)
    with ExitStack() as opened:
        paths = {file: opened.enter_context(rereadable_path(file, folders=True)) for file in files}
        exported = [
            file for file, path in paths.items() if not path.is_dir() and may_be_archive(first_line_of(path))
        ]
        if exported and len(paths) > 1:
            raise CannotDo(f"{exported[0]} is an exported log: import it alone")
        head = (
            import_exported_log(settings, paths[exported[0]])
            if exported
            else _import_observed_cluster(settings, paths)
        )
    print(_format_position_and_hash(head))


@command.command()
@click.option("--before", type=MomentParam(), required=True, help="An age (30d), a time or a position.")
@click.option("--dry-run", is_flag=True, help="Only print what would be removed.")
@pass_settings
def prune(settings: Settings, before: str, dry_run: bool) -> None:
    """Remove the events before a point in time. This cannot be undone.

    The log then begins with the state of the cluster at that time. Objects that existed then keep their
    manifests and last decisions. Positions and the hash of the newest event do not change. Servers and
    recorders may keep running.
    """
    # `yesterday` counts from today, also if a wrong clock has dated the log later.
    before = resolve_local_time_by_clock(partial(datetime.now, UTC), before, "--before")
    with (
        nullcontext() if dry_run else release_reserve(settings.store),
        open_log(settings, writable=not dry_run) as log,
        progress_bar("pruning") as bar,
    ):
        clock = SystemClock()
        cluster = ClusterView.open(log.store, log.stream, clock=clock)
        moment = parse_moment_option(cluster, before, "--before", may_precede=True)
        assert moment is not None
        at = moment.now
        if AGE.fullmatch(before):  # it counts from today, also if a wrong clock has dated the log later
            log.store.clock_skew.raise_if_skewed(clock.wall, clock.steady)
            at -= clock.now() - now_ignoring_forward_jumps(clock)
        until = moment.position - 1 if before.isdecimal() else log.position_at(at - 1)
        base, removed, carried, notes = retention.prune(
            cluster,
            until,
            dry_run=dry_run,
            progress=lambda done: bar(done, until, title="pruning"),
            fold_progress=lambda done, total: bar(done, total, title="building caches"),
        )
    print(f"removed {count_noun(removed, 'event')}{' (dry run)' if dry_run else ''}")
    if base.position:
        print(f"kept {count_noun(carried, 'older event')} of objects that existed at {rfc3339(base.at)}")
        print(f"the log {'would continue' if dry_run else 'continues'} {_format_position_and_hash(base)}")
    for note in notes:
        warn(note)


def _import_observed_cluster(settings: Settings, paths: Mapping[Path, Path]) -> LogHead:
    """Import saved kubectl output, watches or audit logs as a new cluster; return its log's head.

    `paths` maps each file name that the user gave to a path where its content can be read.
    """
    require_empty_cluster_log(settings)
    tally, clock = ReadTally(declarations=settings.declarations or ()), VirtualClock(0)
    with ExitStack() as opened_files, create_cluster_atomically(settings, clock) as cluster:
        sources = [
            opened_files.enter_context(open_file_source(path, display_name_of(file), tally))
            for file, path in paths.items()
        ]
        unread = write_sources_to_log(cluster, clock, sources, declarations=tally.declarations)
        missing, head = missing_data_notes(cluster), cluster.log.head()
    print_read_summary(
        tally, unread, clock.now(), missing, log=has_source_with_history(sources), of=cluster.state.observed
    )
    return head


def _export_whole_log(settings: Settings, file: Path | None) -> LogHead:
    with (
        open_log(settings) as live,
        live.consistent_view() as log,
        open_export_file(file, ExportedLog.of(log)) as out,
        progress_bar("exporting") as bar,
    ):
        verify_log_start(log)
        newest = log.head()
        return export_log(log, out, progress=lambda done: bar(done, newest.position))


def _parse_export_range(cluster: ClusterView, since: str | None, until: str | None) -> tuple[int, int | None]:
    """Return the log positions (exclusive start, inclusive end or None), aligned to whole batches."""
    since = resolve_local_time(cluster, since, "--since")
    until = resolve_local_time(cluster, until, "--until")
    since_when = parse_moment_option(cluster, since, "--since", may_precede=True)
    until_when = parse_moment_option(cluster, until, "--until")
    begin, end = align_range_to_batches(
        cluster.log, since_when and since_when.position, until_when and until_when.position
    )
    if end is not None and end < begin:
        raise CannotDo(f"--until {until} is position {end}, which is before --since {since}")
    for warning in window_edge_warnings(cluster, since, until, begin, end):
        warn(warning)
    return begin, end


def _export_range(
    cluster: ClusterView, file: Path | None, begin: int, end: int | None, codebook: Codebook | None
) -> LogHead:
    """Export a range of log positions, redacted if there is a `codebook`; return the export's head."""
    if codebook is not None:
        protect_log_of_other_history(file, cluster.log)
    with (
        open_export_file(file, ExportedLog.of(cluster.log), redacted=codebook is not None) as out,
        progress_bar("exporting") as bar,
    ):

        def show_progress(done: int) -> None:
            bar(done, cluster.state.position)

        if codebook is None:
            beginning = build_start_with_older_events(cluster, begin)
            return export_log(cluster.log, out, beginning=beginning, until=end, progress=show_progress)
        carried = older_event_positions_needed(cluster.log, cluster.state_at(begin)) if begin else ()
        with cluster.log.consistent_view() as log:
            head, codes = redact_log(
                log,
                out,
                codes=codebook.codes,
                spool=TemporaryFile,
                after=begin,
                carried=carried,
                until=end,
                progress=show_progress,
            )
        codebook.save(codes)
        return head


def _export_from_server(
    url: str, name: str, file: Path | None, period: PeriodQuery, codebook: Codebook | None
) -> LogHead:
    """Download a server's log. Any redaction is done locally, so that the server never sees the key.

    Redaction reads the whole log several times, so it first copies the log to a temporary store.
    """
    client = Client(url, name)
    if codebook is None:
        log = ExportedLog(
            lambda: fetch_export_position_range(client, PeriodQuery())[0], partial(fetch_hash_at, client)
        )
        with open_export_file(file, log) as out:
            return download_export(client, period, out)
    begin, end = (0, None) if period == PeriodQuery() else fetch_export_position_range(client, period)
    needs_whole_log = end is None or read_header_if_log(file) is not None  # to compare their histories
    with TemporaryDirectory(prefix="ganger-") as folder:
        copy = Settings(str(Path(folder) / "export.db"), name)
        with (
            open_configured_store(copy, create=True, durable=False) as store,
            stream_export_lines(client, PeriodQuery(until=None if needs_whole_log else str(end))) as lines,
            progress_bar("downloading") as bar,
        ):
            import_log(store, name, lines, progress=bar)
        with open_for_reading(copy) as cluster:
            return _export_range(cluster, file, begin, end, codebook)


def _load_codebook(path: Path | None) -> Codebook:
    return Codebook.empty(path) if path is None else Codebook.read(path)


def _format_position_and_hash(head: LogHead) -> str:
    return f"{head.position} {head.hash.hex()}"
