"""`make pictures`: pictures of the web page, of the whole trace of the demo and of a day of Kueue."""

from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import FloatRect, Page

from examples import demo
from ganger.cli.main import run
from support.commands.serving import serving
from support.pages.browser import browser
from support.paths import DATA, REPO

FOLDER = REPO / "docs" / "pictures"
MOMENT = "at=2026-01-19T00:00:00Z"
GANG = f"/ui/namespaces/default/podgroups/kalos-192?{MOMENT}"
DESK, PHONE = {"width": 1280, "height": 800}, {"width": 390, "height": 844}
TALL = {"width": 1280, "height": 1000}

DAY = DATA / "saved_clusters" / "day" / "reclaim.jsonl.zst"
BUSY = "at=2026-12-26T16:51:40Z"

PICTURES = {
    "backlog": (f"/clusters/kueue/ui?{BUSY}", TALL, "light"),
    "gang": (GANG, DESK, "light"),
    "gang-top": (GANG, DESK, "light"),
    "gang-phone": (GANG, PHONE, "dark"),
    "job": ("/clusters/kueue/ui/namespaces/speech/jobs/j136?at=2026-12-26T16:50:30Z", DESK, "light"),
    "nodes": (f"/clusters/kueue/ui/nodes?{BUSY}", DESK, "dark"),
    "report": ("/ui/report?by=size&check=all", DESK, "light"),
}
WHOLE = ("gang", "job", "report")
ENDS_ABOVE = {"gang-top": "h2:has-text('Where its Pods fit')"}
"""The cropped pictures, each with the selector of the first heading that it leaves out."""


def main() -> None:
    """Run the demo's trace in a temporary folder, import the day, serve both, and take each picture."""
    with TemporaryDirectory() as folder, chdir(folder):
        demo.simulate_trace()
        if run(["--store", demo.STORE, "--cluster", "kueue", "log", "import", str(DAY)]):
            raise SystemExit(f"{DAY} was not imported")
        with serving(Path(folder), "--no-worker", store=demo.STORE) as server, browser() as chromium:
            for name, (path, size, mode) in PICTURES.items():
                page = chromium.new_page(viewport=size, color_scheme=mode)
                page.goto(server.url + path, timeout=0)
                clip = _area_above(page, ENDS_ABOVE[name], size["width"]) if name in ENDS_ABOVE else None
                page.screenshot(path=FOLDER / f"{name}.png", full_page=name in WHOLE or bool(clip), clip=clip)
                print(FOLDER / f"{name}.png")


def _area_above(page: Page, selector: str, width: int) -> FloatRect:
    box = page.locator(selector).first.bounding_box()
    assert box is not None
    return {"x": 0, "y": 0, "width": width, "height": box["y"] - 8}


if __name__ == "__main__":
    main()
