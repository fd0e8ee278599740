"""Volumes and devices against a real API server and its volume controller, with the scheduler's rights.

The tests turn the loop themselves, so that they say what the scheduler has seen, and when it crashes.
"""

from concurrent.futures import Future
from itertools import count

import pytest
import yaml

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube import kinds
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.pre_bind import BIND_TIMEOUT_US
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.volumes.facts import SELECTED_NODE
from ganger.interpreting.observing.observer import Observation
from ganger.record.writer import RecordWriter
from ganger.schedule.actuator import TurnContext
from ganger.schedule.api_requests import MERGE_PATCH, RequestPool, no_response_placeholder
from ganger.schedule.binder import Binder
from ganger.schedule.claims.claim_actuator import ClaimActuator
from ganger.sources.api_server.kubeconfig import load_context
from ganger.sources.api_server.link import ServerLink
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.real_api_server import TIMEOUT_S, needs_assets, wait_until
from support.api_servers.scripted_api_server import write_kubeconfig
from support.api_servers.shared_planes import shared_api_server
from support.objects import devices, volumes
from support.objects.build import node, pod
from support.paths import REPO
from support.running.record_writing import NOW

pytestmark = needs_assets

ROLE = REPO / "deploy" / "scheduler" / "scheduler-role.yaml"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
PV, PVC, CLAIM = kinds.PERSISTENT_VOLUME, kinds.PERSISTENT_VOLUME_CLAIM, kinds.RESOURCE_CLAIM
WATCHED = (
    kinds.NODE,
    kinds.STORAGE_CLASS,
    PV,
    PVC,
    kinds.DEVICE_CLASS,
    kinds.RESOURCE_SLICE,
    CLAIM,
    kinds.POD,
)
TIMEOUT_US = 500_000_000
NUMBERS = count()


@pytest.fixture(scope="module")
def real(tmp_path_factory):
    with shared_api_server(tmp_path_factory.mktemp("real"), controllers="persistentvolume-binder") as server:
        role = next(each for each in yaml.safe_load_all(ROLE.read_text()) if each["kind"] == "ClusterRole")
        server.post(f"{RBAC}/clusterroles", role)
        binding = {
            "metadata": {"name": "scheduler"},
            "roleRef": {"kind": "ClusterRole", "name": role["metadata"]["name"]},
            "subjects": [{"kind": "User", "name": "reader"}],
        }
        server.post(f"{RBAC}/clusterrolebindings", binding)
        path, reader = "/api/v1/persistentvolumes/none", {"Authorization": "Bearer reader"}
        wait_until(lambda: server.client.get(path, headers=reader).status_code == 404, "the role counts")
        yield server


class Bench:
    """A scheduler which sees the objects of one test. Namespace, node and classes all have its `name`."""

    def __init__(self, real, store, pool):
        self.name, self.real, self.pool = f"t{next(NUMBERS)}", real, pool
        self.clock = VirtualClock(NOW)
        self.cluster = Cluster.open(store, "default", clock=self.clock)
        self.writer = RecordWriter(self.cluster, "uid")
        self.events, self.sent, self.loses = [], [], lambda _: False
        self.restart()
        self.commit(
            [
                *self.state.observed.scheduler_change_events(("ganger",)),
                ev.KindListed(kind=CLAIM.name, namespace=""),
            ]
        )
        real.post("/api/v1/namespaces", {"metadata": {"name": self.name}})
        self.create(node(self.name, gpu=1))
        self.patch(kinds.NODE, self.name, {"spec": {"taints": None}})

    @property
    def state(self):
        return self.cluster.state

    def path(self, kind):
        scope = f"/namespaces/{self.name}" if kind.namespaced else ""
        return f"/{'apis' if kind.group else 'api'}/{kind.api_version}{scope}/{kind.plural}"

    def create(self, *manifests):
        for each in manifests:
            metadata = {**each["metadata"], "namespace": self.name}
            metadata["labels"] = {**metadata.get("labels", {}), "test": self.name}
            kind = next(kind for kind in WATCHED if kind.name == each["kind"])
            self.real.post(self.path(kind), {**each, "metadata": metadata})

    def get(self, kind, name):
        return self.real.client.get(f"{self.path(kind)}/{name}").json()

    def patch(self, kind, name, body):
        headers = {"Content-Type": MERGE_PATCH}
        self.real.client.patch(f"{self.path(kind)}/{name}", json=body, headers=headers).raise_for_status()

    def gang(self, *specs):
        labels = {GANG_NAME: "g", GANG_MINIMUM: str(len(specs))}
        self.create(*(pod(f"g{n}", labels=labels, schedulerName="ganger", **s) for n, s in enumerate(specs)))

    def restart(self):
        claims = ClaimActuator(TIMEOUT_US)
        self.actuators = {claims: None, Binder(claims.claim_readiness_of): None}

    def commit(self, facts=(), seen=()):
        self.events += self.writer.write(seen, {}, facts)

    def observe(self):
        for kind in WATCHED:
            listed = self.real.client.get(self.path(kind), params={"labelSelector": f"test={self.name}"})
            items = listed.json()["items"]
            self.commit(seen=[Observation("ADDED", kind.group, kind.name, each) for each in items])

    def decide(self):
        self.observe()
        self.commit(decide(self.state, self.clock.now()).payloads)
        assert self.state.assumed

    def send(self, request):
        self.sent.append(request)
        if not self.loses(request):
            return self.pool.send(request)
        lost = Future()
        lost.set_result(no_response_placeholder("lost"))
        return lost

    def turn(self):
        for actuator, told in self.actuators.items():
            self.actuators[actuator] = len(self.events)
            events = self.events[told:] if told else []
            turn_context = TurnContext(
                self.cluster, self.clock.now(), events, told is None, lambda *_: "", self
            )
            if facts := actuator.reconcile_once(turn_context):
                self.commit(facts)

    def run_until(self, holds):
        def step():
            self.pass_time(100_000)
            self.observe()
            self.turn()
            return holds()

        wait_until(step, "the scheduler is done")

    def pass_time(self, micros):
        self.clock.advance_to(self.clock.now() + micros)

    def is_bound(self):
        return all(each.bound_to == self.name for each in self.state.pods.values())

    def failures(self):
        return [each.payload.message for each in self.events if isinstance(each.payload, ev.BindingFailed)]

    def has_no_choice(self):
        return not any(each.observed for some in self.state.other_objects.values() for each in some.values())

    def local_volume(self):
        local = {"csi": None, "local": {"path": "/disk"}}
        self.create(
            volumes.storage_class(self.name, volumes.NO_PROVISIONER),
            volumes.volume(self.name, self.name, at=self.name, **local),
            volumes.claim("data", self.name),
        )
        wait_until(lambda: self.get(PV, self.name)["status"]["phase"] == "Available", "the volume is there")

    def volume_to_make(self):
        self.create(volumes.storage_class(self.name), volumes.claim("data", self.name))

    def gpu(self):
        asked = devices.request(deviceClassName=self.name)
        alternatives = [{**asked, "count": 9}, asked]
        config = [
            opaque("secret-of-claim"),
            {**opaque("unused"), "requests": ["r1/a0"]},
            {**opaque("secret-of-alternative"), "requests": ["r1/a1"]},
        ]
        self.create(
            devices.resource("DeviceClass", self.name, config=[opaque("secret-of-class")]),
            devices.pool(devices.gpus(2), self.name),
            devices.claim("gpu", asked, alternatives, config=config),
        )


def opaque(text):
    return {"opaque": {"driver": devices.DRIVER, "parameters": {"text": text}}}


WITH_DATA = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
WITH_GPU = {"resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}]}


@pytest.fixture
def bench(real, sqlite_store, tmp_path):
    kubeconfig = write_kubeconfig(tmp_path, real.url, cluster=real.cluster, user={"token": "reader"})
    pool = RequestPool(
        ServerLink(load_context([kubeconfig])), leads=lambda: True, wake=lambda: None, connections=2
    )
    yield Bench(real, sqlite_store, pool)
    pool.close()


def test_assumed_local_volume_survives_stale_event_and_binds_before_pods(bench):
    bench.local_volume()
    bench.gang(WITH_DATA, {"gpu": 1})
    bench.decide()
    bench.patch(PV, bench.name, {"metadata": {"labels": {"older": "event"}}})
    bench.observe()
    restored = decode_state(encode_state(bench.state))
    assert restored.volumes.volumes[bench.name].claim == f"{bench.name}/data"
    assert restored.other_objects[PV.name][bench.name].observed
    bench.run_until(lambda: any("/binding" in each.path for each in bench.sent))
    assert bench.state.volumes.claims[f"{bench.name}/data"].is_bound
    bench.run_until(bench.is_bound)
    assert bench.get(PV, bench.name)["spec"]["local"] == {"path": "/disk"}
    assert bench.has_no_choice()


def test_gang_binds_only_after_volume_is_provisioned_despite_restart(bench):
    bench.volume_to_make()
    bench.gang(WITH_DATA, {})
    bench.decide()
    bench.run_until(bench.has_no_choice)
    bench.restart()
    claim = bench.get(PVC, "data")["metadata"]
    assert claim["annotations"][SELECTED_NODE] == bench.name
    assert not any("/binding" in each.path for each in bench.sent)
    reference = {key: claim[key] for key in ("name", "namespace", "uid")}
    bench.create(volumes.volume(bench.name, bench.name, at=bench.name, claimRef=reference))
    bench.run_until(bench.is_bound)
    assert bench.failures() == []


def test_volume_taken_by_another_claim_fails_gang_and_is_unassumed(bench):
    bench.local_volume()
    bench.gang(WITH_DATA, {})
    bench.decide()
    bench.patch(PV, bench.name, {"spec": {"claimRef": {"name": "other", "namespace": bench.name}}})
    wait_until(lambda: bench.turn() or (bench.failures() and bench.has_no_choice()), "the gang has failed")
    assert not bench.state.assumed
    assert "was taken by another claim" in bench.failures()[0]
    assert bench.get(PV, bench.name)["spec"]["claimRef"]["name"] == "other"


def test_device_config_is_written_once_to_claim_and_never_to_the_log(bench):
    bench.gpu()
    bench.gang(WITH_GPU, WITH_GPU)
    bench.decide()
    bench.loses = lambda request: request.path.endswith("gpu/status")
    bench.run_until(lambda: any(map(bench.loses, bench.sent)))
    bench.observe()
    assert len(bench.state.devices.claims[f"{bench.name}/gpu"].devices) == 2, "the finalizer undoes nothing"
    bench.restart()
    bench.loses = lambda _: False
    bench.run_until(bench.is_bound)
    claim = bench.get(CLAIM, "gpu")
    assert claim["metadata"]["finalizers"] == ["resource.kubernetes.io/delete-protection"]
    assert [each["name"] for each in claim["status"]["reservedFor"]] == ["g0", "g1"]
    assert claim["status"]["allocation"]["devices"]["config"] == [
        {**opaque("secret-of-class"), "source": "FromClass", "requests": ["r0", "r1/a1"]},
        {**opaque("secret-of-claim"), "source": "FromClaim"},
        {**opaque("secret-of-alternative"), "source": "FromClaim", "requests": ["r1/a1"]},
    ]
    assert bench.has_no_choice()
    assert b"secret-of" not in b"".join(canonical_json(each.payload) for each in bench.events)


@pytest.mark.parametrize("is_written", [True, False], ids=["written", "never written"])
def test_claim_timeout_fails_the_gang_and_deallocates_its_devices(bench, is_written):
    bench.gpu()
    bench.volume_to_make()
    bench.gang(WITH_GPU, WITH_DATA)
    bench.decide()
    bench.loses = lambda request: not is_written and request.path.endswith("gpu/status")
    bench.run_until(bench.has_no_choice if is_written else lambda: any(map(bench.loses, bench.sent)))
    bench.pass_time(TIMEOUT_US)
    bench.run_until(bench.failures)
    assert len(bench.failures()) == 2
    assert "waited for" in bench.failures()[0]
    bench.restart()
    bench.run_until(lambda: bench.has_no_choice() and "finalizers" not in bench.get(CLAIM, "gpu")["metadata"])
    bench.observe()
    assert bench.get(CLAIM, "gpu")["status"] == {}
    assert bench.state.devices.claims[f"{bench.name}/gpu"].allocation is None


def test_release_of_devices_that_arrives_late_takes_none_from_a_bound_pod(bench):
    def is_release(request):
        return request.path.endswith("gpu/status") and request.body["status"]["reservedFor"] is None

    bench.gpu()
    bench.gang(WITH_GPU)
    bench.decide()
    bench.loses = lambda request: "/binding" in request.path or is_release(request)
    bench.run_until(lambda: any(map(bench.loses, bench.sent)))
    bench.pass_time(BIND_TIMEOUT_US)
    bench.run_until(lambda: any(map(is_release, bench.sent)))
    bench.loses = is_release
    bench.pass_time(TIMEOUT_US)
    bench.decide()
    bench.run_until(bench.is_bound)
    bench.pool.send(next(filter(is_release, bench.sent))).result(TIMEOUT_S)
    assert [each["name"] for each in bench.get(CLAIM, "gpu")["status"].get("reservedFor", ())] == ["g0"]


def _with_binding_conditions(pool):
    for each in pool["spec"]["devices"]:
        each.update(bindingConditions=["Attached"], bindingFailureConditions=["Failed"])
    return pool


def _serving_a_resource(device_class):
    device_class["spec"]["extendedResourceName"] = "nvidia.com/gpu"
    return device_class


@pytest.mark.parametrize(
    ("kind", "change", "spec", "reason"),
    [
        (kinds.RESOURCE_SLICE, _with_binding_conditions, WITH_GPU, "devices with binding conditions"),
        (kinds.DEVICE_CLASS, _serving_a_resource, {"gpu": 1}, "extended resources from a DeviceClass"),
    ],
)
def test_unsupported_dra_feature_is_rejected_before_a_node_is_chosen(bench, kind, change, spec, reason):
    """A server of 1.34 drops both fields, so the scheduler is only told of them."""
    bench.gpu()
    bench.local_volume()
    amounts = {"nvidia.com/gpu": None}
    bench.patch(kinds.NODE, f"{bench.name}/status", {"status": {"allocatable": amounts, "capacity": amounts}})
    bench.gang(spec, WITH_DATA)
    bench.observe()
    bench.commit(seen=[Observation("MODIFIED", kind.group, kind.name, change(bench.get(kind, bench.name)))])
    bench.commit(decide(bench.state, bench.clock.now()).payloads)
    bench.turn()
    assert reason in bench.state.pods[f"{bench.name}/g0"].condition.message
    assert (bench.state.assumed, bench.sent) == ({}, [])
    assert {key: each.allocation for key, each in bench.state.devices.claims.items()} == {
        f"{bench.name}/gpu": None
    }
    assert bench.state.volumes.volumes[bench.name].claim is None


def test_switching_to_record_only_drops_assumed_device_allocations(bench):
    bench.gpu()
    bench.gang(WITH_GPU)
    bench.decide()
    bench.commit(bench.state.observed.scheduler_change_events(()))
    assert bench.has_no_choice()
    assert bench.state.devices.claims[f"{bench.name}/gpu"].allocation is None
