"""The example clusters and incidents, in the server of the fixture `api`."""

from pathlib import Path

from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.files.importing import import_log
from support.paths import REPO
from support.running.api_world import Api

CLUSTERS = REPO / "examples" / "clusters"
SAVED = sorted(each.stem for each in CLUSTERS.glob("*.json"))


def serve_saved(api: Api, file: Path) -> None:
    """Make a saved cluster the default cluster."""
    with open_file_source(file, file.name, ReadTally()) as source:
        write_sources_to_log(api.served.requests.cluster, api.clock, [source])


def serve_incident(api: Api, name: str) -> str:
    """Import an incident as a cluster, and return the prefix of its paths."""
    with (REPO / "examples" / "incidents" / f"{name}.jsonl").open("rb") as log:
        import_log(api.clusters.store, name, log)
    return f"/clusters/{name}"
