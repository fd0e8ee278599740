"""`ganger delete`."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import click

from ganger.cli import options
from ganger.cli.options import pass_settings
from ganger.cli.source.objects import RequestResult
from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import kind_of
from ganger.questions.job_names import expand_job_names, kind_or_job_kind_named
from ganger.questions.job_objects import JobObjects, ListStored
from ganger.questions.manifest_files import Manifests, add_location_to_errors, read_manifests
from ganger.questions.named_objects import require_objects_exist
from ganger.questions.notes import print_note, warn
from ganger.questions.settings import Settings
from ganger.questions.targets import NamedObject, parse_targets
lazy from ganger.cli.source.namespace_hints import explaining_unknown_namespace
lazy from ganger.cli.source.remote import RemoteObjectReader
lazy from ganger.questions.open_cluster import open_stored_cluster

REMOVAL_CONDITIONS = {
    "PodGroup": "its Pods have finished",
    "CompositePodGroup": "no group names it as its parent",
}
"""The condition on which a terminating group is removed, by its kind."""


@click.command()
@click.argument("words", metavar="[KIND NAME...]", nargs=-1, type=options.KindParam())
@options.files_option
@options.recursive_option
@options.namespace_option
@click.option(
    "--grace-period",
    type=options.WholeNumber(0),
    metavar="SECONDS",
    help="Time that Pods get to terminate. Default: their own grace period.",
)
@click.option("--ignore-not-found", is_flag=True, help="Treat an object that does not exist as deleted.")
@options.dry_run_option
@options.server_option
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    files: tuple[str, ...],
    recursive: bool,
    namespace: str,
    grace_period: int | None,
    ignore_not_found: bool,
    dry_run: bool,
    server: str | None,
) -> None:
    """Delete objects of a simulated cluster, by name or by manifests.

    Name objects by KIND NAME or KIND/NAME, or give their manifests with -f. For a job, such as job/train or
    jobset/train, ganger deletes its Pods, groups and Workload. If any of the objects does not exist, nothing
    is deleted. With --server they are deleted one by one.
    """
    targets_in = _read_targets(
        words, files, namespace, recursive=recursive, ignore_not_found=ignore_not_found
    )
    if server is not None:
        remote = RemoteObjectReader(server, settings.cluster)
        changes = remote.delete(
            targets_in(remote.list_if_any),
            grace=grace_period,
            ignore_not_found=ignore_not_found,
            dry_run=dry_run,
        )
    else:
        changes = _delete_from_store(
            settings, targets_in, grace=grace_period, ignore_not_found=ignore_not_found, dry_run=dry_run
        )
    suffix = " (dry run)" if dry_run else ""
    for change in changes:
        for warning in change.warnings:
            warn(warning)
        if change.change == "unchanged":
            continue
        print(f'{change.kind.singular} "{change.name}" deleted{suffix}')
        if change.change == "terminating" and change.kind.name in REMOVAL_CONDITIONS:
            print_note(
                f'{change.kind.singular} "{change.name}" stays until {REMOVAL_CONDITIONS[change.kind.name]}'
            )
    if any(change.change == "unchanged" for change in changes):
        raise click.exceptions.Exit(1)


def _read_targets(
    words: tuple[str, ...], files: tuple[str, ...], namespace: str, *, recursive: bool, ignore_not_found: bool
) -> Callable[[ListStored], list[NamedObject]]:
    """Return a function that gives the objects to delete. Those of a job depend on what is stored."""
    if words and files:
        raise click.UsageError("give either names or -f, not both")
    if not words and not files:
        raise click.UsageError("nothing to delete: use KIND NAME, KIND/NAME or -f PATH")
    if words:
        targets = parse_targets(words, namespace, kind_or_job_kind_named)
        if not all(target.name for target in targets):
            raise click.UsageError(f"no name given: name the {targets[0].kind.plural} to delete")
        return partial(expand_job_names, targets, ignore_not_found=ignore_not_found)
    return partial(_targets_of_manifests, read_manifests(files, recursive=recursive), namespace)


def _targets_of_manifests(given: Manifests, namespace: str, list_stored: ListStored) -> list[NamedObject]:
    manifests = JobObjects(given, list_stored, namespace).to_delete()
    with add_location_to_errors(manifests):
        return [object_named_by_manifest(manifest, namespace) for manifest in manifests]


def object_named_by_manifest(manifest: Mapping[str, Any], namespace: str) -> NamedObject:
    """Return the object that a manifest names. Raises BadRequest if it has no name or kind."""
    metadata = manifest.get("metadata")
    if not isinstance(metadata, dict) or not isinstance(metadata.get("name"), str):
        raise BadRequest("metadata.name: Required value")
    return NamedObject(kind_of(manifest), metadata.get("namespace") or namespace, metadata["name"])


def _delete_from_store(
    settings: Settings,
    targets_in: Callable[[ListStored], list[NamedObject]],
    *,
    grace: int | None,
    ignore_not_found: bool,
    dry_run: bool,
) -> list[RequestResult]:
    with (
        open_stored_cluster(settings, writable=not dry_run) as cluster,
        explaining_unknown_namespace(cluster),
    ):
        targets = targets_in(lambda kind, place: cluster.list_objects(kind, namespace=place))
        if ignore_not_found:
            targets = [
                target for target in targets if cluster.get_object(target.kind, target.key) is not None
            ]
        keys = require_objects_exist(cluster, targets)
        outcomes = cluster.delete(keys, grace=grace, dry_run=dry_run)
    return [
        RequestResult(each.kind, each.key.rpartition("/")[2], each.change, each.warnings) for each in outcomes
    ]
