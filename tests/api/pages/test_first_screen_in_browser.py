"""What the first page shows without scrolling on a phone, and the scale of its chart."""

from collections.abc import Iterator
from contextlib import chdir

import pytest
from playwright.sync_api import Browser, expect

from ganger.cli.main import run
from support.commands.serving import serving
from support.objects.build import node, pod
from support.pages.pictures import PHONE
from support.paths import REPO

pytestmark = pytest.mark.slow

INCIDENTS = ("too-few-gpus", "ran-yesterday")


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """A server with two incidents. Its default cluster has two pages of jobs, with several causes."""
    folder = tmp_path_factory.mktemp("served")
    with chdir(folder):
        for name in INCIDENTS:
            log = REPO / "examples" / "incidents" / f"{name}.jsonl"
            assert run(["--store", "ganger.db", "--cluster", name, "log", "import", str(log)]) == 0
    with serving(folder) as server:
        server.post("/api/v1/nodes", node("n", gpu=8))
        server.post(
            "/api/v1/namespaces/default/pods",
            *(pod(f"big-{number}", gpu=16) for number in range(55)),
            pod("gated", schedulingGates=[{"name": "example.com/wait"}]),
            pod("choosy", nodeSelector={"zone": "z"}),
            pod("lonely", group="absent"),
        )
        yield server.url


@pytest.mark.parametrize("cluster", ["default", *INCIDENTS])
def test_first_waiting_job_is_on_the_first_screen_of_a_phone(
    chromium: Browser, url: str, cluster: str
) -> None:
    with chromium.new_context(viewport=PHONE, java_script_enabled=False, base_url=url) as context:
        page = context.new_page()
        page.goto(f"/clusters/{cluster}/ui?check=all")
        row = page.locator("#waiting tbody tr").first.bounding_box()
        assert row["y"] + row["height"] < PHONE["height"]


def test_phone_filters_by_a_menu_of_causes(chromium: Browser, url: str) -> None:
    with chromium.new_context(viewport=PHONE, java_script_enabled=False, base_url=url) as context:
        page = context.new_page()
        page.goto("/ui?check=all")
        page.get_by_label("cause").select_option("scheduling.gates")
        page.get_by_role("button", name="Filter").click()
        expect(page.locator("#waiting tbody a")).to_have_text(["gated"])
        expect(page.get_by_label("cause")).to_have_value("scheduling.gates")


@pytest.mark.parametrize("resource", ["nvidia.com/gpu", "cpu", "memory"])
def test_chart_has_a_unit_and_amounts_within_the_screen(chromium: Browser, url: str, resource: str) -> None:
    with chromium.new_context(viewport=PHONE, base_url=url) as context:
        page = context.new_page()
        page.goto(f"/clusters/{INCIDENTS[0]}/ui?resource={resource}")
        expect(page.locator(".timeline .unit")).not_to_be_empty()
        labels = page.locator(".timeline .scale text").all()
        assert len(labels) > 1
        assert labels[-1].text_content() == "0"
        assert min(each.bounding_box()["x"] for each in labels) >= 0
