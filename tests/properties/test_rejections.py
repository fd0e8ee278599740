"""The list of rejections, its filters, pages and counts agree with a plain scan of the exported log."""

import io
import json
from random import Random
from typing import NamedTuple

import msgspec
import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from ganger.audit import rejections_of_period
from ganger.audit.rejections import Paging, RejectionFilter, find_rejections
from ganger.domain.events import GroupAttempted, SchedulerConfigured
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339_micro
from ganger.exporting.retention import prune
from ganger.interpreting.describing.rejection_reasons import attempt_reasons
from ganger.store.files.archive import export_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, composite, group, node, pod
from support.running.advising import Advising, refused
from support.suite.rounds import rounds

NAMESPACES = ("default", "lab")
TREE = ("CompositePodGroup/{}/tree", "PodGroup/{}/left", "PodGroup/{}/right")
OBJECTS = (*TREE, "PodGroup/{}/flat", "Pod/{}/single")
VAGUE = ("pod group is unschedulable",)
REASONS = {
    "0/2 nodes are available: 2 Insufficient cpu.": ("Insufficient cpu",),
    "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint(s).": ("Insufficient cpu",),
    "0/2 nodes are available: 1 Insufficient cpu, 1 Too many pods.": ("Insufficient cpu", "Too many pods"),
    "0/2 nodes are available: 2 node(s) had untolerated taint(s).": ("node(s) had untolerated taint(s)",),
    "pod group is unschedulable, minCount (3) cannot be satisfied: 1 scheduled, 0 remaining": VAGUE,
}


class Scanned(NamedTuple):
    position: int
    at: int
    gang: str
    reasons: tuple[str, ...]
    pods: tuple[str, ...] = ()

    @property
    def namespace(self):
        return self.gang.split("/")[1]


def manifests():
    for namespace in NAMESPACES:
        yield composite("tree", 2, namespace=namespace)
        for name in ("left", "right"):
            template = {"workloadName": "job", "templateName": name}
            yield group(
                name, 3, namespace=namespace, parentCompositePodGroupName="tree", workloadRef=template
            )
        yield group("flat", 3, namespace=namespace)
        for name in ("left", "right", "flat"):
            for index in range(3):
                yield pod(f"{name}-{index}", cpu="2", group=name, namespace=namespace)
        yield pod("single", cpu="3", gpu=1, namespace=namespace)


def simulate(log, random):
    """Return a cluster that slowly gets nodes, and whose scheduler repeats its attempts."""
    clock = VirtualClock(VIRTUAL_START_US)
    log.append([encode_event_for_append(SchedulerConfigured(retry="byClock"), actor="test")], at=clock.now())
    cluster = Cluster.open(log.store, log.stream, clock=clock)
    cluster.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "lab"}}, *manifests()])
    for number in range(3):
        cluster.apply([node(f"n{number}", cpu=random.choice("124"), gpu=random.randint(0, 1))])
        Worker(cluster).advance(clock, clock.now() + random.randint(2, 15) * SECOND)
    assert any("sameAs" in event["payload"] for event in exported_events(cluster))
    return cluster


def record(log, random):
    """Return a record with advice, in which the verdicts of several gangs are interleaved."""
    recorder = Advising(log.store, node("n1"), *manifests(), stream=log.stream)
    pods = [each for each in manifests() if each["kind"] == "Pod"]
    for _ in range(12):
        verdicts = [refused(each, random.choice(list(REASONS))) for each in random.sample(pods, 8)]
        recorder.see(*verdicts, after_us=random.choice((0, 1, 2, 5, 6)) * SECOND)
    assert recorder.advice
    return recorder.cluster


def exported_events(cluster):
    file = io.BytesIO()
    export_log(cluster.log, file)
    return [line["event"] for line in map(json.loads, file.getvalue().splitlines()) if "event" in line]


def scan_attempts(events, unpruned_events):
    for event in events:
        attempt = event["payload"]
        if event["type"] == "GroupAttempted" and attempt["outcome"] != "scheduled":
            findings = unpruned_events[attempt.get("sameAs", event["position"]) - 1]["payload"]
            reasons = attempt_reasons(msgspec.convert(findings, GroupAttempted))
            yield Scanned(event["position"], event["at"], attempt["entity"], reasons)


def scan_verdicts(events):
    together = []
    for event in (each for each in events if each["type"] == "VerdictObserved"):
        verdict = event["payload"]
        gang = f"PodGroup/{verdict['group']}" if "group" in verdict else verdict["subject"]
        new = Scanned(
            event["position"], event["at"], gang, REASONS[verdict["message"]], (verdict["subject"],)
        )
        last = next((each for each in reversed(together) if each[0].gang == gang), None)
        if last and new.at - last[-1].at <= 5 * SECOND and all(each.pods != new.pods for each in last):
            last.append(new)
        else:
            together.append([new])
    for verdicts in together:
        first_cause = next((each.reasons for each in verdicts if each.reasons != VAGUE), VAGUE)
        exact = [each._replace(reasons=first_cause) if each.reasons == VAGUE else each for each in verdicts]
        for reasons in {each.reasons for each in exact}:
            same = [each for each in exact if each.reasons == reasons]
            yield same[0]._replace(pods=tuple(each.pods[0] for each in same))


def draw_filter(random, events, scanned):
    """Return a filter, and those of the scanned rejections that pass it."""
    fields = {}
    first, last = sorted(random.choices(events, k=2), key=lambda event: event["position"])
    period = random.choice(("all", "positions", "times"))
    if period == "positions":
        fields.update(since=str(first["position"]), until=str(last["position"]))
        scanned = [each for each in scanned if first["position"] <= each.position <= last["position"]]
    if period == "times":
        fields.update(since=rfc3339_micro(first["at"]), until=rfc3339_micro(last["at"]))
        scanned = [each for each in scanned if first["at"] <= each.at <= last["at"]]
    namespace = random.choice(NAMESPACES)
    if random.random() < 0.3:
        fields.update(random.choice(({"namespace": namespace}, {"can_see_namespace": namespace.__eq__})))
        scanned = [each for each in scanned if each.namespace == namespace]
    if scanned and random.random() < 0.3:
        fields["reason"] = random.choice(random.choice(scanned).reasons)
        scanned = [each for each in scanned if fields["reason"] in each.reasons]
    if random.random() < 0.5:
        recorded_pods = [name for each in scanned[:3] for name in each.pods]
        subject = random.choice((*OBJECTS, *recorded_pods)).format(namespace)
        tree = [each.format(namespace) for each in TREE]
        gangs = tree if subject in tree else [subject]
        fields["object"] = Ref.parse(subject)
        scanned = [each for each in scanned if each.gang in gangs or subject in each.pods]
    return RejectionFilter(**fields), scanned


def read_pages(cluster, wanted, limit, *, newest_first):
    cursor = {}
    while True:
        page = find_rejections(
            cluster, wanted, paging=Paging(limit=limit, newest_first=newest_first, **cursor)
        )
        assert page.items or not cursor
        yield from ((each.position, parse_rfc3339(each.time), each.gang, each.reasons) for each in page.items)
        if page.next is None:
            return
        assert len(page.items) == limit
        cursor = {"before" if newest_first else "after": page.next}


def check_counts(cluster, wanted, scanned, by):
    gangs_by_name = {}
    for each in scanned:
        for name in each.reasons if by == "reason" else [getattr(each, by)]:
            gangs_by_name.setdefault(name, []).append(each.gang)
    expected = sorted((-len(gangs), name, len(set(gangs))) for name, gangs in gangs_by_name.items())
    counts = find_rejections(cluster, wanted, by=by)
    assert [(-each.rejections, each.name, each.gangs) for each in counts.items] == expected
    assert (counts.rejections, counts.gangs) == (len(scanned), len({each.gang for each in scanned}))


@pytest.mark.slow(one_in=8, ci_one_in=3)
@pytest.mark.parametrize("is_pruned", [False, True], ids=["whole", "pruned"])
@pytest.mark.parametrize("make_cluster", [simulate, record])
@settings(max_examples=rounds(2, full=30), phases=[Phase.generate])  # a smaller seed is no simpler
@given(seed=st.integers(0))
def test_rejections_agree_with_a_scan_of_the_exported_log(new_log, make_cluster, is_pruned, seed):
    random = Random(seed)
    cluster = make_cluster(new_log(), random)
    unpruned_events = exported_events(cluster)
    if is_pruned:
        prune(cluster, int(len(unpruned_events) * random.uniform(0.5, 0.8)))
    events = exported_events(cluster)
    assert (len(events) < len(unpruned_events)) == is_pruned
    scanned = sorted([*scan_attempts(events, unpruned_events), *scan_verdicts(events)])
    questions = [(RejectionFilter(), scanned), *(draw_filter(random, events, scanned) for _ in range(8))]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(rejections_of_period, "_FIRST_STEP", random.randint(5, 50))
        for wanted, selected in questions:
            expected = [each[:4] for each in selected]
            limit = random.randint(1, 3) + len(selected) // 5
            assert list(read_pages(cluster, wanted, limit, newest_first=False)) == expected, wanted
            assert list(read_pages(cluster, wanted, limit, newest_first=True)) == expected[::-1], wanted
            check_counts(cluster, wanted, selected, random.choice(("reason", "namespace", "gang")))
