"""The example clusters and incidents, in the server of the fixture `api`, and a walk through its pages."""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.files.importing import import_log
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import Api

CLUSTERS = REPO / "examples" / "clusters"
SAVED = sorted(each.stem for each in CLUSTERS.glob("*.json"))
PAGES_OF_A_KIND = 2
WITHOUT_LINK = (
    "/find?object=a",
    "/decisions?reason=none",
    "/decisions?namespace=none",
    "/changes/1",
    "/none",
)


def serve_saved(api: Api, file: Path) -> None:
    """Make a saved cluster the default cluster."""
    with open_file_source(file, file.name, ReadTally()) as source:
        write_sources_to_log(api.served.requests.cluster, api.clock, [source])


def serve_incident(api: Api, name: str) -> str:
    """Import an incident as a cluster, and return the prefix of its paths."""
    with (REPO / "examples" / "incidents" / f"{name}.jsonl").open("rb") as log:
        import_log(api.clusters.store, name, log)
    return f"/clusters/{name}"


def kind_of_page(link: str) -> str:
    path = re.sub(
        r"/namespaces/[^/]+/(\w+)/[^/]+|/(nodes|log|changes)/[^/]+", r"/\1\2/*", urlsplit(link).path
    )
    return f"{path} {sorted(parse_qs(urlsplit(link).query).keys() & {'level', 'queue'})}"


def walk_pages(api: Api, root: str) -> Iterator[tuple[str, str]]:
    """Yield the link and the HTML of some pages of each kind."""
    left, seen, kinds = [root, *(root + each for each in WITHOUT_LINK)], set(), Counter()
    while left:
        link = left.pop(0).partition("#")[0]
        if link in seen or kinds[kind_of_page(link)] == PAGES_OF_A_KIND:
            continue
        seen.add(link)
        kinds[kind_of_page(link)] += 1
        reply = api.client.get(link)
        if reply.headers["content-type"].startswith("text/html"):
            yield link, reply.text
            left += [each for each in Page(reply.text).links if each.startswith(root)]
