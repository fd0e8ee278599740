"""The wait for a lost node ends when the node is ready again."""

from random import Random

from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.jobs import BatchJob


def test_a_job_runs_again_when_its_node_is_back(sqlite_store):
    played = PlayedCluster(sqlite_store, Random(1))
    pod = BatchJob(played, "train").pods[0]
    played.wait(1200)
    played.set_condition(played.node_of(pod), "Ready", "Unknown", "NodeStatusUnknown")
    played.update(
        played.node_of(pod),
        spec={"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]},
    )
    played.emit(pod, "node-controller", "NodeNotReady", "Node is not ready", level="Warning")
    played.wait(60)
    played.set_condition(played.node_of(pod), "Ready", True)
    played.update(played.node_of(pod), spec={"taints": []})
    played.wait(600)
    played.add_node()
    played.wait(0)
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(0))
    story = build_story_page(Excerpt(cluster, Ref("Job", "team", "train")))
    standing, times = story.summary.splitlines()
    assert standing == "is running."
    assert story.items[-1].facts[0].startswith("waited 1m. ")
    assert story.items[-1].facts[-1] == "then its node was ready again"
    assert times == "It has run for at least 30m, and waited 1m after its first start"
