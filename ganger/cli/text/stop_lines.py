"""The lines about a job's stops that the terminal and the agent show."""

from ganger.interpreting.describing.shown_stop import ShownStop
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.wait_lines import format_past_time


def stops_line(answer: Explanation) -> str:
    """Return how often the job was stopped, and the last stop; empty if no stop is known."""
    summary = answer.stop_summary
    if not summary:
        return ""
    if not answer.stops:
        return summary.text
    last = answer.stops[-1]
    when = format_past_time(answer, last.time, exact=False)
    lead = f"{summary.text}, {'most recently ' if summary.count > 1 else ''}{when}"
    return lead + (_first_pod_suffix(last) if summary.is_last_told else f", when it {last.text}")


def all_stop_lines(answer: Explanation) -> list[str]:
    """Return how often the job was stopped, and a line for each stop, the oldest first."""
    summary = answer.stop_summary
    if not summary:
        return []
    lines = [summary.text]
    for stop in answer.stops:
        when = format_past_time(answer, stop.time, exact=True)
        lines.append(f"{when} it {stop.text}{_first_pod_suffix(stop)}")
    if undated := summary.count - len(answer.stops):
        lines.append(
            f"only a counter shows {undated} of the stops, so ganger does not know when they happened"
        )
    return lines


def _first_pod_suffix(stop: ShownStop) -> str:
    if stop.pod is None:
        return ""
    place = "" if stop.node is None else f" on {stop.node}"
    return f" (Pod {stop.pod}{place})"
