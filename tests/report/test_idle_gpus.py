"""The GPUs that were idle while jobs waited, against trying every way to give them to the jobs."""

from itertools import product

from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.kube.taints import Taint, Toleration
from ganger.interpreting.gpus.cards import GpuNeed
from ganger.report.idle_gpus import idle_gpu_time_while_jobs_wait
from ganger.report.rows import CapacityStep, GpuPeriod, JobRow, NodeHealth

END = 6
NODES = "abc"
TAINT = Taint("reserved", "", "NoSchedule")


@st.composite
def periods(draw, nodes=("",)):
    begin, end = sorted(draw(st.sets(st.integers(0, END), min_size=2, max_size=2)))
    return GpuPeriod(
        begin, None if end == END else end, draw(st.integers(1, 3)), draw(st.sampled_from(nodes))
    )


def _row(**fields):
    return JobRow("id", "Job", "a", "x", "", 1, 0, **fields)


def _contains(period, at):
    return period.begin <= at < (period.end or END)


@settings(max_examples=150)
@given(
    st.lists(st.tuples(st.integers(0, END), st.sampled_from(NODES), st.integers(0, 3), st.integers(0, 4))),
    st.lists(periods(NODES), max_size=3),
    st.lists(st.tuples(periods(), st.sets(st.sampled_from(NODES), min_size=1)), max_size=4),
)
def test_idle_gpu_time_equals_maximum_that_waiting_jobs_could_have_used(steps, allocated, waiting):
    capacity = [
        CapacityStep(at, gpus, node, health=NodeHealth(health % 3 * (health < 3)), labels=(("name", node),))
        for at, node, gpus, health in sorted(steps, key=lambda each: each[0])
    ]
    asking = [
        _row(
            waiting=(period,), asks=tuple(GpuNeed(node_selector=(("name", each),)) for each in sorted(nodes))
        )
        for period, nodes in waiting
    ]

    def most(at):
        latest = {each.node: each for each in capacity if each.at <= at}
        free = [
            node
            for node, step in latest.items()
            if step.health is NodeHealth.SCHEDULABLE
            for _ in range(
                step.gpus - sum(each.gpus for each in allocated if each.node == node and _contains(each, at))
            )
        ]
        wanting = [(period.gpus, nodes) for period, nodes in waiting if _contains(period, at)]
        takers = ([n for n, (_, nodes) in enumerate(wanting) if node in nodes] or [None] for node in free)
        ways = set(map(tuple, (sorted(filter(lambda n: n is not None, way)) for way in product(*takers))))
        return max(sum(min(way.count(n), gpus) for n, (gpus, _) in enumerate(wanting)) for way in ways)

    assert idle_gpu_time_while_jobs_wait(
        capacity, [_row(allocated=tuple(allocated))], asking, (0, END)
    ) == sum(map(most, range(END)))


def test_gpus_on_small_tainted_or_mig_nodes_count_as_idle_only_if_usable():
    def idle(step, **need):
        asking = _row(waiting=(GpuPeriod(0, None, 8),), asks=(GpuNeed((("gpu", 2),), **need),))
        return idle_gpu_time_while_jobs_wait([step], [], [asking], (0, 1))

    tainted = CapacityStep(0, 4, "n", offers=(("gpu", 4),), taints=(TAINT,))
    assert idle(CapacityStep(0, 1, "n", offers=(("gpu", 1),))) == 0
    assert (
        idle(CapacityStep(0, 3, "n", offers=(("gpu", 2), ("mig", 7)), by_resource=(("gpu", 2), ("mig", 1))))
        == 2
    )
    assert [idle(tainted, tolerations=each) for each in ((), (Toleration("", "Exists", "", ""),), None)] == [
        0,
        4,
        4,
    ]
