"""Plays the week of a seed, and has it judged with caches, without them, and after a prune."""

from contextlib import closing
from functools import partial
from random import Random

import pytest

from ganger.domain.kube.times import SECOND
from ganger.replay.exporting.retention import prune
from ganger.report.caches import build_caches
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.stopped_jobs.cluster import timestamp
from support.stores.caching import copy_without_caches, make_caches_dense
from support.stores.empty_store import open_new_store
from support.week.answers import Answers
from support.week.judge import COMMANDS, Judge
from support.week.script import Week

CACHE_INTERVAL = 150
SHARE_OF_JOBS = {"story": 0.2, "timeline": 0.1, "page": 0.01}
"""The costly questions are asked about this share of the jobs at each moment."""


def judge_week(seed, folder, commands=COMMANDS, *, all_jobs=False):
    """Return the disagreements of a week. `folder` gets the log of each moment, and the pruned `week.db`."""
    with pytest.MonkeyPatch.context() as patch, closing(open_new_store(folder / "week.db")) as store:
        make_caches_dense(patch, CACHE_INTERVAL)
        found = []
        for variant, path, truth, suitable, options in _questions(seed, store, folder):
            asked = [each for each in commands if each in suitable]
            choose = partial(_choose_jobs, f"{seed} {variant} {truth.now}", {} if all_jobs else SHARE_OF_JOBS)
            found += judge_store(f"seed {seed} {variant}", path, truth, asked, choose=choose, **options)
        return found


def _choose_jobs(seed, shares, command, jobs):
    random = Random(f"{seed} {command}")
    return [each for each in jobs if random.random() < shares.get(command, 1)]


def judge_store(week, path, truth, commands, **options):
    with (
        closing(open_store(str(path), create=False, read_only=True)) as store,
        closing(Answers(store, truth.now)) as answers,
    ):
        return Judge(truth, answers, **options).disagreements(week, commands)


def _questions(seed, store, folder):
    """Play the week, and yield what to judge. At each moment, the report is judged in both stores."""
    random = Random(f"judge {seed}")
    path = folder / "week.db"
    present = set(COMMANDS) - {"why-at"}
    truths = []
    for truth in Week(store, Random(seed)).play():
        truths.append(truth)
        build_caches(store, "default")
        copy = folder / f"{timestamp(truth.now)}.db"
        copy_without_caches(store, copy)
        first, second = random.sample([("with caches", path), ("without caches", copy)], k=2)
        window = {"since": random.choice(truth.quiet_times[:-1])}
        yield *first, truth, present, window
        yield *second, truth, {"report"}, window
    yield "in retrospect", path, truths[-2], {"why-at"}, window

    cut = random.choice(truth.quiet_times[:-1])
    cluster = Cluster.open(store, "default", clock=VirtualClock(truth.now * SECOND))
    prune(cluster, cluster.log.position_at(cut * SECOND))
    yield f"pruned at {timestamp(cut)}", path, truth, present - {"page", "whatif"}, {"since": cut, "cut": cut}
