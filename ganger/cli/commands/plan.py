"""`ganger plan`."""

import re
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from dataclasses import replace
from fractions import Fraction
from functools import partial
from pathlib import Path

import click

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.node_resources import node_option
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.policies import read_scheduler_config
from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER, POLICIES
from ganger.domain.kube.times import UNITS_WITH_DAYS, parse_duration_nanos
from ganger.questions.errors import CannotDo
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import print_note, progress_bar
from ganger.questions.settings import STDIO_PATH, ObservedCluster, Settings
lazy from ganger.api.pages.plan_chart import render_plan_chart
lazy from ganger.cli.atomic_write import protect_inputs_and_stores, write_atomically
lazy from ganger.cli.file_kinds import CHART
lazy from ganger.cli.source.backends import open_for_reading
lazy from ganger.cli.text.plan import render_plan
lazy from ganger.domain.events import SchedulerConfigured
lazy from ganger.interpreting.workloads.read_scope import (
    describe_plugins_on_pseudonyms,
    summarize_missing_rights,
)
lazy from ganger.plan.file_load import read_load_from_file
lazy from ganger.plan.goal import GOAL_FIGURES, WaitGoal
lazy from ganger.plan.load import Load, drop_jobs_fitting_no_node
lazy from ganger.plan.memory import limit_process_to_free_memory
lazy from ganger.plan.node_pool import (
    default_node_pool,
    indexes_of_similar_nodes,
    nodes_column_footnote,
    pool_has_node_changes,
    with_generated_nodes,
)
lazy from ganger.plan.plan import CapacityPlan, CapacityPlanner, RunName, UnchangedCluster
lazy from ganger.plan.queues.queue_files import loads_by_queue_set, recorded_queue_set_name
lazy from ganger.plan.recorded_load import read_load_from_store, scheduler_config_of_store
lazy from ganger.plan.saved_load import read_load_from_source
lazy from ganger.questions.observing import open_sources
lazy from ganger.sources.reading.observation_source import ReadTally
lazy from ganger.store.errors import StoreMissing
lazy from ganger.worker.listed_cluster import ListedCluster


class FactorParam(click.ParamType[Fraction]):
    """A positive decimal number, parsed to an exact fraction."""

    name = "FACTOR"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> Fraction:
        if not re.fullmatch(r"\d{0,20}\.?\d{1,20}", str(value)) or not Fraction(value):
            self.fail(f"{value!r} must be a number above 0, such as 4, 1.3 or 0.5", param, ctx)
        return Fraction(value)


class _GoalParam(click.ParamType["WaitGoal"]):
    name = "FIGURE=TIME"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> WaitGoal:
        figure, _, length = value.partition("=")
        nanos = parse_duration_nanos(length, UNITS_WITH_DAYS)
        if figure not in GOAL_FIGURES or nanos is None or nanos < 0:
            self.fail(f"{value!r} must be mean, p95 or max with a duration, such as p95=1h", param, ctx)
        return WaitGoal(figure, nanos / 1e9)


@click.command()
@click.option(
    "--policy",
    "named",
    multiple=True,
    metavar="NAME|FILE",
    help="Run under gpu, kube-scheduler or a configuration; can be repeated. Default: both policies.",
)
@click.option(
    "--queues",
    multiple=True,
    metavar="PATH|none",
    help="Run with the queues in a file or folder, or none; can be repeated. Default: as recorded.",
)
@click.option("--by", type=click.Choice(("namespace", "queue", "size")), help="Show a row for each group.")
@click.option(
    "--nodes",
    type=options.WholeNumber(0, 100_000),
    multiple=True,
    metavar="N",
    help="Run with N nodes; can be repeated.",
)
@node_option
@click.option("--like", metavar="NODE", help="Vary only the number of nodes that are like NODE.")
@click.option(
    "--goal",
    type=_GoalParam(),
    help="Find how many nodes keep the mean, p95 or max wait of GPU jobs within a time, as in p95=1h.",
)
@click.option(
    "--since", type=MomentParam(), help="Take the log's jobs from this position, time or age (30d)."
)
@click.option("--until", type=MomentParam(), help="Take the log's jobs up to this position, time or age.")
@click.option(
    "--speedup",
    type=FactorParam(),
    default="1",
    metavar="N",
    help="Let jobs arrive N times as fast: 4, 1.3 or 0.5.",
)
@click.option(
    "--workers",
    type=options.WholeNumber(1, 1024),
    metavar="N",
    help="Run N simulations at once; default: one for each core.",
)
@click.option("--dask", metavar="ADDRESS", help="Run the simulations on the Dask cluster at this address.")
@click.option(
    "--chart",
    type=click.Path(path_type=Path, dir_okay=False, writable=True),
    metavar="FILE.svg",
    help="Draw the waits against the number of nodes.",
)
@options.output_option("json")
@options.context_option
@options.kubeconfig_option
@options.kinds_option
@options.log_file_option("trace")
@pass_settings
def command(
    settings: Settings,
    *,
    named: tuple[str, ...],
    queues: tuple[str, ...],
    by: str | None,
    nodes: tuple[int, ...],
    node: dict[str, str] | None,
    like: str | None,
    goal: WaitGoal | None,
    since: str | None,
    until: str | None,
    speedup: Fraction,
    workers: int | None,
    dask: str | None,
    chart: Path | None,
    output: str | None,
    context: str | None,
    kubeconfig: Path | None,
) -> None:
    """Simulate past jobs with other nodes, other queues or another policy.

    The jobs come from the store, or from TRACE: a folder with nodes.csv and jobs.csv, a jobs.csv alone, the
    output of `sacct -P`, a saved cluster, or a log. With --context they are the jobs that a running cluster
    still has. Nothing is written to the store. Ctrl-C prints the runs that have finished.

    A wait lasts until the job's Pods are bound to nodes. The runs do not model autoscalers, failures, or
    people who submit less when the cluster is full.

    Exit code 1: under some policy and queues, no number of nodes meets --goal, or the runs cannot tell.
    """
    from ganger.plan.executors import dask_executor, process_pool

    settings = _settings_with_kube_context(
        settings, context, kubeconfig, {"--since": since, "--until": until}
    )
    _reject_option_conflict({"--dask": dask}, {"--workers": workers})
    if chart is not None:
        _check_chart_file(chart, inputs=(*named, *queues))
    click.get_current_context().with_resource(limit_process_to_free_memory())
    configs = {name: _resolve_policy_config(name) for name in named or (KUBE_SCHEDULER, GPU)}
    load, store_config = _read_jobs_nodes_and_config(
        settings,
        since,
        until,
        configs.values(),
        partial(_add_nodes_if_trace_has_none, node=node, nodes=nodes, goal=goal),
    )
    load = (as_it_was := drop_jobs_fitting_no_node(load)).with_speedup(speedup)
    pool = indexes_of_similar_nodes(load, like) if nodes or goal or like else default_node_pool(load)
    # The run with the nodes and the policy of the store shows the error of the model.
    store_policy = (
        None
        if store_config is None
        else next((name for name in configs if configs[name] == store_config), _policy_label(store_config))
    )
    policies = (
        configs if store_config is None or store_policy is None else {store_policy: store_config, **configs}
    )
    counts = [(each, False) for each in nodes] or [
        (len(pool), pool_has_node_changes(load, pool) and goal is None)
    ]
    loads, baseline, series = _prepare_simulation_runs(
        load,
        queues,
        list(configs),
        store_policy,
        counts[0] if nodes and not store_policy else (len(pool), pool_has_node_changes(load, pool)),
    )
    goal = goal and goal._replace(in_each_group=by is not None)
    with (
        process_pool(workers) if dask is None else dask_executor(dask) as executor,
        progress_bar("planning") as bar,
    ):
        planner = CapacityPlanner(
            load, pool, policies, executor, bar, with_queues=loads, by=by or "queue", goal=goal
        )
        is_complete = False
        with suppress(KeyboardInterrupt):
            planner.execute_runs([baseline, *(RunName(*each, *count) for each in series for count in counts)])
            if goal is not None:
                planner.search_node_counts_for_goal(
                    series,
                    _reference_setup_if_recorded(as_it_was, store_config, has_own_nodes=node is None),
                )
            is_complete = True
    plan = planner.build_plan(complete=is_complete)
    if output == "json":
        print_json(plan.as_json(with_groups=by is not None))
    else:
        text = render_plan(
            plan,
            goal,
            baseline,
            nodes or (len(pool),),
            by=by,
            is_as_it_was=store_policy is not None and speedup == 1,
            last_sentence=nodes_column_footnote(load, pool),
            screen=current_screen(),
        )
        print_text(text)
    if chart is not None and plan.runs:
        _write_chart(plan, goal, chart)
    if not is_complete:
        raise KeyboardInterrupt
    if any(each.nodes is None for each in plan.enough):
        click.get_current_context().exit(1)


def _settings_with_kube_context(
    settings: Settings,
    context: str | None,
    kubeconfig: Path | None,
    window: dict[str, object],
) -> Settings:
    """Return `settings` with `--context` and `--kubeconfig` applied. Reject conflicting options."""
    given = click.get_current_context().params
    file = given["trace"] or given["sources"] or None
    _reject_option_conflict({"TRACE": file}, {"--context": context, "--kubeconfig": kubeconfig})
    if context is not None or kubeconfig is not None:
        settings = replace(settings, observed=ObservedCluster((), context, kubeconfig, settings.overrides))
    if settings.reads_running_cluster:
        _reject_option_conflict({"a running cluster": settings.observed}, window)
    return settings


def _reference_setup_if_recorded(
    load: Load, store_config: SchedulerConfigured | None, *, has_own_nodes: bool
) -> UnchangedCluster | None:
    """Return the jobs, nodes and policy as recorded, to compare simulated with real waits; else None."""
    if load.is_recorded and has_own_nodes:
        return UnchangedCluster(load, store_config or default_policy_config(KUBE_SCHEDULER))
    return None


def _write_chart(plan: CapacityPlan, goal: WaitGoal | None, chart: Path) -> None:
    with write_atomically(chart, CHART) as part:
        part.write_text(render_plan_chart(plan, goal), encoding="utf-8")


def _reject_option_conflict(one: dict[str, object], others: dict[str, object]) -> None:
    for name, value in one.items():
        for other in (other for other, given in others.items() if value is not None and given is not None):
            raise click.UsageError(f"{other} cannot be used with {name}", click.get_current_context())


def _prepare_simulation_runs(
    load: Load,
    queues: tuple[str, ...],
    policies: list[str],
    store_policy: str | None,
    nodes: tuple[int, bool],
) -> tuple[dict[str | None, Load], RunName, list[tuple[str, str | None]]]:
    """Return the simulation input per queue set, the baseline run, and the (policy, queues) pairs to run.

    The baseline uses the store's policy and queues. Without a store it uses the first policy, and the trace's
    queues or else the first queue set. `nodes` is the baseline's node count, and whether its nodes are as
    recorded.
    """
    own_queues = recorded_queue_set_name(load)
    loads = loads_by_queue_set(load, queues or (own_queues or "none",), print_note)
    series = [(policy, name) for policy in policies for name in loads]
    baseline = (
        RunName(store_policy or policies[0], own_queues, *nodes)
        if store_policy or own_queues
        else RunName(*series[0], *nodes)
    )
    if baseline.queues not in loads:
        loads = loads_by_queue_set(load, (own_queues or "none",), print_note) | loads
    return loads, baseline, series


def _check_chart_file(chart: Path, *, inputs: tuple[str, ...]) -> None:
    protect_inputs_and_stores(chart, map(Path, inputs))
    if not chart.parent.is_dir():
        raise CannotDo(f"--chart {chart}: the folder {chart.parent} does not exist")


def _resolve_policy_config(name: str) -> SchedulerConfigured:
    if name not in POLICIES and not Path(name).exists():
        raise CannotDo(f"--policy {name!r} must be {GPU}, {KUBE_SCHEDULER} or a file that exists")
    return default_policy_config(name) if name in POLICIES else read_scheduler_config(name)


def _policy_label(config: SchedulerConfigured) -> str:
    return (
        config.policy if config == default_policy_config(config.policy) else f"{config.policy}, as configured"
    )


def _add_nodes_if_trace_has_none(
    load: Load, node: dict[str, str] | None, nodes: tuple[int, ...], goal: WaitGoal | None
) -> Load:
    if load.nodes and node is not None:
        raise CannotDo(
            "--node is for a trace without nodes, but this one lists nodes: vary them with --nodes"
        )
    if load.nodes or not load.jobs:
        return load
    if node is None or not (nodes or goal):
        lacking = ["--node gpu=8,cpu=96,memory=1Ti"] if node is None else []
        lacking += [] if nodes or goal else ["either --nodes N or --goal p95=1h"]
        raise CannotDo(f"the trace lists no nodes: add {' and '.join(lacking)}")
    return with_generated_nodes(load, node, None if goal else max(nodes))


def _read_jobs_nodes_and_config(
    settings: Settings,
    since: str | None,
    until: str | None,
    configs: Iterable[SchedulerConfigured],
    with_nodes: Callable[[Load], Load],
) -> tuple[Load, SchedulerConfigured | None]:
    """Return the jobs and nodes to simulate and, for a log, its scheduler configuration.

    Raises CannotDo if one of `configs` cannot run on the log.
    """
    trace = settings.file
    if trace is not None and trace != STDIO_PATH:
        load, notes = read_load_from_file(trace, settings.declarations or ())
        if load is not None:
            _reject_option_conflict(
                {"TRACE, unless it is a log": trace}, {"--since": since, "--until": until}
            )
            load = with_nodes(load)
            for each in notes:
                print_note(each)
            return load, None
    with ExitStack() as stack:
        if settings.observed is not None and trace is None:
            return with_nodes(_read_live_jobs_and_nodes(settings.observed, settings, stack)), None
        try:
            cluster = stack.enter_context(open_for_reading(settings))
        except StoreMissing:
            ways = "name a TRACE, a --context, or the --store of `ganger record` or `ganger schedule`"
            raise CannotDo(f"there is no store to plan with: {ways}") from None
        if isinstance(cluster, ListedCluster):
            raise CannotDo("standard input must be a log: give a saved cluster as a file")
        for config in configs:
            if problem := describe_plugins_on_pseudonyms(cluster.state, config):
                raise CannotDo(problem)
        first, last = (
            parse_moment_option(cluster, since, "--since", may_precede=True),
            parse_moment_option(cluster, until, "--until"),
        )
        if first is not None and last is not None and last < first:
            raise CannotDo("--until must be after --since")
        return with_nodes(read_load_from_store(cluster, first, last)), scheduler_config_of_store(
            cluster.state
        )


def _read_live_jobs_and_nodes(observed: ObservedCluster, settings: Settings, opened: ExitStack) -> Load:
    (source,) = open_sources(
        observed, (), opened, tally := ReadTally(declarations=settings.declarations or ())
    )
    load = read_load_from_source(source, "the cluster", tally.declarations)
    for sentence in (*tally.notes, *summarize_missing_rights(source.lacks, source.scope)):
        print_note(sentence)
    return load
