"""Stops whose first or last sign is not their cause."""

import json
from collections import Counter
from contextlib import closing
from random import Random

import pytest

from support.commands.cli_world import Ganger
from support.stopped_jobs.cluster import START_S, PlayedCluster, timestamp
from support.stopped_jobs.disruptions import crash, drain, evict_for_taint, silence_node
from support.stopped_jobs.jobs import BatchJob
from support.stores.empty_store import open_new_store


class Pair(BatchJob):
    def create_objects(self):
        self.size = 2
        return super().create_objects()


def peer_fails_after_node_is_not_ready(cluster, peer, member):
    silence_node(cluster, member)
    cluster.wait(20)
    crash(cluster, peer)
    cluster.wait(280)
    evict_for_taint(cluster, member)


def peer_fails_before_node_is_not_ready(cluster, peer, member):
    crash(cluster, peer)
    cluster.wait(40)
    silence_node(cluster, member)
    cluster.wait(300)
    evict_for_taint(cluster, member)


def failed_pod_is_drained(cluster, _, member):
    crash(cluster, member)
    cluster.wait(300)
    drain(cluster, member)


def peer_fails_in_the_same_second(cluster, peer, member):
    cluster.end_pod(member, 137, "OOMKilled")
    cluster.end_pod(peer, 1, "Error")


def user_deletes_after_refused_scale_down(cluster, _, member):
    cluster.emit(member, "cluster-autoscaler", "ScaleDown", "deleting pod for node scale down")
    cluster.wait(120)
    message = "failed to delete pod for ScaleDown"
    cluster.emit(member, "cluster-autoscaler", "ScaleDownFailed", message, level="Warning")
    cluster.wait(120)
    cluster.delete_pod(member)


def user_deletes_after_node_is_back(cluster, _, member):
    silence_node(cluster, member)
    cluster.wait(60)
    cluster.set_condition(cluster.node_of(member), "Ready", True)
    cluster.wait(1)
    cluster.delete_pod(member)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("happen", "causes"),
    [
        (peer_fails_after_node_is_not_ready, ["nodeLost"]),
        (peer_fails_before_node_is_not_ready, ["nodeLost"]),
        (failed_pod_is_drained, ["containerFailed"]),
        (peer_fails_in_the_same_second, ["containerFailed"]),
        (user_deletes_after_refused_scale_down, ["deleted"]),
        (user_deletes_after_node_is_back, ["deleted"]),
    ],
)
def test_a_stop_has_the_cause_of_the_member_that_was_hit(tmp_path, capsys, monkeypatch, happen, causes):
    ganger = Ganger(capsys, monkeypatch)
    path = tmp_path / "record.db"
    with closing(open_new_store(path)) as store:
        cluster = PlayedCluster(store, Random(0))
        peer, member = Pair(cluster, "train").pods.values()
        cluster.wait(1200)
        happen(cluster, peer, member)
        cluster.wait(0)

    def ask(*words):
        return json.loads(ganger("--store", str(path), *words, "-n", "team", "-o", "json").out)

    told = [(each["cause"], each["node"]) for each in ask("why", "job/train")["stops"]]
    assert told == [(cause, member["spec"]["nodeName"]) for cause in causes]
    assert ask("report", "--since", timestamp(START_S))["total"]["stopsByCause"] == Counter(causes)
