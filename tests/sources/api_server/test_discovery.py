"""Which kinds a cluster serves, told all at once or group by group, and which of them are read."""

import pytest

from ganger.domain.kube.kinds import KINDS, POD_GROUP, RESOURCE, STORAGE, Kind
from ganger.domain.workloads.needed_kinds import (
    ALWAYS_SERVED_KINDS,
    BUILT_IN,
    GROUPS,
    needed_kinds,
    optional_resources,
)
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.discovery import served_kinds
from ganger.sources.api_server.kubeconfig import ClusterAccess, ClusterEntry
from support.api_servers.scripted_api_server import ScriptedApiServer, made

SCHEDULING = "/apis/scheduling.k8s.io"


def _served(server: ScriptedApiServer, groups=GROUPS) -> dict[str, Kind]:
    client = ApiClient(ClusterAccess(name="prod", cluster=ClusterEntry(server=server.url)), environment={})
    try:
        return {kind.qualified_name: kind for kind in served_kinds(client, groups)}
    finally:
        client.close()


def _without_aggregation(server: ScriptedApiServer) -> None:
    """Have `server` answer as one before 1.26, which has no budgets."""
    server.answer("/api", "discovery/api").answer("/api/v1", "discovery/api-v1")
    server.answer("/apis", "discovery/apis").answer("/apis/policy/v1", "discovery/apis-group-not-served")
    server.answer(f"{SCHEDULING}/v1beta1", "discovery/apis-scheduling-v1beta1")
    server.answer(f"{SCHEDULING}/v1alpha3", "discovery/apis-scheduling-v1alpha3")
    for group in (RESOURCE, STORAGE, "scheduling.k8s.io"):
        resources = [
            {"name": kind.plural, "kind": kind.name, "namespaced": kind.namespaced, "verbs": ["list"]}
            | {"shortNames": kind.short}
            for kind in KINDS
            if kind.group == group and "v1" in kind.versions
        ]
        server.answer(f"/apis/{group}/v1", made({"resources": resources}))


def test_both_ways_to_ask_have_the_same_answer(server: ScriptedApiServer) -> None:
    groups = {kind.group for kind in KINDS}
    aggregated = _served(server, groups)
    _without_aggregation(server)
    one_by_one = _served(server, groups)
    budget = aggregated.pop("PodDisruptionBudget.policy")
    assert (budget.plural, budget.namespaced) == ("poddisruptionbudgets", True)
    del aggregated["VolumeAttributesClass.storage.k8s.io"]
    assert one_by_one == aggregated
    assert one_by_one["PodGroup.scheduling.k8s.io"].versions == ("v1beta1", "v1alpha3")


def test_only_what_can_be_listed_is_served(server: ScriptedApiServer) -> None:
    assert "Pod" in _served(server)
    assert "Binding" not in _served(server)


def test_what_is_needed_is_read_in_the_version_that_ganger_knows(server: ScriptedApiServer) -> None:
    needed = {kind.qualified_name: kind for kind in needed_kinds(_served(server).values())}
    assert needed.keys() == {"Event", *(kind.qualified_name for kind in (*KINDS, *BUILT_IN))}
    assert all(needed[kind.qualified_name].version == kind.version for kind in KINDS)


@pytest.mark.parametrize(
    ("served", "read"),
    [
        pytest.param(("v1", "v1alpha3", "v1beta1"), "v1beta1", id="one that ganger knows"),
        pytest.param(("v2", "v1"), "v2", id="none: the one that the server prefers"),
    ],
)
def test_a_later_kubernetes_has_other_versions(served: tuple[str, ...], read: str) -> None:
    later = Kind(name="PodGroup", group=POD_GROUP.group, versions=served, plural="podgroups", short=())
    (kind,) = needed_kinds([later])
    assert kind.version == read


def test_events_are_needed_where_another_system_speaks_in_them() -> None:
    events = Kind(name="Event", group="", versions=("v1",), plural="events", short=())
    groups = Kind(
        name="PodGroup", group="scheduling.volcano.sh", versions=("v1beta1",), plural="podgroups", short=()
    )
    assert optional_resources(needed_kinds([events, POD_GROUP])) == {"events"}
    assert optional_resources(needed_kinds([events, groups])) == set()
    assert [kind.name for kind in needed_kinds([events, groups])] == ["PodGroup", "Event"]


def test_what_every_cluster_serves_is_needed() -> None:
    assert [kind.name for kind in needed_kinds(ALWAYS_SERVED_KINDS)] == [
        kind.name for kind in ALWAYS_SERVED_KINDS
    ]
