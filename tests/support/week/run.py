"""Plays the week of a seed, and has it judged with caches, without them, and after a prune."""

from contextlib import closing
from functools import partial
from random import Random

import pytest

from ganger.api.monitoring.job_metrics import GpuUsage
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.report.caches import build_caches
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.stopped_jobs.cluster import timestamp
from support.stores.caching import copy_without_caches, make_caches_dense
from support.stores.empty_store import open_new_store
from support.week.answers import Answers
from support.week.changes_judge import ChangesJudge
from support.week.judge import COMMANDS, Judge
from support.week.operations import LOSSES, WeekOfOperations
from support.week.script import Week

CACHE_INTERVAL = 150
SHARE_OF_JOBS = {"story": 0.2, "timeline": 0.1, "page": 0.01, "changed": 0.15, "operation": 0.05}
"""The costly questions are asked about this share of the jobs, or operations, at each moment."""
ALL_COMMANDS = (*COMMANDS, "changes")


def judge_week(seed, folder, commands=ALL_COMMANDS, *, all_jobs=False, of_operations=False):
    """Return the disagreements of a week. `folder` gets the log of each moment, and the pruned `week.db`."""
    with pytest.MonkeyPatch.context() as patch, closing(open_new_store(folder / "week.db")) as store:
        make_caches_dense(patch, CACHE_INTERVAL)
        questions = _questions_on_operations if of_operations else _questions
        found = []
        for variant, path, truth, suitable, options in questions(seed, store, folder):
            asked = [each for each in commands if each in suitable]
            choose = partial(_choose_jobs, f"{seed} {variant} {truth.now}", {} if all_jobs else SHARE_OF_JOBS)
            found += judge_store(f"seed {seed} {variant}", path, truth, asked, choose=choose, **options)
        return found


def _choose_jobs(seed, shares, command, jobs):
    random = Random(f"{seed} {command}")
    return [each for each in jobs if random.random() < shares.get(command, 1)]


def judge_store(week, path, truth, commands, later=None, **options):
    with (
        closing(open_store(str(path), create=False, read_only=True)) as store,
        closing(Answers(store, (later or truth).now)) as answers,
    ):
        found = Judge(truth, answers, **options).disagreements(
            week, [each for each in commands if each in COMMANDS]
        )
        if "changes" in commands:
            found += ChangesJudge(truth, answers, later=later, **options).disagreements(week, ["changes"])
        return found


def _questions(seed, store, folder):
    """Play the week, and yield what to judge. At each moment, the report is judged in both stores."""
    random = Random(f"judge {seed}")
    path = folder / "week.db"
    present = set(COMMANDS) - {"why-at", "periods", "metrics"}
    week = Week(store, Random(seed))
    usage = GpuUsage(Cluster.open(store, "default", clock=VirtualClock(0)))
    truths = []
    for truth in week.play():
        truths.append(truth)
        build_caches(store, "default")
        copy = folder / f"{timestamp(truth.now)}.db"
        copy_without_caches(store, copy)
        first, second = random.sample([("with caches", path), ("without caches", copy)], k=2)
        window = {"since": random.choice(truth.quiet_times[:-1])}
        yield *first, truth, present, window
        yield *second, truth, {"report", "metrics"}, window | {"usage": usage}
    yield *first, truth, {"periods"}, window
    yield "in retrospect", path, truths[-2], {"why-at"}, window
    yield *second, truth, {"changes"}, {"since": truth.began}

    cut = random.choice(truth.quiet_times[:-1])
    prune_at(store, cut, truth.now)
    copy = folder / "pruned.db"
    copy_without_caches(store, copy)
    name, window = f"pruned at {timestamp(cut)}", {"since": cut, "cut": cut}
    yield name, path, truth, present - {"page", "whatif", "pruned-story"}, window
    yield f"{name}, without caches", copy, truth, {"report"}, window
    variant, path = (name, path) if seed % 2 else (f"{name}, without caches", copy)
    yield variant, path, truth, {"periods", "pruned-story"}, window


def _questions_on_operations(seed, store, folder):
    """Play a week of operations, and yield what to judge. Seeds 4n to 4n + 3 have each loss once."""
    random = Random(f"judge {seed}")
    losses = Random(seed // 4).sample(LOSSES, k=len(LOSSES))[seed % 4 :: 4]
    truth, later = WeekOfOperations(store, Random(seed), losses).play()
    path = folder / "week.db"
    copy = folder / "whole.db"
    build_caches(store, "default")
    copy_without_caches(store, copy)
    stores = [("with caches", path), ("without caches", copy)]
    since, cut = random.choices(truth.quiet_times[:-1], k=2)
    yield *stores[seed % 2], truth, {"changes"}, {"since": truth.began, "later": later}
    name, other = stores[1 - seed % 2]
    yield f"{name} since {timestamp(since)}", other, later, {"changes", "refusals"}, {"since": since}
    prune_at(store, cut, later.now)
    yield f"pruned at {timestamp(cut)}", path, truth, {"changes"}, {"since": cut, "cut": cut, "later": later}


def prune_at(store, cut, now):
    cluster = Cluster.open(store, "default", clock=VirtualClock(now * SECOND))
    prune(cluster, cluster.log.position_at(cut * SECOND))
