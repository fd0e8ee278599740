"""`ganger dump-command`."""

import shlex
from collections.abc import Sequence
from pathlib import Path

import click

from ganger.cli import options
from ganger.cli.options import pass_settings
from ganger.cli.source.flags import format_kubectl_flags
from ganger.domain.kube.kinds import Kind
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
lazy from ganger.interpreting.workloads.needed_kinds import ALWAYS_SERVED_KINDS
lazy from ganger.sources.api_server.errors import NoKubeconfig, Unreachable
lazy from ganger.sources.api_server.opening import discover_needed_kinds, resolve_cluster_access


@click.command()
@options.context_option
@options.kubeconfig_option
@options.kinds_option
@pass_settings
def command(settings: Settings, context: str | None, kubeconfig: Path | None) -> None:
    """Print a kubectl command that saves the cluster, for a machine without ganger.

    Give kubectl's output to `ganger why KIND/NAME -f FILE`. kubectl saves whole objects, with any secrets in
    them. The command names the kinds that your cluster serves, including the kinds of other schedulers. If
    the cluster cannot be reached, it names only the kinds that every cluster serves.
    """
    where = [] if kubeconfig is None else ["--kubeconfig", str(kubeconfig)]
    where += [] if context is None else ["--context", context]
    kinds = ",".join(kind.resource for kind in _kinds_to_dump(context, kubeconfig, settings))
    print(
        shlex.join(["kubectl", *where, "get", kinds, "-A", "-o", "json"])
        + format_kubectl_flags(settings.overrides)
    )


def _kinds_to_dump(context: str | None, kubeconfig: Path | None, settings: Settings) -> Sequence[Kind]:
    """Return the needed kinds that the cluster serves; if it cannot be reached, those all clusters serve."""
    try:
        return discover_needed_kinds(
            resolve_cluster_access(context, kubeconfig, overrides=settings.overrides),
            settings.declarations or (),
        )
    except (NoKubeconfig, Unreachable) as error:
        print_note(str(error))
        print_note(
            "The command saves only the kinds that every cluster serves, so no PodGroups, other gangs or "
            "devices."
        )
        return ALWAYS_SERVED_KINDS
