"""The times in the address of a page: they are exact, keep the filters, and can be corrected."""

from html.parser import HTMLParser
from urllib.parse import parse_qsl, urlsplit

import pytest

from ganger.domain.kube.times import parse_rfc3339
from ganger.exporting.retention import prune
from support.objects.build import group, node, pod
from support.objects.job_objects import batch_job
from support.pages.html_pages import Page
from support.running.advising import Advising
from support.running.api_world import GROUPS, NODES, PODS, Api
from support.running.tokens import bearer, require_tokens

IN_DEFAULT = "/ui/namespaces/default"
GANG = f"{IN_DEFAULT}/podgroups/g"
CREATED, NOW = "2026-01-06T09:30:20Z", "2026-01-08T12:00:00Z"
EARLY = "2026-01-02T00:00:00Z"

FILTERED = {
    "/ui": {"namespace": "default", "sort": "-age", "resource": "memory"},
    "/ui/nodes": {"search": "n", "state": "open", "sort": "free"},
    "/ui/podgroups": {"state": "waiting"},
    "/ui/decisions": {"only": "rejections", "since": EARLY, "object": "pg/default/g"},
    "/ui/report": {"by": "job", "since": EARLY, "namespace": "default"},
    "/ui/changes": {"all": "true", "since": EARLY},
    "/ui/find": {"object": "nothing"},
    GANG: {"level": "2", "from": EARLY},
    f"{GANG}/whatif": {"change": "addNodes"},
}


class Controls(HTMLParser):
    """The links of a page by their text, and what the form with the visible field `name` would send."""

    def __init__(self, html, name="at"):
        super().__init__()
        self.links, self.form = {}, None
        self._name, self._link, self._fields = name, None, []
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        self._link = attributes.get("href") if tag == "a" else None
        if tag == "form":
            self._fields = []
        if tag == "input" and (attributes.get("type") != "checkbox" or "checked" in attributes):
            self._fields.append((attributes["name"], attributes["value"]))
            if attributes["name"] == self._name and "type" not in attributes:
                self.form = self._fields

    def handle_data(self, data):
        if self._link:
            self.links.setdefault(data, self._link)
        self._link = None


def query_of(url):
    return dict(parse_qsl(urlsplit(str(url)).query))


@pytest.fixture
def week(api: Api):
    """A node from Thursday, 1 January, and a gang that waits since Tuesday. It is Thursday again."""
    api.post(NODES, node("n", gpu=8))
    api.clock.advance_to(parse_rfc3339(CREATED))
    api.post(GROUPS, group("g", 2))
    api.post(PODS, *(pod(f"g-{number}", gpu=8, group="g") for number in range(2)))
    api.post(NODES, node("late"))
    api.settle()
    api.clock.advance_to(parse_rfc3339(NOW))
    return api


@pytest.mark.parametrize("path", FILTERED)
def test_each_way_to_another_time_keeps_the_filters(week, path):
    filters = FILTERED[path]
    past = Controls(week.client.get(path, params=filters | {"at": NOW}).raise_for_status().text)
    assert sorted(past.form) == sorted((filters | {"at": NOW, "shown": NOW}).items())
    assert (urlsplit(past.links["now"]).path, query_of(past.links["now"])) == (path, filters)
    assert "so all times are counted until then" in Page(week.client.get(past.links["now"]).text).text


def test_a_time_in_the_history_keeps_the_level(week):
    assert "/ui/nodes/n?level=2&at=1" in Page(week.client.get("/ui/nodes/n?level=2").text).links


@pytest.mark.parametrize(
    ("path", "field"),
    [
        *((path, "at") for path in ("/ui", "/ui/log", "/ui/nodes", GANG)),
        *(
            (path, field)
            for path in ("/ui/changes", "/ui/decisions", "/ui/report")
            for field in ("since", "until")
        ),
        *((path, field) for path in ("/ui/changes", GANG) for field in ("from", "to")),
    ],
)
def test_an_age_does_not_stay_in_the_address(week, path, field):
    reply = week.client.get(path, params={field: "1d", "check": "all"}).raise_for_status()
    assert query_of(reply.url) == {field: "2026-01-07T12:00:00Z", "check": "all"}


@pytest.mark.parametrize(("path", "field"), [("/ui/decisions", "until"), ("/ui", "to"), (GANG, "until")])
def test_a_period_that_ends_now_stays_open(week, path, field):
    """Otherwise the page would say "live", and leave out every later event."""
    reply = week.client.get(path, params={"since": EARLY, field: " now"}).raise_for_status()
    assert query_of(reply.url) == {"since": EARLY}


@pytest.mark.parametrize(
    ("typed", "exact"),
    [
        (" 2 ", "2"),
        (f"\t{EARLY}\N{NO-BREAK SPACE}", EARLY),
        (" -90m ", "2026-01-08T10:30:00Z"),
        ("2 hours ago", "2026-01-08T10:00:00Z"),
        ("Tuesday 10:00", "2026-01-06T10:00:00Z"),
        (" Now ", None),
        ("  ", None),
    ],
)
def test_go_to_understands_what_people_type(week, typed, exact):
    reply = week.client.get("/ui/nodes", params={"at": typed}).raise_for_status()
    assert query_of(reply.url).get("at") == exact


@pytest.mark.parametrize(
    ("typed", "since"),
    [
        ({"at": "2026-01-06T09:00:00Z", "since": "2h"}, "2026-01-06T07:00:00Z"),
        ({"at": "2026-01-06T09:00:00Z", "since": "10:00"}, "2026-01-05T10:00:00Z"),
        ({"at": "2026-01-06T09:00:00Z", "since": "10:00", "until": "12:00"}, "2026-01-06T10:00:00Z"),
        ({"until": "2026-01-06T12:00:00Z", "since": "10:00"}, "2026-01-06T10:00:00Z"),
    ],
)
def test_the_start_of_a_period_is_read_from_its_end_or_from_the_page(week, typed, since):
    reply = week.client.get("/ui/report", params=typed)
    assert query_of(reply.url)["since"] == since


@pytest.mark.parametrize("typed", ["9999", "2020-01-01 10:00"])
def test_a_time_outside_the_log_leads_back_to_the_moment_of_the_form(week, typed):
    reply = week.client.get("/ui/nodes", params={"at": typed, "shown": "2"})
    assert (reply.status_code, Controls(reply.text).links["Changes"]) == (410, "/ui/changes?at=2")


def test_a_form_of_a_longer_log_gets_an_error_page(week):
    assert week.client.get("/ui/nodes/n1", params={"at": "10:00", "shown": "9999"}).status_code == 410


def test_the_name_of_the_own_cluster_keeps_the_moment(week):
    assert query_of(week.client.get("/ui/find", params={"object": "default", "at": "3"}).url) == {"at": "3"}


@pytest.mark.parametrize(
    ("typed", "query"),
    [
        ("g- 2 hours ago", {"object": "g-", "at": "2026-01-08T10:00:00Z"}),
        ("g- -2h", {"object": "g-", "at": "2026-01-08T10:00:00Z"}),
        ("g- now", {"object": "g-"}),
        ("-2h", {"at": "2026-01-08T10:00:00Z"}),
        ("Tuesday", {"at": "2026-01-06T00:00:00Z"}),
        ("now", {}),
    ],
)
def test_a_time_in_the_search_field_becomes_exact(week, typed, query):
    reply = week.client.get("/ui/find", params={"object": typed, "at": "3"}).raise_for_status()
    assert query_of(reply.url) == query


@pytest.mark.parametrize(("typed", "name"), [("now", "snowflake"), ("monday", "monday-run")])
def test_a_word_in_the_search_field_is_a_name_before_it_is_a_time(week, typed, name):
    week.post(NODES, node(name))
    assert week.client.get("/ui/find", params={"object": typed}).url.path == f"/ui/nodes/{name}"


def test_the_chosen_period_of_the_report_is_marked(week):
    week.post(NODES, node("new"))
    link = Controls(week.client.get("/ui/report").text).links["last 24 hours"]
    exact = week.client.get(link).url
    assert query_of(exact) == {"since": "2026-01-07T12:00:00Z"}
    week.clock.advance_to(week.clock.now() + 50_000)
    html = week.client.get(exact).text
    assert 'aria-current="true">last 24 hours<' in html
    assert 'aria-current="true">all<' not in html


@pytest.mark.parametrize(
    ("path", "wrong", "code", "said"),
    [
        ("/ui/nodes", {"at": '"soon"'}, 400, "must be a time"),
        ("/ui/nodes", {"at": "25:00"}, 400, "does not exist"),
        ("/ui", {"at": "2027-01-01T00:00:00Z"}, 410, "is in the future"),
        ("/ui", {"at": "2025-01-01T00:00:00Z"}, 410, "before the log begins"),
        ("/ui/decisions", {"until": "soon"}, 400, "must be a time"),
        ("/ui", {"from": "soon"}, 400, 'from: Invalid value: "soon"'),
        ("/ui/changes", {"since": "soon"}, 400, "must be a time"),
        ("/ui/report", {"since": NOW, "until": EARLY}, 400, "must not be after"),
        (GANG, {"from": NOW, "to": EARLY}, 200, "must not be before"),
        (GANG, {"at": EARLY}, 404, "was created"),
    ],
)
def test_a_wrong_time_can_be_corrected_without_losing_the_filters(week, path, wrong, code, said):
    asked = FILTERED[path] | wrong
    reply = week.client.get(path, params=asked)
    assert (reply.status_code, said in Page(reply.text).text) == (code, True)
    field = list(wrong)[-1]
    form = Controls(reply.text, field).form
    shown = {"shown": asked["at"]} if code == 404 else {}  # the log has that time, but not yet the object
    assert sorted(form) == sorted((asked | shown).items())
    assert week.client.get(path, params=dict(form) | {field: NOW}).status_code == 200


def test_a_wrong_time_in_the_search_field_stays_there(week):
    reply = week.client.get("/ui/find", params={"object": "g 25:00"})
    assert (reply.status_code, Controls(reply.text, "object").form) == (400, [("object", "g 25:00")])


@pytest.mark.parametrize("at", [EARLY, "1", "2025-01-01T00:00:00Z"])
@pytest.mark.parametrize("path", [GANG, f"{GANG}/whatif", f"{IN_DEFAULT}/pods/g-1", "/ui/nodes/late"])
def test_a_time_before_an_object_existed_leads_to_its_creation(week, path, at):
    filters = FILTERED.get(path, {})
    html = week.client.get(path, params=filters | {"at": at}).text
    assert "did not exist yet. It was created on 6 Jan 2026 09:30:20 UTC." in Page(html).text
    links = Controls(html).links
    assert query_of(links["now"]) == filters
    first = week.client.get(links["Show its first moment"]).raise_for_status()
    assert "6 Jan 2026 09:30:20" in Page(first.text).text
    assert query_of(first.url) == filters | {"at": CREATED}


@pytest.mark.parametrize("at", [EARLY, "2027-01-01T00:00:00Z"])
def test_no_creation_is_named_for_an_object_that_never_existed(week, at):
    for kind in ("pods", "jobs"):
        assert "created" not in Page(week.client.get(f"{IN_DEFAULT}/{kind}/x", params={"at": at}).text).text


def test_a_pruned_log_has_an_object_only_from_its_start(week):
    week.post(NODES, node("new"), node("newer"))
    prune(week.served.cluster, week.served.log.head().position)
    html = week.client.get(GANG, params={"at": "2026-01-07"}).text
    assert "created on 6 Jan 2026 09:30:20 UTC, but the log has it only from 8 Jan 2026" in Page(html).text
    assert week.client.get(Controls(html).links["Show its first moment"]).status_code == 200


def test_a_recorded_job_has_the_time_of_its_manifest(api):
    record = Advising(api.served.cluster.log.store, node("n"))
    before = record.cluster.position
    job = batch_job()
    job["metadata"]["creationTimestamp"] = "2025-12-24T18:00:00Z"
    record.see(job)
    api.served.cluster.refresh()
    path = "/ui/namespaces/{namespace}/jobs/{name}".format(**job["metadata"])
    html = api.client.get(path, params={"at": before}).text
    assert "was created on 24 Dec 2025 18:00:00 UTC, but the log has it only from" in Page(html).text
    assert api.client.get(Controls(html).links["Show its first moment"]).status_code == 200


def test_a_tenant_learns_only_when_its_own_objects_were_created(week, tmp_path):
    require_tokens(week, tmp_path, own={"namespaces": ["default"]}, other={"namespaces": ["other"]})
    own, other = (
        week.client.get(GANG, params={"at": EARLY}, headers=bearer(each)) for each in ("own", "other")
    )
    assert "PodGroup default/g did not exist yet" in Page(own.text).text
    assert (other.status_code, "6 Jan" in other.text) == (403, False)
