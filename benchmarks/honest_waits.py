"""How often a gang of the demo's trace has started a minute after the jobs that `why` told it to wait for.

Each answer is followed on two copies of its moment: a quiet one, on which no job arrives, and one that
replays the trace's later jobs. The run takes half an hour.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import chdir
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.demo_trace import DEMO_JOBS
from benchmarks.harness import Row, sized
from examples.demo import STORE, simulate_trace
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.events import GroupAttempted
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.history.times.moments import Moment
from ganger.questions.open_cluster import open_for_writing
from ganger.questions.settings import DEFAULT_CLUSTER, Settings
from ganger.whatif.forking.forks import create_forks, run_forks_in_lockstep
from ganger.why.question import why
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

MOMENTS: Final = sized(250, tiny=2)
GANGS_PER_MOMENT: Final = 3


def measure() -> list[Row]:
    with TemporaryDirectory() as folder, chdir(folder):
        simulate_trace(DEMO_JOBS)
        with open_for_writing(
            Settings(store=STORE, cluster=DEFAULT_CLUSTER), clock=VirtualClock(0)
        ) as cluster:
            seen = count_outcomes(cluster)
    named = f"the {seen['named']} of {seen['pairs']} answers that name jobs to wait for"
    return [
        Row(
            "P140",
            "started a minute after their end, if no job arrives",
            named,
            seen["quiet"] / seen["named"],
            "",
        ),
        Row("P141", "the same, with the trace's later jobs", named, seen["busy"] / seen["named"], ""),
    ]


def count_outcomes(cluster: Cluster) -> Counter[str]:
    seen: Counter[str] = Counter()
    for moment, gang in _waiting_gangs(cluster):
        kind, _, key = gang.partition("/")
        told = why(cluster, kind_named(kind), key, position=moment.position, budget=SearchBudget(None))
        seen["pairs"] += 1
        wait = told.would_help[0]
        if wait.is_wait_for_jobs and wait.subjects and wait.open_ended is not True:
            seen["named"] += 1
            for name, head in (("quiet", moment.position), ("busy", cluster.state.position)):
                seen[name] += _starts_after(cluster, moment, head, gang, wait.subjects)
    return seen


def _waiting_gangs(cluster: Cluster) -> Iterator[tuple[Moment, str]]:
    """Yield the oldest, the youngest and gangs between them, at moments spread over all attempts."""
    attempts = cluster.log.events_of_type(GroupAttempted.__name__, after=0, until=cluster.state.position)
    times = sorted({each.at for each in attempts if b'"unschedulable"' in each.line})
    for at in times[:: max(len(times) // MOMENTS, 1)]:
        moment = Moment(cluster.log.position_at(at), at)
        entities = cluster.state_at(moment.position).queue.entities.values()
        gangs = [each.name for each in sorted(entities, key=lambda each: each.arrival) if not each.is_pod]
        places = {(len(gangs) - 1) * n // (GANGS_PER_MOMENT - 1) for n in range(GANGS_PER_MOMENT)}
        yield from ((moment, gangs[place]) for place in sorted(places) if gangs)


def _starts_after(cluster: Cluster, moment: Moment, head: int, gang: str, jobs: tuple[str, ...]) -> bool:
    (fork,) = create_forks(cluster, moment, 1, head=head)
    run_forks_in_lockstep([fork], should_stop=lambda: not any(_runs(fork.state, each) for each in jobs))
    run_forks_in_lockstep([fork], until=fork.clock.now() + 60 * SECOND)
    return gang not in fork.state.queue.entities


def _runs(state: State, job: str) -> bool:
    kind, _, key = job.partition("/")
    if kind == "Pod":
        return key in state.pods and not state.pods[key].terminal
    return bool(state.members_of(key).bound)
