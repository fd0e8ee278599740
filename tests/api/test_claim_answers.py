"""All answers about Pods with volumes and devices agree with the State."""

from typing import Any

import pytest

from ganger.domain.objects import Pod
from ganger.simulate.scenarios import read_scenario, run_scenario
from ganger.store.engine import Store
from support.commands.cli_world import Ganger
from support.objects.build import group
from support.objects.claim_users import GPU_NODE, delayed_class, disk_claim, disk_user
from support.paths import SCENARIOS
from support.running.api_world import Api

STORAGE = SCENARIOS / "storage"
SPREAD = """
    claims/binding-conditions claims/composite-lacks-a-device claims/gang-claim-and-volume-refused
    claims/gang-selector-error claims/gang-shares-a-claim-node-too-small claims/no-rack-with-devices
    claims/preemption-frees-no-device volumes/disks-on-different-nodes volumes/gang-meets-limit
""".split()


@pytest.mark.slow(one_in=9, ci_one_in=9)
@pytest.mark.parametrize("scenario", SPREAD)
def test_why_map_page_and_cli_agree_with_state_after_a_claim_scenario(
    api: Api,
    sqlite_store: Store,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    scenario: str,
) -> None:
    run_scenario(sqlite_store, read_scenario(STORAGE / "conformance" / f"{scenario}.yaml"), "default")
    monkeypatch.setenv("GANGER_STORE", str(sqlite_store.engine.url.database))
    api.served.cluster.refresh()
    ganger, state = Ganger(capsys, monkeypatch), api.served.cluster.state
    assert state.pods
    for record in (
        *state.pods.values(),
        *state.groups.values(),
        *state.groups_of_kind("CompositePodGroup").values(),
    ):
        kind, namespace, name = record.subject.lower().split("/")
        path = f"/namespaces/{namespace}/{kind}s/{name}"
        answers = [api.get(f"/ganger/v1{path}/why?level={level}") for level in (1, 2, 3)]
        assert all(each["cause"] == answers[0]["cause"] for each in answers)
        for command in (("why", "--level=3"), ("describe",), ("history",)):
            assert ganger(*command, f"{kind}/{name}", "-n", namespace).out
        assert api.client.get(f"/ui{path}").status_code == 200
        node_map = api.get(f"/ganger/v1{path}/map")
        if isinstance(record, Pod):
            _check_pod(record, answers[0])
        if kind == "podgroup" and answers[0]["proof"] == "infeasible" and answers[0]["tree"] is None:
            assert node_map["fit"] < node_map["needed"]


def _check_pod(pod: Pod, answer: dict[str, Any]) -> None:
    assert (answer["verdict"] == "Scheduled") is (pod.bound_to is not None)
    if any(
        text in answer["summary"] for text in ("cannot allocate", "resourceclaim not", "CEL runtime error")
    ):
        cause = answer["cause"]["text"]
        is_counted_rack = cause.startswith(
            "PodGroup crew needs capacity for 3 Pods with 1 gpu device each in one rack"
        )
        assert is_counted_rack or "claim " in cause.lower()


def test_a_gang_which_waits_for_its_volume_has_not_started(api: Api) -> None:
    gang = group("g", 1), disk_user("p", "x", group="g")
    api.served.requests.cluster.apply([*GPU_NODE, delayed_class("broken"), disk_claim("x", "broken"), *gang])
    api.settle()
    for path in ("/namespaces/default/pods/p", "/namespaces/default/podgroups/g"):
        answer = api.get(f"/ganger/v1{path}/why")
        assert (answer["verdict"], answer["summary"], answer["quorum"]["assumed"]) == (
            "WaitingOnBinding",
            "",
            1,
        )
        assert "waits for broken.example.com to make a volume for PersistentVolumeClaim x" in answer["note"]
        page = api.client.get(f"/ui{path}").text
        assert "WaitingOnBinding:" in page
        assert not [text for text in ("1 running", "runs 1", "running on 1") if text in page]
    table = api.client.get(
        "/apis/scheduling.k8s.io/v1beta1/podgroups",
        headers={"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"},
    ).json()
    row = dict(
        zip((each["name"] for each in table["columnDefinitions"]), table["rows"][0]["cells"], strict=True)
    )
    assert (int(row["Created"]), int(row["Bound"])) == (1, 0)


def test_why_gives_a_cause_not_a_wait_for_a_preemption_without_victims(
    api: Api, sqlite_store: Store, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    file = STORAGE / "conformance" / "volumes" / "gang-preempts-for-read-write-once-pod.yaml"
    run_scenario(sqlite_store, read_scenario(file), "default")
    monkeypatch.setenv("GANGER_STORE", str(sqlite_store.engine.url.database))
    text = Ganger(capsys, monkeypatch)("why", "podgroup/crew", "--level", "2").out
    assert "PersistentVolumeClaim data is ReadWriteOncePod" in text.partition("Details")[0]
    assert "until the Pods in its way" not in text
    assert "WaitingOnPreemption:" in api.client.get("/ui/namespaces/default/podgroups/crew").text
