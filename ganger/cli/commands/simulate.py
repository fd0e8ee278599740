"""`ganger simulate`."""

import json
import shlex
from dataclasses import replace
from pathlib import Path

import click

from ganger.cli import options
from ganger.cli.node_resources import node_option
from ganger.cli.options import pass_settings
from ganger.cli.policies import policy_options
from ganger.questions.errors import CannotDo
from ganger.questions.notes import print_note, progress_bar
from ganger.questions.settings import Settings
lazy from ganger.cli.text.simulation import summary_lines
lazy from ganger.domain.events import SchedulerConfigured
lazy from ganger.plan.load import load_of_trace
lazy from ganger.plan.node_pool import default_node_pool, nodes_with_resized_pool, with_generated_nodes
lazy from ganger.questions.open_cluster import create_cluster_atomically, open_for_writing
lazy from ganger.simulate.simulate import require_empty_cluster, simulate
lazy from ganger.simulate.traces import NAMESPACE, Trace, read_trace
lazy from ganger.simulate.valid_names import with_valid_names
lazy from ganger.worker.clocks import VirtualClock


@click.command()
@click.argument("trace", type=click.Path(path_type=Path))
@click.option(
    "--nodes",
    type=options.WholeNumber(1),
    metavar="N",
    help="Use only the first N nodes, or N nodes like --node.",
)
@node_option
@click.option(
    "--speedup",
    type=options.WholeNumber(1),
    default=1,
    show_default=True,
    metavar="N",
    help="Let jobs arrive N times as fast; they run as long as before.",
)
@policy_options
@pass_settings
def command(
    settings: Settings,
    trace: Path,
    nodes: int | None,
    node: dict[str, str] | None,
    speedup: int,
    config: SchedulerConfigured | None,
) -> None:
    """Run a trace of jobs on a new simulated cluster, and keep its log in the store.

    TRACE is a folder with nodes.csv and jobs.csv. With --node, it is jobs.csv alone or a log of sacct. The
    jobs run in virtual time, by default under the policy kube-scheduler. Afterwards, `queue`, `why`,
    `history` and `replay` show what happened.
    """
    read = read_trace(trace)
    if node is None and not read.nodes:
        raise CannotDo(f"{trace} has no nodes: describe one, as in --node gpu=8,cpu=96,memory=1Ti")
    if node is not None and read.nodes:
        raise CannotDo(f"{trace} has its own nodes: leave out --node")
    read = with_valid_names(read if node is None else _with_made_nodes(read, node, nodes, speedup))
    clock = VirtualClock(0)
    with open_for_writing(settings) as stored:  # before the long run
        require_empty_cluster(stored)
    with create_cluster_atomically(settings, clock) as cluster, progress_bar("simulating") as bar:
        summary = simulate(cluster, clock, read, nodes=nodes, speedup=speedup, config=config, progress=bar)
    for each in read.notes:
        print_note(each)
    print("\n".join(summary_lines(summary)))
    if summary.longest is not None:
        kind, _, key = summary.longest.partition("/")
        namespace, _, name = key.partition("/")
        name = shlex.join([name] if namespace == NAMESPACE else [name, "-n", namespace])
        at = "" if summary.first_rejection is None else f" --at {summary.first_rejection}"
        print_note(f"Try: `ganger why {kind}/{name}{at}`, `ganger history {kind} {name}`, `ganger replay`")


def _with_made_nodes(trace: Trace, has: dict[str, str], count: int | None, speedup: int) -> Trace:
    """Give a trace `count` nodes as `plan` makes them; by default enough for its peak demand."""
    load = with_generated_nodes(load_of_trace(trace).with_speedup(speedup), has, count)
    made = nodes_with_resized_pool(load, default_node_pool(load), count or len(load.nodes))
    return replace(trace, nodes=tuple(json.loads(each.manifest) for each in made))
