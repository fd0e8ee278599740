"""Answers about large objects come in pages of bounded size. Together, the pages are the whole answer."""

import asyncio
import gc
import json
import weakref
from itertools import chain

import pytest

from ganger.api.answer_parts import AnswerInParts
from ganger.api.kubernetes import change_buffer
from ganger.api.kubernetes.change_buffer import ChangeBuffer, weigh_changes
from ganger.history.changes import ChangeReader, ObjectVersions
from ganger.worker.batch import Batch
from support.objects.build import group, node, pod
from support.objects.two_tenants import THEIRS
from support.running.api_world import CORE, GANGER_V1, GROUPS, NODES, PODS, Api
from support.running.tokens import bearer, require_tokens

PAGE_BYTES = 25_000
LARGE = {"a": "x" * 10_000}
TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"


@pytest.fixture
def large(api: Api, monkeypatch) -> Api:
    """A gang of ten large Pods, which does not fit, and of which one has six versions."""
    monkeypatch.setattr("ganger.api.kubernetes.watch_start.DEFAULT_TIMEOUT_S", 0.0)
    api.post(NODES, *(node(f"n{number}", cpu="1", labels={"a": "b"}) for number in range(3)))
    api.post(GROUPS, group("g", 10))
    labels = [{"odd": str(number % 2)} for number in range(10)]
    api.post(
        PODS, *(pod(f"p{n}", cpu="1", group="g", annotations=LARGE, labels=labels[n]) for n in range(10))
    )
    for number in range(5):
        patch = {"metadata": {"labels": {"n": str(number)}}}
        headers = {"Content-Type": "application/merge-patch+json"}
        api.client.patch(f"{PODS}/p0", json=patch, headers=headers).raise_for_status()
    api.settle()
    return api


def _shrink_pages(monkeypatch, size=PAGE_BYTES):
    monkeypatch.setattr("ganger.store.page_size.PAGE_BYTES", size)


@pytest.mark.parametrize("accept", ["application/json", TABLE])
def test_whole_list_and_state_in_parts_equal_those_in_one(large, monkeypatch, accept):
    paths = [PODS, f"{PODS}?labelSelector=odd%3D1", f"{PODS}?at=12", NODES, f"{GANGER_V1}/state"]
    whole = [large.client.get(path, headers={"Accept": accept}) for path in paths]
    _shrink_pages(monkeypatch, 100)
    for path, expected in zip(paths, whole, strict=True):
        reply = large.client.get(path, headers={"Accept": accept})
        assert reply.json() == expected.json()
        assert ("content-length" in reply.headers, reply.headers["content-encoding"]) == (False, "gzip")


def test_list_in_parts_hides_from_a_tenant_what_a_short_one_hides(api, monkeypatch, tmp_path):
    api.post(f"{CORE}/namespaces/{THEIRS}/pods", pod("zzsecret", namespace=THEIRS))
    for made in api.post(PODS, pod("a"), pod("b"), pod("c")):
        made["status"]["message"] = f"waits for {THEIRS}/zzsecret"
        api.client.put(f"{PODS}/{made['metadata']['name']}/status", json=made).raise_for_status()
    assert api.client.get(PODS).text.count("zzsecret") == 3
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    whole = api.get(PODS, **bearer("ada"))
    _shrink_pages(monkeypatch, 1)
    reply = api.client.get(PODS, headers=bearer("ada"))
    assert (reply.json(), "content-length" in reply.headers, "zzsecret" in reply.text) == (
        whole,
        False,
        False,
    )


def test_page_of_a_list_ends_early_and_continues(large, monkeypatch):
    whole = large.get(PODS)["items"]
    _shrink_pages(monkeypatch)
    pages = [large.get(f"{PODS}?limit=500")]
    while token := pages[-1]["metadata"].get("continue"):
        pages.append(large.get(f"{PODS}?limit=500&continue={token}"))
    assert [each["metadata"].get("remainingItemCount") for each in pages] == [7, 4, 1, None]
    assert [item for page in pages for item in page["items"]] == whole


def test_collection_of_several_pages_is_deleted_and_returned(large, monkeypatch):
    whole = large.get(PODS)["items"]
    _shrink_pages(monkeypatch)
    assert large.client.delete(f"{PODS}?gracePeriodSeconds=0").json()["items"] == whole
    assert large.get(PODS)["items"] == []


@pytest.mark.parametrize(
    "path",
    [
        "log?limit=999",
        "log?limit=999&subject=pod/default/p0",
        "log?limit=999&type=PodAdded&type=PodUpdated",
        "log?limit=999&object=podgroup/default/g",
        "namespaces/default/pods/p0/history?limit=999",
        "namespaces/default/podgroups/g/history?limit=999",
    ],
)
def test_page_of_events_ends_early_and_continues(large, monkeypatch, path):
    url = f"{GANGER_V1}/{path}"
    whole = large.get(url)["items"]
    _shrink_pages(monkeypatch)
    pages = [large.get(url)]
    while pages[-1]["next"] is not None:
        pages.append(large.get(f"{url}&after={pages[-1]['next']}"))
    assert max(len(json.dumps(page)) for page in pages) < 2 * PAGE_BYTES
    assert [item for page in pages for item in page["items"]] == whole


@pytest.mark.parametrize("query", ["", "&resourceVersion=1"])
@pytest.mark.parametrize("buffered", [1, 50_000, 10**9])
def test_watch_in_small_parts_has_each_change_once(large, monkeypatch, query, buffered):
    whole = large.client.get(f"{PODS}?watch=true{query}").text
    _shrink_pages(monkeypatch)
    monkeypatch.setattr(change_buffer, "BUFFERED_BYTES", buffered)
    monkeypatch.setattr(change_buffer, "BATCH_BYTES", 1)
    monkeypatch.setattr(change_buffer, "EVENT_BYTES", 1)
    assert large.client.get(f"{PODS}?watch=true{query}").text == whole


def test_event_that_changes_many_large_objects_is_read_in_pages(large, monkeypatch):
    cluster = large.served.cluster
    whole = ChangeReader(cluster, 0).read(999)
    _shrink_pages(monkeypatch)
    reader, pages = ChangeReader(cluster, 0), []
    while reader.position < cluster.log.head().position:
        pages.append(reader.read(999))
        returned = list(chain(*pages))
        assert all(each.position > reader.position for each in whole[len(returned) :])
    assert returned == whole
    assert max(sum(each.kind == "Pod" for each in page) for page in pages) == 3


@pytest.mark.parametrize("manifest", [LARGE, {"a": [{}] * 100}], ids=["long text", "many values"])
def test_buffer_of_watches_drops_the_oldest_beyond_its_bytes(monkeypatch, manifest):
    monkeypatch.setattr(change_buffer, "BUFFERED_BYTES", 50_000)
    buffer = ChangeBuffer(0)
    for position in range(1, 21):
        buffer.add(weigh_changes([ObjectVersions("Pod", "a", position, None, manifest)]), position)
    batch, ends = buffer.batch_after(0, 0)
    assert 16 <= buffer.begins < ends == 20
    assert [each.position for each in batch] == list(range(buffer.begins + 1, 21))


def test_answer_whose_client_leaves_frees_its_parts_without_the_garbage_collector():
    async def run():
        has_left, references = asyncio.Event(), []

        async def parts():
            part = memoryview(b"part")
            references.append(weakref.ref(part))
            yield part

        async def receive():
            await has_left.wait()
            return {"type": "http.disconnect"}

        async def send(message):
            if message.get("body"):
                has_left.set()
                await asyncio.Event().wait()

        await AnswerInParts(parts())({"type": "http"}, receive, send)
        for _ in range(5):  # the loop closes the generator
            await asyncio.sleep(0)
        return [each() for each in references]

    gc.disable()
    try:
        assert asyncio.run(run()) == [None]
    finally:
        gc.enable()


def test_patches_of_a_large_object_leave_no_batch_for_the_garbage_collector(api):
    api.post(PODS, pod("p", annotations={"a": "x" * 100_000}))

    def batches_after(patches):
        for number in range(patches):
            patch = {"metadata": {"labels": {"n": str(number)}}}
            headers = {"Content-Type": "application/merge-patch+json"}
            api.client.patch(f"{PODS}/p", json=patch, headers=headers).raise_for_status()
        return sum(type(each) is Batch for each in gc.get_objects())

    gc.disable()
    try:
        before = batches_after(1)
        assert batches_after(10) - before < 3  # a thread may still have the last one
    finally:
        gc.enable()
