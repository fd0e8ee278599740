"""Whatever breaks, the log of a real `ganger record` comes to equal the cluster, without duplicates."""

import json
import random
import time
from collections import Counter
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from ganger.domain.events import NotWatched, PodUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import NODE, POD, POD_GROUP
from ganger.store.engine import Store
from ganger.store.verify import verify_log
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import records_of
from support.api_servers.changing_api_server import ChangingApiServer
from support.commands.record_process import RecordProcess
from support.commands.serving import TIMEOUT_S
from support.objects.build import group, node, pod
from support.suite.rounds import rounds

KILL_EVERY = 10
NEXT_PHASE = {"Pending": "Running", "Running": "Succeeded"}


@pytest.mark.slow
def test_log_converges_to_cluster_without_duplicates_despite_faults_and_kills(
    store: Store, location: str, tmp_path: Path
) -> None:
    chance = random.Random(16)
    cluster = Cluster.open(store, "default", clock=SystemClock())
    with (
        ChangingApiServer().running() as server,
        closing(RecordProcess(server.url, location, tmp_path)) as recorder,
    ):
        recorder.start()
        for number in range(1, 1 + rounds(20, full=50 if location.startswith("postgres") else 100)):
            server.trouble, server.has_watch_list = chance.choice([0, 0.1, 0.3]), chance.random() < 0.9
            _inject_changes_and_faults(server, chance)
            if number % KILL_EVERY == 0:
                time.sleep(chance.uniform(0, 0.08))  # somewhere between reading and committing
                recorder.close()
                _inject_changes_and_faults(server, chance)
                server.trouble = 0
                recorder.start()
            server.trouble = 0
            _check_equal(cluster, server, recorder)
        assert recorder.stop() == 0

    verify_log(cluster.log)
    payloads = [EVENT_READER.decode_event(each.type, each.line).payload for each in cluster.log.read()]
    assert _duplicates(payloads) == []
    assert {"PodPlaced", "PodDeleted", "NodeUpdated"} <= {type(each).__name__ for each in payloads}
    assert any(each.lost for each in payloads if isinstance(each, NotWatched))


def _inject_changes_and_faults(server: ChangingApiServer, chance: random.Random) -> None:
    for _ in range(chance.randint(3, 12)):
        with server.changed:
            if chance.random() < 0.08:
                server.cut()
            _change(server, chance)
            if chance.random() < 0.08:
                server.compact()
        time.sleep(chance.uniform(0, 0.01))


def _change(server: ChangingApiServer, chance: random.Random) -> None:
    """One change, which never returns an object to an earlier form. Names are used again."""
    kind = chance.choice([NODE, POD_GROUP, POD, POD, POD, POD])
    name, unique = f"x{chance.randrange(25 if kind is POD else 5)}", len(server.history)
    key = kind.key_of("default", name)
    found = server.objects(kind).get(key)
    if found is not None and chance.random() < 0.25:
        server.delete(kind, key)
    elif kind is NODE:
        server.put(NODE, node(name, cpu=str(unique)))
    elif kind is POD_GROUP:
        server.put(POD_GROUP, found or group(name, 2))
    elif found is None:
        member = pod(name, cpu=100, group=chance.choice([None, "x0", "x1"]))
        server.put(POD, {**member, "status": {"phase": "Pending"}})
    elif "nodeName" not in found["spec"]:
        server.put(POD, {**found, "spec": {**found["spec"], "nodeName": f"x{chance.randrange(5)}"}})
    else:
        server.put(POD, {**found, "status": {"phase": NEXT_PHASE.get(found["status"]["phase"], "Succeeded")}})


def _check_equal(cluster: Cluster, server: ChangingApiServer, recorder: RecordProcess) -> None:
    listed, deadline = _listed(server), time.monotonic() + TIMEOUT_S
    while _recorded(cluster) != listed and recorder.is_running() and time.monotonic() < deadline:
        time.sleep(0.02)
    assert _recorded(cluster) == listed, recorder.notes()


def _listed(server: ChangingApiServer) -> list[dict[str, Any]]:
    return [
        *(
            {key: each["metadata"]["uid"] for key, each in server.objects(kind).items()}
            for kind in (NODE, POD_GROUP, POD)
        ),
        {
            key: (each["spec"].get("nodeName"), each["status"]["phase"])
            for key, each in server.objects(POD).items()
        },
        {key: each["status"]["allocatable"] for key, each in server.objects(NODE).items()},
    ]


def _recorded(cluster: Cluster) -> list[dict[str, Any]]:
    cluster.refresh()
    state = cluster.state
    return [
        *(
            {key: each.uid for key, each in records_of(state, kind.name).items()}
            for kind in (NODE, POD_GROUP, POD)
        ),
        {key: (each.node, each.phase) for key, each in state.pods.items()},
        {each["metadata"]["name"]: each["status"]["allocatable"] for each in cluster.list_objects(NODE)},
    ]


def _duplicates(payloads: list[Any]) -> list[tuple[object, ...]]:
    """Equal events about one object, and objects that were created twice."""
    uids: dict[str, str] = {}
    told: Counter[tuple[object, ...]] = Counter()
    for payload in payloads:
        name = type(payload).__name__
        if name.endswith("Added"):
            uids[f"{name} {payload.key}"] = uid = json.loads(bytes(payload.object))["metadata"]["uid"]
            told[name, uid] += 1
        else:
            uid = uids[f"PodAdded {payload.key}"] if isinstance(payload, PodUpdated) else ""
            told[name, uid, canonical_json(payload)] += 1
    return [each for each, times in told.items() if times > 1]
