"""`ganger quota`."""

import click

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text, staleness_notes
from ganger.cli.options import pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
lazy from ganger.cli.text.quota import render_quota


@click.command()
@click.argument("queue", required=False)
@options.output_option("json")
@options.at_option
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings, queue: str | None, output: str | None, at: str | None, server: str | None
) -> None:
    """Print the queues of Kueue, Volcano or KAI: their quota, and which jobs use it.

    LIMIT is the most that a queue can get by borrowing. BORROWED is its use above its quota. LENT is the part
    of its unused quota that other queues have borrowed. WAITING is what its waiting jobs request.

    Each queue lists up to five jobs that use quota, and five that are waiting. `-o json` lists all jobs. If
    you name a QUEUE or a cohort, ganger prints only that part of the tree, with all its jobs.
    """
    with open_question_backend(settings, server) as questions:
        quota = questions.quota(at=at, queue=queue)
    for sentence in staleness_notes(quota.not_watched):
        print_note(sentence)
    if output == "json":
        print_json(quota)
        return
    if quota.queues:
        print_text(render_quota(quota, all_jobs=queue is not None, screen=current_screen()))
    for sentence in quota.notes:
        print_note(sentence)
