"""A timeline has the GPUs of the report, if that is quick and the user sees all namespaces."""

import msgspec
import pytest

from ganger.cli.text.timeline import render_timeline
from ganger.domain.kube.times import SECOND
from ganger.history.timeline import build_timeline
from ganger.report import gpu_time_series
from ganger.report.gpu_time_series import add_gpu_counts_to_timeline
from support.objects.build import node, pod
from support.objects.mixed_gpus import job_with, node_objects
from support.running.api_world import GANGER_V1, NODES, PODS, Api
from support.running.observed import added, observed
from support.running.tokens import bearer, require_tokens


@pytest.fixture
def sliced(api: Api) -> Api:
    """Two cards in four time slices each. One slice is in use, and ten seconds later a Pod wants all."""
    api.post(NODES, node("n1", gpu=8, labels={"nvidia.com/gpu.replicas": "4"}))
    api.post(PODS, pod("small", gpu=1))
    api.settle()
    api.clock.advance_to(api.clock.now() + 10 * SECOND)
    api.post(PODS, pod("big", gpu=8))
    api.settle()
    return api


def test_timeline_reports_physical_cards_beside_time_sliced_resources(sliced: Api) -> None:
    first, *_, last = sliced.get(f"{GANGER_V1}/timeline?points=3")["moments"]
    assert first["gpus"] == {"allocatable": 2, "inUse": 0.25, "waiting": 0}
    assert last["gpus"] == {"allocatable": 2, "inUse": 0.25, "waiting": 2}
    assert last["resources"]["nvidia.com/gpu"] == {"allocatable": 8, "inUse": 1, "waiting": 8}


def test_home_page_chart_defaults_to_physical_gpu_cards(sliced: Api) -> None:
    assert "0.25 of 2 GPU cards in use, 2 waiting" in sliced.client.get("/ui").text
    assert "1 of 8 GPUs in use, 8 waiting" in sliced.client.get("/ui?resource=nvidia.com/gpu").text


@pytest.mark.parametrize(("phases", "is_shown"), [((), True), (("Unbound",) * 3, False)])
def test_text_timeline_shows_gpu_cards_only_if_they_differ_from_resources(phases, is_shown, tmp_path) -> None:
    with observed(tmp_path, added(*node_objects("whole"), *job_with("whole", "a", 3, *phases))) as cluster:
        found = add_gpu_counts_to_timeline(cluster, build_timeline(cluster))
    assert msgspec.to_builtins(found.moments[-1].gpus) == {"allocatable": 8, "inUse": 0, "waiting": 6}
    assert ("GPU cards  0 of 8 in use, 6 waiting" in render_timeline(found).plain) is is_shown


def test_costly_gpu_series_is_omitted_until_requested_once(
    sliced: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gpu_time_series, "MAX_PROJECTION_COST", 3)
    found = sliced.get(f"{GANGER_V1}/timeline")
    assert "gpus" not in found["moments"][-1]
    assert "--gpus" in found["notes"][0]
    page = sliced.client.get("/ui").text
    assert 'id="chart-of-gpu-cards"' in page
    assert "GPU cards in use" not in page
    assert "gpus" in sliced.get(f"{GANGER_V1}/timeline?gpus=true")["moments"][-1]
    assert "gpus" in sliced.get(f"{GANGER_V1}/timeline")["moments"][-1]


def test_note_on_unknown_vgpu_share_appears_only_while_its_node_exists(api: Api) -> None:
    virtual = node("n1")
    virtual["status"]["allocatable"]["volcano.sh/vgpu-number"] = "10"
    api.post(NODES, virtual)
    api.settle()
    api.clock.advance_to(api.clock.now() + 10 * SECOND)
    api.client.delete(f"{NODES}/n1").raise_for_status()
    api.clock.advance_to(api.clock.now() + 10 * SECOND)
    api.post(NODES, node("n2", gpu=8))
    (note,) = api.get(f"{GANGER_V1}/timeline")["notes"]
    assert "what share of a card is behind volcano.sh/vgpu-number" in note
    assert note in api.client.get("/ui?resource=gpu-cards").text
    assert not api.get(f"{GANGER_V1}/timeline?since=-5s").get("notes")


def test_tenant_gets_no_gpu_card_series(sliced: Api, tmp_path) -> None:
    require_tokens(sliced, tmp_path, ada={"namespaces": ["other"]})
    found = sliced.client.get(f"{GANGER_V1}/timeline?gpus=true", headers=bearer("ada")).json()
    assert "gpus" not in found["moments"][-1]
    page = sliced.client.get("/ui?resource=gpu-cards", headers=bearer("ada"))
    assert page.status_code == 200
    assert "GPU cards" not in page.text
