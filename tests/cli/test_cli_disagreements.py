"""`ganger disagreements`: what is listed, and that its manifests show it in an empty cluster."""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from textwrap import indent
from typing import Any

import pytest

from ganger.store.engine import open_store
from ganger.testing.manifests import composite, group_with_pods
from support.commands.cli_world import Ganger
from support.objects.build import Manifest, group, node, pod
from support.running.advising import Advising, refused
from support.running.observed import added, as_listed

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/disagreements.md"
NO_CPU = "0/3 nodes are available: 3 Insufficient cpu."
ZONES = {"n1": "a", "n2": "a", "n3": "b"}
CLUSTER = [
    *(node(name, labels={"zone": zone}) for name, zone in ZONES.items()),
    pod("large", cpu="6", node="n1", labels={"app": "db"}, priorityClassName="gone", priority=-5),
    *(pod(f"on-{name}", cpu="1", node=name, namespace="other") for name in ZONES),
]
MEMBERS = [pod(f"trainer-{number}", cpu="3", group="trainer") for number in range(2)]
GANG = [group("trainer", 2), *MEMBERS, refused(MEMBERS[0], NO_CPU)]
TREE = [composite("job", 1), *group_with_pods("part", 2, [5, 5], parent="job")]
TERM = {"labelSelector": {"matchLabels": {"app": "db"}}, "topologyKey": "zone"}
REQUIRED = {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}
SPREAD = [{**TERM, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]
COSCHEDULED = {**group("co"), "apiVersion": "scheduling.x-k8s.io/v1alpha1", "spec": {"minMember": 1}}


def _binding(to: str, name: str = "a", **fields: Any) -> list[Manifest]:
    return [pod(name, **fields), pod(name, node=to, **fields)]


@pytest.fixture
def record(folder: Path) -> Iterator[Advising]:
    with closing(open_store(str(folder / "ganger.db"), create=True, durable=False)) as store:
        yield Advising(store, *CLUSTER)


def _listed(ganger: Ganger, *words: str) -> Any:
    result = ganger("disagreements", *words, "-o", "json")
    found = json.loads(result.out)
    assert result.code == bool(found["items"])
    return found


@pytest.mark.slow(one_in=8)
@pytest.mark.parametrize(
    ("seen", "names", "reason"),
    [
        pytest.param(GANG, "n2 trainer on-n2 trainer-0 trainer-1", None, id="one node is enough"),
        pytest.param([*TREE, refused(TREE[-1])], "n2 n3 job part on-n2 on-n3 part-0 part-1", None, id="tree"),
        pytest.param(
            [
                COSCHEDULED,
                refused(
                    pod("a", cpu="3", schedulerName="theirs", labels={"scheduling.x-k8s.io/pod-group": "co"})
                ),
            ],
            "n2 co on-n2 a",
            None,
            id="gang of another system",
        ),
        pytest.param(
            [refused(pod("a", cpu="3", affinity={"podAffinity": REQUIRED}))],
            "n1 n2 large on-n2 a",
            None,
            id="affinity",
        ),
        pytest.param(_binding("n1", cpu="3"), "n1 large a", "Insufficient cpu", id="overbooked"),
        pytest.param(_binding("n1", nodeSelector={"zone": "b"}), "n1 a", "affinity/selector", id="selector"),
        pytest.param(
            _binding("n2", affinity={"podAntiAffinity": REQUIRED}),
            "n1 n2 large a",
            "anti-affinity",
            id="anti-affinity",
        ),
        pytest.param(
            _binding("n2", labels={"app": "db"}, topologySpreadConstraints=SPREAD),
            "n1 n2 n3 large a",
            "spread",
            id="spread",
        ),
    ],
)
def test_minimal_manifests_of_a_disagreement_reproduce_gangers_verdict(
    ganger: Ganger, record: Advising, seen: Sequence[Manifest], names: str, reason: str | None
) -> None:
    record.see(*seen)
    (found,) = _listed(ganger)["items"]
    assert [each["metadata"]["name"] for each in found["manifests"]] == names.split(), found["note"]
    example = ganger("disagreements", "-o", "yaml").out
    assert ganger("--cluster", "example", "apply", "-f", "-", stdin=example).code == 0
    assert ganger("--cluster", "example", "run", "--until-settled", "--virtual-time").code == 0
    pods = json.loads(ganger.out("--cluster", "example", "get", "pods", "-o", "json"))["items"]
    waiting = [each["status"]["conditions"][0]["message"] for each in pods if "nodeName" not in each["spec"]]
    if reason is None:
        assert waiting == []
    else:
        assert [reason in text for text in (*waiting, found["finding"])] == [True, True]


def test_disagreements_output_matches_the_example_in_the_docs(ganger: Ganger, record: Advising) -> None:
    assert ganger("disagreements") == (0, "", "No disagreements.\n")
    record.see(*GANG)
    result = ganger("disagreements", "trainer")
    assert result.code == 1
    assert indent(result.out, "    ") in PAGE.read_text(), result.out


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("before", "seen"),
    [
        pytest.param(
            [pod("a", cpu="9")], [node("n4", cpu="9"), refused(pod("a", cpu="9"))], id="a node came"
        ),
        pytest.param([], [node("n2", unschedulable=True), *_binding("n2")], id="a node was cordoned"),
        pytest.param(
            [],
            [*_binding("n3", affinity={"podAffinity": REQUIRED}), *_binding("n3", "b", labels={"app": "db"})],
            id="bindings in another order",
        ),
        pytest.param(
            GANG,
            [refused(MEMBERS[1], "0/3 nodes are available: 3 no licence.")],
            id="a later member has the cause",
        ),
    ],
)
def test_disagreement_explained_by_a_race_is_counted_but_not_listed(
    ganger: Ganger, record: Advising, before: Sequence[Manifest], seen: Sequence[Manifest]
) -> None:
    record.see(*before)
    record.see(*seen)
    assert _listed(ganger) == {"items": [], "explained": 1, "more": False}


def test_disagreements_are_filtered_by_name_since_until_and_limit(ganger: Ganger, record: Advising) -> None:
    _, middle, _ = (str(record.see(refused(pod(name)))[0].snapshot) for name in "abc")

    def names(*words: str) -> str:
        return "".join(each["entity"][-1] for each in _listed(ganger, *words)["items"])

    assert [names(), names("--since", middle), names("--until", middle), names("b")] == [
        "cba",
        "cb",
        "ba",
        "b",
    ]
    assert names("--since", "2026-01-01T00:00:07Z") == names("--limit", "1") == "c"
    assert _listed(ganger, "--limit", "2")["more"]


@pytest.mark.parametrize(("created", "expected"), [("2026-01-01T00:00:00Z", 1), ("2026-01-03T00:00:00Z", 0)])
def test_in_a_dump_only_nodes_from_before_the_refusal_count(
    ganger: Ganger, created: str, expected: int
) -> None:
    large, waiting = node("n4", cpu="9"), refused(pod("a", cpu="9"))
    large["metadata"]["creationTimestamp"] = created
    waiting["status"]["conditions"][0]["lastTransitionTime"] = "2026-01-02T00:00:00Z"
    dump = json.dumps(as_listed(added(*CLUSTER, large, waiting)))
    assert ganger("disagreements", "-f", "-", stdin=dump).code == expected


def test_disagreement_on_invalid_objects_notes_that_it_has_no_manifests(
    ganger: Ganger, record: Advising
) -> None:
    record.see(refused(pod("a", tolerations=[{"key": "not a key", "operator": "Exists"}])))
    assert "none, because ganger rejects the objects" in ganger("disagreements").out


def test_newlines_in_a_scheduler_message_cannot_inject_yaml(ganger: Ganger, record: Advising) -> None:
    record.see(refused(pod("a"), "no\nevil: 1\u2028evil: 2"))
    lines = ganger("disagreements", "-o", "yaml").out.splitlines()
    assert [line[0] for line in lines if "evil" in line] == ["#"]


def test_a_redacted_log_has_the_advice_and_no_name(ganger: Ganger, record: Advising, folder: Path) -> None:
    record.see(*GANG, *_binding("n1", "secret-a", cpu="3"), pod("secret-b", group="secret-group"))
    record.see(
        refused(pod("secret-c", schedulerName="secret-scheduler")),
        refused(pod("secret-d", cpu="8", priority=9)),
    )
    record.see(after_us=10**7)
    assert ganger("log", "export", "--redact", "redacted.jsonl").code == 0
    assert re.findall(r"secret|trainer|large|\bn[123]\b", (folder / "redacted.jsonl").read_text()) == []
    assert "repeated 5 scheduling decisions" in ganger.out("replay", "redacted.jsonl")


@pytest.mark.usefixtures("memory_cluster")
def test_disagreements_rejects_a_cluster_that_ganger_schedules(ganger: Ganger) -> None:
    assert "has no other scheduler to compare with" in ganger.error("disagreements")


def test_a_log_can_be_pruned_between_a_refusal_and_its_advice(ganger: Ganger, record: Advising) -> None:
    (advice,) = record.see(refused(pod("a")), pod("later"))
    record.see(refused(pod("b")))
    assert ganger("log", "prune", "--before", str(advice.snapshot + 2)).code == 0
    assert [each["entity"] for each in _listed(ganger)["items"]] == ["Pod/default/b", "Pod/default/a"]
    assert "repeated 1 scheduling decision," in ganger.out("replay")


@pytest.mark.parametrize(
    ("later", "count"), [(node("n4"), 1), (pod("a", node="n1"), 0)], ids=["waits", "bound"]
)
def test_prune_preserves_a_disagreement_only_while_its_pod_is_pending(
    ganger: Ganger, record: Advising, later: Manifest, count: int
) -> None:
    record.see(refused(pod("a")))
    record.see(later)
    record.see(node("n5"))
    assert ganger("log", "prune", "--before", str(record.cluster.position)).code == 0
    assert [bool(each["manifests"]) for each in _listed(ganger)["items"]] == [True] * count


@pytest.mark.parametrize(("order", "count"), [(1, 0), (-1, 1)], ids=["room came later", "room came first"])
def test_refusal_seen_late_is_listed_only_if_capacity_was_freed_first(
    ganger: Ganger, record: Advising, order: int, count: int
) -> None:
    ended = {**pod("on-n2", cpu="1", node="n2", namespace="other"), "status": {"phase": "Succeeded"}}
    waiting = refused(pod("a", cpu="8"))
    waiting["status"]["nominatedNodeName"] = "n2"
    record.adviser.pause()
    (advice,) = record.see(*[waiting, ended][::order])
    assert (advice.listed, advice.agreement, len(_listed(ganger)["items"])) == (True, "differs", count)
