"""A replay of an open cluster, with the period and the name as users write them."""

from collections.abc import Iterator

from ganger.history.excerpt import Excerpt
from ganger.questions.errors import CannotDo, InvalidOption
from ganger.questions.local_questions import LocalQuestions
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import print_note
from ganger.questions.targets import NameQuery, PeriodQuery
from ganger.replay.replay import Replay, StoredLog
from ganger.replay.steps import MODEL_NOTE, Family, Step, replay_steps
from ganger.store.snapshots import Snapshots
from ganger.worker.cluster import Cluster
from ganger.worker.listed_cluster import ListedCluster


def require_log(cluster: Cluster) -> None:
    if isinstance(cluster, ListedCluster):
        raise CannotDo("a saved or running cluster has no decisions to replay: open a log or a store")


def start_replay(
    cluster: Cluster,
    target: NameQuery | None,
    period: PeriodQuery,
    *,
    against_current: bool,
    snapshots: Snapshots | None = None,
) -> tuple[Replay, Iterator[Step]]:
    """Return a replay and its chosen steps. The replay has its result after the last step."""
    require_log(cluster)
    since = parse_moment_option(cluster, period.since, "--since", may_precede=True)
    until = parse_moment_option(cluster, period.until, "--until")
    end = until and until.position
    if since is not None and until is not None and since > until:
        raise InvalidOption("--since", f"{period.since!r} must not be after the end, {period.until!r}")
    after = 0
    if since is not None:
        is_position = str(period.since).isdecimal()
        after = since.position - 1 if is_position else cluster.log.position_at(since.now - 1)
    family = None
    if target is not None:
        family = Family(
            Excerpt(cluster, LocalQuestions(cluster)._resolve_history_target(target, end)).require_existing()
        )
    if cluster.state.is_observe_only:
        print_note(MODEL_NOTE)
    replay = Replay(StoredLog(cluster.log), snapshots=snapshots, against_current=against_current, until=end)
    return replay, replay_steps(replay, cluster.log, after=after, family=family)
