"""`ganger reproduce`."""

import shlex
import signal
from collections import Counter
from dataclasses import replace

import click

from ganger.cli import options
from ganger.cli.console import print_json_or_yaml
from ganger.cli.options import pass_settings
from ganger.cli.source.backends import open_for_reading
from ganger.cli.source.flags import hint_command
from ganger.cli.stop_signals import EXIT_CODE_BY_SIGNAL
from ganger.domain.kube.wording import count_noun
from ganger.questions.errors import CannotDo
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import format_kind_counts, print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery, scope_cluster_read_to_target
lazy from ganger.questions.local_questions import LocalQuestions
lazy from ganger.reproduce.reproduce import NotReproducible, Reproduction

_EXPORT_FILE = "incident.jsonl.zst"


@click.command()
@click.argument("words", metavar="[KIND/]NAME", nargs=-1, required=True, type=options.KindParam())
@options.namespace_option
@click.option("--redact", is_flag=True, help="Replace names, labels and images by pseudonyms.")
@click.option(
    "--deadline",
    type=options.SecondsParam(),
    help="Time to search. Then print the smallest List so far, as on Ctrl-C. Default: no limit.",
)
@options.output_option("json", "yaml")
@options.at_option
@click.option("--server", metavar="URL", help="Only print how to export the log of this server, for -f.")
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    redact: bool,
    deadline: float | None,
    output: str | None,
    at: str | None,
    server: str | None,
) -> int:
    """Print the fewest objects that still give the answer of `why` for a job.

    The result is a List in YAML, which `why -f` reads. It gives the same outlook, cause and shortage, or the
    same crash. It keeps an example of everything that is in the job's way, and the objects that `why` names
    under "Changed". For Pods and native groups, you can also load the List with `apply -f`, and `run` then
    rejects the job again. Like a dump, the List has no Secret, `env` or command line.

    If the job has started or was deleted, ganger reproduces its last rejection, unless you give --at.
    Exit code 2: the job is not waiting and was never rejected, or objects alone cannot reproduce its cause.
    """
    if server is not None:
        export = hint_command(f"log export {_EXPORT_FILE}")
        raise CannotDo(
            f"reproduce does not work with --server: run `{export}`, and then give -f {_EXPORT_FILE}"
        )
    if settings.observed is not None:
        words, observed = scope_cluster_read_to_target(words, settings.observed)
        settings = replace(settings, observed=observed)
    target = NameQuery(words, namespace, options.is_option_given("namespace"))
    with open_for_reading(settings) as cluster:
        try:
            reproduction = LocalQuestions(cluster).reproduce(target, at=at, redact=redact, deadline=deadline)
        except NotReproducible as error:
            moment = parse_moment_option(cluster, at)
            position = cluster.position if moment is None else moment.position
            raise CannotDo(f"{error}. {_export_hint(settings, position, redact=redact)}") from error
    print_json_or_yaml(reproduction.dump, output or "yaml")
    if redact:
        print_note(f"with pseudonyms, the job is {reproduction.job.kind} {reproduction.job.key}")
    _print_summary(reproduction)
    return EXIT_CODE_BY_SIGNAL[signal.SIGINT] if reproduction.stopped_by == "interrupt" else 0


def _export_hint(settings: Settings, position: int, *, redact: bool) -> str:
    """Return a sentence with the command that saves the whole cause."""
    if settings.reads_running_cluster:
        return f"Save all objects with `{hint_command('dump -o cluster.json')}`"
    if settings.observed is not None and len(settings.observed.files) > 1:
        return "Share the files themselves, or import them, and run `ganger log export`"
    export = f"log export --until {position} {_EXPORT_FILE}"
    if redact:
        export += " --redact"
    return f"To share the cause, export the log: `{hint_command(export)}`"


def _print_summary(reproduction: Reproduction) -> None:
    kinds = Counter(each["kind"] for each in reproduction.dump["items"])
    before = count_noun(reproduction.objects_before, "object")
    print_note(f"kept {kinds.total()} of {before}: {format_kind_counts(kinds)}")
    if reproduction.stopped_by is not None:
        cause = "reached its deadline" if reproduction.stopped_by == "deadline" else "was interrupted"
        print_note(f"the search {cause}, so this List may not be the smallest. To go on, reproduce from it")
    for note in reproduction.notes:
        print_note(note)
    job = reproduction.job
    question = shlex.join(
        ("ganger", "why", f"{job.kind.lower()}/{job.name}", "-n", job.namespace, "-f", "FILE")
    )
    print_note(f"`{question}` gives the same answer: {reproduction.answer}")
