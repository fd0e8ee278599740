"""`ganger record`."""

from typing import Any

import click

from ganger.cli import options
from ganger.cli.commands.following import recording_options, run_recorder_until_signal
from ganger.cli.options import pass_settings
from ganger.questions.settings import Settings
lazy from ganger.domain.events import Keep
lazy from ganger.interpreting.admission.configuration.policy import gpu_resource_name_faults
lazy from ganger.record.restarting_recorder import RestartingRecorder
lazy from ganger.sources.api_server.client import ApiClient
lazy from ganger.worker.cluster import Cluster


@click.command()
@click.option("--context", metavar="NAME", help="Record the cluster of this kubeconfig context.")
@options.kubeconfig_option
@options.followed_namespaces_option
@click.option(
    "--gpu-resource",
    "gpu_resources",
    metavar="NAME",
    multiple=True,
    help="Also count this resource or DeviceClass as a GPU, such as nvidia.com/h100. Can be repeated. "
    "Default: the names that the record has. An empty name removes them.",
)
@recording_options
@pass_settings
def command(
    settings: Settings, /, namespaces: tuple[str, ...], gpu_resources: tuple[str, ...], **given: Any
) -> None:
    """Record a running cluster, so that you can ask about its past.

    The recorder only lists and watches. It runs until it is interrupted, and resumes where it stopped when
    you start it again. While it runs, `why`, `history`, `queue` and `whatif` answer from the store.
    """
    names = tuple(sorted(set(gpu_resources) - {""}))
    if faults := list(gpu_resource_name_faults(names, "--gpu-resource")):
        raise click.UsageError("; ".join(map(str, faults)))

    def create_recorder(cluster: Cluster, client: ApiClient, keep: Keep) -> RestartingRecorder:
        return RestartingRecorder(
            cluster,
            client,
            namespaces=namespaces,
            keep=keep,
            declarations=settings.declarations,
            gpu_resources=names if gpu_resources else None,
        )

    run_recorder_until_signal(settings, lambda _: "recording", create_recorder, **given)
