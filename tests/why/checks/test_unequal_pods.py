"""The policy kube-scheduler can miss a placement. Then `why` must not say that there is none."""

from itertools import combinations_with_replacement, product

from ganger.domain.kube.kinds import POD_GROUP
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import group, pod
from ganger.why.question import why
from support.objects.gpu_cluster import GpuCluster, nodes
from support.questions.asking import in_log


def fits_two_nodes(sizes):
    first_node = (sum(some) for some in product(*((0, size) for size in sizes)))
    return any(max(gpus, sum(sizes) - gpus) <= 8 for gpus in first_node)


def test_why_calls_gang_infeasible_only_if_brute_force_finds_no_placement(sqlite_store):
    gangs = (each for count in range(3, 7) for each in combinations_with_replacement(range(2, 7), count))
    missed = 0
    for number, sizes in enumerate(each for each in gangs if 15 <= sum(each) <= 16 and len(set(each)) > 1):
        members = [pod(f"g-{n}", gpu=size, group="g") for n, size in enumerate(sizes)]
        cluster = GpuCluster(*nodes(2), policy="kube-scheduler").submit([group("g", len(sizes)), *members])
        if not cluster.nodes_of("g"):
            told = why(in_log(cluster, LogReader(sqlite_store, f"s{number}")), POD_GROUP, "default/g")
            assert (told.proof != "infeasible") is fits_two_nodes(sizes), sizes
            if fits_two_nodes(sizes):
                missed += 1
                assert "the scheduler misses the placement" in told.headline
                assert told.outlook == "stuck"
                assert told.missed
    assert missed
