"""A position opens its event in words."""

import re
from compression import zstd

import pytest

from ganger.audit.rejections import Paging, RejectionFilter, select_rejections
from ganger.domain.kube.kinds import NODE
from ganger.store.files.importing import import_log
from support.objects.build import node, pod
from support.pages.html_pages import Page
from support.pages.served_examples import CLUSTERS, SAVED, serve_incident, serve_saved
from support.paths import DATA


def text_of(api, position):
    return Page(api.client.get(f"/ui/log/{position}").raise_for_status().text).text


def test_fields_are_compared_with_the_version_before_of_the_same_object(api):
    cluster = api.served.requests.cluster
    cluster.apply([node("n1", labels={"pool": "a"}), node("n2", labels={"pool": "x"})])
    cluster.apply([node("n1", labels={"pool": "b"})])
    cluster.delete([(NODE, "n1")], grace=0)
    cluster.apply([node("n1", labels={"pool": "c"})])
    assert "Node n1 went from pool=a to pool=b" in text_of(api, 3)
    assert text_of(api, 3).endswith("field before after metadata.labels.pool a b HTTP API")  # then the footer
    assert "metadata.labels.pool b (absent)" in text_of(api, 4)
    assert "no earlier version" in text_of(api, 5)
    assert "metadata.labels.pool c" in text_of(api, 5)


def test_position_in_a_history_leads_to_the_words_of_that_history(api):
    api.served.requests.cluster.apply([node("n1"), pod("a")])
    api.settle()
    assert "/ui/log/4" in Page(api.client.get("/ui/namespaces/default/pods/a").text).links
    assert "Pod default/a: attempt 1: Scheduled" in text_of(api, 3)
    assert "Pod default/a bound to n1" in text_of(api, 4)


@pytest.mark.parametrize(("position", "code"), [("0", 410), ("9" * 30, 410), ("-1", 400), ("x", 400)])
def test_position_without_an_event_gets_an_error_page(api, position, code):
    api.served.requests.cluster.apply([node("n1")])
    reply = api.client.get(f"/ui/log/{position}")
    assert reply.status_code == code
    assert position in Page(reply.text).text


def lead_of(page):
    return Page(re.search(r'<p class="verdict">.*?</p>', page)[0]).text


@pytest.mark.parametrize("source", ["too-few-gpus", "kueue", "native", "no-pods", "volcano"])
def test_event_of_a_rejection_leads_with_the_cause_in_the_list_of_decisions(api, source):
    prefix = ""
    if source in SAVED:
        serve_saved(api, CLUSTERS / f"{source}.json")
    else:
        prefix = serve_incident(api, source)
    decisions = api.client.get(f"{prefix}/ui/decisions?only=rejections").text
    rows = re.findall(r'<details id="event-(\d+)">\s*(<summary>.*?</summary>)', decisions, re.DOTALL)
    assert rows
    for position, row in rows:
        cause = lead_of(api.client.get(f"{prefix}/ui/log/{position}").text).partition(": ")[2]
        assert cause
        assert cause in Page(row).text


def test_later_events_of_a_rejection_have_its_cause(api):
    serve_saved(api, CLUSTERS / "native.json")
    cluster = api.served.cluster
    rejection = max(
        select_rejections(cluster, RejectionFilter(), Paging()), key=lambda each: len(each.events)
    )
    assert len(rejection.events) > 1
    (lead,) = {lead_of(api.client.get(f"/ui/log/{each}").text) for each in rejection.events}
    assert lead.startswith("Unschedulable")


def test_rejection_keeps_the_message_of_the_scheduler_below_its_cause(api):
    api.served.requests.cluster.apply([node("n1", cpu="1"), pod("a", cpu="2")])
    api.settle()
    lead = lead_of(api.client.get("/ui/log/3").text)
    assert lead.startswith("Unschedulable and stuck: ")
    assert "0/1 nodes" not in lead
    assert "attempt 1: Unschedulable" in text_of(api, 3)


@pytest.mark.slow
def test_links_of_an_event_lead_to_objects_that_are_deleted(api):
    with zstd.open(DATA / "stories" / "quota-wait.jsonl.zst") as log:
        import_log(api.clusters.store, "record", log)
    root = "/clusters/record"
    events = api.client.get(f"{root}/ganger/v1/log?type=ObjectGone&limit=1000").json()["items"]
    last_of_kind = {each["event"]["payload"]["kind"]: each["event"]["position"] for each in events}
    assert "Workload.kueue.x-k8s.io" in last_of_kind
    pages = [Page(api.client.get(f"{root}/ui/log/{each}").text) for each in last_of_kind.values()]
    links = {link for page in pages for link in page.links if "/namespaces/" in link}
    assert [link for link in sorted(links) if api.client.get(link).status_code != 200] == []
