"""A replay of an open cluster, with the period and the name as users write them."""

from collections.abc import Iterator

from ganger.domain.kube.times import parse_rfc3339, rfc3339_micro, strip_zero_micros
from ganger.history.excerpt import Excerpt
from ganger.history.selection import EventSelection, parse_period
from ganger.history.times.moments import log_start_time, parse_time_us
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.questions.errors import CannotDo
from ganger.questions.moments import parse_moment_option, parse_time_option, resolve_local_time
from ganger.questions.named_objects import resolve_history_target
from ganger.questions.notes import print_note, progress_bar
from ganger.questions.targets import NameQuery, PeriodQuery
from ganger.replay.replay import Replay
from ganger.replay.sources import StoredLog
from ganger.replay.steps import MODEL_NOTE, Family, Step, replay_steps
from ganger.store.snapshots import Snapshots
from ganger.worker.cluster_view import ClusterView
from ganger.worker.listed_cluster import ListedCluster
lazy from ganger.questions.manifest_files import Manifests, add_location_to_errors
lazy from ganger.whatif.configured_replay import (
    ConfiguredReplay,
    moment_before_period,
    replay_with_configuration,
)
lazy from ganger.worker.batch import RequestOutcome
lazy from ganger.worker.cluster import Cluster


def require_log(cluster: ClusterView) -> None:
    if isinstance(cluster, ListedCluster):
        raise CannotDo("a saved or running cluster has no decisions to replay: open a log or a store")


def start_replay(
    cluster: ClusterView,
    target: NameQuery | None,
    period: PeriodQuery,
    *,
    against_current: bool,
    snapshots: Snapshots | None = None,
) -> tuple[Replay, Iterator[Step]]:
    """Return a replay and its chosen steps. The replay has its result after the last step."""
    require_log(cluster)
    since = resolve_local_time(cluster, period.since, "--since")
    until = resolve_local_time(cluster, period.until, "--until")
    after = parse_period(cluster, EventSelection(since=since, until=until)).after
    last = parse_moment_option(cluster, until, "--until")
    end = last and last.position
    family = None
    if target is not None:
        family = Family(Excerpt(cluster, resolve_history_target(cluster, target, last)).require_existing())
    if cluster.state.is_observe_only:
        print_note(MODEL_NOTE)
    replay = Replay(StoredLog(cluster.log), snapshots=snapshots, against_current=against_current, until=end)
    return replay, replay_steps(replay, cluster.log, after=after, family=family)


def replay_under(cluster: ClusterView, config: Manifests, period: PeriodQuery) -> ConfiguredReplay:
    """Return the first decision of a period that a configuration changes. Shows progress on a terminal."""
    require_log(cluster)
    since = resolve_local_time(cluster, period.since, "--since")
    first = parse_moment_option(cluster, since, "--since", may_precede=True)
    last = parse_time_option(cluster, period.until, "--until")

    def configure(fork: Cluster) -> list[RequestOutcome]:
        with add_location_to_errors(config):
            return [fork.configure(config[0])]

    with progress_bar("replaying") as bar:
        return replay_with_configuration(
            cluster,
            configure,
            after=moment_before_period(cluster, since, first),
            until=last,
            on_progress=lambda position: bar(position, cluster.position),
        )


def moment_of_fork(cluster: ClusterView, fork: LogMoment) -> str:
    """Return the value of `--at` with which `whatif` forks the log where a replay did."""
    time = parse_rfc3339(fork.time)
    if time <= max(parse_time_us(cluster, str(fork.position)), log_start_time(cluster.log) or 0):
        return str(fork.position)
    if cluster.log.position_at(time) > fork.position:
        time -= 1  # `--at` includes the events of its very time
    return strip_zero_micros(rfc3339_micro(time))
