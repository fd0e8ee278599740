"""The answers of `why`, `queue` and `history` under the policy gpu, and when `why` recommends it."""

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.stored_manifests import FOLLOWERS
from ganger.explaining.map_of_nodes import build_node_map
from ganger.interpreting.describing.event_summaries import summarize_event
from ganger.interpreting.describing.queue_listing import list_queue
from ganger.schedule.status_reporter import NewReservations
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import group, pod
from ganger.why.checks.runner import headline_text_for
from ganger.why.question import why, why_job
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.objects.services import observe, replica
from support.questions.asking import in_log
from support.running.binding_world import BindingWorld
from support.suite.rounds import rounds


@pytest.fixture
def ask(sqlite_store):
    streams = iter("abcd")

    def ask(memory, subject, **how):
        kind, name = subject.split("/")
        cluster = in_log(memory, LogReader(sqlite_store, next(streams)))
        return why(cluster, kind_named(kind), f"default/{name}", **how)

    return ask


def texts(told):
    return {each.code.removeprefix("scheduling."): each.text for each in told.findings}


def holding():
    """`big` holds both nodes. The job on n0 has ended since its first attempt."""
    cluster = GpuCluster(*nodes(2), holdAfter="1h", holdFactor=0).submit(
        job("a", 1, node="n0"), job("b", 1, node="n1")
    )
    return cluster.submit(job("big", 8, 2)).end("a", "Succeeded").run(13 * 3600)


def test_why_names_the_gang_whose_reserved_nodes_block_a_job(ask, sqlite_store):
    cluster = holding().submit(job("small", 1))
    told = ask(cluster, "Pod/small", level=3, budget=SearchBudget(200))
    cause = told.findings[0]
    assert "behind 1 job" in cause.standing
    assert "n[0-1] are reserved for PodGroup big" in cause.summary
    assert re.search("waited 13h.* deadline .*2026-01-02T02:00:00Z", cause.text)
    assert list(texts(told)) == ["heldForAnother", "holdsLater"]
    assert texts(told)["holdsLater"].endswith("from 2026-01-01T14:00:00Z at the earliest")
    assert told.shapes[0].resources[0].free_in_cluster == "0"
    assert "the whole cluster has 0 free" in told.proof_by
    assert {"addNodes", "raisePriority"} <= {each.kind for each in told.would_help if each.proved}
    stored = in_log(cluster, LogReader(sqlite_store, "events"))
    assert (
        headline_text_for(stored, "Pod/default/small", cluster.now)
        == told.findings[0].text.partition("; ")[2]
    )


def test_name_of_gang_that_reserves_nodes_is_hidden_from_other_tenants(ask):
    def sees(subject):
        return Audience.for_tenant("default").sees(subject) and "big" not in subject

    told = ask(holding().submit(job("small", 1)), "Pod/small", level=3, sees=sees)
    assert "reserved for a PodGroup in another namespace" in told.findings[0].text
    assert "big" not in render_why(told, level=3).plain


def test_why_shows_how_many_reserved_nodes_of_a_gang_are_free_now(ask):
    cluster = holding()
    told = ask(cluster, "PodGroup/big", level=2)
    assert re.search("2 nodes, 1 .*Pod default/b .* n1.*began .*T01:00:00Z", texts(told)["holdsNodes"])
    assert re.search("2 nodes with 8 nvidia.com/gpu free.* only 1", told.findings[0].summary)
    assert told.note == "retried as soon as it can start; it has reserved 2 nodes"


def test_gang_with_reserved_nodes_is_listed_first_in_the_queue():
    cluster = holding().submit(job("small", 1))
    waiters = list_queue(cluster.state, cluster.now).waiters
    assert [each.entity for each in waiters] == ["PodGroup/default/big", "Pod/default/small"]


def test_node_map_marks_reserved_nodes_with_their_gang(ask):
    def mapped(subject):
        (domain,) = build_node_map(cluster.state, ask(cluster, subject)).domains
        return [(each.finding, each.held_for) for each in domain.nodes]

    cluster, big = holding(), ("PodGroup/default/big",)
    assert mapped("PodGroup/big") == [("fits", big), ("full", big)]
    cluster.submit(job("small", 1))
    assert mapped("Pod/small") == [("held", big), ("held", big)]


def test_reservation_for_lost_member_is_shown_to_gang_and_blocked_job(ask):
    cluster = GpuCluster(*nodes(2)).submit(job("g", 8, 2)).submit(job("other", 8)).end("g-1")
    assert re.search("on n1 .* until 2026-01-01T00:02:00Z", texts(ask(cluster, "PodGroup/g"))["roomKept"])
    (headline, _) = ask(cluster, "Pod/other").findings
    assert headline.status == "waits"
    assert re.search("on n1 .* lost member of PodGroup g.* until 2026-01-01T00:02:00Z", headline.text)


def test_finding_and_event_name_the_deployment_that_capacity_is_reserved_for(ask):
    cluster = observe(GpuCluster(*nodes(1)), "Deployment", {"replicas": 1}).submit(replica("old"))
    cluster.submit(job("other", 8), replica("new", gates=["a.b/c"])).end("old")
    whom, until = "the next Pod of Deployment web", "until 2026-01-01T00:02:00Z"
    assert re.search(f"on n0 .* {whom}.* {until}", texts(ask(cluster, "Pod/other"))["heldForAnother"])
    ((about, what, note),) = NewReservations().events_for_new_reservations(cluster.state, cluster.now)
    assert (about.name, what.reason) == ("new", "RoomKept")
    assert note == f"Reserving capacity on 1 node for {whom}, {until}."


def test_future_pod_of_deployment_fits_on_the_capacity_reserved_for_it(sqlite_store):
    spec = {"replicas": 1, "template": {"spec": pod("web", gpu=8)["spec"]}}
    cluster = observe(GpuCluster(*nodes(1)), "Deployment", spec).submit(replica("old")).end("old")
    told = why_job(in_log(cluster, LogReader(sqlite_store, "a")), Ref.parse("Deployment/default/web"))
    assert texts(told)["room"].endswith("1 Pod fits on n0")


def test_released_gang_is_described_as_released_and_not_as_preempted(ask):
    cluster = GpuCluster(*nodes(2), releaseShortGangAfter="1m").submit(job("g", 8, 2)).end("g-1")
    cluster.submit(job("other", 8, 2)).run(180).submit([pod("g-2", gpu=8, group="g")])
    for subject in ("PodGroup/g", "Pod/g-0"):
        text = render_why(ask(cluster, subject, level=2), level=2).plain
        assert "for PodGroup default/other" in text
        assert "released" in text.lower()
        assert "preempted" not in text.lower()
    (evicted,) = cluster.told(ev.PodEvicted)
    assert summarize_event(evicted, "Pod/default/g-0").startswith("released on n0 for PodGroup/default/other")


def test_why_counts_uncreated_follower_pods_in_the_demand_of_a_leader(ask):
    cluster = GpuCluster(*nodes(3, per_rack=3)).submit(job("a", 1, node="n0"), job("b", 1, node="n1"))
    followers = [{"leader": "g-0", "count": 2, "topologyKey": "rack"}]
    cluster.submit([group("g", 3, **{FOLLOWERS: followers}), pod("g-0", gpu=8, group="g")])
    told = ask(cluster, "PodGroup/g", level=3, budget=SearchBudget(200))
    cause = told.findings[0]
    assert re.search("3 nodes with 8 nvidia.com/gpu free in one rack.* r0.* 1$", cause.summary)
    assert "Pod a (1), Pod b (1)" in cause.text
    assert "2 Pods to be created" in cause.text
    assert (told.outlook, told.proof_by) == ("waiting", None)
    changes = {each.kind: each.change for each in told.would_help}
    assert changes["addNodes"] == "add 2 nodes like n0 to rack r0"
    assert "lowerMinimum" not in changes


def advised(told):
    return [(each.change, each.proved) for each in told.would_help if each.kind == "usePolicyGpu"]


@pytest.mark.parametrize(("policy", "is_advised"), [("kube-scheduler", True), ("gpu", False)])
def test_overtaken_job_is_advised_to_wait_and_then_the_policy_gpu_unless_in_use(ask, policy, is_advised):
    cluster = GpuCluster(*nodes(1), policy=policy).submit(job("a", 1), job("big", 8))
    assert not advised(ask(cluster.run(60), "Pod/big"))
    told = ask(cluster.submit(job("later", 1)).run(60), "Pod/big")
    assert (told.findings[0].code, told.outlook) == ("scheduling.resources", "waiting")
    assert "1 later job" in told.findings[0].overtaking
    assert (told.would_help[0].kind, bool(advised(told))) == ("waitForJobs", is_advised)


_STEPS = st.tuples(
    st.sampled_from([1, 4, 8]),
    st.integers(1, 3),
    st.sampled_from([{}, {}, HIGH]),
    st.sampled_from([0, 20]),
    st.booleans(),
)


@pytest.mark.slow
@settings(max_examples=rounds(3, full=100))
@given(steps=st.lists(_STEPS, min_size=2, max_size=6))
def test_why_findings_match_the_reservations_in_random_clusters(new_log, steps):
    memory = GpuCluster(*nodes(3), holdAfter="10s", holdFactor=0, releaseShortGangAfter="15s")
    for number, (gpus, pods, priority, seconds, fails) in enumerate(steps):
        memory.submit(job(f"j{number}", gpus, pods, **priority))
        if fails and pods > 1 and memory.node_of(f"j{number}-0"):
            memory.end(f"j{number}-0")
        memory.run(seconds)
    cluster = in_log(memory, new_log())
    holders = {each.entity for each in active_reservations(memory.state, memory.now)}
    for name in {*memory.state.queue.entities, *holders}:
        kind, key = name.split("/", 1)
        told = why(cluster, kind_named(kind), key, level=3)
        found = texts(told)
        assert (name in holders) == ("holdsNodes" in found or "roomKept" in found)
        assert holders - {name} or "heldForAnother" not in found
        assert not {"fits", "fitsNow", "nothingFound"} & found.keys()
        assert not told.missed


def test_remedy_for_a_pod_group_being_deleted_is_not_marked_tested(ask):
    cluster = GpuCluster(*nodes(1), policy="kube-scheduler")
    misspelt = pod("g-0", group="g")
    misspelt["spec"]["containers"][0]["resources"] = {"limits": {"nvidia.com/gpus": "1"}}
    cluster.submit([group("g", 1), misspelt]).delete("PodGroup", "default/g")
    told = ask(cluster.run(0), "PodGroup/g", budget=SearchBudget(20))
    assert [each.proved for each in told.would_help if each.kind == "renameResource"] == [False]


def test_reservation_findings_name_the_owning_jobs_under_ganger_schedule(sqlite_store):
    world = BindingWorld(LogReader(sqlite_store, "real"), {"a": 1, "b": 1})
    world.commit([ev.SchedulerConfigured(gpu=GpuPolicy(hold_after_us=0, hold_factor_millionths=0))])
    for name, size in (("old", 1), ("big", 2), ("small", 1)):
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": True}
        labels = {GANG_NAME: name, GANG_MINIMUM: str(size)}
        for number in range(size):
            world.add_pod(
                f"{name}-{number}", {"restartPolicy": "Never"}, labels=labels, ownerReferences=[owner]
            )
        world.watch()
        world.decide()

    def told(name):
        return texts(why(world.cluster, kind_named("Pod"), f"ns/{name}-0", budget=SearchBudget(20)))

    assert re.search(r"2 nodes, 1 .*Job ns/old .* on a\b", told("big")["holdsNodes"])
    assert "b is reserved for Job big" in told("small")["heldForAnother"]


def test_nothing_is_reserved_for_a_deleted_gang(ask):
    cluster = holding()
    assert "holdsNodes" in texts(ask(cluster, "PodGroup/big"))
    for key in [key for key in cluster.state.pods if "big" in key]:
        cluster.delete("Pod", key)
    cluster.delete("PodGroup", "default/big")
    cluster.run(1)
    for subject in ("PodGroup/big", "Pod/big-0"):
        told = ask(cluster, subject)
        assert told.verdict == "Deleted"
        assert "reserved" not in render_why(told, level=1).plain
        assert "reserved" not in render_why(told, level=2).plain
