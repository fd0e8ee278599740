"""The line that a recorder prints."""

from ganger.domain.kube.kinds import POD
from ganger.record.arrivals import ListBegan, ListEnded, Scope, WatchBroke
from ganger.record.progress import RecorderStats
from ganger.sources.api_server.lists import Collection

PODS = Scope.of(Collection(POD))


def test_progress_line_shows_listing_not_failure_between_list_and_watch() -> None:
    figures = RecorderStats()
    for arrival in (WatchBroke(PODS, 0, "listing"), ListBegan(PODS), ListEnded(PODS, "7")):
        figures.count_arrival(arrival)
        assert figures.format_status_line(RecorderStats(), 1, 0).endswith("; listing: pods")
    figures.count_arrival(WatchBroke(PODS, 0, "forbidden", "no rule"))
    assert figures.format_status_line(RecorderStats(), 1, 0).endswith("; not watched: all")
