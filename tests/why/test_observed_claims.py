"""Volumes and devices of observed clusters: judged if they were read, and else `cannot tell`."""

import re
from collections.abc import Collection
from copy import deepcopy
from functools import cache
from pathlib import Path

import pytest

from ganger.cli.text.whatif import render_whatif
from ganger.disagreements.listing import find_disagreements
from ganger.domain.kube.kinds import POD, kind_named
from ganger.domain.volumes.facts import with_selected_node
from ganger.interpreting.admission.documents import read_documents
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.queue.listing import queue_listing_of
from ganger.store.files.compression import open_archive
from ganger.testing.manifests import pod
from ganger.testing.memory_cluster import MemoryCluster
from ganger.whatif.whatif import whatif
from ganger.why.question import why
from support.objects import volumes
from support.objects.claim_users import GPU_NODE, delayed_class, disk_claim, disk_user, gpu_user
from support.objects.devices import Manifest, allocated, claim
from support.questions.findings_text import findings_text
from support.running.observed import RECORDINGS, Change, added, observed, refused

CLUSTER, THREE_FILES = ("cluster",), ("nodes", "pods", "others")
FINETUNE = "PodGroup/research/finetune"


@cache
def _objects(name: str) -> list[Manifest]:
    with open_archive(RECORDINGS / "clusters" / "nodes" / f"{name}.yaml.zst", "r") as file:
        return [document.value for document in read_documents(file.read(), name)]


def dump(files: Collection[str], *without: str) -> list[Change]:
    return added(*(each for name in files for each in _objects(name) if each["kind"] not in without))


def created(manifest: Manifest, second: int = 0, namespace: str = "default") -> Manifest:
    made = deepcopy(manifest)
    made["metadata"] |= {"creationTimestamp": f"2025-01-01T00:00:0{second}Z", "namespace": namespace}
    return made


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("files", "subject", "cause", "needed"),
    [
        (CLUSTER, FINETUNE, "is in zone us-west-2a", ["PersistentVolumeClaim", "PersistentVolume"]),
        (
            THREE_FILES,
            "Pod/ml/claims-1",
            "cannot allocate all claims",
            ["ResourceClaim", "ResourceSlice", "DeviceClass"],
        ),
        (
            THREE_FILES,
            "Pod/ml/notebook-alice-0",
            "PersistentVolumeClaim",
            ["PersistentVolumeClaim", "StorageClass"],
        ),
    ],
)
def test_why_cannot_tell_if_any_needed_volume_or_device_kind_is_unread(
    tmp_path: Path, files: tuple[str, ...], subject: str, cause: str, needed: list[str]
) -> None:
    kind, key = subject.split("/", 1)
    for without in ([], needed, *([each] for each in needed)):
        with observed(tmp_path, dump(files, *without), listed=True) as cluster:
            told = why(cluster, kind_named(kind), key)
            assert find_disagreements(cluster, limit=5).items == ()
        if without:
            assert re.search("cannot (tell|confirm)", findings_text(told)), without
            assert f"kubectl get {','.join(kind_named(each).plural for each in without)} -A" in findings_text(
                told
            )
        else:
            assert (told.agrees, told.not_judged) == (True, ())
            assert cause in f"{findings_text(told)} {told.shapes[0].message}"


def test_gpu_shortage_is_reported_although_claims_were_not_read(tmp_path: Path) -> None:
    wanted = gpu_user("p", "c", gpu=1, volumes=disk_user("p", "data")["spec"]["volumes"])
    said = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."
    with observed(tmp_path, added(GPU_NODE[0], refused(wanted, said)), listed=True) as cluster:
        told = why(cluster, POD, "default/p")
    assert (told.agrees, told.not_judged) == (True, ())
    assert "nvidia.com/gpu" in findings_text(told)


@pytest.mark.parametrize("namespace", ["default", "other"])
@pytest.mark.parametrize(
    ("user", "another", "verdict"),
    [
        (disk_user("p", "typo"), disk_claim("c", "disk"), VerdictKind.UNSCHEDULABLE),
        (gpu_user("p", "typo"), claim("c"), VerdictKind.GATED),
    ],
)
def test_a_claim_is_missing_only_if_those_of_its_namespace_were_read(
    tmp_path: Path, user: Manifest, another: Manifest, verdict: VerdictKind, namespace: str
) -> None:
    with observed(
        tmp_path, added(*GPU_NODE, created(another, 1, namespace), created(user, 2)), listed=True
    ) as cluster:
        told = why(cluster, POD, "default/p")
    was_read = namespace == "default"
    assert told.verdict is (verdict if was_read else VerdictKind.PENDING)
    assert ("typo" if was_read else "Save what was not read") in findings_text(told)
    assert bool(told.not_judged) is not was_read


def test_devices_are_not_free_because_their_claims_were_not_read(tmp_path: Path) -> None:
    holder = gpu_user("holder", "unread", node="n1", namespace="other")
    with observed(
        tmp_path, added(*GPU_NODE, holder, created(claim("c")), gpu_user("p", "c")), listed=True
    ) as cluster:
        assert "kubectl get resourceclaims -A" in findings_text(why(cluster, POD, "default/p"))


def test_max_volume_count_message_makes_why_ask_for_unread_csi_nodes(tmp_path: Path) -> None:
    user = refused(disk_user("p", "c"), "0/1 nodes are available: 1 node(s) exceed max volume count.")
    with observed(
        tmp_path, added(GPU_NODE[0], delayed_class("disk"), created(disk_claim("c", "disk")), user)
    ) as cluster:
        assert "kubectl get csinodes,volumeattachments -A" in findings_text(why(cluster, POD, "default/p"))


@pytest.mark.parametrize(
    ("files", "holders", "subject"),
    [
        (CLUSTER, ["research/rerank-0", "research/rerank-1"], FINETUNE),
        (THREE_FILES, ["ml/claims-0"], "Pod/ml/claims-1"),
    ],
)
def test_whatif_schedules_job_after_deleting_pods_that_block_its_claims(
    tmp_path: Path, files: tuple[str, ...], holders: list[str], subject: str
) -> None:
    with observed(tmp_path, dump(files), listed=True) as cluster:
        found = whatif(cluster, lambda fork: fork.delete([(POD, key) for key in holders]))
    (own,) = (each for each in found.differences if each.entity == subject)
    assert [each and each.verdict for each in (own.without, own.changed)] == ["Unschedulable", "Scheduled"]
    assert found.not_judged == ()


@pytest.mark.parametrize("without", ["PersistentVolume", "PersistentVolumeClaim"])
def test_whatif_reports_unread_volume_kind_even_after_adding_a_claim(tmp_path: Path, without: str) -> None:
    new = {**disk_claim("new", "disk"), "metadata": {"name": "new", "namespace": "research"}}
    with observed(tmp_path, dump(CLUSTER, without), listed=True) as cluster:
        found = whatif(cluster, lambda fork: fork.apply([new]))
    assert [(each.entity, each.unread) for each in found.not_judged] == [(FINETUNE, (without,))]
    assert f"Cannot tell whether {FINETUNE}" in str(render_whatif(found))


def test_a_pod_which_was_not_read_keeps_its_devices_in_a_fork(tmp_path: Path) -> None:
    changes = [each for each in dump(THREE_FILES) if each["object"]["metadata"]["name"] != "claims-0"]
    with observed(tmp_path, changes, listed=True) as cluster:
        assert "Pod/ml/claims-1" in [each.entity for each in whatif(cluster, lambda _: []).still_waiting]


def test_the_manifests_of_a_disagreement_have_the_claims(tmp_path: Path) -> None:
    user = gpu_user("p", "c", volumes=disk_user("p", "data")["spec"]["volumes"])
    objects = added(
        *GPU_NODE,
        created(allocated("other", "d0")),
        created(claim("c")),
        created(claim("unrelated")),
        delayed_class("disk"),
        created(disk_claim("data", "disk")),
        refused(user, "0/1 nodes are available: 1 cannot allocate all claims."),
    )
    with observed(tmp_path, objects) as cluster:
        (found,) = find_disagreements(cluster, limit=5).items
    state = MemoryCluster(*found.manifests).settle().state
    held = {
        key: each.allocation and each.allocation.devices[0].device
        for key, each in state.devices.claims.items()
    }
    assert held == {"default/c": "d1", "default/other": "d0"}
    assert state.volumes.claims["default/data"].is_bound


def test_disagreement_manifests_preserve_bound_volume_claims_of_gang(tmp_path: Path) -> None:
    changes = [each for each in dump(CLUSTER) if not each["object"]["metadata"]["name"].startswith("rerank")]
    with observed(tmp_path, changes, listed=True) as cluster:
        (found,) = find_disagreements(cluster, limit=5).items
    state = MemoryCluster(*found.manifests).settle().state
    assert [each.phase for each in state.volumes.claims.values()] == ["Bound", "Bound"]
    assert len(state.members_of("research/finetune").bound) == 2


def test_a_fork_makes_no_volume_which_the_real_provisioner_has_not_made(tmp_path: Path) -> None:
    with observed(tmp_path, dump(THREE_FILES), listed=True) as cluster:
        waiting = whatif(cluster, lambda _: []).still_waiting
    assert "Pod/ml/notebook-alice-0" in [each.entity for each in waiting]


@pytest.mark.parametrize("selected", [True, False])
def test_a_pod_waits_for_its_volume_once_its_node_is_selected(tmp_path: Path, selected: bool) -> None:
    wanted = created(disk_claim("c", "disk"))
    wanted = with_selected_node(wanted, "n1") if selected else wanted
    user = {**disk_user("p", "c"), "status": {"nominatedNodeName": "n1"}}
    with observed(tmp_path, added(GPU_NODE[0], delayed_class("disk"), wanted, user)) as cluster:
        told = why(cluster, POD, "default/p")
        (queued,) = queue_listing_of(cluster, cluster.state, cluster.state.at).waiters
        waiting = whatif(cluster, lambda _: []).still_waiting
    assert (told.verdict, queued.lane) == (
        ("WaitingOnBinding", "binding") if selected else ("Pending", "active")
    )
    because = "disk.example.com (StorageClass disk) has not yet created a volume for PersistentVolumeClaim c"
    assert [each.because for each in waiting] == [because] * selected
    assert "1 Pod fits on n1" in findings_text(told)
    assert (
        all(each in findings_text(told) for each in ("disk.example.com", "PersistentVolumeClaim c"))
        is selected
    )


def _at_the_limit(*others: Manifest) -> list[Change]:
    """The node `a1` can attach two volumes. Pod `old` has one, and the scheduler refuses `p`."""
    disks = MemoryCluster(*(each for name in ("used", "unused", "x") for each in volumes.disk(name))).settle()
    bound = [each.current_manifest() for kind in disks.state.other_objects.values() for each in kind.values()]
    waiting = refused(volumes.user("p", "x"), "0/1 nodes are available: 1 node(s) exceed max volume count.")
    old = volumes.user("old", "used", node="a1")
    used = volumes.with_metadata(volumes.attachment("used", "a1"), finalizers=["external-attacher/ebs"])
    return added(volumes.host("a1"), volumes.limit("a1", 2), *bound, old, used, *others, waiting)


def test_whatif_frees_volume_attachment_of_deleted_pod_but_not_unused_one(tmp_path: Path) -> None:
    with observed(tmp_path, _at_the_limit(volumes.attachment("unused", "a1"))) as cluster:
        told = why(cluster, POD, "default/p")
        assert whatif(cluster, lambda _: []).still_waiting
        found = whatif(cluster, lambda fork: fork.delete([(POD, "default/old")], grace=0))
    assert found.still_waiting == found.not_judged == ()
    assert told.agrees
    assert "has 2, but it needs 1 more" in findings_text(told)
    assert "no Pod on a1 uses 1 of its VolumeAttachments: csi-unused" in told.findings[0].clauses


def test_attach_limit_reached_by_in_tree_volumes_gives_cannot_tell(tmp_path: Path) -> None:
    other = pod("other", node="a1", volumes=[{"name": "d", "awsElasticBlockStore": {"volumeID": "d"}}])
    with observed(tmp_path, _at_the_limit(other)) as cluster:
        told = why(cluster, POD, "default/p")
        text = str(render_whatif(whatif(cluster, lambda fork: fork.apply([volumes.local_class()]))))
    assert "Cannot tell whether Pod/default/p would start" in text
    assert (told.agrees, told.not_judged) == (None, ("volumes",))
    assert "cannot confirm" in findings_text(told)


def test_later_objects_of_a_dump_do_not_make_a_refused_gang_active(tmp_path: Path) -> None:
    with observed(tmp_path, dump(CLUSTER), listed=True) as cluster:
        waiters = queue_listing_of(cluster, cluster.state, cluster.state.at).waiters
    assert [(each.lane, each.place) for each in waiters] == [("unschedulable", 1), ("unschedulable", 2)]
