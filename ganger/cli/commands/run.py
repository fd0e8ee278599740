"""`ganger run`."""

from collections.abc import Callable, Sequence

import click

from ganger.cli.options import pass_settings
from ganger.cli.stop_signals import Shutdown
from ganger.domain.errors import PluginError
from ganger.domain.events import Event, GroupAttempted, PodAssumed, PodBound
from ganger.domain.state.state import State
from ganger.questions.errors import CannotDo
from ganger.questions.notes import print_logs_as_notes, print_note
from ganger.questions.settings import Settings
from ganger.tables.unsafe_characters import escape_to_one_line
lazy from ganger.history.history import require_attempt_payload
lazy from ganger.interpreting.describing.event_summaries import describe_failure
lazy from ganger.interpreting.describing.queue_listing import list_queue
lazy from ganger.questions.open_cluster import open_for_writing
lazy from ganger.worker.clocks import SystemClock, VirtualClock
lazy from ganger.worker.cycle_worker import SERVER_LIMITS, VIRTUAL_TIME_LIMITS, Worker
lazy from ganger.worker.pool import FATAL_ERRORS, Pool


@click.command()
@click.option("--until-settled", is_flag=True, help="Stop when no attempt is due or in backoff.")
@click.option("--virtual-time", is_flag=True, help="Skip backoffs, running times and grace periods.")
@pass_settings
def command(settings: Settings, until_settled: bool, virtual_time: bool) -> None:
    """Schedule the Pods of a simulated cluster, without an HTTP API.

    The scheduler checks the hash chain of the log, then runs until it is interrupted, and prints a line for
    each attempt. It also simulates the kubelets: a Pod runs as long as its annotation
    `ganger.dev/run-seconds` says. Only one process at a time schedules a cluster, so a second one waits.
    """
    with Shutdown() as ending:
        _run_simulated_scheduler(settings, ending, until_settled=until_settled, virtual_time=virtual_time)


def _run_simulated_scheduler(
    settings: Settings, ending: Shutdown, *, until_settled: bool, virtual_time: bool
) -> None:
    virtual = VirtualClock(SystemClock().now()) if virtual_time else None

    def on_idle(due: int | None) -> None:
        if due is not None and virtual is not None:
            virtual.advance_to(due)
        elif due is None and until_settled:
            ending.request()

    def print_attempts(_: State, events: Sequence[Event]) -> None:
        try:
            _print_attempts(events, cluster.event)
        except OSError as error:  # the reader of the output is gone
            ending.request(error)

    with (
        print_logs_as_notes("ganger.worker"),
        open_for_writing(settings, clock=virtual, verify=True) as cluster,
    ):
        if cluster.is_observed:
            raise CannotDo(
                f"{cluster.describe_observed_cluster()}: there is nothing for `ganger run` to schedule in it"
            )
        cluster.listen(print_attempts)
        limits = SERVER_LIMITS if virtual is None else VIRTUAL_TIME_LIMITS
        store, name = cluster.log.store, cluster.log.stream
        pool = Pool(
            store,
            lambda _: Worker(cluster, limits=limits),
            only=name,
            final=(*FATAL_ERRORS, PluginError),
            on_rest=on_idle,
            on_end=ending.request,
        )
        ending.working = True
        pool.start(threads=1)
        try:
            ending.wait()
        finally:
            pool.stop()
        waiting = len(list_queue(cluster.state, cluster.state.at).waiters)
        print_note(
            f"Nothing more to do at position {cluster.state.position}; {waiting or 'nothing'} in the queue."
        )


def _print_attempts(events: Sequence[Event], event_at: Callable[[int], Event]) -> None:
    lines = []
    bound = assumed = 0
    for event in reversed(events):  # an attempt comes before its bindings
        if type(event.payload) is PodBound:
            bound += 1
        elif isinstance(event.payload, PodAssumed):
            assumed += 1
        elif isinstance(event.payload, GroupAttempted):
            attempt = event.payload
            detail = f"{bound} bound" if attempt.outcome == "scheduled" else _failure_text(attempt, event_at)
            if assumed:
                detail += f", {assumed} waiting for volumes or devices"
            lines.append(f"{event.position} {attempt.entity} {attempt.outcome}: {detail}")
            bound = assumed = 0
    for line in reversed(lines):
        print(escape_to_one_line(line), flush=True)


def _failure_text(attempt: GroupAttempted, event_at: Callable[[int], Event]) -> str:
    findings = attempt if attempt.same_as is None else require_attempt_payload(event_at(attempt.same_as))
    return describe_failure(findings, attempt.entity)
