"""`why`, `why -A`, the page, `/metrics` and `whatif` give a job one outlook, and brute force confirms it."""

import re
from collections import Counter
from contextlib import closing
from pathlib import Path
from tempfile import mkdtemp

import pytest
from prometheus_client.parser import text_string_to_metric_families

from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from support.comparing.busy_sums import can_start
from support.objects.busy_clusters import BusyCluster
from support.pages.html_pages import Page
from support.questions.submitting import whatif_submit, without_job
from support.running.api_world import GANGER_V1, Api
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

MOST_UNKNOWN = 0.02
FOUND_FAULTS = (17, 29)
"""17: Kueue has admitted a plain Job whose Pods fit only in turn.
29: The cause that lasts is not the cause of today.
"""


def listed_outlooks(api):
    """Return the outlook of each job by its name, if the list, the page and the metrics agree on it."""
    listed = api.get(f"{GANGER_V1}/why")["items"]
    outlooks = {each["job"]["name"]: each["outlook"] for each in listed}
    text = Page(api.client.get("/ui").raise_for_status().text).text
    row = r"(j\d+) Job in \w+ \w+ \d+ (?:\(\d+ in use, \d+ waiting\) )?(waiting|stuck|unknown)"
    assert dict(re.findall(row, text)) == outlooks
    scraped = Counter()
    for family in text_string_to_metric_families(api.client.get("/metrics").text):
        for each in family.samples if family.name == "ganger_unstarted_jobs" else ():
            scraped[each.labels["namespace"], each.labels["code"], each.labels["outlook"]] += each.value
    assert +scraped == Counter(
        (each["job"]["namespace"], each["findings"][0]["code"], each["outlook"]) for each in listed
    )
    return outlooks


def agreed_outlooks(busy, folder):
    """Return the outlook of each waiting job, if all commands agree on it and brute force confirms it."""
    with closing(open_new_store(folder / "log.db")) as store, closing((api := Api(store)).clusters):
        api.clusters.metrics.jobs.patience_s, api.clusters.metrics.jobs.pause = 60, 0
        with open_file_source(Path(busy.save(folder / "busy.json")), "busy.json", ReadTally()) as source:
            assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []
        outlooks = listed_outlooks(api)
        for job in busy.waiting:
            single = api.get(f"{GANGER_V1}/namespaces/{job.team}/jobs/{job.name}/why?deadline=0")
            right = "waiting" if can_start(busy, busy.progress[job.subject]) else "stuck"
            assert single["outlook"] == outlooks[job.name], (busy, job.subject)
            assert single["outlook"] in (right, "unknown"), (busy, job.subject)
    newest = busy.waiting[-1]
    assert whatif_submit(*without_job(busy, newest)).outlook == outlooks[newest.name], busy
    return [outlooks[job.name] for job in busy.waiting]


def busy_cluster(seed):
    return BusyCluster(seed, waiting=(2, 5, 12)[seed % 3], lifetimes=True, troubles=True, messages=False)


@pytest.mark.slow
def test_all_commands_give_each_job_the_outlook_that_brute_force_finds(tmp_path):
    seen = Counter()
    for seed in (*FOUND_FAULTS, *range(rounds(2, full=200))):
        seen.update(agreed_outlooks(busy_cluster(seed), Path(mkdtemp(dir=tmp_path))))
    assert seen["waiting"]
    assert seen["stuck"]
    assert seen["unknown"] <= MOST_UNKNOWN * seen.total(), seen
