"""No reading command ends in an internal error, on any saved cluster or log.

The tests let no search survive an error (see conftest.py). Errors about the log are noted where they are
made, since a search can also take them for a refused edit.
"""

import json
import re
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest

from ganger.cli.source.backends import open_for_reading
from ganger.domain.errors import CorruptLog, Expired
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.workloads.jobs.job_view import JobView, view_of
from ganger.questions import observing
from ganger.questions.settings import ObservedCluster, Settings
from ganger.worker.cluster import Cluster
from support.commands.cli_world import Ganger
from support.objects.job_copies import copy_of_job
from support.objects.saved_inputs import SavedInput, saved_inputs
from support.paths import DATA
from support.suite.rounds import SIZE

SAMPLE = (
    SavedInput(DATA / "copies/waiting-gang.json.gz"),
    SavedInput(DATA / "saved_clusters/gangs/kai-dra-over-limit.json.gz"),
    SavedInput(DATA / "releases/c5d04ca0/window.jsonl.zst"),
    SavedInput(DATA / "recordings/clusters/foreign/kai/gang-fits.jsonl"),
)
ABOUT_CLUSTER = (
    "why -A",
    "report --by job",
    "quota",
    "queue -o wide",
    "get pods -A -o wide",
    "get podgroups -A",
    "get nodes",
    "rejections -A --explain --limit 20",
    "disagreements",
    "changes --all",
    "timeline",
    "plan --workers 1",
    "replay",
)
ABOUT_JOB = (
    "why --level 3",
    "describe",
    "history",
    "history --story",
    "timeline",
)
REPRODUCED_JOBS = 5
"""In a long log, `reproduce` takes seconds for each job."""
INTERNAL_ERROR = re.compile(r"bug in ganger|check failed|no event at|position \d+: ")


@pytest.fixture
def log_errors(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The messages of all errors about a missing or impossible event, also of those that were caught."""
    messages = []
    for kind in (CorruptLog, Expired):

        def note(error, *arguments, initialize=kind.__init__, **keywords):
            initialize(error, *arguments, **keywords)
            if INTERNAL_ERROR.search(str(error)):
                messages.append(str(error))

        monkeypatch.setattr(kind, "__init__", note)
    return messages


def jobs_of(cluster: Cluster) -> list[JobView]:
    """Return all jobs. One Pod stands for the single Pods that differ only in their names and nodes."""
    jobs = {}
    for ref in all_jobs(cluster, cluster.state, None):
        job = view_of(cluster.state, cluster.manifests_at, ref)
        likeness = (ref.namespace, job.pods[0].spec, job.pods[0].phase) if ref.kind == "Pod" else ref
        jobs.setdefault(likeness, job)
    return list(jobs.values())


def command_lines(cluster: Cluster, saved: SavedInput, folder: Path) -> Iterator[list[str]]:
    yield from map(str.split, ABOUT_CLUSTER)
    yield ["diff", "--since", str(cluster.log.position_before_start() + 1)]
    objects = saved.objects()
    for number, job in enumerate(jobs_of(cluster)):
        name = f"{job.ref.kind.lower()}/{job.ref.name}"
        yield from ([*each.split(), name, "-n", job.ref.namespace] for each in ABOUT_JOB)
        if number < REPRODUCED_JOBS:
            yield ["reproduce", "--deadline", "0.1", name, "-n", job.ref.namespace]
        if manifests := copy_of_job(cluster, job, objects):
            copy = folder / f"copy-{number}.json"
            copy.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))
            yield ["whatif", "-f", str(copy)]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "saved", list(saved_inputs()) if SIZE == "full" else SAMPLE, ids=lambda each: each.name
)
def test_no_reading_command_ends_in_an_internal_error(saved, log_errors, tmp_path, capsys, monkeypatch):
    ganger, file = Ganger(capsys, monkeypatch), saved.unpack(tmp_path)
    observed = None if saved.is_store else ObservedCluster((file,))
    with open_for_reading(Settings(str(file), "default", observed)) as cluster:
        # Reading the file again would take most of the time.
        monkeypatch.setattr(observing, "open_saved_or_running_cluster", lambda *_: nullcontext(cluster))
        for words in command_lines(cluster, saved, tmp_path):
            flag = "--from" if words[0] == "whatif" else "-f"
            result = ganger(*words, "--store" if saved.is_store else flag, str(file))
            assert not log_errors, words
            assert not INTERNAL_ERROR.search(result.err), words
            assert result.code != 2 or words[0] != "why", result.err  # other commands may refuse an input
