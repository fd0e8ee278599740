"""The notes on what a list of periods lacks because the log lacks it."""

from collections.abc import Iterator

from ganger.history.gaps import gap_notes
from ganger.history.selection import SelectedPeriod, describe_log_start
from ganger.history.times.present import stopped_recorder_notes
from ganger.worker.cluster_view import ClusterView


def notes_on_log(cluster: ClusterView, period: SelectedPeriod) -> Iterator[str]:
    if period.after < cluster.log.position_before_start():
        yield f"Earlier periods were pruned, or not exported: {describe_log_start(cluster)}."
    yield from gap_notes(cluster.log, period.since_us, period.until_us, with_first_list=False)
    yield from stopped_recorder_notes(cluster, period.until_us)
