"""Holds are in the log, so the scheduler, `why`, the page, `diff` and the history agree."""

import re
from contextlib import closing
from io import BytesIO

import pytest

from ganger.audit.story.story import build_story_page
from ganger.counterfactuals.goal import StartGoal
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.snapshots.codec import copy_state
from ganger.explaining.map_of_nodes import build_node_map
from ganger.exporting.redact import redact_log
from ganger.history.excerpt import Excerpt
from ganger.interpreting.describing.difference import diff_states
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import open_store
from ganger.store.files.importing import import_log
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import pod
from ganger.trial.trial import Trial
from ganger.why.question import why
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.gpu_cluster import GpuCluster, job, nodes
from support.questions.asking import in_log
from tests.releases.test_folding import unpacked
from tests.why.checks.test_reservations import texts

BIG = "PodGroup/default/big"


@pytest.fixture
def stored(sqlite_store):
    streams = iter("abcd")
    return lambda memory: in_log(memory, LogReader(sqlite_store, next(streams)))


def ask(cluster, subject, **how):
    kind, key = subject.split("/", 1)
    return why(cluster, kind_named(kind), key, **how)


def behind(*, waited_s, **spec):
    """`big` needs both nodes. The job `a` has run on n0 for an hour longer than `big` has waited."""
    cluster = GpuCluster(*nodes(2), holdAfter="1m").submit(job("a", 1, **spec)).run(3600)
    return cluster.submit(job("big", 8, 2)).run(waited_s)


@pytest.mark.slow
def test_the_page_and_why_have_the_reservations_of_the_scheduler_at_every_moment(stored):
    memory = GpuCluster(*nodes(5), holdAfter="20s", holdForLostMember="15s", holdFactor=2)
    memory.submit(job("g", 8, 3), job("a", 5, runs=75), job("b", 5, runs=95), job("never", 9))
    memory.end("g-2")  # its room is kept until the third step, and then lapses without an event
    moments = []
    for step in range(32):
        if step in (3, 11):
            memory.submit(job(f"big{step}", 8, 4 if step == 3 else 3, runs=20))
        elif step == 5:
            memory.end("g-1")
        elif step % 4 == 2 and step > 3:
            memory.submit(job(f"s{step}", 5, runs=25 + step))
        memory.run(7)
        reserved = {each.entity: each for each in active_reservations(memory.state, memory.now)}
        moments.append((memory.state.position, memory.now, reserved, list(memory.state.queue.entities)))
    cluster = stored(memory)
    for position, now, reserved, waiting in moments:
        state = cluster.state_at(position)
        for name in sorted({*reserved, *waiting}):
            told = ask(cluster, name, position=position, now=now)
            mapped = [node for domain in build_node_map(state, told).domains for node in domain.nodes]
            marked = {(gang, node.name) for node in mapped for gang in node.held_for or ()}
            assert marked == {(gang, node) for gang, each in reserved.items() for node in each.nodes}
            said, own = texts(told), reserved.get(name)
            assert ("roomKept" in said) == (own is not None and own.purpose != "longWait")
            assert ("holdsNodes" in said) == (own is not None and own.purpose == "longWait")
            if "holdsNodes" in said:
                assert re.search(r"(\d+) nodes?", said["holdsNodes"])[1] == str(len(own.nodes))
            kept_off = {node.name for node in mapped if node.finding == "held"}
            assert not kept_off or "heldForAnother" in said
    seen = {(each.purpose, each.nodes) for *_, reserved, _ in moments for each in reserved.values()}
    assert len(seen) > 2, "the run has kept room and holds on several sets of nodes"


def test_why_shows_start_of_reservation_and_deadline_of_the_blocking_job(stored):
    cluster = stored(behind(waited_s=3000, activeDeadlineSeconds=7200))
    said = texts(ask(cluster, BIG))["holdsNodes"]
    assert re.search("2 nodes, 1 .*Pod default/a .* n0.*deadline .*T02:00:00Z.*began .*T01:48:00Z", said)


def test_why_explains_that_long_jobs_prevent_a_reservation_and_until_when(stored):
    said = texts(ask(stored(behind(waited_s=600)), BIG))["holdsLater"]
    assert "too long" in said
    assert said.endswith("wait of 10m")
    assert texts(ask(stored(behind(waited_s=600, activeDeadlineSeconds=7200)), BIG))["holdsLater"] == (
        f"{said}; ganger can reserve nodes for it from 2026-01-01T01:48:00Z at the earliest"
    )


@pytest.mark.parametrize(("deadline_s", "starts"), [(600, True), (601, False)])
def test_the_deadline_that_why_names_is_the_latest_that_starts_the_job(stored, deadline_s, starts):
    memory = behind(waited_s=3000, activeDeadlineSeconds=7200).submit(job("small", 1))
    said = texts(ask(stored(memory), "Pod/default/small"))["heldForAnother"]
    assert said.endswith("it could start now if its deadline were 2026-01-01T02:00:00Z or earlier")
    memory.submit(job("brief", 1, activeDeadlineSeconds=deadline_s))
    assert bool(memory.node_of("brief")) is starts


def test_name_of_the_gang_ahead_is_hidden_from_other_tenants(stored):
    memory = behind(waited_s=3000, activeDeadlineSeconds=7200)
    cluster = stored(memory.submit([pod("p", gpu=8, namespace="team")]).run(60))
    told = ask(cluster, "Pod/team/p", sees=Audience.for_tenant("team").sees)
    assert "a PodGroup in another namespace comes first" in texts(told)["holdsLater"]
    assert "big" not in str(texts(told))


def test_diff_and_job_history_show_a_new_node_reservation(stored):
    memory = behind(waited_s=600, activeDeadlineSeconds=7200)
    before, then = copy_state(memory.state), memory.now
    changes = diff_states(before, memory.run(2400).state, then=then, now=memory.now).objects
    assert [(each.object, [(one.field, one.after) for one in each.fields]) for each in changes] == [
        (BIG, [("heldNodes", "n[0-1]")])
    ]
    story = build_story_page(Excerpt(stored(memory), Ref.parse(BIG)), types=[ev.NodesHeld.__name__])
    assert [each.text for each in story.items] == [
        "reserves 2 nodes: n0, n1; expected to be free at 2026-01-01T02:00:00Z"
    ]


def test_why_cannot_tell_reservations_in_log_of_an_older_ganger_version(tmp_path):
    """In this log `big` held all nodes, and so `late` was refused although there was room."""
    with closing(open_store(unpacked("4db36eea/gpu-simulated", tmp_path), create=False)) as store:
        cluster = Cluster.open(store, "default", clock=VirtualClock(0))
        position = cluster.log.position_at(cluster.state_at(1).at + 76 * SECOND)
        big, late = (texts(ask(cluster, each, position=position)) for each in (BIG, "Pod/default/late"))
    assert "cannot tell whether nodes are reserved" in big["holdsLater"]
    assert "may be reserved" in late["heldForAnother"]


def test_redacted_log_preserves_reservations_but_hides_names(stored, sqlite_store):
    memory = GpuCluster(*nodes(2, prefix="secret"), holdAfter="0s", holdFactor=0)
    memory.submit(job("a", 1)).submit(job("secret", 8, 2))
    redact_log(stored(memory).log, file := BytesIO(), codes={}, spool=BytesIO)
    assert b"secret" not in file.getvalue()
    import_log(sqlite_store, "shared", BytesIO(file.getvalue()))
    shared = Cluster.open(sqlite_store, "shared", clock=VirtualClock(memory.now))
    assert [len(each.room) for each in shared.state.gpu.holds.values()] == [2]
    assert replay(StoredLog(shared.log)).same


def test_trial_does_not_schedule_other_gangs_but_respects_their_reservations(stored):
    memory = GpuCluster(*nodes(2), holdAfter="0s", holdFactor=0, order="oldest").submit(job("a", 1))
    memory.apply([*job("big", 8, 2), *job("small", 1)])
    trial = Trial(stored(memory), memory.state, memory.now)
    goal = StartGoal("Pod", "default/small", 0, False)
    assert trial.run(goal, SearchBudget(50)) == ()
    assert memory.run(0).state.gpu.holds != {}
    assert Trial(trial.cluster, memory.state, memory.now).run(goal, SearchBudget(50)) is None
