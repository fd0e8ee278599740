"""The probes of a recorder. Each returns its problems, and none if it passes."""

from typing import Final

from ganger.record.progress import Figures

HANGS_AFTER_S: Final = 600
READY_WITHIN_S: Final = 60


def why_not_live(figures: Figures, steady_s: float) -> list[str]:
    """Fails only if the loop hangs. A restart does not help if the API server or the store is away."""
    age_s = steady_s - figures.counted_at
    return [f"the recorder has done nothing for {age_s:.0f}s"] if age_s > HANGS_AFTER_S else []


def why_not_ready(figures: Figures, steady_s: float) -> list[str]:
    """Fails while a kind is not watched, or its changes do not reach the log."""
    problems = [] if figures.kinds or figures.stands_by else ["no kind is listed yet"]
    for resource, kind in sorted(figures.kinds.items()):
        behind_s = figures.behind_at(kind, steady_s)
        if not kind.watched:
            problems.append(f"{resource} are not watched")
        elif behind_s > READY_WITHIN_S:
            problems.append(f"{resource} are {behind_s:.0f}s behind")
    return problems
