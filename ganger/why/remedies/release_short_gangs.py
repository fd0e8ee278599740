"""The remedies for a job whose nodes are used by a gang below its minimum."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from ganger.counterfactuals.goal import StartGoal, start_goal_for
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.counterfactuals.would_help import waiting_entity
from ganger.domain.default_configuration import with_gpu_policy
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count
from ganger.domain.scheduling.gpu.release import short_gangs_with_release_time
from ganger.domain.state.state import State
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.text.ages import format_duration
from ganger.trial.trial import Trial
from ganger.why.case.case import Case
from ganger.why.checks.awaited.ending_jobs import pod_will_end

_SUGGESTED_US: Final = 30 * 60 * SECOND


def try_releasing_short_gangs(case: Case, trial: Trial, goal: Ref, budget: SearchBudget) -> Remedy | None:
    """Return the remedy if the object starts only with that setting, now or after other jobs have ended.

    Raises `BudgetExhausted`.
    """
    state = trial.state
    entity = waiting_entity(state, goal.kind, goal.key)
    if entity is None or (state.policy and state.policy.release_short_gang_after_us is not None):
        return None
    if not (short := _short_gangs(state) - {entity.name}):
        return None
    start = start_goal_for(state, goal.kind, goal.key, case.sibling_groups)
    evicted = _victims_with_setting(trial, start, budget)
    must_wait = evicted is None
    if must_wait:
        staying = {*short, entity.name}
        others = (pod for pod in state.bound_pods() if state.entity_name(pod) not in staying)
        trial = trial.fork().remove_pods([pod for pod in others if pod_will_end(case, pod)])
        evicted = _victims_with_setting(trial, start, budget)
    victims = [key for key in evicted or () if key in state.pods]
    released = short.intersection(state.entity_name(state.pods[key]) for key in victims)
    if not released or trial.fork().run(start, budget) is not None:
        return None
    phrase = _describe_setting(state, sorted(released))
    return Remedy(kind=Fix.RELEASE_SHORT_GANGS, phrase=phrase, evicts=tuple(victims), then_waits=must_wait)


def try_waiting_for_release(case: Case, trial: Trial, goal: Ref, budget: SearchBudget) -> Remedy | None:
    """Return the remedy to wait, if a release that is due later starts the object.

    Raises `BudgetExhausted`.
    """
    state = trial.state
    due = short_gangs_with_release_time(state, state.policy) if state.policy else ()
    times = {root.subject: at for root, at in due if at > case.now}
    if not times:
        return None
    budget.spend()
    evicted = trial.fork().run(start_goal_for(state, goal.kind, goal.key, case.sibling_groups), budget)
    victims = (state.pods[key] for key in evicted or () if key in state.pods)
    released = sorted(times.keys() & map(state.entity_name, victims))
    if not released:
        return None
    phrase = (
        f"wait until {rfc3339(max(times[name] for name in released))}, when ganger evicts ",
        *_describe_short_gangs(released),
    )
    return Remedy(kind=Fix.WAIT, phrase=phrase, proved=True)


def _victims_with_setting(trial: Trial, start: StartGoal, budget: SearchBudget) -> tuple[str, ...] | None:
    """Return the Pods that are evicted until the job starts; None if it does not start."""
    budget.spend()
    config = trial.state.config if trial.state.policy else with_gpu_policy(trial.state.config)
    assert config.gpu is not None
    policy = replace(config.gpu, release_short_gang_after_us=_SUGGESTED_US, release_short_gang_auto=False)
    config = replace(config, gpu=policy)
    return trial.fork().apply_events([config]).run(start, budget)


def _describe_setting(state: State, released: Sequence[str]) -> Phrase:
    setting = f"releaseShortGangAfter: {format_duration(_SUGGESTED_US)}"
    if state.policy is None:
        setting = f"policy: gpu and {setting}"
    return f"set {setting} in the scheduler's configuration, which evicts ", *_describe_short_gangs(released)


def _describe_short_gangs(released: Sequence[str]) -> Phrase:
    return (
        *join_first_few((Ref.parse(name),) for name in released),
        by_count(len(released), " if it stays below its minimum", " if they stay below their minimum"),
    )


def _short_gangs(state: State) -> set[str]:
    """Return the subjects of the gangs that have Pods on nodes, but fewer than their minimum."""
    if state.policy is not None:
        return {name for name, vacancies in state.gpu.vacancies.items() if vacancies.short_us is not None}
    names = {state.forest.root_entity_name(key) for key, members in state.members.items() if members.bound}
    roots = filter(None, map(state.group_of, names))
    return {root.subject for root in roots if state.is_below_minimum(root)}
