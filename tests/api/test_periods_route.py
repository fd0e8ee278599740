"""`/periods` lists the waits, runs and ends of all jobs."""

import threading

import pytest
from msgspec.structs import replace

import ganger
from ganger.audit.all_periods import entries, shared_list
from ganger.audit.all_periods.pages import FORBIDDEN_NOTE, PeriodFilter, list_periods
from ganger.audit.periods import examination
from ganger.domain.kube.times import rfc3339
from ganger.exporting.retention import prune
from support.objects.build import composite, group, node, pod
from support.paths import REPO
from support.running.api_world import GANGER_V1, Api
from support.running.live_cluster import Live
from support.running.tokens import bearer, require_tokens

PERIODS = f"{GANGER_V1}/periods"


def job(name, seconds=100_000, **spec):
    annotations = {"ganger.dev/run-seconds": str(seconds)}
    return pod(name, gpu=8, restartPolicy="Never", annotations=annotations, **spec)


def with_metadata(manifest, **fields):
    return manifest | {"metadata": manifest["metadata"] | fields}


@pytest.fixture
def live(sqlite_store, api):
    return Live(sqlite_store).apply(node("n1", gpu=8), node("n2", gpu=8))


@pytest.fixture
def read(api, live):
    def read_page(query="", **options):
        live.wait(60)
        api.served.cluster.refresh()
        api.served.cluster.clock.advance_to(live.clock.now())
        return api.get(f"{PERIODS}?{query}", **options)

    return read_page


@pytest.fixture
def examined(monkeypatch):
    """The names of the jobs whose periods were computed, once for each time."""
    names = []
    periods_of_jobs = entries.periods_of_jobs

    def counted(jobs):
        names.extend(each.excerpt.ref.name for each in jobs)
        return periods_of_jobs(jobs)

    monkeypatch.setattr(entries, "periods_of_jobs", counted)
    return names


def states(page):
    return [(each["job"].rpartition("/")[2], each["state"]) for each in page["items"]]


def last_states(page):
    return {each["job"]: each["state"] for each in page["items"]}


def test_jobs_are_whole_jobs(live, read):
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "sweep", "uid": "u-1", "controller": True}
    owned = [
        with_metadata(pod(f"sweep-{each}"), ownerReferences=[owner], labels={"id": "7"}) for each in range(2)
    ]
    leaves = [each for name in "ab" for each in (group(name, 1, parent="tree"), job(f"{name}-0", group=name))]
    live.apply(*leaves, composite("tree", 2), *owned, pod("early-0", group="early"))

    page = read()

    assert last_states(page) == {
        "CompositePodGroup/default/tree": "running",
        "Job/default/sweep": "running",
        "PodGroup/default/early": "waiting",
    }
    assert {(each["job"], each["uid"]) for each in read("labelSelector=id%3D7")["items"]} == {
        ("Job/default/sweep", "u-1")
    }


def test_group_that_gets_its_parent_late_ends_and_the_tree_begins(live, read):
    live.apply(group("a", 1, parent="tree"), job("a-0", group="a"))
    first = read()
    live.apply(composite("tree", 1))

    rest = read(f"cursor={first['cursor']}")

    assert states(first) == [("a", "waiting")]
    assert last_states(rest) == {"PodGroup/default/a": "unknown", "CompositePodGroup/default/tree": "running"}
    assert states(read()) == states(first) + states(rest)


def test_jobs_with_one_name_have_their_own_uid_and_labels(live, read):
    for number in "12":
        live.apply(with_metadata(group("g", 2), labels={"id": number})).wait(60)
        live.delete("PodGroup/default/g").wait(60)

    first, second = (read(f"labelSelector=id%3D{number}") for number in "12")

    assert states(first) == states(second) == [("g", "waiting"), ("g", "deleted")]
    assert len({each["uid"] for each in first["items"] + second["items"]}) == 2


def test_since_lists_the_periods_under_way(live, read):
    live.apply(job("done", 100, node="n1"), job("long", node="n2")).wait(600)
    live.apply(job("next", 900), group("short", 2)).wait(600)
    since = rfc3339(live.clock.now())
    live.wait(600)

    page = read(f"since={since}")

    assert states(page) == [
        ("long", "running"),
        ("next", "running"),
        ("short", "waiting"),
        ("next", "succeeded"),
    ]
    assert states(read(f"since={since}&until={since}")) == states(page)[:3]
    first = read(f"since={since}&limit=1")
    assert states(first) + states(read(f"since={since}&after={first['next']}")) == states(page)


def test_item_is_listed_only_when_it_is_final(api, live, read):
    cursor = read()["cursor"]
    live.apply(group("g", 2))
    api.served.cluster.refresh()
    early = api.get(f"{PERIODS}?cursor={cursor}")

    assert early["items"] == []
    assert states(read(f"cursor={early['cursor']}")) == [("g", "waiting")]


def test_paging_examines_each_job_once(live, read, examined):
    for number in range(6):
        live.apply(job(f"j{number}", 50)).wait(100)
    page, pages = read("limit=1"), 1
    while page["next"] is not None:
        live.apply(node(f"m{pages}"))
        page, pages = read(f"limit=1&cursor={page['cursor']}"), pages + 1

    assert pages >= 12
    assert sorted(examined) == [f"j{number}" for number in range(6)]


def test_wait_is_not_examined_again_while_nothing_happens(live, read, examined):
    live.apply(group("g", 3), *(job(f"g-{each}", group="g") for each in range(3)))
    page = read()
    for _ in range(3):
        page = read(f"cursor={page['cursor']}")

    assert read()["items"]
    assert examined == ["g"]


def test_order_of_blockers_follows_the_time_although_nothing_happens(live, read):
    live.apply(job("stays", node="n1"), job("left", node="n2")).wait(10)
    live.apply(group("g", 2), *(job(f"g-{each}", group="g") for each in range(2))).wait(600)
    live.delete("Pod/default/left", grace=0).apply(job("came", node="n2"))

    def blockers():
        (wait,) = (each["period"] for each in read()["items"] if each["job"] == "PodGroup/default/g")
        return [each.rpartition("/")[2] for each in wait["blockers"]]

    assert blockers() == ["stays", "left", "came"]
    live.wait(600)
    assert blockers() == ["stays", "came", "left"]


def test_wait_is_not_examined_again_while_other_jobs_come_and_go(live, read, examined):
    live.apply(job("a"), job("b"))
    live.wait(1)
    live.apply(job("waits"))
    live.wait(4_000)
    page = read()
    examined.clear()

    for number in range(3):
        live.apply(
            pod(f"small-{number}", restartPolicy="Never", annotations={"ganger.dev/run-seconds": "90"})
        )
        page = read(f"cursor={page['cursor']}")
        assert (f"small-{number}", "running") in states(page)

    assert "waits" not in examined


def test_wait_is_examined_only_from_its_last_turn_on(live, read, monkeypatch):
    def relabel(number):
        live.apply(node("n1", gpu=8, labels={"zone": f"z{number}"}))

    live.apply(pod("waits", nodeSelector={"zone": "none"}))
    for number in range(5):
        live.wait(60)
        relabel(number)
    cursor = read()["cursor"]
    positions, examine, head = [], examination.examine, live.cluster.position
    monkeypatch.setattr(
        examination, "examine", lambda case: positions.append(case.state.position) or examine(case)
    )

    relabel(5)
    read(f"cursor={cursor}")

    assert positions
    assert min(positions) > head


def test_other_jobs_that_change_nothing_lead_to_few_examinations(live, read, monkeypatch):
    live.apply(job("a"), job("b"))
    live.wait(1)
    live.apply(job("waits"))
    for number in range(20):
        live.wait(2)
        live.apply(pod(f"service-{number}", cpu="10m", restartPolicy="Always"))
    times, examine = [], examination.examine
    monkeypatch.setattr(examination, "examine", lambda case: times.append(case.now) or examine(case))

    assert states(read()).count(("waits", "waiting")) == 1
    assert 3 <= len(times) <= 8


def test_new_server_examines_only_the_jobs_that_can_have_an_item(sqlite_store, live, read, examined):
    live.apply(job("done", 50, node="n1"), job("long", node="n2"), group("short", 2)).wait(600)
    cursor = read()["cursor"]
    live.apply(job("new")).wait(60)
    examined.clear()
    other = Api(sqlite_store)
    other.served.cluster.clock.advance_to(live.clock.now())

    page = other.get(f"{PERIODS}?cursor={cursor}")
    other.clusters.close()

    assert (last_states(page), sorted(examined)) == ({"Pod/default/new": "running"}, ["new", "short"])


@pytest.fixture
def small_memory(monkeypatch):
    monkeypatch.setattr(shared_list, "MAX_NAMES", 2)
    monkeypatch.setattr(shared_list, "_RECENT_READERS", 1)


def test_forgotten_jobs_are_found_again(small_memory, live, read, examined):
    for number in range(6):
        live.apply(job(f"j{number}", 50)).wait(100)
    whole = read()
    assert read(f"cursor={whole['cursor']}")["items"] == []

    assert read()["items"] == whole["items"]
    assert examined.count("j0") == 2


def test_list_needs_no_lock_of_the_writer(api, live, read):
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "u-1", "controller": True}
    live.apply(group("g", 3), *(job(f"g-{each}", group="g") for each in range(3)))
    live.apply(with_metadata(job("j-0"), ownerReferences=[owner])).wait(60)
    api.served.cluster.refresh()
    api.served.cluster.clock.advance_to(live.clock.now())
    pages = []
    reader = threading.Thread(target=lambda: pages.append(api.get(PERIODS)))

    with api.served.cluster.lock:
        reader.start()
        reader.join(20)
        found = list(map(last_states, pages))

    assert found == [{"PodGroup/default/g": "waiting", "Job/default/j": "running"}]


def test_tenant_gets_own_jobs_without_hidden_names(api, live, read, tmp_path):
    live.apply(*(job(f"secret-{each}", namespace="theirs") for each in range(2))).wait(60)
    live.apply(job("mine"))
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})

    page = read(**bearer("ada"))

    (item,) = page["items"]
    assert item["period"]["cause"]["code"] == "scheduling.resources"
    assert set(item["period"]["blockers"]) == {"Pod/(hidden)/(hidden)"}
    assert "secret" not in str(page)
    assert "theirs" not in str(page)
    assert read(f"cursor={page['cursor']}", **bearer("ada"))["items"] == []
    assert api.client.get(f"{PERIODS}?namespace=theirs", headers=bearer("ada")).status_code == 403


def test_reader_who_may_not_ask_why_gets_no_cause(live):
    live.apply(job("a"), job("b")).wait(60).apply(job("c")).wait(60)
    shared = shared_list.SharedPeriodList(live.cluster)

    allowed, forbidden = (
        list_periods(shared, PeriodFilter(may_ask_why=may)).page for may in (lambda _: True, lambda _: False)
    )

    wait = allowed.items[-1].period
    assert (wait.cause.code, len(wait.blockers)) == ("scheduling.resources", 2)
    assert forbidden.items[-1].period == replace(wait, cause=None, blockers=())
    assert (allowed.notes, forbidden.notes) == ((), (FORBIDDEN_NOTE,))


def test_pruned_log_lists_what_was_under_way_and_refuses_an_older_place(api, live, read):
    live.apply(job("done", 50, node="n1"), job("long", node="n2"), group("short", 2)).wait(600)
    old = read("limit=1")
    live.apply(node("m")).wait(60).apply(job("new"))
    prune(live.cluster, live.cluster.state.pods["default/new"].arrival)

    first = read("limit=1")

    assert states(first) == [("long", "running"), ("short", "waiting")]
    assert last_states(read(f"after={first['next']}")) == {"Pod/default/new": "running"}
    for query in (f"cursor={old['cursor']}", f"after={old['next']}"):
        assert api.refused("GET", f"{PERIODS}?{query}")[0] == 410


@pytest.mark.parametrize(
    "query", ["labelSelector=a%3D%3D%3Db", "cursor=x.1", "cursor=.1", "since=never", "limit=0"]
)
def test_bad_parameter_is_named(api, live, query):
    code, _, message = api.refused("GET", f"{PERIODS}?{query}")

    assert (code, query.partition("=")[0] in message) == (400, True)


def test_python_lists_a_file_to_its_end():
    with ganger.open(REPO / "examples/incidents/too-few-gpus.jsonl") as cluster:
        items = cluster.periods(namespace="research").items
        for job_name in {each.job for each in items}:
            life = cluster.story(job_name).life
            own = [each for each in items if each.job == job_name]
            assert tuple(each.period for each in own if each.period) == life.periods
            assert own[-1].state == life.state

    assert "PodGroup/research/llama-pretrain" in {each.job for each in items}


def test_item_keeps_its_uid_and_labels_when_the_group_comes_late(live, read):
    live.apply(with_metadata(job("g-0", group="g"), labels={"of": "pod"}))
    first = read()
    live.apply(with_metadata(group("g", 1), labels={"of": "group"}))

    sent = first["items"] + read(f"cursor={first['cursor']}")["items"]

    identities = [[(each["uid"], each["labels"]) for each in items] for items in (sent, read()["items"])]
    assert identities[0] == identities[1]
    assert [each["labels"] for each in sent] == [{"of": "pod"}, {"of": "group"}]


def test_group_that_follows_its_pods_at_once_gives_its_labels(live, read):
    live.apply(job("g-0", group="g")).wait(2).apply(with_metadata(group("g", 1), labels={"of": "group"}))

    assert states(read("labelSelector=of%3Dgroup")) == [("g", "waiting"), ("g", "running")]


def test_activity_selects_the_waits_and_wide_adds_their_figures(api, live, read):
    live.apply(job("done", 100), group("short", 2), job("short-0", group="short")).wait(600)
    assert {state for _, state in states(read("activity="))} == {"waiting", "running", "succeeded"}
    assert "wide" not in read()["items"][0]

    (item,) = read("activity=waiting&wide=true")["items"]

    assert item["job"] == "PodGroup/default/short"
    assert item["wide"] == {"seconds": 780, "teardown": False, "merged": False, "gpus": 8, "queue": None}
    assert api.client.get(f"{PERIODS}?activity=wait").status_code == 400
