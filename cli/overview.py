"""`ganger why` without a name."""

from ganger.cli.console import note, print_json, print_text
from ganger.cli.settings import Settings
from ganger.cli.source.choose import open_questions
from ganger.cli.text.overview import render_overview


def print_overview(
    settings: Settings, namespace: str | None, *, at: str | None, server: str | None, output: str | None
) -> int:
    """Print the jobs that have not started, in `namespace` or in all; return the exit code."""
    with open_questions(settings, server) as questions:
        jobs = questions.overview(namespace, at=at)
    for gap in jobs.not_watched or ():
        note(f"This may be out of date: {gap}")
    for sentence in jobs.lacks:
        note(sentence)
    if output == "json":
        print_json(jobs)
    else:
        print_text(render_overview(jobs))
    return 1 if jobs.items else 0
