"""Asks a server about a store, and reads its answers."""

import re
from datetime import datetime

from ganger.domain.kube.times import SECOND
from ganger.plan.recorded_load import read_load_from_store
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, Api
from support.week.truth import NEVER

UNITS = {"d": 86_400, "h": 3600, "m": 60, "s": 1}
DURATION = r"(?:at least )?((?:\d+[dhms])+)"


class NoAnswer(Exception):
    """The server has refused a question, or has failed."""


class Answers:
    def __init__(self, store, now):
        self._api = Api(store)
        self._api.clock.advance_to(int(now * SECOND))

    def close(self):
        self._api.clusters.close()

    def get(self, route, **parameters):
        return self._request("GET", f"{GANGER_V1}/{route}", params=parameters).json()

    def about(self, job, route, **parameters):
        return self.get(f"{_path_of(job)}/{route}", **parameters)

    def periods(self):
        """Return the items of all pages of `/periods`."""
        page = self.get("periods", limit=1000)
        items = page["items"]
        while page["next"] is not None:
            page = self.get("periods", limit=1000, cursor=page["cursor"])
            items += page["items"]
        return items

    def page_text(self, job):
        return Page(self._request("GET", f"/ui/{_path_of(job)}").text).text

    def whatif(self, change):
        return self._request("POST", f"{GANGER_V1}/whatif", json=change).json()

    def load(self):
        """Return what `plan` simulates. Its output has only sums over the jobs."""
        return read_load_from_store(self._api.served.cluster, None, None)

    def _request(self, method, path, **request):
        reply = self._api.client.request(method, path, **request)
        if not reply.is_success:
            raise NoAnswer(f"{reply.status_code} for {path}: {reply.text[:200]}")
        return reply


def _path_of(job):
    return f"namespaces/{job.namespace}/{job.kind.lower()}s/{job.name}"


def time_of(text):
    return NEVER if text is None else datetime.fromisoformat(text).timestamp()


def read_duration(pattern, text):
    """Return the seconds that follow `pattern`, and how many more their two units may leave out."""
    found = re.search(f"{pattern} {DURATION}", text)
    if not found:
        return 0, 0
    parts = re.findall(r"(\d+)(\w)", found[1])
    precision = {"d": 3600, "h": 60}.get(parts[0][1], 1)
    return sum(int(number) * UNITS[unit] for number, unit in parts), precision - 1


def read_number_of_runs(summary):
    if found := re.search(r"\b(?:ran|has run) (\d+) times", summary):
        return int(found[1])
    if re.search(r"\b(ran|has run) twice", summary):
        return 2
    return int(bool(re.search(r"\b(ran|has run|and runs)\b", summary)))
