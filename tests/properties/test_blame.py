"""`why` names the changes without which a job could start, and no others. The judge is arithmetic."""

from collections import defaultdict

import msgspec
import pytest

from ganger.domain.events import ObjectGone, ObjectObserved, kind_of
from ganger.domain.kube.phrase import Ref
from ganger.why.question import search_budget, why_job
from support.objects.changing_clusters import random_day
from support.running.observed import observed
from support.suite.rounds import rounds

SEEDS_OF_FAULTS = (26, 63)


def positions_of_object(cluster, kind, key):
    for stored in cluster.log.history(f"{kind}/{key}"):
        payload = cluster.event(stored.position).payload
        logged_kind = payload.kind if isinstance(payload, ObjectObserved | ObjectGone) else kind_of(payload)
        if logged_kind.partition(".")[0] == kind and payload.key == key:
            yield stored.position


def steps_by_position(cluster, watched):
    """Return the index of the step behind each event. The log has an event for each change of an object."""
    by_object = defaultdict(list)
    for index, change in watched:
        kind, metadata = change["object"]["kind"], change["object"]["metadata"]
        key = "/".join(metadata[part] for part in ("namespace", "name") if part in metadata)
        by_object[kind, key].append(index)
    steps = {}
    for (kind, key), indexes in by_object.items():
        steps.update(zip(positions_of_object(cluster, kind, key), indexes, strict=True))
    return steps


def named_steps(folder, day):
    watched = list(day.watched())
    with observed(folder, (change for _, change in watched)) as cluster:
        steps = steps_by_position(cluster, watched)
        answer = why_job(cluster, Ref(day.kind, "team", "train"), budget=search_budget(None))
    named = [steps[each["position"]] for each in msgspec.to_builtins(answer).get("changes", ())]
    assert None not in named, "the job could start in the morning"
    submission = len(day.steps) - 1
    is_job_changed = day.steps[-2].setting == ("job", "cpu")  # the log sees that at the submission
    return {index - 1 if index == submission and is_job_changed else index for index in named}


def steps_without(day, named, kept=None):
    """Yield the other steps. Those that build on a named step, by changing its field again, go with it."""
    undone = set()
    for index, step in enumerate(day.steps):
        if index == kept:
            undone.discard(step.setting)
        elif index in named:
            undone.add(step.setting)
        if step.setting not in undone:
            yield step


@pytest.mark.parametrize("seed", sorted({*range(rounds(4, full=400)), *SEEDS_OF_FAULTS}))
def test_named_changes_are_enough_and_each_is_needed(tmp_path, seed):
    day = random_day(seed)
    named = named_steps(tmp_path, day)
    planted = {index: step[:3] for index, step in enumerate(day.steps) if step.is_planted}
    blamed = {index: day.steps[index][:3] for index in named}
    report = f"{day.kind}: planted {planted}, named {blamed}"

    if day.can_start_after(day.steps):
        assert not named, f"the job can start. {report}"
    elif day.can_start_after(steps_without(day, planted)):
        assert named, f"nothing is named. {report}"
    if named:
        assert day.can_start_after(steps_without(day, named)), f"not enough. {report}"
    for kept in named:
        assert not day.can_start_after(steps_without(day, named, kept)), f"{kept} is not needed. {report}"
