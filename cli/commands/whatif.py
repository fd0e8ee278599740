"""`ganger whatif`."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import click

from ganger.cli import options
from ganger.cli.commands.delete import target_in
from ganger.cli.console import note, print_json, print_text
from ganger.cli.errors import CannotDo
from ganger.cli.files import Manifests, naming_the_place, read_configuration, read_manifests
from ganger.cli.moments import moment_of
from ganger.cli.named_objects import existing
from ganger.cli.settings import Settings, pass_settings
from ganger.cli.targets import NamedObject, parse_named
from ganger.queries.times.moments import span_of
from ganger.queries.trials.read_edits import declared_for
from ganger.replay.comparing.node_changes import NodeChanges, NodesLike
from ganger.replay.comparing.submitted_jobs import apply_any
from ganger.replay.comparing.whatif import DEADLINE_S, WhatIf, as_wanted, whatif
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster


def _read_span(context: click.Context, parameter: click.Parameter, text: str | None) -> str | None:
    if text is not None:
        try:
            span_of(text)
        except ValueError as error:
            raise click.BadParameter(f"{text!r} {error}", context, parameter) from error
    return text


@click.command()
@options.at_option
@options.files_option
@options.recursive_option
@click.option(
    "--delete", "deleted", metavar="KIND/NAME", multiple=True, help="Delete an object; can be repeated."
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
@click.option("--all-waiting", is_flag=True, help="List all jobs that still wait, not five causes.")
@options.namespace_option
@click.option(
    "--for",
    "span",
    metavar="SPAN",
    callback=_read_span,
    help="Simulate this long (15m), not until nothing more happens.",
)
@click.option(
    "--deadline",
    type=options.SecondsText(),
    default=DEADLINE_S,
    show_default=True,
    help="Stop the simulation after this time.",
)
@click.option("--save", metavar="NAME", help="Save the changed copy as a cluster of this name.")
@options.output_option("json")
@options.server_option
@options.observed_options()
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
    namespace: str,
    span: str | None,
    deadline: float,
    save: str | None,
    output: str | None,
    server: str | None,
) -> int:
    """Simulate a change, now or at a past moment, and print which jobs it affects.

    ganger copies the cluster twice as of --at, applies the change to one copy, and simulates both until
    nothing more happens. Later requests in the log are repeated in both. The log does not change. For a
    job among the manifests, it says whether that would start. Exit code 0: no job is affected; 1: some are.
    """
    from ganger.cli.text.whatif import render_whatif

    if save is not None and server is None and settings.observed is not None:
        raise click.UsageError("--save needs a cluster of the store: use `ganger log import` first")
    changes = _Changes(
        nodes=_node_changes(add_nodes, like, cordon, drain),
        namespace=namespace,
        config=None if config is None else read_configuration(config),
        delete=_targets(deleted, deleted_files, namespace, recursive=recursive),
        apply=read_manifests(files, recursive=recursive, also=declared_for) if files else None,
    )
    found = _found(
        settings,
        changes,
        at=at,
        span=span,
        deadline=deadline,
        save=save,
        server=server,
        all_waiting=all_waiting,
    )
    if output == "json":
        print_json(found)
    else:
        print_text(render_whatif(found, all_waiting=all_waiting))
    if save is not None:
        commands = (
            "queue, why, history, replay" if server is None else f"queue, why, history --server {server}"
        )
        note(f"Saved as cluster {save}: ganger --cluster {save} {commands}")
    return 0 if found.same else 1


@dataclass(frozen=True)
class _Changes:
    """The changes to simulate."""

    namespace: str
    config: Manifests | None
    delete: Sequence[NamedObject]
    apply: Manifests | None
    nodes: NodeChanges

    @property
    def manifests(self) -> list[dict[str, Any]]:
        """Those to apply. One that names no namespace is in `namespace`."""
        manifests = as_wanted(self.apply or ())
        for metadata in (each.get("metadata") for each in manifests):
            if isinstance(metadata, dict) and not metadata.get("namespace") and self.namespace != "default":
                metadata["namespace"] = self.namespace
        return manifests

    def make(self, cluster: Cluster) -> list[RequestOutcome]:
        """Make the changes in `cluster`. Raises NotFound, and CannotDo with the place of a refused
        manifest."""
        outcomes: list[RequestOutcome] = []
        if self.config is not None:
            with naming_the_place(self.config):
                outcomes.append(cluster.configure(self.config[0]))
        if self.delete:
            outcomes += cluster.delete(existing(cluster, self.delete))
        if self.apply is not None:
            with naming_the_place(self.apply):
                outcomes += apply_any(cluster, self.manifests)
        return outcomes


def _found(
    settings: Settings,
    changes: _Changes,
    *,
    at: str | None,
    span: str | None,
    deadline: float,
    save: str | None,
    server: str | None,
    all_waiting: bool,
) -> WhatIf:
    if server is not None:
        from ganger.cli.source.client import Client

        question = {
            "at": at,
            "apply": changes.manifests,
            "delete": [
                {"kind": kind.name, "namespace": namespace, "name": name}
                for kind, namespace, name in changes.delete
            ],
            "configuration": None if changes.config is None else changes.config[0],
            "for": span,
            "deadlineSeconds": deadline,
            "save": save,
        }
        # A server of an earlier release refuses these fields, so they are sent only if they are used.
        newer = {
            "addNodes": [{"count": each.number, "like": each.like} for each in changes.nodes.add],
            "cordon": changes.nodes.cordon,
            "drain": changes.nodes.drain,
            "allWaiting": all_waiting,
        }
        used = {field: value for field, value in newer.items() if value}
        return Client(server, settings.cluster).whatif({**question, **used})
    from ganger.cli.open_cluster import open_for_reading

    with open_for_reading(settings, writable=save is not None) as cluster:
        return whatif(
            cluster,
            changes.make,
            at=moment_of(cluster, at),
            span_us=None if span is None else span_of(span),
            deadline_s=deadline,
            save=save,
            nodes=changes.nodes,
            all_waiting=all_waiting,
        )


def _node_changes(
    numbers: Sequence[int], like: Sequence[str], cordon: Sequence[str], drain: Sequence[str]
) -> NodeChanges:
    """A node can also be named as kubectl prints it: `node/n1`."""
    if len(numbers) != len(like):
        raise CannotDo("give --add-nodes N and --like NODE together, once for each kind of node")
    like, cordon, drain = ([name.removeprefix("node/") for name in names] for names in (like, cordon, drain))
    changes = NodeChanges(list(map(NodesLike, numbers, like)), cordon, drain)
    changes.check()
    return changes


def _targets(
    words: tuple[str, ...], files: tuple[str, ...], namespace: str, *, recursive: bool
) -> list[NamedObject]:
    """The objects to delete, from names and manifests."""
    targets = parse_named(words, namespace) if words else []
    if files:
        manifests = read_manifests(files, recursive=recursive)
        with naming_the_place(manifests):
            targets += [target_in(manifest, namespace) for manifest in manifests]
    return targets
