"""`ganger schedule`."""

import re
from typing import Any

import click

from ganger.cli import options
from ganger.cli.commands.following import recording_options, run_recorder_until_signal
from ganger.cli.options import pass_settings
from ganger.cli.policies import policy_options
from ganger.questions.errors import CannotDo
from ganger.questions.settings import Settings
lazy from ganger.domain.events import Keep, SchedulerConfigured
lazy from ganger.record.handover import SchedulerRole
lazy from ganger.schedule.scheduler import NEW_LOG_POLICY, Replica
lazy from ganger.sources.api_server.client import ApiClient
lazy from ganger.why.checks.runner import headline_text_for
lazy from ganger.worker.cluster import Cluster
lazy from ganger.worker.cluster_view import ClusterView

_LABEL = r"[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_MAX_NAME_LENGTH = 253
_DEFAULT_NAME = "ganger"


@click.command()
@click.option("--context", metavar="NAME", help="Schedule the cluster of this kubeconfig context.")
@options.kubeconfig_option
@click.option(
    "--name",
    metavar="NAME",
    help="Bind Pods with this schedulerName. Default: the name of the log's scheduler, or else ganger.",
)
@click.option("--preempt-others", is_flag=True, help="Allow ganger to preempt the Pods of other schedulers.")
@click.option(
    "--single-zone-node-groups",
    is_flag=True,
    help="Assume that the autoscaler adds all of a gang's nodes in one zone, so that gangs that need one "
    "zone may request nodes too.",
)
@click.option("-n", "--namespace", "namespaces", multiple=True, hidden=True, help="Refused, with the reason.")
@policy_options
@recording_options
@pass_settings
def command(
    settings: Settings,
    /,
    name: str | None,
    preempt_others: bool,
    single_zone_node_groups: bool,
    namespaces: tuple[str, ...],
    config: SchedulerConfigured | None,
    **given: Any,
) -> None:
    """Schedule gangs in a real cluster: bind their Pods, and record the cluster.

    A gang of Pods with `schedulerName: ganger` is bound as a whole, or not at all. Each decision is written
    to the log before it is carried out. If several replicas share a store, one is the leader and the others
    stand by.

    ganger uses the profile of --config whose schedulerName is --name, or else the first profile. Without
    --policy and --config, a new log gets the policy gpu, and an existing log keeps its configuration.
    """
    if namespaces:
        raise CannotDo(
            "a scheduler must see the Pods of all namespaces, because they share the nodes: drop -n"
        )
    if name is not None and (
        len(name) > _MAX_NAME_LENGTH or not re.fullmatch(rf"{_LABEL}(\.{_LABEL})*", name)
    ):
        raise CannotDo(f"--name {name!r} must be a lowercase RFC 1123 subdomain, such as 'ganger'")

    def name_in(cluster: ClusterView) -> str:
        observed = cluster.state.observed
        return name or (observed.schedules[0] if observed and observed.schedules else _DEFAULT_NAME)

    def create_replica(cluster: Cluster, client: ApiClient, keep: Keep) -> Replica:
        role = SchedulerRole(name_in(cluster), preempt_others, single_zone_node_groups)
        return Replica(
            cluster,
            client,
            role,
            keep=keep,
            declarations=settings.declarations,
            config=config,
            because=headline_text_for,
        )

    def describe_activity(cluster: ClusterView) -> str:
        policy_of_log = cluster.state.config.policy if cluster.position else NEW_LOG_POLICY
        policy = policy_of_log if config is None else config.policy
        return f"scheduling as {name_in(cluster)!r} with the policy {policy}, and recording"

    run_recorder_until_signal(settings, describe_activity, create_replica, **given)
