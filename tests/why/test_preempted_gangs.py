"""What ganger says about a gang whose members are terminating, and about a preemptor that cannot start."""

import pytest
from msgspec.structs import replace

from ganger.audit.story.story import build_story_page
from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.history.excerpt import Excerpt
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import composite, group, pod
from ganger.why.question import why
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.questions.asking import codes, in_log

HOUR = 3600
SLOW = {"terminationGracePeriodSeconds": HOUR}
WHOLE = {"disruptionMode": {"all": {}}}
ONE_RACK = {"schedulingConstraints": {"topology": [{"key": "rack"}]}}

both_policies = pytest.mark.parametrize("policy", ["kube-scheduler", "gpu"])


@pytest.fixture
def ask(sqlite_store):
    def ask(memory, name):
        cluster = in_log(memory, LogReader(sqlite_store, name))
        return why(cluster, POD_GROUP, f"default/{name}", budget=SearchBudget(50))

    return ask


def preempted(policy, node_count=2):
    """`old` has run on two nodes, and its Pods are terminating for `urgent`."""
    cluster = GpuCluster(*nodes(node_count), policy=policy).submit(job("old", 8, 2, of_group=WHOLE, **SLOW))
    cluster.submit(job("urgent", 8, 2, **HIGH))
    assert cluster.evicted() == ["old-0", "old-1"]
    return cluster


def replacements():
    return job("old", 8, 4, **SLOW)[3:]


def delete(cluster, *names):
    for name in names:
        gone = cluster.state.pods[f"default/{name}"]
        cluster.append(ev.PodDeleted(key=gone.key, uid=gone.uid, group=gone.group))
    return cluster.run(0)


def disruption(state):
    return state.groups["default/old"].disruption.status


@both_policies
@pytest.mark.parametrize("is_replaced", [False, True])
def test_gang_whose_members_are_terminating_has_not_started(ask, policy, is_replaced):
    cluster = preempted(policy, 3).submit(replacements() if is_replaced else [])
    told = ask(cluster, "old")
    running = int(is_replaced and policy == "kube-scheduler")
    assert (told.started, told.verdict) == (False, "PartlyScheduled")
    assert f"{running} running, 2 terminating" in render_why(told).plain
    assert disruption(cluster.state) == "True"
    assert "its own Pods" not in told.findings[0].text


def test_gang_that_is_deleted_with_its_pods_is_not_told_to_replace_them(ask):
    cluster = preempted("kube-scheduler")
    cluster.append(ev.PodGroupUpdated(key="default/old", deletion=ev.Deletion(at=cluster.now, grace=0)))
    told = ask(cluster, "old")
    assert (told.started, told.outlook, codes(told)) == (False, "idle", [("controller.deleted", "blocks")])


@both_policies
def test_disruption_target_ends_when_the_group_runs_again(ask, policy):
    cluster = delete(preempted(policy), "urgent-0", "urgent-1", "old-0", "old-1")
    assert disruption(cluster.state) == "True"
    cluster.submit(replacements()).run(60)
    assert cluster.nodes_of("old") == ["n0", "n1"]
    assert disruption(cluster.state) == "False"
    assert "Preempted" not in render_why(ask(cluster, "old")).plain


def test_attempt_of_an_earlier_release_leaves_the_disruption_target():
    cluster = delete(preempted("kube-scheduler"), "urgent-0", "urgent-1", "old-0", "old-1")
    cluster.submit(replacements()).run(60)
    earlier = [
        replace(each, payload=replace(each.payload, scheduler="ganger 0.8.0, rules 10"))
        if isinstance(each.payload, ev.GroupAttempted)
        else each
        for each in cluster.events
    ]
    assert disruption(fold(State(), earlier)) == "True"


def gated_preemptor(policy):
    """`urgent` has lost a member after its preemption. `batch` needs both nodes, on which nothing runs."""
    return delete(preempted(policy), "urgent-1", "old-0", "old-1").submit(job("batch", 8, 2))


def test_under_kube_scheduler_waiting_does_not_end_the_nomination_of_a_gated_gang(ask):
    cluster = gated_preemptor("kube-scheduler").run(24 * HOUR)
    assert cluster.nodes_of("batch") == []
    told = ask(cluster, "batch")
    assert (told.outlook, codes(told)[0]) == ("stuck", ("scheduling.heldForAnother", "blocks"))
    assert "PodGroup urgent" in told.headline
    assert not any(each.change.startswith("wait") for each in told.would_help)
    assert delete(cluster, "urgent-0").run(60).nodes_of("batch") == ["n0", "n1"]


def test_nomination_of_a_gated_gang_is_the_lasting_cause_behind_a_running_job(ask):
    cluster = delete(preempted("kube-scheduler"), "urgent-1", "old-0", "old-1")
    told = ask(cluster.submit(job("busy", 8), job("batch", 8, 2)), "batch")
    assert (told.outlook, codes(told)[0]) == ("stuck", ("scheduling.heldForAnother", "blocks"))


def test_under_gpu_why_says_when_the_nomination_of_a_gated_gang_expires(ask):
    cluster = gated_preemptor("gpu")
    told = ask(cluster, "batch")
    assert (told.outlook, codes(told)[0]) == ("waiting", ("scheduling.heldForAnother", "waits"))
    assert "expires at 2026-01-01T00:02:00Z" in told.findings[0].text
    assert [each.change for each in told.would_help] == ["wait until that reservation expires"]
    assert cluster.run(119).nodes_of("batch") == []
    assert cluster.run(1).nodes_of("batch") == ["n0", "n1"]


def test_story_of_a_preemptor_says_that_its_nomination_has_ended(sqlite_store):
    cluster = in_log(gated_preemptor("gpu").run(HOUR), LogReader(sqlite_store, "story"))
    items = build_story_page(Excerpt(cluster, Ref("PodGroup", "default", "urgent"))).items
    assert [each.text.partition(";")[0] for each in items if each.type == "PodNominated"] == [
        "Pod urgent-0 no longer nominated to a node"
    ]


@both_policies
def test_job_behind_terminating_pods_is_not_told_to_wait_for_running_jobs(ask, policy):
    cluster = delete(preempted(policy), "urgent-0", "urgent-1").submit(job("batch", 8, 2))
    told = ask(cluster, "batch")
    assert told.outlook == "waiting"
    assert told.would_help[0].change == "wait until the terminating Pods are gone"


@both_policies
def test_terminating_pod_is_called_so(sqlite_store, policy):
    cluster = in_log(preempted(policy), LogReader(sqlite_store, "pod"))
    told = why(cluster, POD, "default/old-0", budget=SearchBudget(50))
    assert told.headline == "Pod default/old-0 is terminating"


def member(group_name, number):
    return pod(f"{group_name}-{number}", group=group_name, gpu=8, restartPolicy="Never", **SLOW)


def terminate(cluster, *names):
    for name in names:
        cluster.delete("Pod", name)
    return cluster.run(0)


def words(told, level=1):
    return " ".join(render_why(told, level=level).plain.split())


@both_policies
def test_tree_whose_members_are_terminating_is_not_shown_as_started(ask, policy):
    tree = [composite("top", 2), group("a", 1, parent="top"), group("b", 1, parent="top")]
    cluster = GpuCluster(*nodes(2), policy=policy).submit([*tree, member("a", 0), member("b", 0)])
    told = ask(terminate(cluster, "a-0"), "a")
    assert "top: needs 2 groups, has 2, 1 started, 1 terminating" in words(told)
    assert "a: needs 1 Pod, has 1, 1 terminating" in words(told)
    assert "top 2 groups 2 1 below its minimum a 1 Pod 1 0 terminating b 1 Pod 1 1 running" in words(told, 2)


@pytest.mark.parametrize(
    ("new", "count"), [([], "it has no Pod that"), ([2], "only 1 of the 2 Pods it needs")]
)
def test_gang_with_too_few_replacements_is_told_which_pods_do_not_count(ask, new, count):
    tree = [composite("top", 2), group("a", 2, parent="top"), group("b", 1, parent="top")]
    cluster = GpuCluster(*nodes(6)).submit([*tree, member("a", 0), member("a", 1), member("b", 0)])
    terminate(cluster, "a-0", "a-1", "b-0").submit([member("b", 1), *(member("a", each) for each in new)])
    told = words(ask(cluster, "b"))
    assert f"{count} can be tried" in told
    assert "(a-0, a-1) are terminating and do not count" in told


def restarting(policy="gpu", size=2, per_rack=None, of_group=None, **settings):
    """The Pods of `old` are terminating, and their replacements exist. There are four nodes."""
    cluster = GpuCluster(*nodes(4, per_rack=per_rack), policy=policy, **settings)
    cluster.submit(job("old", 8, size, of_group=of_group, **SLOW))
    terminate(cluster, *(f"old-{number}" for number in range(size)))
    return cluster.submit([member("old", size + number) for number in range(size)]).run(30)


@both_policies
def test_gang_that_starts_once_its_old_pods_are_gone_is_only_told_to_wait(ask, policy):
    told = ask(restarting(policy, 3), "old")
    assert [each.change for each in told.would_help] == ["wait until its own terminating Pods are gone"]


def test_group_whose_node_is_missing_is_not_called_terminating(ask):
    tree = [composite("top", 2), group("a", 1, parent="top"), group("b", 1, parent="top")]
    cluster = GpuCluster(*nodes(2)).submit([*tree, member("a", 0), member("b", 0)])
    cluster.delete("Node", "n0")
    top = ask(cluster, "b").tree
    assert (top.scheduled, top.lasting) == (2, 2)


@pytest.mark.parametrize(
    ("hold_after", "text"),
    [("10s", "PodGroup default/old is still terminating on n"), ("1h", "2026-01-01T01:00:00Z")],
)
def test_gang_with_terminating_members_is_told_of_its_reservation(ask, hold_after, text):
    assert text in words(ask(restarting(size=3, holdAfter=hold_after, holdFactor=0), "old"), 2)


@both_policies
def test_members_that_tie_a_gang_to_its_rack_are_called_terminating(ask, policy):
    told = words(ask(restarting(policy, per_rack=2, of_group=ONE_RACK), "old"), 2)
    assert "its terminating members tie it to rack r0 until they are gone" in told
    assert "already run" not in told


def test_deleted_node_of_a_member_is_not_said_to_lack_the_rack_label(ask):
    cluster = GpuCluster(*nodes(4, per_rack=2)).submit(job("old", 8, 2, of_group=ONE_RACK))
    cluster.delete("Node", "n0")
    told = ask(cluster.submit([member("old", 2)]), "old")
    assert "a member is bound to n0, which has been deleted" in told.headline
