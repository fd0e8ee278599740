"""Pods that differ only in their requests share one cached node eligibility."""

from hypothesis import given
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import shape_of
from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.plugins.installed import install
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import FACTS_SCORES, NODE_FILTERS
from support.objects.build import MemoryLog, node, pod
from support.objects.clusters import clusters


class OnlySmallPods(NodeFilter):
    name = "OnlySmallPods"
    reason = "node(s) were for small Pods"

    def rules_out(self, node, shape):
        return shape.requested("memory") > 2**20


def eligibility_by_memory(profile, mebibytes):
    usage = MemoryLog(node("n")).state.nodes.usage_for_cycle(profile)
    return [node_eligibility(usage, shape_of(pod("p", memory=f"{each}Mi")["spec"])) for each in mebibytes]


def test_eligibility_is_cached_across_pods_differing_only_in_requests():
    results = eligibility_by_memory(Profile(), range(1, 2_001))
    assert len(set(map(id, results))) < 10


def test_third_party_filter_is_evaluated_for_each_request_size():
    install(OnlySmallPods())
    results = eligibility_by_memory(Profile(added_filters=(OnlySmallPods.name,)), [1, 2])
    assert [each.allowed.tolist() for each in results] == [[True], [False]]


@given(clusters())
def test_builtin_node_fact_filters_and_scores_ignore_pod_requests(cluster):
    columns = cluster.table().usage_for_cycle().columns
    sizeless = replace(cluster.shape, requests=(), scored_cpu=0, scored_memory=0)
    for judge in (
        *(each.refused_nodes for each in NODE_FILTERS),
        *(each.raw_scores for each in FACTS_SCORES),
    ):
        assert judge(columns, cluster.shape).tolist() == judge(columns, sizeless).tolist()
