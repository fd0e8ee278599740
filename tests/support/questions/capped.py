"""`capped.py FILE`: asks every question about each cluster in a JSON file, under caps on memory and cpu.

It prints the name of each cluster and question before it asks. At a cap it ends with a traceback.
"""

import faulthandler
import html
import io
import json
import re
import resource
import signal
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext, redirect_stderr, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple
from unittest.mock import patch

import psutil
from fastapi.testclient import TestClient

from ganger.api.clusters import Clusters
from ganger.cli.main import run
from ganger.cli.source.backends import open_for_reading
from ganger.counterfactuals import search_budget
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.workloads.jobs.job_view import JobView, view_of
from ganger.questions import observing
from ganger.questions.settings import ObservedCluster, Settings
from ganger.testing.manifests import configuration
from ganger.worker.cluster import Cluster
from ganger.worker.listed_cluster import ListedCluster
from support.commands.cli_world import MemoryCluster
from support.objects.build import Manifest
from support.objects.job_copies import copy_of_job
from support.running.api_world import application

MORE_MEMORY = 2**30
CPU_SECONDS = 20
"""For one question. It needs less than a second, and a loop over 2**31 numbers needs minutes."""

_ABOUT_CLUSTER = (
    "why -A",
    "rejections -A --explain",
    "queue -o wide",
    "quota",
    "report --by job",
    "changes --all",
    "plan --workers 1",
)
_ABOUT_JOB = ("why --level 3", "history", "history --story")
_PAGES = ("/ui", "/ui/nodes", "/ui/quota", "/ui/report", "/ui/decisions", "/metrics")
_LINK_TO_SIMULATION = re.compile(r'href="(/ui/[^"]*/whatif\?change=[^"&]*)"')
_INTERNAL_ERROR = re.compile(r"bug in ganger|check failed|MemoryError|out of memory")


class AskedCluster(NamedTuple):
    """With a `policy`, ganger stores `objects` and schedules them. Without one, they are a dump."""

    name: str
    objects: list[Manifest]
    policy: str = ""


def ask_everything(asked: AskedCluster) -> None:
    with TemporaryDirectory() as name:
        folder = Path(name)
        with _capped(f"{asked.name}: loading"):
            file = _schedule(asked, folder) if asked.policy else _save(asked.objects, folder / "dump.json")
        observed = None if asked.policy else ObservedCluster((file,))
        with (
            open_for_reading(Settings(str(file), "default", observed)) as cluster,
            ExitStack() as opened,
            # Reading the file again would take most of the time.
            patch.object(observing, "open_saved_or_running_cluster", lambda *_: nullcontext(cluster)),
        ):
            with _capped(f"{asked.name}: listing the jobs"):
                refs = all_jobs(cluster, cluster.state, None)
                jobs = [view_of(cluster.state, cluster.manifests_at, ref) for ref in refs]
            for words in _command_lines(asked, cluster, jobs, folder):
                file_flag = "--from" if words[0] == "whatif" else "-f"
                with _capped(f"{asked.name}: ganger {' '.join(words)}"):
                    _run_command([*words, "--store" if asked.policy else file_flag, str(file)])
            if isinstance(cluster, ListedCluster):
                cluster.write_to(observing.open_temporary_store(opened))
            _load_pages(asked.name, cluster, jobs)


@contextmanager
def _capped(step: str) -> Iterator[None]:
    print(step, flush=True)
    signal.setitimer(signal.ITIMER_PROF, CPU_SECONDS)
    yield


def _schedule(asked: AskedCluster, folder: Path) -> Path:
    """Store the objects one by one, with the worker's cycle after each."""
    memory = MemoryCluster(folder)
    with closing(memory.store):
        memory.cluster.configure(configuration(ganger={"policy": asked.policy}))
        for each in asked.objects:
            memory.apply(each).wait(0)
        memory.wait(600)
    return folder / "ganger.db"


def _save(objects: list[Manifest], file: Path) -> Path:
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return file


def _command_lines(
    asked: AskedCluster, cluster: Cluster, jobs: list[JobView], folder: Path
) -> Iterator[list[str]]:
    yield from map(str.split, _ABOUT_CLUSTER)
    for node in list(cluster.state.nodes.names())[:1]:
        yield ["whatif", "--drain", node]
    for job in jobs:
        name = f"{job.ref.kind.lower()}/{job.ref.name}"
        yield from ([*each.split(), name, "-n", job.ref.namespace] for each in _ABOUT_JOB)
        if manifests := copy_of_job(cluster, job, asked.objects):
            yield ["whatif", "-f", str(_save(manifests, folder / f"copy-of-{job.ref.name}.json"))]


def _run_command(words: list[str]) -> None:
    with redirect_stdout(io.StringIO()) as printed, redirect_stderr(printed):
        code = run(words)
    assert not _INTERNAL_ERROR.search(printed.getvalue()), printed.getvalue()
    assert code != 2 or words[0] != "why", printed.getvalue()  # other commands may refuse an input


def _load_pages(name: str, cluster: Cluster, jobs: list[JobView]) -> None:
    log = cluster.log
    clusters = Clusters(log.store, log.stream, clock=lambda: cluster.clock, work=False, saved=cluster)
    clusters.searches.page_patience_s = clusters.metrics.patience_s = 600
    client = TestClient(application(clusters), base_url="http://localhost")
    of_jobs = (f"/ui/namespaces/{job.ref.namespace}/{job.ref.kind.lower()}s/{job.ref.name}" for job in jobs)
    paths = [*_PAGES, *of_jobs]
    for path in paths:  # it grows by the links to simulations of remedies
        with _capped(f"{name}: GET {path}"):
            reply = client.get(path)
        assert reply.status_code == 200, reply.text
        assert not _INTERNAL_ERROR.search(reply.text), reply.text
        links = map(html.unescape, _LINK_TO_SIMULATION.findall(reply.text))
        paths += [link for link in links if link not in paths][:1]
    clusters.close()


def set_caps() -> None:
    search_budget.SURVIVED_ERRORS = ()
    most = psutil.Process().memory_info().vms + MORE_MEMORY
    resource.setrlimit(resource.RLIMIT_AS, (most, most))
    faulthandler.register(signal.SIGPROF, chain=True)  # the signal then ends the process


if __name__ == "__main__":
    set_caps()
    for fields in json.loads(Path(sys.argv[1]).read_text()):
        ask_everything(AskedCluster(*fields))
