"""The rejections by Kueue and the API server agree with the diary of a played cluster, in each period."""

from collections import Counter
from itertools import groupby
from math import inf
from random import Random

import pytest

from ganger.audit import rejections_of_period
from ganger.audit.rejections import Paging, RejectionFilter, find_rejections
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.stopped_jobs.cluster import seconds_of, timestamp
from support.suite.rounds import rounds
from support.week.refused_jobs import play_refusals


def true_rejections(diary):
    """Yield the beginning, the end, the gang and the reason of each run of equal refusals."""
    for gang in {gang for standing in diary.values() for gang in standing}:
        steps = [(at, standing.get(gang)) for at, standing in diary.items()]
        changes = [next(run) for _, run in groupby(steps, key=lambda step: step[1])]
        for (begin, reason), (end, _) in zip(changes, [*changes[1:], (inf, None)], strict=True):
            if reason:
                yield begin, end, gang, reason


def listed(cluster, *, newest_first=False, **wanted):
    cursor = {}
    while True:
        paging = Paging(limit=3, newest_first=newest_first, **cursor)
        page = find_rejections(cluster, RejectionFilter(**wanted), paging=paging)
        for each in page.items:
            yield (
                seconds_of(each.time),
                seconds_of(each.until) if each.until else inf,
                each.gang,
                *each.reasons,
            )
        if page.next is None:
            return
        cursor = {"before" if newest_first else "after": page.next}


def stage_of(rejection):
    return "creation" if rejection[2].startswith("Job/") else "queue"


@pytest.mark.parametrize("seed", range(rounds(2, full=60)))
def test_each_period_has_the_refusals_that_stood_in_it(sqlite_store, monkeypatch, seed):
    random = Random(seed)
    diary = play_refusals(sqlite_store, random, steps=40)
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock((max(diary) + 99) * SECOND))
    truth = sorted(true_rejections(diary))
    monkeypatch.setattr(rejections_of_period, "_FIRST_STEP", random.randint(5, 50))
    assert list(listed(cluster)) == truth
    assert list(listed(cluster, stage="scheduling")) == []
    counts = find_rejections(cluster, RejectionFilter(), by="stage").items
    assert {each.name: each.rejections for each in counts} == Counter(map(stage_of, truth))

    for steps in (0, 1, 6):  # the first period has no event
        since = random.choice(list(diary)) + 10
        until = min(since + 70 * steps, max(diary) + 10) + 10
        period = {"since": timestamp(since), "until": timestamp(until)}
        stood = [each for each in truth if each[0] <= until and each[1] >= since]
        assert list(listed(cluster, newest_first=True, **period)) == stood[::-1]
        of_queue = [each for each in stood if stage_of(each) == "queue"]
        assert list(listed(cluster, stage="queue", **period)) == of_queue
        name = random.choice(["q0", "q1", "j0", "j1"])
        of_job = [each for each in stood if name in each[2]]
        assert list(listed(cluster, object=Ref("Job", "team", name), **period)) == of_job

    cut = random.choice(list(diary)) + 10
    prune(cluster, cluster.log.position_at(cut * SECOND))
    remaining = sorted((max(begin, cut), *rest) for begin, *rest in listed(cluster))
    assert remaining == sorted((max(begin, cut), end, *rest) for begin, end, *rest in truth if end > cut)
