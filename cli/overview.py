"""`ganger why` without a name."""

from ganger.cli.console import note, out_of_date, print_data, print_text
from ganger.cli.settings import Settings
from ganger.cli.source.choose import open_questions
from ganger.cli.text.overview import render_overview


def print_overview(
    settings: Settings, namespace: str | None, *, at: str | None, server: str | None, output: str | None
) -> int:
    """Print the jobs that have not started, in `namespace` or in all; return the exit code."""
    with open_questions(settings, server) as questions:
        jobs = questions.overview(namespace, at=at)
    for sentence in out_of_date(jobs.not_watched):
        note(sentence)
    for sentence in jobs.lacks:
        note(sentence)
    if output:
        print_data(jobs, output)
    else:
        print_text(render_overview(jobs))
    return 1 if jobs.items or not jobs.has_read_pods else 0
