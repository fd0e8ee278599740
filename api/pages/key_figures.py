"""The few large numbers at the top of a page."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.api.pages.formatting import amount_with_unit, resource_display_name
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.domain.kube.wording import by_count, count_noun, format_gpus, gpu_noun
from ganger.domain.objects import TERMINAL_PHASES
from ganger.domain.state.state import State
from ganger.domain.state.totals import totals_of
from ganger.history.job_progress import PodSetProgress
from ganger.interpreting.gpus.cards import to_card_count
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.runs import JobLife, length_of
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces
from ganger.text.ages import format_duration
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.wait_lines import count_attempts_of_wait
from ganger.why.case.case import Case
from ganger.why.case.job_gpus import gpu_counter_for, total_gpus_of_pods
from ganger.worker.cluster_view import ClusterView


class KeyFigure(NamedTuple):
    """A headline number at the top of a page, with its caption and an optional `time` after that."""

    number: str
    meaning: str
    time: str = ""


def ended_pod_figures(phases: Counter[str]) -> Iterator[KeyFigure]:
    """Yield the number of Pods in each phase, if all have ended."""
    if phases.keys() <= set(TERMINAL_PHASES):
        yield from (
            KeyFigure(count_noun(count, "Pod"), phase.lower()) for phase, count in sorted(phases.items())
        )


def describe_job_size(progress: PodSetProgress) -> Sequence[str]:
    """Return texts for a job's Pod count (`128 Pods`) and its request of the scarcest resource."""
    asked = [amount_with_unit(to_quantity(name, amount), name) for name, amount in progress.requests.items()]
    return [count_noun(progress.phases.total(), "Pod"), *asked[:1]]


def life_figures(answer: Explanation, life: JobLife, *, nodes: int) -> Iterator[KeyFigure]:
    """Yield the headline numbers of a job. Its times are those of its story, of which `life` is the basis."""
    now = parse_rfc3339(answer.at.time)
    waits = [each for each in life.periods if each.is_wait]
    waited = format_duration(length_of(waits, now))
    if life.waits_since is not None:
        present = format_duration(max(now - life.waits_since, 0))
        yield KeyFigure(present, "waiting, since", rfc3339(life.waits_since))
        if waited != present:
            yield KeyFigure(waited, "waited in total")
        if answer.waiting_for_nodes_since is not None:
            yield from _figures_of_wait_for_nodes(answer)
    elif life.started is not None:
        if waits and waits[-1].until > life.started:
            yield KeyFigure(waited, "waited in total")
        else:
            yield KeyFigure(waited, "waited, until", rfc3339(life.started))
        yield from _attempt_count_figure(answer)
    ran = length_of((each for each in life.periods if each.activity is Activity.RUNS), now)
    if life.state is LifeState.RUNNING:
        yield KeyFigure(format_duration(ran), f"running on {count_noun(nodes, 'node')}")
    elif ran:
        has_its_nodes = nodes and life.waits_since is None
        yield KeyFigure(
            format_duration(ran), f"ran on {count_noun(nodes, 'node')}" if has_its_nodes else "ran"
        )


def _figures_of_wait_for_nodes(answer: Explanation) -> Iterator[KeyFigure]:
    """Yield the attempts, and the competing and overtaking jobs."""
    attempts, noun = count_attempts_of_wait(answer)
    if attempts:
        yield KeyFigure(str(attempts), noun)
    if answer.holders:
        count = len(answer.holders) + answer.more_holders
        what = resource_display_name(answer.holders[0].resource)
        yield KeyFigure(
            count_noun(count, "job"), f"{by_count(count, 'is', 'are')} using {what} on its eligible nodes"
        )
    if answer.overtaken_by:
        count = len(answer.overtaken_by) + answer.more_overtakers
        jobs = f"{count}+ jobs" if answer.overtakers_cut_off else count_noun(count, "job")
        yield KeyFigure(jobs, "came later but started first")


def cluster_usage_figures(cluster: ClusterView, state: State) -> list[KeyFigure]:
    """Return the use of GPU cards, or else of the scarcest resource; nothing if Nodes or Pods are unknown."""
    if not state.node_records or lacks_other_namespaces(state, for_certain=True):
        return []
    counter = gpu_counter_for(state)
    if cards := to_card_count(sum(counter.of_node(name).total for name in state.node_records)):
        placed = [pod for pod in state.pods.values() if pod.node is not None and not pod.terminal]
        in_use = total_gpus_of_pods(Case(cluster, state, state.at, Ref("", "", "")), placed)
        meaning = f"of {format_gpus(cards)} {gpu_noun(cards)} in use in the cluster"
        return [KeyFigure(format_gpus(to_card_count(in_use)), meaning)]
    totals = totals_of(state)
    resource = min(totals.resources, key=gpus_first_key)
    amounts = totals.resources[resource]
    every = f"{format_amount(resource, amounts.allocatable)} {resource_display_name(resource)}"
    return [KeyFigure(format_amount(resource, amounts.in_use), f"of {every} in use in the cluster")]


def _attempt_count_figure(answer: Explanation) -> Iterator[KeyFigure]:
    if answer.attempts:
        yield KeyFigure(
            str(answer.attempts), f"{by_count(answer.attempts, 'attempt', 'attempts')} to schedule it"
        )
