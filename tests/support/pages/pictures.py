"""`make pictures`: the pictures of the web page in `docs/pictures`, from the log of the demo."""

from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory

from examples import demo
from support.commands.serving import serving
from support.pages.browser import browser
from support.paths import REPO

FOLDER = REPO / "docs" / "pictures"
MOMENT = "at=2026-01-19T00:00:00Z"
GANG = f"/ui/namespaces/default/podgroups/kalos-192?{MOMENT}"
DESK, PHONE = {"width": 1280, "height": 800}, {"width": 390, "height": 844}

PICTURES = {
    "gang": (GANG, DESK, "light"),
    "gang-phone": (GANG, PHONE, "dark"),
    "overview": (f"/ui?{MOMENT}", DESK, "dark"),
    "report": ("/ui/report?by=size", DESK, "light"),
}


def main() -> None:
    """Run the demo's trace in a temporary folder, serve it, and take each picture."""
    with TemporaryDirectory() as folder, chdir(folder):
        demo.simulate_trace()
        with serving(Path(folder), "--no-worker", store=demo.STORE) as server, browser() as chromium:
            for name, (path, size, mode) in PICTURES.items():
                page = chromium.new_page(viewport=size, color_scheme=mode)
                page.goto(server.url + path)
                page.screenshot(path=FOLDER / f"{name}.png", full_page=name in ("gang", "report"))
                print(FOLDER / f"{name}.png")


if __name__ == "__main__":
    main()
