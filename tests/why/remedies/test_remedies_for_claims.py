"""Remedies where volumes or devices decide. Each is also applied to the cluster itself."""

from collections.abc import Iterator
from itertools import count
from pathlib import Path

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import KINDS, PRIORITY_CLASS, RESOURCE_CLAIM_TEMPLATE
from ganger.domain.kube.phrase import Audience
from ganger.store.engine import Store, open_store
from ganger.testing.manifests import Manifest, group, node, pod
from support.objects.claiming import CLASSES, OWN_GPU, SLOW_DEVICE, claim_refs
from support.objects.devices import DRIVER, claim, device, gpus, model_is, pool, request, resource
from support.objects.volumes import claim as volume_claim
from support.objects.volumes import disk, gang, host, limit, user
from support.questions.remedies import help_for, starts_after
from support.running.live_cluster import Live
from support.running.observed import added, observed

GANG = ("PodGroup", "default/g")
HOLDER = pod("holder", resourceClaims=OWN_GPU)
ONE_GPU = [node("n1"), pool(gpus(1))]
TWO_GPUS = [{"name": "gpu", "resourceClaimTemplateName": "two"}]
BY_UUID = [{"cel": {"expression": f'device.attributes["{DRIVER}"].uuid == "GPU-1"'}}]
BY_UUID_IN_LIST = [{"cel": {"expression": f'device.attributes["{DRIVER}"].uuid.includes("GPU-1")'}}]
DELETE_HOLDER = "delete Pod default/holder"

_streams = count()


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    opened = open_store(str(tmp_path_factory.mktemp("claims") / "ganger.db"), create=True, durable=False)
    yield opened
    opened.close()


def claiming(members: int = 1, entries: list[Manifest] = OWN_GPU) -> list[Manifest]:
    return [group("g", members), *(pod(f"g-{n}", group="g", resourceClaims=entries) for n in range(members))]


def taint_rule(name: str, of_pool: str) -> Manifest:
    taint = {"key": f"example.com/{name}", "effect": "NoSchedule"}
    return resource("DeviceTaintRule", name, deviceSelector={"pool": of_pool}, taint=taint)


CASES: dict[str, tuple[list[Manifest], list[Manifest], list[str]]] = {
    "the holder of the device, among many Pods": (
        [*ONE_GPU, HOLDER, *(pod(f"a{n}", cpu=1) for n in range(70))],
        claiming(),
        ["add a node like n1 (1 device)", DELETE_HOLDER],
    ),
    "a group holds the device": (
        [*ONE_GPU, group("h", 1, resourceClaims=OWN_GPU), pod("h-0", group="h", resourceClaims=OWN_GPU)],
        claiming(),
        ["add a node", "delete PodGroup default/h"],
    ),
    "each new node has its own devices": (ONE_GPU, claiming(3), ["add 2 nodes like n1 (1 device)", "lower"]),
    "nodes differ only in their devices": (
        [node("n1"), node("n2"), pool([device("d", "a")]), pool([device("d", "b")], "n2")],
        [
            resource("ResourceClaimTemplate", "b", spec=claim("b", request("b"))["spec"]),
            *claiming(2, [{"name": "gpu", "resourceClaimTemplateName": "b"}]),
        ],
        ["add a node like n2", "lower", "recreate ResourceClaimTemplate default/b without the selector"],
    ),
    "an extended resource": (
        [*ONE_GPU, HOLDER],
        [group("g", 1), pod("g-0", group="g", gpu=1)],
        ["add a node like n1 (1 device)", DELETE_HOLDER],
    ),
    "a pool of all nodes does not grow": (
        [node("n1"), pool(gpus(1), nodeName=None, allNodes=True), HOLDER],
        claiming(),
        [DELETE_HOLDER],
    ),
    "a new device has another list of uuids": (
        [node("n1"), pool([device("d", attributes={"uuid": {"strings": ["GPU-1"]}})]), HOLDER],
        [claim("that", request(selectors=BY_UUID_IN_LIST)), *claiming(1, claim_refs("that"))],
        [DELETE_HOLDER],
    ),
    "a new device has another uuid": (
        [node("n1"), pool([device("d", attributes={"uuid": {"string": "GPU-1"}})]), HOLDER],
        [claim("that", request(selectors=BY_UUID)), *claiming(1, claim_refs("that"))],
        [DELETE_HOLDER],
    ),
    "only the taint rule in the way": (
        [*ONE_GPU, taint_rule("other", "n9"), taint_rule("repair", "n1")],
        claiming(),
        ["repair the devices, then delete DeviceTaintRule repair", "add a node"],
    ),
    "a taint rule that reports no fault": (
        [*ONE_GPU, taint_rule("reserved", "n1")],
        claiming(),
        [
            "delete DeviceTaintRule reserved",
            "add a node",
            "recreate ResourceClaimTemplate default/one with a tol",
        ],
    ),
    "too many devices": (
        [node("n1"), pool(gpus(2))],
        [claim("c", request(count=5)), *claiming(1, claim_refs("c"))],
        ["recreate ResourceClaim default/c with 2 devices instead of 5 in request r0"],
    ),
    "the template of a group": (
        ONE_GPU,
        [
            resource("ResourceClaimTemplate", "two", spec=claim("two", request(count=2))["spec"]),
            group("g", 1, resourceClaims=TWO_GPUS),
            pod("g-0", group="g", resourceClaims=TWO_GPUS),
        ],
        ["recreate ResourceClaimTemplate default/two with 1 device instead of 2 in request r0, then"],
    ),
    "the selector of an alternative fails": (
        ONE_GPU,
        [claim("c", [request("a"), request("b")]), *claiming(1, claim_refs("c"))],
        [f"recreate ResourceClaim default/c without the selector `{model_is('a')}` in request r0/a0"],
    ),
    "a count and a constraint together": (
        ONE_GPU,
        [
            claim("c", request(count=2), constraints=[{"matchAttribute": "a.io/b"}]),
            *claiming(1, claim_refs("c")),
        ],
        ["recreate ResourceClaim default/c with 1 device instead of 2 in request r0, and recreate"],
    ),
    "a ReadWriteOncePod claim": (
        [host("a1"), *disk("x", accessModes=["ReadWriteOncePod"]), user("old", "x")],
        gang("x"),
        ["delete Pod default/old"],
    ),
    "the zone of the disk, among many zones": (
        [*(host(f"{zone}1", gpu=1) for zone in "abcdefghij"), *disk("x", "j")],
        gang("x", "x", gpu=1),
        ["add a node like j1 (zone j)", "lower"],
    ),
    "a local disk is not copied": ([host("a1", gpu=1), *disk("x", "a1")], gang("x", "x", gpu=1), ["lower"]),
    "a new node has the same limit of volumes": (
        [host("a1"), limit("a1", 1), *disk("x"), *disk("y"), *disk("z")],
        gang("x", "y", "z"),
        ["add 2 nodes like a1", "lower"],
    ),
    "the volume of one member never comes": (
        [host("a1", unschedulable=True), volume_claim("x", "never"), *disk("y")],
        gang("y", "x"),
        [
            "uncordon node a1 when its maintenance is over, and lower",
            "add a node like a1 (zone a), and lower",
        ],
    ),
    "the device is never ready": (
        [node("n1", unschedulable=True), pool([device("d", **SLOW_DEVICE)])],
        claiming(),
        [],
    ),
}


@pytest.mark.slow(one_in=10, ci_one_in=5)
@pytest.mark.parametrize(("running", "job", "beginnings"), CASES.values(), ids=CASES)
def test_expected_device_and_volume_remedies_are_offered_and_start_gang(
    store: Store, running: list[Manifest], job: list[Manifest], beginnings: list[str]
) -> None:
    def refused() -> Live:
        live = Live(store, f"c{next(_streams)}")
        live.apply(*CLASSES, *running).settle()
        live.apply(*job).settle()
        return live

    live = refused()
    found = help_for(live.cluster, live.cluster.state, *GANG, now=live.clock.now(), budget=SearchBudget())
    texts = [Audience().render(proved.phrase) for proved in found.changes]
    assert len(texts) == len(beginnings), texts
    assert all(map(str.startswith, texts, beginnings, strict=False)), texts
    for proved in found.changes:
        live = refused()
        assert starts_after(live.cluster, live.clock, *GANG, proved)
        assert live.cluster.state.pods["default/g-0"].bound_to is not None


def test_a_recreated_pod_needs_its_device_also_if_its_template_was_not_read(
    store: Store, tmp_path: Path
) -> None:
    live = Live(store, "dumped")
    live.apply(
        *CLASSES, *ONE_GPU, *claiming(2)[:2], pod("g-1", group="g", cpu=7, resourceClaims=OWN_GPU)
    ).settle()
    read = (kind for kind in KINDS if kind not in (RESOURCE_CLAIM_TEMPLATE, PRIORITY_CLASS))
    dump = added(*(each for kind in read for each in live.cluster.list_objects(kind)))
    with observed(tmp_path, dump, listed=True) as cluster:
        found = help_for(cluster, cluster.state, *GANG, now=cluster.state.at, budget=SearchBudget())
    assert [proved.kind.json_name for proved in found.changes] == ["addNodes", "lowerMinimum"]
