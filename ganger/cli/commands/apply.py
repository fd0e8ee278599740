"""`ganger apply`."""

from collections.abc import Sequence
from functools import cache

import click

from ganger.cli import options
from ganger.cli.options import pass_settings
from ganger.cli.source.objects import RequestResult
from ganger.questions.job_objects import Application, JobObjects
from ganger.questions.manifest_files import Manifests, read_manifests
from ganger.questions.notes import warn
from ganger.questions.settings import Settings
lazy from ganger.cli.source.remote import RemoteObjectReader
lazy from ganger.questions.open_cluster import open_for_dry_run, open_for_writing


@click.command()
@options.files_option
@click.argument("more", metavar="[PATH]...", nargs=-1)
@options.recursive_option
@options.given_namespace_option
@options.dry_run_option
@options.server_option
@pass_settings
def command(
    settings: Settings,
    files: tuple[str, ...],
    more: tuple[str, ...],
    recursive: bool,
    namespace: str | None,
    dry_run: bool,
    server: str | None,
) -> None:
    """Create or update objects of a simulated cluster from manifests.

    Manifests are YAML or JSON. A file may contain several documents, and lists of objects. Kinds that do not
    matter for scheduling are skipped. For a job, such as a Job or a JobSet, ganger applies the Pods and
    PodGroups that its controller would create. If a manifest is refused, none is applied. With --server they
    are applied one by one.

    Exit code 1: a job was left out, and the other manifests were applied. A job is left out if it is
    suspended or requests no Pods, or if its earlier Pods are in the way.
    """
    if not files:
        raise click.UsageError("no manifests given: use -f PATH, or -f - for standard input")
    manifests = read_manifests((*files, *more), recursive=recursive)
    if server is not None:
        remote = RemoteObjectReader(server, settings.cluster)
        jobs = JobObjects(manifests, remote.list_if_any, namespace)
        application = jobs.to_apply(cache(remote.scheduler_names))
        with application.explaining_refusals():
            for manifest in application.manifests:
                _print_results(
                    [remote.apply(manifest, namespace=namespace, dry_run=dry_run)], dry_run=dry_run
                )
        deleted = remote.delete(application.surplus, grace=None, ignore_not_found=True, dry_run=dry_run)
        _print_results(deleted, dry_run=dry_run)
    else:
        application, results = _apply_manifests(settings, manifests, namespace=namespace, dry_run=dry_run)
        _print_results(results, dry_run=dry_run)
    if application.has_left_job:
        raise click.exceptions.Exit(1)


def _apply_manifests(
    settings: Settings, manifests: Manifests, *, namespace: str | None, dry_run: bool
) -> tuple[Application, list[RequestResult]]:
    """Apply the manifests as one batch. Raises CannotDo with the file location of a rejected manifest."""
    opening = open_for_dry_run(settings) if dry_run else open_for_writing(settings)
    with opening as cluster:
        jobs = JobObjects(
            manifests, lambda kind, place: cluster.list_objects(kind, namespace=place), namespace
        )
        application = jobs.to_apply(cache(lambda: cluster.state.config.with_implied_names().scheduler_names))
        surplus = [(each.kind, each.key) for each in application.surplus]
        with application.explaining_refusals():
            outcomes = cluster.apply(
                application.manifests, namespace=namespace, dry_run=dry_run, delete=surplus
            )
    return application, [
        RequestResult(outcome.kind, outcome.key.rpartition("/")[2], outcome.change, outcome.warnings)
        for outcome in outcomes
    ]


def _print_results(changes: Sequence[RequestResult], *, dry_run: bool) -> None:
    suffix = " (dry run)" if dry_run else ""
    for change in changes:
        for warning in change.warnings:
            warn(warning)
        print(f"{change.kind.singular}/{change.name} {change.change}{suffix}")
