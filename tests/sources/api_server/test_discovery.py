"""Which kinds a cluster serves, told all at once or group by group, and which of them are read."""

import pytest

from ganger.domain.kube.kinds import KINDS, POD_GROUP, RESOURCE, STORAGE, Kind
from ganger.interpreting.workloads.needed_kinds import (
    ALWAYS_SERVED_KINDS,
    BUILT_IN,
    GROUPS,
    needed_kinds,
    optional_resources,
)
from ganger.interpreting.workloads.read_kinds.policies import ADMISSION_POLICIES
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.discovery import served_kinds
from ganger.sources.api_server.kubeconfig import ClusterAccess, ClusterEntry
from support.api_servers.scripted_api_server import ScriptedApiServer, http_reply

SCHEDULING = "/apis/scheduling.k8s.io"


def _served(server: ScriptedApiServer, groups=GROUPS) -> dict[str, Kind]:
    client = ApiClient(ClusterAccess(name="prod", cluster=ClusterEntry(server=server.url)))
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
        server.answer(f"/apis/{group}/v1", http_reply({"resources": resources}))


def test_aggregated_and_legacy_discovery_find_the_same_kinds(server: ScriptedApiServer) -> None:
    groups = {kind.group for kind in KINDS}
    aggregated = _served(server, groups)
    _without_aggregation(server)
    one_by_one = _served(server, groups)
    budget = aggregated.pop("PodDisruptionBudget.policy")
    assert (budget.plural, budget.namespaced) == ("poddisruptionbudgets", True)
    del aggregated["VolumeAttributesClass.storage.k8s.io"]
    assert one_by_one == aggregated
    assert one_by_one["PodGroup.scheduling.k8s.io"].versions == ("v1beta1", "v1alpha3")


def test_served_kinds_omits_kinds_without_the_list_verb(server: ScriptedApiServer) -> None:
    assert "Pod" in _served(server)
    assert "Binding" not in _served(server)


def test_needed_kinds_use_the_api_version_that_ganger_knows(server: ScriptedApiServer) -> None:
    needed = {kind.qualified_name: kind for kind in needed_kinds(_served(server).values())}
    policies = (each.name for each in ADMISSION_POLICIES)
    assert needed.keys() == {"Event", *policies, *(kind.qualified_name for kind in (*KINDS, *BUILT_IN))}
    assert all(needed[kind.qualified_name].version == kind.version for kind in KINDS)


@pytest.mark.parametrize(
    ("served", "read"),
    [
        pytest.param(("v1", "v1alpha3", "v1beta1"), "v1beta1", id="one that ganger knows"),
        pytest.param(("v2", "v1"), "v2", id="none: the one that the server prefers"),
    ],
)
def test_known_api_version_is_chosen_else_the_servers_preferred_one(
    served: tuple[str, ...], read: str
) -> None:
    later = Kind(name="PodGroup", group=POD_GROUP.group, versions=served, plural="podgroups", short=())
    (kind,) = needed_kinds([later])
    assert kind.version == read


def test_events_are_optional_unless_volcano_pod_groups_are_served() -> None:
    events = Kind(name="Event", group="", versions=("v1",), plural="events", short=())
    groups = Kind(
        name="PodGroup", group="scheduling.volcano.sh", versions=("v1beta1",), plural="podgroups", short=()
    )
    assert optional_resources(needed_kinds([events, POD_GROUP])) == {"events"}
    assert optional_resources(needed_kinds([events, groups])) == set()
    assert [kind.name for kind in needed_kinds([events, groups])] == ["PodGroup", "Event"]


def test_needed_kinds_includes_all_kinds_that_every_cluster_serves() -> None:
    assert [kind.name for kind in needed_kinds(ALWAYS_SERVED_KINDS)] == [
        kind.name for kind in ALWAYS_SERVED_KINDS
    ]
