"""No cut is taken back: what is final in a log is the beginning of the periods of each longer log."""

from contextlib import closing
from itertools import count, pairwise
from random import Random

import pytest

from ganger.audit.periods import waits
from ganger.audit.periods.finality import LOOK_AHEAD_US, final_moment
from ganger.audit.periods.periods import JobOutline, periods_of_jobs
from ganger.audit.story.past_job import PastJob
from ganger.domain import events as ev
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.change_ranges import ChangeRanges
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from support.objects.build import group, node, pod
from support.paths import DATA
from support.running.live_cluster import Live
from support.running.observed import observed, read_changes
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

NODES = [f"n{number}" for number in range(4)]
PAUSES_S = (0, 0, 1, 2, 4, 8, 40, 400)
ACTIONS = ("gang", "gang", "notebook", "node", "node", "loss", "all", "member", "member", "end")


def beginnings(cluster, subjects, now):
    """Return by job what must not change: each period's beginning, and each ending."""
    changes = ChangeRanges(cluster, cluster.log.position_at(now))
    excerpts = [Excerpt(cluster, Ref.parse(each), until=ExcerptBound(now)) for each in subjects]
    lives = [(excerpt, life) for excerpt in excerpts for life in excerpt.object_lifetimes]
    jobs = [JobOutline(excerpt, life, PastJob(excerpt).job_life(life), changes) for excerpt, life in lives]
    found = {}
    for (excerpt, life), job in zip(lives, periods_of_jobs(jobs) if jobs else (), strict=True):
        told = [
            (each.position, each.since, each.state, each.activity, cause_of(each)) for each in job.periods
        ]
        if job.end is not None:
            told.append((*job.end, job.state, "idle", None))
        found[excerpt.ref.subject, life.events[0].position] = told
    return found


def cause_of(period):
    found = period.opening
    return found and (found.position, found.code, found.outlook, found.summary)


def until(moment, jobs):
    return {
        job: final
        for job, told in jobs.items()
        if (final := [each for each in told if each[0] <= moment.position and each[1] <= moment.now])
    }


def act(live, random, names, gangs):
    def member(gang):
        runs = {"ganger.dev/run-seconds": str(random.choice([30, 300, 9_000]))}
        return pod(f"{gang}-{next(names)}", gpu=8, group=gang, restartPolicy="Never", annotations=runs)

    action = random.choice(ACTIONS) if gangs else "gang"
    if action == "gang":
        gangs.append(f"g{next(names)}")
        size = random.randint(1, 3)
        live.apply(group(gangs[-1], size), *(member(gangs[-1]) for _ in range(size - random.randint(0, 1))))
        return
    gang = random.choice(gangs)
    pods = sorted(key for key, each in live.cluster.state.pods.items() if each.group == f"default/{gang}")
    if action == "notebook":
        live.apply(pod(f"notebook-{next(names)}", gpu=8, restartPolicy="Always"))
    elif action == "node":
        live.apply(node(random.choice(NODES), gpu=8) | {"spec": {"unschedulable": random.random() < 0.6}})
    elif action == "member":
        live.apply(member(gang))
    else:
        for key in pods[:1] if action == "loss" else pods:
            live.delete(f"Pod/{key}", grace=random.choice([0, 30]))
        if action == "end" and f"default/{gang}" in live.cluster.state.groups:
            live.wait(random.choice(PAUSES_S))
            yield
            live.delete(f"PodGroup/default/{gang}")


@pytest.mark.parametrize("seed", range(rounds(3, ci=6, full=200)))
def test_final_periods_of_a_random_log_stay(tmp_path, monkeypatch, seed):
    if seed % 2:
        monkeypatch.setattr(waits, "MAX_EXAMINATIONS", 2)
        monkeypatch.setattr(waits, "MAX_FOLLOWED_EVENTS", 15)
    random, names, gangs, sent = Random(seed), count(), [], []
    with closing(open_new_store(tmp_path / "log.db")) as store:
        live = Live(store).apply(*(node(name, gpu=8) for name in NODES))

        def now():
            return beginnings(live.cluster, [f"PodGroup/default/{each}" for each in gangs], live.clock.now())

        def send():
            moment = final_moment(live.cluster.log, live.clock.now())
            sent.append((moment, until(moment, now())))

        for _ in range(16):
            for _ in act(live, random, names, gangs):
                send()
            live.wait(random.choice(PAUSES_S))
            send()
        live.wait(4_000)
        whole = now()

    assert sent[-1][1]
    for moment, final in sent:
        assert final == until(moment, whole)


RECORDS = sorted(
    str(each.relative_to(DATA / "recordings"))
    for folder in ("", "clusters/foreign/*/")
    for each in (DATA / "recordings").glob(f"{folder}*.jsonl*")
)


def jobs_in(events):
    for each in (event.payload for event in events):
        if isinstance(each, ev.PodGroupAdded | ev.CompositePodGroupAdded):
            yield f"{ev.kind_of(each)}/{each.key}"
        elif isinstance(each, ev.ObjectObserved) and is_job_kind(each.kind):
            yield f"{each.kind.partition('.')[0]}/{each.key}"
        elif isinstance(each, ev.PodAdded) and each.group is None:
            yield f"Pod/{each.key}"


@pytest.mark.parametrize("file", RECORDS[:: rounds(8, ci=4, full=1)])
def test_final_periods_of_a_record_stay(tmp_path, file):
    with observed(tmp_path, read_changes(DATA / "recordings" / file)) as cluster:
        events = list(cluster.read_all_events())
        subjects, times = sorted(set(jobs_in(events))), sorted({each.at for each in events})
        end = times[-1] + 100 * SECOND
        whole = beginnings(cluster, subjects, end)
        assert whole
        for now in (later - 1 for at, later in pairwise([*times, end]) if later - at > SECOND):
            settled = now - LOOK_AHEAD_US - 1  # the record has no lists, which `final_moment` would wait for
            moment = Moment(cluster.log.position_at(settled), settled)
            assert until(moment, beginnings(cluster, subjects, now)) == until(moment, whole)
