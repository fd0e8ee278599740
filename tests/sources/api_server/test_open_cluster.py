"""Reading a running cluster, of which each answer is one that a real API server gave."""

from pathlib import Path

import pytest

from ganger.domain.kube.kinds import CLAIM_KINDS, KINDS
from ganger.interpreting.workloads.needed_kinds import BUILT_IN
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.api_server.lists import Collection
from ganger.sources.api_server.opening import open_live_cluster_source
from ganger.sources.reading.observation_source import ObservationSource, ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import Store
from ganger.whatif.whatif import whatif
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.scripted_api_server import ScriptedApiServer, http_reply, write_kubeconfig

PODS = "/api/v1/pods"
NODES = "/api/v1/nodes"
POD_GROUPS = "/apis/scheduling.k8s.io/v1beta1/podgroups"
ALL_PODS = ["train-0", "train-1", "web-0", "web-1", "web-2"]


def _names(source: ObservationSource, kind: str, change: str = "ADDED") -> list[str]:
    """The names of the objects of `kind` that `source` tells of."""
    seen = [moment for moment in source.moments if moment.seen.kind == kind and moment.seen.change == change]
    return [moment.place.split()[-1].rpartition("/")[2] for moment in seen]


def test_a_cluster_is_read_page_by_page(server: ScriptedApiServer, tmp_path: Path) -> None:
    tally = ReadTally()
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url), tally=tally) as source:
        assert _names(source, "Pod") == ALL_PODS
    assert (source.kind, source.lacks) == ("api", [])
    assert tally.read == {"Node": 2, "Pod": 5, "PodGroup": 1}
    first, second, third = server.asked(PODS)
    assert first.query == {"limit": "500"}
    assert second.query["continue"] != third.query["continue"]


def test_observations_are_timestamped_with_the_api_servers_clock(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
        assert {moment.at for moment in source.moments} == {1797490809_000000}  # 2026-12-17T07:00:09Z


def test_cluster_id_is_the_uid_of_the_kube_system_namespace(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    found = {"items": [{"metadata": {"name": "kube-system", "uid": "1-2-3"}}]}
    server.answer("/api/v1/namespaces", "list/empty", http_reply(found))
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
        assert source.cluster == "1-2-3"


def test_list_restarts_after_410_and_deletes_objects_no_longer_listed(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    server.answer(PODS, "list/pages-1", "list/pages-expired-410", "list/pages-2", "list/pages-3")
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
        moments = [(each.seen.change, each.place) for each in source.moments if each.seen.kind == "Pod"]
    assert moments == [
        ("ADDED", "pods default/train-0"),
        ("ADDED", "pods default/train-1"),
        ("ADDED", "pods default/web-0"),
        ("ADDED", "pods default/web-1"),
        ("ADDED", "pods default/web-2"),
        ("DELETED", "pods default/train-0"),
        ("DELETED", "pods default/train-1"),
    ]
    assert "continue" not in server.asked(PODS)[2].query


def test_a_list_that_expires_again_and_again_is_given_up(server: ScriptedApiServer, tmp_path: Path) -> None:
    server.answer(PODS, *["list/pages-1", "list/pages-expired-410"] * 3)
    with (
        open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source,
        pytest.raises(RequestRefused, match="too old"),
    ):
        list(source.moments)


def test_forbidden_kind_is_reported_with_the_missing_rbac_rule(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    server.forbid("podgroups")
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
        assert _names(source, "Pod") == ALL_PODS
    (lack,) = source.lacks
    rule = '`list` on `podgroups` in API group "scheduling.k8s.io"'
    assert lack == f"podgroups.scheduling.k8s.io could not be read. Missing in a ClusterRole: {rule}"


def test_forbidden_cluster_wide_list_falls_back_to_the_namespace(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    server.answer(PODS, "refused/one-kind-403")
    server.answer("/api/v1/namespaces/research/pods", "list/pages-3")
    with open_live_cluster_source(
        kubeconfig=write_kubeconfig(tmp_path, server.url), namespace="research"
    ) as source:
        assert _names(source, "Pod") == ["web-2"]
    (lack,) = source.lacks
    rule = '`list` on `pods` in API group ""'
    assert lack == f"pods were read in namespace research only. Missing in a ClusterRole: {rule}"


@pytest.mark.parametrize("lists_all", [True, False])
def test_whatif_flags_unread_pods_only_if_cluster_wide_list_was_forbidden(
    server: ScriptedApiServer, tmp_path: Path, sqlite_store: Store, lists_all: bool
) -> None:
    server.answer(PODS, "list/pages-3" if lists_all else "refused/one-kind-403")
    server.answer("/api/v1/namespaces/research/pods", "list/pages-3")
    cluster = Cluster.open(sqlite_store, "default", clock=(clock := VirtualClock(0)))
    with open_live_cluster_source(
        kubeconfig=write_kubeconfig(tmp_path, server.url), namespace="research"
    ) as source:
        write_sources_to_log(cluster, clock, [source])
    assert len(cluster.state.pods) == 1
    assert whatif(cluster, lambda _: []).unread_pods is not lists_all


def test_list_is_retried_after_a_transient_403(server: ScriptedApiServer, tmp_path: Path) -> None:
    server.answer(NODES, "refused/one-kind-403", "list/nodes")
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
        assert _names(source, "Node") == ["n1", "n2"]
    assert source.lacks == []


def test_forbidden_volume_and_device_kinds_are_reported_in_one_warning(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    server.forbid(*(kind.plural for kind in CLAIM_KINDS))
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
        assert _names(source, "Pod") == ALL_PODS
    (lack,) = source.lacks
    assert lack.partition("`list` on ")[2].split(", ") == [kind.resource for kind in CLAIM_KINDS]


def test_a_user_without_any_right_is_refused(server: ScriptedApiServer, tmp_path: Path) -> None:
    server.forbid(*(kind.plural for kind in (*KINDS, *BUILT_IN)), "events")
    opened = open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url))
    with pytest.raises(RequestRefused, match="does not let this user read anything"), opened:
        pass


def test_kinds_missing_from_an_older_cluster_role_give_one_warning(
    server: ScriptedApiServer, tmp_path: Path
) -> None:
    for kind in BUILT_IN:
        for place in (None, "default"):
            server.answer(Collection(kind, place).path, http_reply({"message": "forbidden"}, 403))
    with open_live_cluster_source(kubeconfig=write_kubeconfig(tmp_path, server.url)) as source:
        assert _names(source, "Pod") == ALL_PODS
    (lack,) = source.lacks
    assert all(kind.resource in lack for kind in BUILT_IN)
    assert {"Event"} == {each.kind for each in source.listed} & {"Event", "Job.batch", "ResourceQuota"}
