"""Why gangs wait on nodes as they are: cordoned, silent, partly used, or out of reach of their volumes."""

from pathlib import Path

import pytest

from ganger.advising.unmodelled_reasons import classify_reason, unmodelled_reasons
from ganger.domain.kube.kinds import kind_named
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.why.question import search_budget, why
from support.objects.build import group, node, pod
from support.questions.findings_text import findings_text
from support.running.observed import added, observed, refused

UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}
ELSEWHERE = "2 node(s) didn't match PersistentVolume's node affinity"


def test_nearly_suitable_nodes_are_named_and_the_least_harm_comes_first(tmp_path: Path) -> None:
    objects = added(
        node("a", gpu=8),
        node("cordoned", gpu=8, unschedulable=True),
        node("silent", gpu=8, taints=[UNREACHABLE]),
        node("broken", gpu=7),
        node("shared", gpu=8),
        node("small", gpu=0),
        pod("notebook", gpu=1, node="shared"),
        group("train", 3),
        *(pod(f"train-{number}", gpu=8, group="train") for number in range(3)),
    )
    with observed(tmp_path, objects) as cluster:
        told = why(cluster, kind_named("podgroup"), "default/train", budget=search_budget(60))
    assert told.cause is not None
    assert told.cause.kind is CauseKind.RESOURCES
    for fact in (
        "needs 3 nodes with 8 nvidia.com/gpu",
        "only 2",
        "cordoned is cordoned",
        "silent is not ready",
        "broken, small have at most 7 nvidia.com/gpu",
    ):
        assert told.cause.text.count(fact) == 1
    assert told.cause.objects[-1] == "Pod/default/notebook"
    changes = [change.change for change in told.would_help]
    assert changes[0].startswith(
        "uncordon node cordoned when its maintenance is over, and repair node silent"
    )
    assert "add 2 nodes like a" in changes[1:]
    (gpus, *_) = told.shapes[0].resources
    assert (gpus.free_on_best_node, gpus.free_in_cluster, gpus.free_elsewhere) == ("7", "14", "16")


@pytest.mark.parametrize("asked", ["podgroup/tune", "pod/tune-0"])
def test_unmodelled_scheduler_reason_is_reported_as_probable_cause(asked: str, tmp_path: Path) -> None:
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    message = (
        f"0/3 nodes are available: 1 Insufficient cpu, {ELSEWHERE}. preemption: 0/3 nodes are available: …"
    )
    objects = added(
        node("a"), group("tune", 1), refused(pod("tune-0", group="tune", volumes=volumes), message)
    )
    kind, _, name = asked.partition("/")
    with observed(tmp_path, objects) as cluster:
        told = why(cluster, kind_named(kind), f"default/{name}")
    assert "cannot confirm" in findings_text(told)
    for fact in (
        "1 Pod fits on a",
        ELSEWHERE,
        "get persistentvolumeclaims,persistentvolumes,storageclasses -A",
    ):
        assert fact in findings_text(told)
    assert told.cause is not None
    assert (told.cause.kind, told.cause.text) == (CauseKind.VOLUMES, f"probably its volumes: {ELSEWHERE}")
    assert (told.agrees, told.not_judged) == (None, ("volumes",))


@pytest.mark.parametrize(
    ("message", "reasons"),
    [
        ("0/2 nodes are available: 1 Insufficient cpu, 1 Too many pods.", ()),
        ("0/2 nodes are available: 2 node(s) had untolerated taint {gpu: yes}.", ()),
        ("0/2 nodes are available: 2 cannot allocate all claims.", ("2 cannot allocate all claims",)),
        (
            "0/2 nodes are available: pod has unbound immediate PersistentVolumeClaims. preemption: …",
            ("pod has unbound immediate PersistentVolumeClaims",),
        ),
        ("minCount (2) cannot be satisfied: 0 scheduled, 1 remaining", ()),
        ("", ()),
    ],
)
def test_unjudged_reasons_are_extracted_from_scheduler_message(
    message: str, reasons: tuple[str, ...]
) -> None:
    assert unmodelled_reasons([message, message]) == reasons


@pytest.mark.parametrize(
    ("reason", "kind"),
    [
        (ELSEWHERE, CauseKind.VOLUMES),
        ("2 cannot allocate all claims", CauseKind.RESOURCE_CLAIMS),
        ("2 node(s) are not licensed", CauseKind.PLUGIN),
    ],
)
def test_scheduler_reason_is_classified_as_volumes_claims_or_plugin(reason: str, kind: CauseKind) -> None:
    assert classify_reason(reason) is kind
