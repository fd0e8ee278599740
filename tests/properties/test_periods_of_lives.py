"""The periods of a job agree with a plain model of its cluster, and with `why --at` in each quiet time.

Each Pod needs a whole node, so the model only counts. The same random steps are played in a cluster that
ganger schedules, and in a record, where the model is the scheduler.
"""

from collections import Counter
from contextlib import closing
from itertools import islice, pairwise
from random import Random

import pytest

from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.times.decisions import end_of_decision
from ganger.why.question import why
from support.questions.lives import life_in_story
from support.running.whole_node_jobs import Recorded, Scheduled, play
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

GATES = ("scheduling.minimum", "scheduling.missingGroup")


def kind_of_cause(code, outlook):
    """Resources come free together, so all causes of a job that only waits for room are alike."""
    return outlook, code if outlook == "stuck" or code in GATES else "room"


def why_says(cluster, gang, position, now=None):
    answer = why(cluster, POD_GROUP, gang, position=position, now=now)
    return kind_of_cause(answer.findings[0].code, answer.outlook) if answer.outlook else None


def assert_agrees_in_quiet_time(cluster, gang, life, seen):
    begun = [each for each in life.periods if parse_rfc3339(each.since) <= seen.at]
    period = begun[-1]
    assert period.activity == seen.activity_of(gang)
    if period.activity == "running":
        assert (period.cause, period.blockers) == (None, ())
        return
    told = kind_of_cause(period.cause.code, period.cause.outlook)
    assert told == why_says(cluster, gang, cluster.log.position_at(seen.at), seen.at)
    assert period.cause.outlook == "stuck" or not seen.cannot_fit_alone(gang)
    if told == ("waiting", "room") and period.cause.code == "scheduling.resources":
        others = {each.gang for each in seen.pods.values() if each.node in seen.open_nodes} - {gang}
        assert others <= {each.partition("/")[2] for each in period.blockers}
    assert f"PodGroup/{gang}" not in period.blockers


def assert_rejections_have_causes_of_their_periods(life, gang, rejections):
    own = (each.cause for each in rejections if each.gang == f"PodGroup/{gang}")
    for period in life.periods:
        told = {(each.code, each.outlook, each.summary) for each in islice(own, period.rejections)}
        if told and period.activity == "waiting":
            assert told == {(period.cause.code, period.cause.outlook, period.cause.summary)}


def victims_in_log(cluster, gang):
    events = (each.payload for each in cluster.read_all_events())
    own = (
        each for each in events if isinstance(each, ev.PodEvicted) and each.preemptor == f"PodGroup/{gang}"
    )
    return {f"PodGroup/{each.group}" if each.group else f"Pod/{each.pod}" for each in own}


@pytest.mark.parametrize("seed", range(rounds(2, ci=4, full=100)))
@pytest.mark.parametrize(
    ("kind", "policy"),
    [(Scheduled, "kube-scheduler"), (Scheduled, "gpu"), (Recorded, None)],
    ids=["kube-scheduler", "gpu", "record"],
)
def test_periods_agree_with_the_model_and_with_why(tmp_path, kind, policy, seed):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        quiet_times = play(world, Random(seed), steps=14)
        cluster = world.cluster
        rejections = find_rejections(cluster, RejectionFilter(), examiner=WaitExaminer(cluster)).items
        counts = Counter(each.gang for each in rejections)
        assert counts

        for gang in quiet_times[-1].minimums:
            life = life_in_story(cluster, f"PodGroup/{gang}")
            for seen in (each for each in quiet_times if each.activity_of(gang)):
                assert_agrees_in_quiet_time(cluster, gang, life, seen)
            for period, following in pairwise(life.periods):
                assert period.until == following.since
                assert (period.activity, period.cause) != (following.activity, following.cause)
            assert sum(each.rejections for each in life.periods) == counts[f"PodGroup/{gang}"]
            assert_rejections_have_causes_of_their_periods(life, gang, rejections)
            assert {job for each in life.periods for job in each.victims} == victims_in_log(cluster, gang)

        for each in rejections if kind is Scheduled else ():  # a record's verdicts settle in a moment
            if each.gang.startswith("PodGroup/") and each.cause.outlook:
                position = end_of_decision(cluster.log, each.position)
                told = kind_of_cause(each.cause.code, each.cause.outlook)
                assert told == why_says(cluster, each.gang.partition("/")[2], position)
