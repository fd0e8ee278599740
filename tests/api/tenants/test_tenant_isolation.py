"""No response reveals a name of another namespace to a tenant. The administrator gets these names."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import httpx2
import pytest
from fastapi.responses import HTMLResponse, JSONResponse, Response, StreamingResponse
from fastapi.testclient import TestClient
from starlette.types import Receive, Scope, Send

from ganger.api.access import ACCESS_KEY, AccessPolicy, UserAccess
from ganger.api.log_stream import LogGrowthWaiter
from ganger.api.tenants.answers import TenantFilter
from ganger.api.tenants.common_words import WORD, is_common_word
from ganger.domain.events import ClusterObserved, NotUnderstood
from ganger.domain.events.observed_events import ReadScope
from ganger.domain.kube.kinds import find_kind, kind_named
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.store.engine import Store
from ganger.testing.manifests import budget, priority_class
from ganger.worker.cycle_worker import Worker
from support.objects import volumes
from support.objects.build import Manifest, group, node, pod
from support.objects.claim_kinds import example
from support.objects.claim_users import GPU_NODE, gpu_user
from support.objects.devices import claim, request
from support.objects.two_tenants import HOST, THEIRS, observe, secrets_of, simulate
from support.pages.html_pages import Page
from support.running.advising import Advising, refused
from support.running.api_world import CORE, GANGER_V1, PODS, Api
from support.running.observed import FOREIGN, NATIVE, read_changes
from support.running.tokens import bearer, require_tokens, token_of
from support.suite.rounds import rounds

READER, ADMIN = bearer("ada"), bearer("root")
OURS = f"{GANGER_V1}/namespaces/default"

ALIKE = re.compile(r"batch[\w-]*-[023]\b")
"""All members of a recorded gang but one. They are left out to save time."""

EVERY = rounds(7, full=1)
"""Of the requests that can show no further route or page to be filtered, one in so many is made."""

VARIANTS = {
    "level": ["0&deadline=0", "2&deadline=0", "3&deadline=0"],
    "all": ["true"],
    "wide": ["true"],
    "watch": ["true&resourceVersion=1"],
    "change": ["delete", "priority"],
    "from": ["1"],
    "limit": ["1"],
    "view": ["story", "entries"],
    "explain": ["true", "true&by=cause", "true&by=job"],
}
"""Values for the query parameters which change what an answer has."""


@pytest.fixture(autouse=True)
def _two_users(api: Api, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # A watch ends at the head.
    monkeypatch.setattr("ganger.api.kubernetes.watch_start.DEFAULT_TIMEOUT_S", 0.0)
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})


def _subjects(api: Api) -> list[str]:
    """The reader's objects and the Nodes, also deleted ones."""
    named = {one for each in api.served.cluster.log.read() for one in json.loads(each.line)["subjects"]}
    return sorted(each for each in named if re.match(r"Node/|\w+/default/", each) and not ALIKE.search(each))


def _path_parts(subject: str) -> tuple[str, bool, str]:
    """Its plural, whether it has a namespace, and its name. Also for kinds that are only read."""
    word, *key = subject.split("/")
    kind = find_kind(word)
    return f"{word.lower()}s" if kind is None else kind.plural, len(key) > 1, key[-1]


def _paths(api: Api, route: str, subjects: Sequence[str]) -> set[str]:
    if "{position}" in route:
        return {route.format(position=each + 1) for each in range(api.served.log.head().position)}
    fitting = [
        (plural, name)
        for plural, namespaced, name in map(_path_parts, subjects)
        if f"/{plural}/" in route or ("{kind}" in route and namespaced == ("{namespace}" in route))
    ]
    fixed = {"namespace": "default", "group": "policy", "version": "v1"}
    return {route.format(kind=kind, name=name, **fixed) for kind, name in fitting or [("pods", "default")]}


def _requests(api: Api, past: int) -> Iterator[tuple[str, str, str]]:
    """Route, method and URL of requests to every route in OpenAPI."""
    subjects = _subjects(api)
    variants = VARIANTS | {"at": [str(past)], "object": subjects}
    for route, operations in api.app.openapi()["paths"].items():
        for path, (method, operation) in product(sorted(_paths(api, route, subjects)), operations.items()):
            names = [each["name"] for each in operation.get("parameters", ()) if method == "get"]
            queries = [f"?{name}={value}" for name in names for value in variants.get(name, ())]
            yield from ((route, method, path + query) for query in ("", *queries))


def _request_no_leak(api: Api, secrets: re.Pattern[str], method: str, url: str) -> httpx2.Response:
    reply = api.client.request(method, url, headers=READER)
    assert reply.status_code < 500, (url, reply.text)
    assert "etag" not in reply.headers, url
    leak = secrets.search(whole := f"{reply.headers} {reply.text}")
    assert leak is None, (url, whole[max(leak.start() - 200, 0) : leak.end() + 50])
    return reply


def _filtered_routes(api: Api, past: int) -> set[str]:
    """Check all routes. Returns the last word of those which answer both users, and have names for one."""
    secrets, found = secrets_of(api), set()
    for number, (route, method, url) in enumerate(_requests(api, past)):
        is_sought = route not in found and (route.startswith(GANGER_V1) or route.endswith("/events"))
        if number % EVERY and not is_sought:
            continue
        is_new = _request_no_leak(api, secrets, method, url).is_success and route not in found
        if is_new and secrets.search(api.client.request(method, url, headers=ADMIN).text):
            found.add(route)
    return {route.removesuffix("/{position}").rpartition("/")[2] for route in found}


def _filtered_pages(api: Api, past: int) -> set[str]:
    """Check all pages that links lead to, now and at `past`. Returns those with names for the admin."""
    secrets, found = secrets_of(api), set()
    urls = ["/ui", f"/ui?at={past}", "/ui/find?object=r", "/ui/find?object=holders"]
    for number, url in enumerate(urls):
        path = urlsplit(url).path
        if number % EVERY and path in found:
            continue
        reply = _request_no_leak(api, secrets, "GET", url)
        assert reply.status_code != 403, f"a link leads to {url}"
        assert "</html>" in reply.text, f"a later part of {url} has failed"
        if path not in found and secrets.search(api.client.get(url, headers=ADMIN).text):
            found.add(path)
        for link in Page(reply.text).links:
            query = parse_qs(urlsplit(link).query)
            is_other_moment = query.get("at", [str(past)]) != [str(past)]
            is_variant = (
                query.keys() & {"from", "resource", "sort"}
                or query.keys() >= {"by", "namespace"}
                or query.get("level", ["3"]) != ["3"]
                or ALIKE.search(link)
                or (EVERY > 1 and link.startswith("/ui/log/"))  # another test reads the page of each event
            )
            if re.match(r"/ui[^.]*(\?|$)", link) and link not in urls and not (is_other_moment or is_variant):
                urls.append(link)
    return found


@pytest.mark.slow
def test_no_api_route_leaks_names_of_another_tenant(api: Api) -> None:
    filtered = _filtered_routes(api, simulate(api)[1])
    assert filtered >= set("attempts diff events history log map queue timeline whatif why".split())


@pytest.mark.slow
def test_no_web_page_leaks_names_of_another_tenant(api: Api) -> None:
    filtered = {each.rpartition("/")[2] for each in _filtered_pages(api, simulate(api)[1])}
    pages = "ui decisions find report pods podgroups n1 tree train urgent victim web whatif"
    assert filtered >= set(pages.split())


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("system", ["coscheduling", "kueue", "volcano"])
def test_observed_cluster_routes_and_pages_leak_no_other_tenant_name(
    api: Api, tmp_path: Path, system: str
) -> None:
    observe(api, tmp_path, system)
    past = api.served.log.head().position * 3 // 4
    assert _filtered_routes(api, past) >= {"history", "log", "why"}
    assert _filtered_pages(api, past) >= {"/ui/pods", "/ui/nodes/n1"}


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("system", ["kueue", "volcano", "simulated"])
def test_no_page_of_an_event_leaks_names_of_another_tenant(api: Api, tmp_path: Path, system: str) -> None:
    if system == "simulated":
        simulate(api)
    else:
        observe(api, tmp_path, system)
    secrets = secrets_of(api)
    urls = [f"/ui/log/{each + 1}" for each in range(api.served.log.head().position)]
    pages = [_request_no_leak(api, secrets, "GET", url).raise_for_status().text for url in urls]
    assert {"that you may not see" in page for page in pages} == {True, False}
    assert any(secrets.search(api.client.get(url, headers=ADMIN).text) for url in urls)


def test_volumes_and_devices_leak_no_claim_names_of_another_tenant(api: Api) -> None:
    shared = map(example, ("Node", "StorageClass", "PersistentVolume", "DeviceClass", "ResourceSlice"))
    own = list(map(example, ("PersistentVolumeClaim", "ResourceClaim", "ResourceClaimTemplate", "Pod")))
    theirs = json.loads(
        re.sub("acme-(data|gpu|any|pod)", r"zz\1", json.dumps(own)).replace("default", THEIRS)
    )
    attachment = json.loads(json.dumps(example("VolumeAttachment")).replace("acme-old", "pvc-zzdata"))
    for manifests in ([*shared, *theirs], [*own, attachment]):
        api.served.requests.cluster.apply(manifests)
        Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + 1)
    urls = [f"{GANGER_V1}/log", f"{GANGER_V1}/diff?from=1", f"{GANGER_V1}/diff?from=9"]
    assert all("pvc-zzdata" in api.client.get(url, headers=ADMIN).text for url in urls)
    for url in (*urls, f"{OURS}/pods/acme-pod/why?level=3", "/ui/find?object=pvc-", "/ui/nodes/acme-node"):
        _request_no_leak(api, secrets_of(api), "GET", url)


def test_other_tenants_volume_name_stays_hidden_from_creation_to_deletion(api: Api) -> None:
    theirs = volumes.with_metadata(volumes.claim("zzdata", "local"), namespace=THEIRS)
    attached = {"attacher": volumes.DRIVER, "nodeName": "n1", "source": {"persistentVolumeName": "zzdisk"}}
    for manifests in (
        [node("n1"), volumes.local_class(), volumes.volume("zzdisk", "local", claimRef=None)],
        [theirs, volumes.user("zzuser", "zzdata", namespace=THEIRS)],
        [volumes.storage("VolumeAttachment", "zzattached", spec=attached)],
        [volumes.claim("x", "local"), volumes.user("p", "x")],
    ):
        api.served.requests.cluster.apply(manifests)
        api.settle()
    past = api.served.log.head().position
    assert "other namespaces have claimed 1 volume" in str(api.get(f"{OURS}/pods/p/why", **READER))
    for kind, key in (("pod", f"{THEIRS}/zzuser"), ("pvc", f"{THEIRS}/zzdata"), ("pv", "zzdisk")):
        api.served.requests.cluster.delete([(kind_named(kind), key)], grace=0)
        api.settle()
    for url in (
        f"{GANGER_V1}/log",
        f"{GANGER_V1}/diff?from=1",
        f"{GANGER_V1}/diff?from={past}",
        "/ui/find?object=attached",
        f"{OURS}/pods/p/why?level=3&at={past}",
    ):
        assert _request_no_leak(api, secrets_of(api), "GET", url).is_success
    assert api.client.get(f"{GANGER_V1}/log?subject=pv/zzdisk", headers=READER).status_code == 403


@pytest.mark.slow
def test_why_hides_which_pod_of_another_tenant_uses_a_device(api: Api) -> None:
    metadata = {"name": "zzclaim", "namespace": THEIRS}
    theirs = (
        claim("", request(count=2)) | {"metadata": metadata},
        gpu_user("zzholder", "zzclaim", namespace=THEIRS),
    )
    for manifests in ([*GPU_NODE, *theirs], [claim("x"), gpu_user("p", "x")]):
        api.served.requests.cluster.apply(manifests)
        api.settle()
    for url in (f"{OURS}/pods/p/why?level=3", "/ui/namespaces/default/pods/p"):
        assert "zzholder uses 2 devices" in api.client.get(url, headers=ADMIN).text
        _request_no_leak(api, secrets_of(api), "GET", url)


@pytest.mark.parametrize(("namespace", "shown"), [(THEIRS, "(hidden)"), ("default", "llama")])
@pytest.mark.parametrize("is_gang", [False, True])
def test_preempted_event_hides_the_uid_of_another_tenants_preemptor(
    api: Api, namespace: str, shown: str, is_gang: bool
) -> None:
    high: Manifest = {"namespace": namespace, "priorityClassName": "high"}
    first, *members = (
        [group("g", 1, **high), pod("p", cpu="8", group="g", **high)]
        if is_gang
        else [pod("p", cpu="8", **high)]
    )
    api.served.requests.cluster.apply([node("n1"), priority_class("high", 9), pod("a", cpu="8", node="n1")])
    api.served.requests.cluster.apply([volumes.with_metadata(first, uid="llama"), *members])
    api.settle()
    events = api.get(f"{CORE}/namespaces/default/events", **READER)
    assert f"Preempted by {first['kind'].lower()} {shown} on node" in str(events)


@pytest.mark.slow
def test_notes_on_unread_cluster_parts_leak_no_name_to_a_tenant(api: Api) -> None:
    lacks = (f"pods were read in namespace {THEIRS} only", "webhook zzhook.zzteam.svc is down")
    api.served.requests.cluster.append_observed(
        [ClusterObserved(source="api", lacks=lacks, scope=ReadScope(namespaces=(THEIRS,)))]
    )
    assert "log" in _filtered_routes(api, 1)


@pytest.mark.slow
def test_why_shows_a_tenant_the_count_but_not_names_of_volume_attachments(api: Api) -> None:
    left = [volumes.with_metadata(volumes.attachment(name, "n1"), name=f"zz{name}") for name in "ab"]
    disks = [each for name in "abx" for each in volumes.disk(name)]
    for manifests in ([volumes.host("n1"), volumes.limit("n1", 2), *disks, *left], [volumes.user("p", "x")]):
        api.served.requests.cluster.apply(manifests)
        api.settle()
    for url in (f"{OURS}/pods/p/why?level=3", "/ui/namespaces/default/pods/p"):
        assert "VolumeAttachments: zza, zzb" in api.client.get(url, headers=ADMIN).text
        assert "2 of its VolumeAttachments" in _request_no_leak(api, secrets_of(api), "GET", url).text


@pytest.mark.slow
def test_other_tenants_custom_resource_names_and_topology_keys_are_hidden(api: Api) -> None:
    every = {"labelSelector": {}, "namespaceSelector": {}}
    terms = [{**every, "topologyKey": key} for key in ("zzcorp.example/zzkey", HOST)]
    repels = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    theirs = [pod("zzruns", namespace=THEIRS, node="n1", affinity=repels), pod("zzwaits", namespace=THEIRS)]
    for each in theirs:
        each["spec"]["containers"][0]["resources"] = {"limits": {"zzcorp.example/zzgpu": "1"}}
    api.served.requests.cluster.apply([node("n1"), *theirs, pod("a")])
    api.settle()
    assert "why" in _filtered_routes(api, api.served.log.head().position)
    assert "/ui" in _filtered_pages(api, api.served.log.head().position)


@pytest.mark.slow
def test_advice_and_unparsable_objects_leak_no_name_of_another_tenant(api: Api, sqlite_store: Store) -> None:
    record = Advising(sqlite_store, node("n1"), pod("zzholder", cpu="6", node="n1", namespace=THEIRS))
    record.see(refused(pod("a", cpu="4", priority=9)), refused(pod("zzsmall", namespace=THEIRS)))
    unread = (
        ("Namespace", "zzother"),
        ("Pod", f"{THEIRS}/zzodd"),
        ("Event", f"{THEIRS}/zza zzb"),
        ("PersistentVolume", "zzdisk"),
        ("VolumeAttachment", "zzattached"),
    )
    record.cluster.append(
        [NotUnderstood(kind=kind, key=key, error="zzvalue") for kind, key in unread], actor="test"
    )
    api.served.cluster.refresh()
    assert _filtered_routes(api, record.cluster.position) >= {"attempts", "history", "log", "why"}
    assert "/ui/decisions" in _filtered_pages(api, record.cluster.position)


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("text", ["-zza zzb\n<zzc>", "zza/zzb"])
def test_odd_characters_in_unvalidated_names_cause_no_leak_or_500(api: Api, text: str) -> None:
    holder = pod("zzholder", cpu="6", node="n1", namespace=THEIRS)
    holder["metadata"]["ownerReferences"] = [{"kind": text, "name": text, "uid": text}]
    member = pod("zzmember", namespace=THEIRS, annotations={"scheduling.k8s.io/group-name": text})
    protection = budget(text.replace("/", " "), namespace=THEIRS, labels={}, minAvailable=1)
    record = Advising(api.served.cluster.log.store, node("n1"), holder, member, protection)
    record.see(refused(pod("a", cpu="4")), refused(pod("b", cpu="4", priority=9)))
    past = record.cluster.position
    record.write([{"type": "DELETED", "object": protection}])
    api.served.cluster.refresh()
    assert _filtered_routes(api, past) >= {"diff", "log", "queue", "why"}
    assert "/ui" in _filtered_pages(api, past)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("kind", ["Namespace", "PersistentVolume", "Pod"])
@pytest.mark.parametrize("label", ["event", "metadata", "object", "payload", "spec", "subjects"])
def test_tenant_filter_leaves_labels_named_like_object_fields_unchanged(
    api: Api, kind: str, label: str
) -> None:
    selector = {"matchLabels": {"kind": kind, label: "gpu"}}
    assert _filtered_reply(api, JSONResponse(selector)).json() == selector


@pytest.mark.parametrize("accept", ["text/event-stream", "application/x-ndjson"])
def test_tenant_log_stream_has_every_position_but_no_foreign_name(
    api: Api, monkeypatch: pytest.MonkeyPatch, accept: str
) -> None:
    async def end(tail: LogGrowthWaiter, *_: object) -> None:
        tail.close()

    head = simulate(api)[-1]
    monkeypatch.setattr(LogGrowthWaiter, "wait", end)
    text = api.client.get(f"{GANGER_V1}/log?limit=1000", headers=READER | {"Accept": accept}).text
    assert not secrets_of(api).search(text)
    assert re.findall(r'"position":(\d+)', text) == [str(each + 1) for each in range(head)]


@pytest.mark.slow
def test_redaction_hides_foreign_names_but_not_amounts_or_own_names(api: Api) -> None:
    url = f"{OURS}/pods/twin-0/why?at={simulate(api)[-1]}"
    whole, shown = api.get(url, **ADMIN), api.get(url, **READER)
    assert api.get(url, **ADMIN) == whole  # the kept answer is not changed
    hidden = {"object": "Pod/(hidden)/(hidden)", "workload": "Job/(hidden)/(hidden)"}
    assert shown["holders"] == [each | hidden for each in whole["holders"]]
    assert whole["overtakenBy"][0]["object"] == f"Pod/{THEIRS}/twin-0"
    assert shown["overtakenBy"] == [each | hidden for each in whole["overtakenBy"]]
    assert (shown["object"], shown["shapes"]) == (whole["object"], whole["shapes"])
    assert "delete a Job in another namespace" in str(shown["wouldHelp"])
    page = Page(api.client.get("/ui/namespaces/default/podgroups/train", headers=READER).text)
    assert "a job in another namespace 6 cpu running since" in page.text
    assert "a Pod in another namespace was bound" in api.client.get("/ui/nodes/n1", headers=READER).text


@pytest.mark.slow
def test_jobs_ahead_from_other_namespaces_are_shown_without_names(api: Api) -> None:
    theirs = {"namespace": THEIRS, "gpu": 8, "restartPolicy": "Never"}
    first = [node("n1", gpu=8), pod("zzholder", node="n1", **theirs), pod("zzahead", **theirs)]
    for objects in (first, [pod("mine", gpu=8)]):
        api.served.requests.cluster.apply(objects)
        Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + 20 * SECOND)
    path, secrets = "/namespaces/default/pods/mine", secrets_of(api)
    whole, shown = (api.get(f"{GANGER_V1}{path}/why", **user)["wouldHelp"][0] for user in (ADMIN, READER))
    assert (whole["subjects"], whole["rivals"]) == ([f"Pod/{THEIRS}/zzholder"], [f"Pod/{THEIRS}/zzahead"])
    assert (shown["kind"], shown["rivals"]) == ("waitForJobs", ["Pod/(hidden)/(hidden)"])
    page = Page(_request_no_leak(api, secrets, "GET", f"/ui{path}").text)
    for text in ("waiting behind 1 job", shown["change"], "a Pod in another namespace is ahead"):
        assert text in page.text
    assert any("change=addNodes" in link for link in page.links)
    for end in ("/why", "/whatif?change=addNodes", "/whatif?change=waitForJobs"):
        assert _request_no_leak(api, secrets, "GET", f"{GANGER_V1}{path}{end}").is_success
    assert (
        shown["caveat"]
        in Page(_request_no_leak(api, secrets, "GET", f"/ui{path}/whatif?change=addNodes").text).text
    )


def test_tenants_own_manifests_are_not_redacted(api: Api) -> None:
    simulate(api)
    api.served.requests.cluster.apply([pod("a", annotations={"peer": f"{THEIRS}/zzholder"})])
    assert api.get(PODS, **READER) == api.get(PODS, **ADMIN)


@pytest.mark.slow
def test_existing_and_unknown_foreign_names_get_identical_responses(api: Api) -> None:
    def answer(url: str, user: dict[str, str], start: str) -> str:
        reply = api.client.get(url.replace("zz", start), headers=user, follow_redirects=False)
        return f"{reply.status_code} {reply.headers.get('location')} {reply.text}".replace(start, "zz")

    simulate(api)
    for url in (
        *(f"/ui/find?object={each}" for each in ("zzholder", "zzrush", "zzjob", "zzteam", "zzteam/twin-0")),
        "/ui/find?object=zzleef",
        "/ui/pods?after=zzteam/zzm",
        "/ui/namespaces/zzteam",
        "/ui/namespaces/default/pods/zzholder",
        f"{OURS}/pods/zzholder/why",
        f"{GANGER_V1}/namespaces/zzteam/pods/zzrusher/history",
        f"{GANGER_V1}/namespaces/zzteam/pods/zzrusher/rejections",
        f"{GANGER_V1}/attempts?entity=pg/zzteam/zzrush",
        f"{GANGER_V1}/timeline?object=pg/zzteam/zzleaf",
        f"{GANGER_V1}/rejections?object=pg/zzteam/zzrush",
        f"{GANGER_V1}/log?subject=pod/zzteam/zzholder",
        f"{GANGER_V1}/log?subject=ns/zzteam",
        f"{CORE}/namespaces/zzteam",
    ):
        assert answer(url, READER, "zz") == answer(url, READER, "yy"), url
        assert answer(url, ADMIN, "zz") != answer(url, ADMIN, "yy"), url


def test_a_tenant_gets_no_hint_at_other_namespaces_whatever_its_wording(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    hinted = []

    def reworded(namespaces: Sequence[str]) -> str:
        hinted.append(namespaces)
        return f"have a look at {' or '.join(namespaces)}"

    monkeypatch.setattr("ganger.history.lookup.find.found_in_namespaces_text", reworded)
    theirs = [group("twin", 1, namespace=THEIRS), pod("twin", group="twin", namespace=THEIRS)]
    theirs[1]["metadata"]["labels"] = {"batch.kubernetes.io/job-name": "twin"}
    api.served.requests.cluster.apply(theirs)
    kinds = ("pods", "podgroups", "jobs")
    paths = (f"{OURS}/{{}}/twin/", "/ui/namespaces/default/{}/twin/")
    routes = ("", "why", "history", "rejections", "map", "whatif?change=delete")
    urls = [
        (path.format(kind) + route).removesuffix("/") for path, kind, route in product(paths, kinds, routes)
    ]
    urls += (f"{GANGER_V1}/rejections?namespace=default&object={kind}/twin" for kind in kinds)
    for url in urls:
        assert THEIRS not in api.client.get(url, headers=READER).text, url
        assert not hinted, url
    for kind in ("pods", "podgroups"):
        assert f"have a look at {THEIRS}" in api.client.get(f"{OURS}/{kind}/twin/why", headers=ADMIN).text
    reply = api.client.get(f"{GANGER_V1}/rejections?namespace=default&object=jobs/twin", headers=ADMIN)
    assert f"have a look at {THEIRS}" in reply.text


def _record_foreign_name(api: Api) -> Advising:
    """The message of the reader's Pod names a Pod of the other tenant, which is deleted then."""
    theirs = pod("zzbig-llama", cpu="6", node="n1", namespace=THEIRS)
    record = Advising(api.served.cluster.log.store, node("n1"), theirs)
    record.see(refused(pod("a", cpu="4"), "waits for zzbig-llama"))
    record.write([{"type": "DELETED", "object": theirs}])
    record.see(node("n2"))
    api.served.cluster.refresh()
    return record


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("guess", ["zzbig-llama", "zzteam/x", "zzBIG-LLAMA", "pod/zzteam"])
def test_guessing_a_hidden_name_in_query_parameters_reveals_nothing(api: Api, guess: str) -> None:
    _record_foreign_name(api)
    parameters = (
        f"{route.format(namespace='default', kind='pods', name='a')}?{each['name']}="
        for route, operations in api.app.openapi()["paths"].items()
        for each in operations.get("get", {}).get("parameters", ())
        if route.startswith(GANGER_V1) and each["in"] == "query"
    )
    for url in (
        *parameters,
        f"{PODS}?labelSelector=a!=",
        f"{PODS}?watch=true&labelSelector=a!=",
        f"{PODS}/",
        f"{GANGER_V1}/log?subject=pod/default/",
        f"{GANGER_V1}/attempts?entity=pod/default/",
        f"{GANGER_V1}/timeline?object=pod/default/",
        f"{GANGER_V1}/rejections?object=job/default/",
        f"{GANGER_V1}/rejections?reason=waits for ",
        "/ui/namespaces/default/pods/a?x=",
        "/ui/namespaces/default/pods/a/whatif?change=",
        "/ui/find?object=",
        "/ui/pods?after=",
        "/ui?resource=",
        "/ui?from=",
    ):
        right, wrong = (
            api.client.get(url + guess.replace("zz", each), headers=READER).text for each in ("zz", "yy")
        )
        assert right.splitlines() == wrong.replace("yy", "zz").splitlines(), url


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "url", ["/ui", "/ui/find?object=pod/a", "/ui/namespaces/default/pods/a/whatif?change=delete"]
)
def test_redacting_a_message_containing_a_ui_path_leaves_links_intact(api: Api, url: str) -> None:
    record = Advising(api.served.cluster.log.store, node("n1"), pod("b", cpu="6", node="n1"))
    record.see(refused(pod("a", cpu="4"), "see /clusters/default/ui"))
    api.served.cluster.refresh()
    shown, whole = (api.client.get(f"/clusters/default{url}", headers=each) for each in (READER, ADMIN))
    assert Page(shown.raise_for_status().text).links == Page(whole.text).links


def test_malformed_subject_error_is_the_same_for_tenant_and_admin(api: Api) -> None:
    url = f"{GANGER_V1}/log?subject=pod/"
    assert api.refused("GET", url, headers=READER) == api.refused("GET", url, headers=ADMIN)


def test_a_name_stays_hidden_after_its_object_is_pruned(api: Api) -> None:
    cluster = _record_foreign_name(api).cluster
    prune(cluster, cluster.position)
    for url in (PODS, f"{OURS}/pods/a/why", f"{OURS}/pods/a/history", "/ui/namespaces/default/pods/a"):
        assert "waits for (hidden)" in _request_no_leak(api, secrets_of(api), "GET", url).text
    assert 'id="scheduling.fits"' in _request_no_leak(api, secrets_of(api), "GET", "/ui").text


FREE_TEXTS = (
    "zzllama",
    "waits for zzalpaca of zzteam",
    "/zzqueue/zzsub",
    "/ui/namespaces/default/pods/zzpage?at=zzquery",
    "/clusters/zzcluster",
    "blocked by zzgone/zzone, zzrank[0] and zzweb.zzteam.svc\nzzteam_zzjob",
    "0/1 nodes are available: 1 held by zzplugin, zzpart. preemption: zzrest",
    "no room " * 125 + "zzlong" * 9,
)


@pytest.mark.slow
@pytest.mark.parametrize("is_pruned", [False, True])
def test_names_in_scheduler_messages_are_hidden_even_for_unknown_objects(api: Api, is_pruned: bool) -> None:
    record = Advising(api.served.cluster.log.store, node("n1"))
    record.see(*(refused(pod(f"p{number}"), text) for number, text in enumerate(FREE_TEXTS)))
    record.see(node("n2"))
    if is_pruned:
        prune(record.cluster, record.cluster.position)
    api.served.cluster.refresh()
    forms = (f"{OURS}/pods/p{{}}/why", f"{OURS}/pods/p{{}}/history", "/ui/namespaces/default/pods/p{}")
    lists = (PODS,) if is_pruned else (PODS, f"{CORE}/namespaces/default/events")
    of_pods = [each.format(number) for each in forms for number in range(len(FREE_TEXTS))]
    for url in (*lists, *of_pods[:: rounds(3, full=1)]):
        assert "zz" in api.client.get(url, headers=ADMIN).text, url
        _request_no_leak(api, re.compile("zz"), "GET", url)
    for url in ("/ui", "/ui/why"):  # these have only ganger's own words
        assert "zz" not in api.client.get(url, headers=ADMIN).raise_for_status().text, url
        _request_no_leak(api, re.compile("zz"), "GET", url)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("twin-0 waits for big-llama", "twin-0 waits for (hidden)"),
        ('for job llama in "zzteam"', 'for job (hidden) in "(hidden)"'),
        ('pending{namespace="zzteam"} 1', 'pending{namespace="(hidden)"} 1'),
        ("didn't find 't'", "didn't find '(hidden)'"),
        ('2 nodes for job "nodes"', '2 nodes for job "(hidden)"'),
        (
            "17 nodes for job 17, JobSet 20-26 and <18>",
            "17 nodes for job (hidden), JobSet (hidden) and <(hidden)>",
        ),
        ("waits for 模型 and Größe", "waits for (hidden) and (hidden)"),
        ('job 42 waits for plugin "VolumeBinding"', None),
    ],
)
def test_why_summary_hides_foreign_names_in_scheduler_messages(
    api: Api, text: str, shown: str | None
) -> None:
    Advising(api.served.cluster.log.store, node("n1"), refused(_owned(pod("twin-0"), ["42"]), text))
    api.served.cluster.refresh()
    assert api.get(f"{OURS}/pods/twin-0/why", **READER)["summary"] == (shown or text)


def _owned(manifest: Manifest, names: Iterable[str]) -> Manifest:
    owners = [{"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name} for name in names]
    return volumes.with_metadata(manifest, ownerReferences=owners)


@pytest.mark.slow
def test_names_stay_hidden_when_a_namespace_overflows_the_name_index(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.api.tenants.names.WORD_BURST", 100)
    many = [f"zzjob-{number}" for number in range(300)]
    theirs = _owned(pod("zzholder", cpu="6", node="n1", namespace=THEIRS), many)
    record = Advising(api.served.cluster.log.store, node("n1"), theirs)
    record.see(refused(pod("a", cpu="4"), " ".join(many)), refused(pod("b"), "zzalone"))
    api.served.cluster.refresh()
    assert "why" in _filtered_routes(api, record.cluster.position)
    assert "/ui/namespaces/default/pods/a" in _filtered_pages(api, record.cluster.position)
    assert api.get(f"{OURS}/pods/a/why", **READER)["verdict"] == "Unschedulable"


@pytest.mark.slow
def test_names_chosen_by_another_tenant_do_not_alter_why_responses(api: Api) -> None:
    past = simulate(api)[-1]
    urls = [f"{OURS}/{each}/why?level=3&at={past}" for each in ("pods/web", "pods/urgent", "podgroups/train")]
    before = [api.get(url, **READER) for url in urls]
    api.served.requests.cluster.apply(
        [_owned(pod("zzall", namespace=THEIRS), set(WORD.findall(str(before))))]
    )
    assert [api.get(url, **READER) for url in urls] == before


def test_using_a_hidden_name_as_a_pods_node_name_does_not_reveal_it(api: Api) -> None:
    _record_foreign_name(api).see(pod("p", node="zzbig-llama", namespace="third"))
    api.served.cluster.refresh()
    assert api.get(f"{OURS}/pods/a/why", **READER)["summary"] == "waits for (hidden)"


def test_foreign_record_text_is_hidden_even_if_it_starts_with_own_pod(api: Api) -> None:
    record = {"object": f"Pod/{THEIRS}/a", "own": "Pod/default/a", "text": "Pod/default/a blocks llama"}
    shown = _filtered_reply(api, JSONResponse(record)).json()
    assert (shown["own"], shown["text"]) == ("Pod/default/a", "(hidden)")


def test_the_metrics_name_no_tenant(api: Api) -> None:
    simulate(api)
    assert not secrets_of(api).search(api.client.get("/metrics", headers=ADMIN).raise_for_status().text)


def test_words_hidden_in_a_message_stay_in_field_names_and_own_texts(api: Api) -> None:
    record = Advising(api.served.cluster.log.store, node("n1"))
    record.see(refused(pod("a"), "no verdict for a"), refused(pod("b", namespace=THEIRS), "it decides"))
    api.served.cluster.refresh()
    shown = api.get(f"{OURS}/pods/a/why", **READER)
    assert (shown["verdict"], shown["summary"]) == ("Unschedulable", "no (hidden) for a")
    assert "default-scheduler decides" in shown["note"]


def test_fixed_words_of_recorded_scheduler_messages_are_never_redacted() -> None:
    unknown = set()
    for path in (*NATIVE, *FOREIGN.glob("*/*.jsonl*")):
        objects = [each["object"] for each in read_changes(path)]
        known = set(WORD.findall(json.dumps([(each["metadata"], each.get("spec")) for each in objects])))
        for each in objects:
            conditions = each.get("status", {}).get("conditions") or ()
            unknown |= {word for one in conditions for word in WORD.findall(one.get("message", ""))} - known
    assert {word for word in unknown if not is_common_word(word)} == set()


def test_hidden_objects_do_not_count_against_the_search_result_limit(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.history.lookup.search.MAX_SEARCH_CANDIDATES", 2)
    api.served.requests.cluster.apply(
        [pod("etl-nightly"), *(pod(f"etl-{each}", namespace=THEIRS) for each in "abc")]
    )
    api.served.requests.cluster.delete([(kind_named("pod"), "default/etl-nightly")], grace=0)
    assert api.client.get("/ui/find?object=etl", headers=READER).url.path.endswith("/etl-nightly")


def test_name_index_is_built_only_for_a_server_with_tokens(api: Api) -> None:
    simulate(api)
    for policy, is_built in ((AccessPolicy(), False), (api.app.state.policy, True)):
        api.app.state.policy = policy
        api.client.get("/ui", headers=READER).raise_for_status()
        assert ("default" in api.clusters.names) is is_built


def _filtered_reply(api: Api, reply: Response, url: str = "/new") -> httpx2.Response:
    access = UserAccess(api.app.state.policy.authority.authenticate(token_of("ada")))

    async def app(scope: Scope, receive: Receive, send: Send) -> None:
        await TenantFilter(reply)({**scope, "app": api.app, ACCESS_KEY: access}, receive, send)

    theirs = [pod(name, namespace=THEIRS) for name in ("llama", "twin-0")]
    api.served.requests.cluster.apply([*theirs, pod("twin-0"), pod("a", namespace="batch")])
    return TestClient(app).get(url)


@pytest.mark.parametrize("reply", [HTMLResponse("llama"), Response("llama", media_type="text/csv")])
def test_response_type_that_cannot_be_redacted_returns_403_to_a_tenant(api: Api, reply: Response) -> None:
    assert _filtered_reply(api, reply).status_code == 403


def test_error_text_echoes_requested_key_but_hides_other_foreign_keys(api: Api) -> None:
    refusal = Response("zzteam/guess is not zzteam/llama", 400, media_type="text/plain")
    shown = _filtered_reply(api, refusal, "/new?key=zzteam/guess").text
    assert shown == "zzteam/guess is not a job in another namespace"


def test_unknown_fields_of_foreign_records_are_hidden_in_chunked_streams(api: Api) -> None:
    line = json.dumps({"rival": f"Pod/{THEIRS}/llama", "pods": 2, "new": "x", "by_name": {"llama": 1}}) + "\n"
    reply = _filtered_reply(api, StreamingResponse(iter(line), media_type="application/json"))
    assert reply.json() == {"rival": "Pod/(hidden)/(hidden)", "pods": 2, "new": "(hidden)", "by_name": {}}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("Pod default/twin-0 or Pod zzteam/twin-0.", "Pod default/twin-0 or a Pod in another namespace."),
        ("Pods zzteam/a, zzteam/b use 6", "Pods in other namespaces use 6"),
        ("preempted by workload unrecorded/a", "preempted by a workload in another namespace"),
        ("evicts pruned/a", "evicts a job in another namespace"),
        ("reclaimed for <zzteam/llama>", "reclaimed for <a job in another namespace>"),
        ("by pod 0dfe27dd-c579-473d-a533-d5af012b0e4a on n1", "by pod (hidden) on n1"),
        ("volume pvc-0dfe27dd-c579-473d-a533-d5af012b0e4a", "volume (hidden)"),
        ("NewKind/zzteam/a b/c\nd", "NewKind/(hidden)/(hidden)"),
        ("0/3 nodes match Pod's node affinity/selector", None),
        ("didn't match pod affinity/anti-affinity rules", None),
        ("Insufficient nvidia.com/gpu since 2026-01-01T00:00:00Z", None),
        ('cannot get resource "pods/why"', None),
        ("To test one, ask `ganger why cronjob/NAME`.", None),
        ("ganger why rayjob/twin-0 -n default", None),
    ],
)
def test_plain_text_redaction_replaces_only_foreign_names_and_uids(
    api: Api, text: str, shown: str | None
) -> None:
    assert _filtered_reply(api, Response(text, media_type="text/plain")).text == (shown or text)
