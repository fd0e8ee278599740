"""If no count explains why Pods do not fit, the summary names the rule or the object that does."""

import pytest

from ganger.domain.kube.kinds import kind_named
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import group, pod
from ganger.why.question import why
from support.objects.gpu_cluster import GpuCluster, job, nodes
from support.questions.asking import in_log


@pytest.fixture
def ask(sqlite_store):
    def ask(cluster, name="train"):
        return why(in_log(cluster, LogReader(sqlite_store, "a")), kind_named("PodGroup"), f"default/{name}")

    return ask


def gang(size, **spec):
    members = [pod(f"train-{index}", group="train") for index in range(size)]
    for each in members:
        each["metadata"]["labels"] = {"app": "train"}
        each["spec"] |= spec
    return [group("train", size), *members]


def codes(answer):
    return [each.code for each in answer.findings]


def test_missing_claim_is_the_summary_and_reservations_are_not_mentioned(ask):
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "corpus"}}]
    answer = ask(GpuCluster(*nodes(2), holdAfter="1h").submit(gang(2, volumes=volumes)))
    assert codes(answer) == ["scheduling.volumes"]
    assert "PersistentVolumeClaim corpus" in answer.findings[0].summary
    assert "train-0" not in answer.findings[0].summary


def test_reservations_are_mentioned_if_free_capacity_would_help(ask):
    cluster = GpuCluster(*nodes(2), holdAfter="1h").submit(job("other", 1, node="n0"))
    answer = ask(cluster.submit(job("train", 8, 2)))
    assert "scheduling.holdsLater" in codes(answer)


def test_anti_affinity_among_members_gives_the_number_of_eligible_nodes(ask):
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "train"}}}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    answer = ask(GpuCluster(*nodes(3)).submit(gang(4, affinity=affinity)))
    assert answer.findings[0].code == "scheduling.affinity"
    assert "anti-affinity" in answer.cause.text
    assert "3 nodes" in answer.cause.text


def test_gang_with_too_few_pods_gives_both_numbers(ask):
    answer = ask(GpuCluster(*nodes(2)).submit(gang(4)[:3]))
    assert codes(answer) == ["scheduling.minimum"]
    assert [word for word in answer.findings[0].summary.split() if word.isdigit()] == ["4", "2"]
