"""In a cluster with volumes and devices, each decision is atomic and the log has all of it."""

from collections import Counter
from random import Random
from unittest.mock import patch

import pytest

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.kube.kinds import KINDS, POD
from ganger.domain.kube.policy import GPU, POLICIES
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.claim_usage import ClaimUsage, NodeFilterResults
from ganger.domain.reducer import fold
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.snapshots.codec import copy_state, decode_state, encode_state
from ganger.domain.state.state import State
from ganger.exporting.retention import prune
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.testing.actions import Apply, ConfigureScheduler, perform
from ganger.testing.machine import ClusterMachine
from ganger.testing.manifests import configuration
from ganger.testing.memory_cluster import MemoryCluster, entities_with_missed_retry
from ganger.why.question import why
from ganger.worker.cluster import Cluster
from support.objects.claiming import random_changes
from support.suite.rounds import rounds

PAUSES = (0, 11, 11, 11, 601)


@pytest.mark.parametrize("seed", range(rounds(1, full=12)))
@pytest.mark.parametrize("policy", POLICIES)
def test_decisions_are_atomic_and_never_allocate_a_device_or_volume_twice(seed: int, policy: str) -> None:
    random, cluster = Random(seed), MemoryCluster()
    for action in random_changes(random, 14):
        if policy == GPU and isinstance(action, ConfigureScheduler):
            action = ConfigureScheduler(configuration(ganger={"policy": GPU, "holdAfter": "10s"}))
        restored = decode_state(encode_state(cluster.state))
        assert perform(action, cluster) or not isinstance(action, Apply) or len(action.manifests) == 1
        cluster.wait(random.choice(PAUSES))
        while decision := decide(cluster.run_kubelet_and_controllers().state, cluster.now):
            assert decide_without_cache(copy_state(cluster.state), cluster.now) == decision
            cluster.append(*decision.payloads)
            check_atomic(cluster.state, decision)
            check_no_double_allocation(cluster.state)
        assert entities_with_missed_retry(cluster.state, cluster.now) == []
        assert encode_state(fold(restored, cluster.events[restored.position :])) == encode_state(
            cluster.state
        )


def decide_without_cache(state: State, now: int) -> Decision | None:
    def ask_again(usage: ClaimUsage, plugin: str, demand: object) -> NodeFilterResults:
        return NodeFilterResults(plugin, usage._cycles[plugin], demand, usage._columns)

    with patch.object(ClaimUsage, "_cached_filter_results", ask_again):
        return decide(state, now)


def check_atomic(state: State, decision: Decision) -> None:
    pods = [state.pods[each.pod] for each in decision.bindings]
    groups = [state.groups[pod.group] for pod in pods if pod.group]
    assert all(len(state.members_of(group.key).bound) >= group.min_count for group in groups)
    started = {each.uid for each in pods} | {each.uid for each in groups}
    mounted = {key for pod in pods if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key)}
    for event in decision.payloads:
        if isinstance(event, ev.VolumeChosen):
            assert event.claim in mounted
        elif isinstance(event, ev.ClaimReserved):
            assert event.uid in started
        elif isinstance(event, ev.DevicesAllocated):
            assert state.devices.claims[event.claim].reserved_for
    for pod in (pod for pod in pods if pod.spec.entries):
        uids = {pod.uid, pod.group and state.groups[pod.group].uid}
        own = [
            one for one in state.devices.claims.values() if any(user.uid in uids for user in one.reserved_for)
        ]
        assert any(one.allocation and one.is_available_on(state.nodes.facts(str(pod.node))) for one in own)


def check_no_double_allocation(state: State) -> None:
    devices = [device.device_id for claim in state.devices.claims.values() for device in claim.devices]
    volumes = [claim.volume for claim in state.volumes.claims.values() if claim.volume]
    claims = [volume.claim_uid for volume in state.volumes.volumes.values() if volume.claim]
    assert [each for each, count in Counter([*devices, *volumes, *claims]).items() if count > 1] == []
    running = [pod for pod in state.pods.values() if pod.node and not pod.terminal]
    assert (
        sum("default/alone" in pod.spec.volumes.claim_keys(pod.key) for pod in running if pod.spec.volumes)
        <= 1
    )


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(1, full=3)))
def test_log_with_claims_replays_to_the_same_state_after_pruning(sqlite_store: Store, seed: int) -> None:
    random, machine = Random(seed), ClusterMachine(sqlite_store)
    for action in random_changes(random, 10):
        perform(action, machine)
        machine.worker.advance(machine.clock, machine.clock.now() + random.choice(PAUSES) * SECOND)
    machine.worker.settle(machine.clock)
    before = observable_state(machine.cluster)
    for key in machine.state.pods:
        why(machine.cluster, POD, key, level=3)  # it repeats the attempt Pod by Pod
    for position in (0, machine.state.position // 2, machine.state.position):
        prune(machine.cluster, position)
        machine.open()
        assert replay(StoredLog(machine.cluster.log)).same
        assert observable_state(machine.cluster) == before


def observable_state(cluster: Cluster) -> list[object]:
    attempts = [why(cluster, POD, key, level=0).attempt for key in cluster.state.pods]
    return [encode_state(cluster.state), [cluster.list_objects(kind) for kind in KINDS], attempts]
