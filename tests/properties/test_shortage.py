"""Each figure, node, domain and holder of the shortage that `why` shows follows from the manifests."""

from collections import Counter
from itertools import combinations

import pytest

from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience, Ref
from ganger.interpreting.findings.finding import Fix
from ganger.interpreting.findings.shortage import Horizon, Unit
from ganger.testing.memory_cluster import MemoryCluster
from ganger.why.answer.concluding import conclusions_of
from ganger.why.answer.conclusions import build_explanation
from ganger.why.case.case import Case
from ganger.why.question import findings_with_remedies, why_job
from support.comparing.room_sums import GPU, RoomSums, group_of, node_of, owner_of, shape_of
from support.objects.crowded_pools import ROOT, TEAM, CrowdedPools
from support.objects.ports_and_devices import PortsAndDevices
from support.questions.asking import case_of
from support.suite.rounds import rounds

FOUND_FAULTS = {
    14: "a group repeats the constraint of its parent",
    23: "unhealthy GPUs are not the lasting cause",
    25: "the smaller of two groups is nearer to a start",
    28: "the room at best was not tried",
    52: "a suitable node has no rack",
    61: "a running sibling waits for the rest of its gang",
    120: "the only node of a rack runs a member",
    152: "the end of a running replica would raise the need",
    253: "a gang below its minimum does not end",
    344: "a job is too small for its end to matter",
    450: "each kind of Pod of a replica fits in a rack, but not both kinds",
    615: "a running sibling uses half a node",
    665: "a Job of a tree has lost some of its Pods",
}
WORDS_FOR_TAINTS = {
    "node.kubernetes.io/unschedulable": "cordoned",
    "node.kubernetes.io/not-ready": "not ready",
}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("seed", sorted({*range(rounds(5, full=600)), *FOUND_FAULTS}))
def test_the_shown_shortage_follows_from_the_manifests(seed):
    sums = RoomSums(CrowdedPools(seed).objects)
    root = f"{'CompositePodGroup' if sums.children(ROOT) else 'PodGroup'}/{TEAM}/{ROOT}"
    last_pod = sums.waiting(ROOT)[-1]
    questions = {root: ROOT, f"Job/{TEAM}/{owner_of(last_pod)['name']}": group_of(last_pod)}
    with case_of(sums.objects, root) as first:
        for subject, group in questions.items():
            case = Case(first.cluster, first.state, first.now, Ref.parse(subject)).with_foreign_pods_queued()
            conclusions = conclusions_of(case, findings_with_remedies(case, None))
            print(render_why(build_explanation(conclusions, Audience(TEAM))))
            shortages = [each.shortage for each in conclusions.findings if each.shortage]
            for shortage in shortages:
                check_shortage(sums, shortage, group)
            if len(set(map(shape_of, sums.waiting(ROOT)))) == 1 and not sums.can_start(ROOT, ROOT):
                assert shortages, "equal Pods that lack room can always be counted"


@pytest.mark.parametrize("seed", range(rounds(1, full=60)))
def test_why_answers_for_every_object(seed):
    objects = CrowdedPools(seed).objects
    with case_of(objects, f"PodGroup/{TEAM}/{ROOT}") as case:
        for each in objects:
            if namespace := each["metadata"].get("namespace"):
                ref = Ref.parse(f"{each['kind']}/{namespace}/{each['metadata']['name']}")
                budget = SearchBudget(30 if ref.name == ROOT else 4)
                answer = why_job(case.cluster, ref, now=case.now, budget=budget)
                assert ref.name in str(render_why(answer))


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("seed", sorted({*range(rounds(2, full=60)), 30, 35}))
def test_no_room_from_other_jobs_helps_a_job_that_exceeds_empty_nodes(seed):
    sums = RoomSums(CrowdedPools(seed).objects)
    jobs = {group_of(pod): owner_of(pod)["name"] for pod in sums.waiting(ROOT)}
    for group, job in jobs.items():
        if sums.at(Horizon.IF_EMPTY).can_start(ROOT, group):
            continue
        with case_of(sums.objects, f"Job/{TEAM}/{job}") as case:
            found = findings_with_remedies(case.with_foreign_pods_queued(), SearchBudget(60))
        tested = {each.kind for each in found.remedies if each.proved}
        assert tested.isdisjoint((Fix.WAIT_FOR_JOBS, Fix.DELETE, Fix.RAISE_PRIORITY))


@pytest.mark.parametrize("scarce", ["ports", "devices", "ports and devices"])
@pytest.mark.parametrize("seed", range(rounds(6, ci=20, full=200)))
def test_the_count_of_ports_and_devices_is_what_the_scheduler_binds(seed, scarce):
    drawn = PortsAndDevices(seed, with_ports="ports" in scarce, with_devices="devices" in scarce)
    running = bound_pods(settled(drawn.cluster, drawn.others))
    others = {each["metadata"]["name"]: each for each in drawn.others if each["metadata"]["name"] in running}
    cluster = settled(drawn.cluster, others.values(), drawn.gang())
    ending = {name for name, each in others.items() if each["spec"]["restartPolicy"] == "Never"}
    ended_at = {Horizon.NOW: set(), Horizon.AT_BEST: ending, Horizon.IF_EMPTY: set(others)}

    def count_bound_members(ended):
        staying = settled(drawn.cluster, others.values())
        for name in sorted(ended):
            staying.delete("Pod", f"default/{name}", grace=0)
        staying.settle().apply(drawn.members(drawn.size))
        return len(bound_pods(staying.settle()) - running)

    findings = cluster.why("podgroup/gang", deadline=0).findings
    if "member-0" in bound_pods(cluster):
        assert not findings
        return
    main = findings[0]
    print(main.text)
    if drawn.has_leader:
        if main.shortage and main.shortage.horizon is Horizon.IF_EMPTY:
            assert not bound_pods(settled(drawn.cluster, drawn.gang()))
    elif not main.shortage:
        assert "ResourceClaim" in main.text
        assert not count_bound_members(ended=others), "only a claim that no device matches has no count"
    else:
        horizon = main.shortage.horizon
        assert main.shortage.needed == drawn.size
        assert main.shortage.room == count_bound_members(ended=ended_at[horizon])
        if horizon is not Horizon.IF_EMPTY:
            holders = {Ref.parse(each).name for each in main.objects} & others.keys()
            assert count_bound_members(ended=holders | ended_at[horizon]) == drawn.size, "a holder is missing"


def settled(*batches):
    """Return a cluster in which the scheduler has come to rest after each batch of objects."""
    cluster = MemoryCluster()
    for batch in batches:
        cluster.apply(list(batch))
        cluster.settle()
    return cluster


def bound_pods(cluster):
    return {pod.name for pod in cluster.state.bound_pods()}


def check_shortage(sums, shortage, asked):
    for group, _ in shortage.hopeless:
        assert not sums.at(Horizon.IF_EMPTY).can_start(ROOT, group.name)
    if any(topology.is_pinned for topology in shortage.topology):
        assert not shortage.never  # so the figures hold only while the members run
        sums = RoomSums(sums.objects, pinning=tuple(sums.bound))
    then = sums.at(shortage.horizon)
    assert not then.can_start(ROOT, asked), "a placement exists"
    if shortage.choice:
        check_choice(sums, shortage)
    assert len({each.key for each in shortage.topology}) == len(shortage.topology)
    nodes = around = frozenset(sums.nodes)
    for topology in shortage.topology:
        group = topology.group.name or ROOT
        assert topology.key == sums.topology_key(group)
        assert topology.is_pinned == bool(then.pinning_nodes(group))
        around = nodes
        if topology.domain is not None:
            unlabelled = [node for node in nodes if not sums.label(node, topology.key)]
            assert set(topology.unlabelled) == RowJudge(sums, shortage, shortage.rows[0], unlabelled).usable
            nodes = then.open_domains(group, nodes)[topology.domain]
    for row in shortage.rows:
        judge = RowJudge(sums, shortage, row, nodes)
        judge.check_nodes()
        judge.check_figures()
        if shortage.topology and shortage.topology[-1].domain is None:
            assert list(row.domains) == list(sums.domains(shortage.topology[-1].key, row.usable))
        else:
            assert row.room[shortage.horizon] < row.needed
            judge.check_holders()
    if shortage.topology:
        check_best_domain(sums, shortage, around)
    for part, count in shortage.groups.items():
        assert 0 < count <= len(sums.waiting(part.name))
        assert sums.children(part.name) or count == sums.missing(part.name)
    for unusable in shortage.unusable_elsewhere:
        elsewhere = RowJudge(sums, shortage, shortage.rows[0], around - set(nodes))
        assert set(unusable.names) <= elsewhere.selected - elsewhere.usable


def check_choice(sums, shortage):
    groups = [each.name for each in shortage.choice.groups]
    parent = sums.path(groups[0])[1]
    assert groups == list(filter(sums.missing, sums.children(parent)))
    assert shortage.choice.needed == max(sums.missing(parent), 1)
    if shortage.choice.needed == 1 and not sums.pinning_nodes(parent):
        pods = {group: Counter(map(shape_of, sums.waiting(group))) for group in groups}
        (shown,) = {group for part in shortage.rows[0].parts for group in sums.path(part.name)} & set(groups)
        assert not any(pods[group] < pods[shown] for group in groups), "a smaller group is nearer to a start"


def check_best_domain(sums, shortage, nodes):
    """Check that no domain is nearer to a start than the named one, unless it can never have enough."""
    topology = shortage.topology[-1]
    group = topology.group.name or ROOT
    domains = sums.at(shortage.horizon).open_domains(group, nodes)
    if topology.domain is None:
        assert not set(domains).intersection(*(row.domains for row in shortage.rows))
        return
    fitting = Counter(topology.replicas.fitting if topology.replicas else ())

    def has_room(domain, horizon, copies):
        then = sums.at(horizon)
        free = then.free_beside(then.bound)
        return any(then.fits(way * copies, free) for way in then.ways(group, domains[domain]))

    if topology.replicas:
        assert fitting.total() < len(topology.replicas.groups)
        for name in domains:
            assert has_room(name, shortage.horizon, fitting[name]), "fewer groups fit"
            assert not has_room(name, shortage.horizon, fitting[name] + 1), "more groups fit"
            assert not (topology.replicas.need_own_domains and has_room(name, Horizon.IF_EMPTY, 2))
    if len(set(map(shape_of, sums.waiting(group)))) > 1:
        return  # domains have no order for different Pods
    (row,) = shortage.rows
    later = Horizon.AT_BEST if shortage.horizon is Horizon.NOW else Horizon.IF_EMPTY
    hopeful = [name for name in domains if has_room(name, later, fitting[name] + 1)]
    rooms = {}
    for name, inside in domains.items():
        room = RowJudge(sums, shortage, row, inside).room_per_node(shortage.horizon).total()
        rooms[name] = room - fitting[name] * row.needed
    assert topology.domain in (hopeful or domains)
    assert rooms[topology.domain] == max(rooms[name] for name in hopeful or domains)
    roomier = {name for name in domains if rooms[name] > rooms[topology.domain]}
    assert set(topology.passed_over) == roomier - set(fitting)


def shapes_of_part(sums, group, count):
    """Return the Pods that `count` means: all that the group lacks, or all of one shape."""
    shapes = list(map(shape_of, sums.waiting(group)))
    if count != max(sums.missing(group), 1):
        shapes = [shape for shape in shapes if shapes.count(shape) == count]
        assert 0 < len(shapes) < sums.missing(group)
    return shapes[:count]


class RowJudge:
    """Recounts a row on `nodes`. Different Pods in one row count with the least that each requests."""

    def __init__(self, sums, shortage, row, nodes):
        self.sums = sums
        self.row = row
        self.horizon = shortage.horizon
        replicas = [part for each in shortage.topology if each.replicas for part in each.replicas.groups]
        self.rivals = [part.name or ROOT for part in row.beside if part not in replicas]
        self.groups = {part.name or ROOT: count for part, count in row.parts.items()}
        self.shapes = [shape for part in self.groups.items() for shape in shapes_of_part(sums, *part)]
        least = tuple(map(min, zip(*(shape.requests for shape in self.shapes), strict=True)))
        self.shape = self.shapes[0]._replace(requests=least)
        if row.unit is Unit.AMOUNT:
            selecting = (each for each in self.shapes if each.pool == row.selector.removeprefix("pool="))
            self.shape = max(selecting, key=lambda each: each.tolerated)._replace(requests=least)
        self.staying = {when: sums.at(when).bound for when in Horizon}
        self.free = {when: sums.free_beside(pods) for when, pods in self.staying.items()}
        self.sizes = sums.free_beside(pod for pod in sums.bound if owner_of(pod)["kind"] == "DaemonSet")
        self.selected = sums.selected(self.shape, nodes)
        self.large = {node for node in self.selected if self.shape.amounts <= self.sizes[node]}
        self.usable = sums.allowed(self.shape, self.large)

    def room_in(self, free, resources=None):
        if self.row.unit is Unit.AMOUNT:
            return free[self.row.resource]
        if self.rivals:
            resources = [self.row.resource]
        return min(free[name] // self.shape.amounts[name] for name in resources or self.shape.amounts)

    def room_per_node(self, horizon, resources=None):
        return Counter({node: self.room_in(self.free[horizon][node], resources) for node in self.usable})

    def room_taken_by_own_parts(self):
        pods = [pod for group in self.rivals for pod in self.sums.waiting(group)]
        others = [shape for shape in map(shape_of, pods) if shape not in self.shapes]
        by_rivals = sum(self.room_in(shape.amounts) for shape in others)
        earlier_replicas = len(self.row.beside) - len(self.rivals)
        return by_rivals + earlier_replicas * (self.row.needed + by_rivals)

    def check_nodes(self):
        row = self.row
        assert row.selector.removeprefix("pool=") == self.shape.pool
        assert set(row.gpus) == self.shape.amounts.keys() & {GPU}
        assert sorted(row.usable) == sorted(self.usable)
        has_two_causes = not (self.large or self.sums.allowed(self.shape, self.selected))
        closed = self.selected if has_two_causes else self.large - self.usable
        assert sorted(name for each in row.closed for name in each.names) == sorted(closed)
        too_small = [name for each in row.too_small for name in each.names]
        assert sorted(too_small) == sorted(self.selected - self.large - closed)
        assert not row.reserved
        for nodes in row.closed:
            for name in nodes.names:
                taints = self.sums.closing_taints(self.shape, name)
                assert any(WORDS_FOR_TAINTS.get(taint, taint) in nodes.trait for taint in taints)
        for nodes in row.too_small:
            for name in nodes.names:
                self.check_small_node(name, nodes.trait)

    def check_small_node(self, name, trait):
        lacking = self.shape.amounts - self.sizes[name]
        unhealthy = int(self.sums.nodes[name]["status"]["capacity"].get(GPU, 0)) - self.sizes[name][GPU]
        if 0 < lacking[GPU] <= unhealthy:
            assert trait.startswith(f"{unhealthy} unhealthy GPU")
        else:
            assert any(resource in trait for resource in lacking)

    def check_figures(self):
        row = self.row
        assert row.requests.items() <= self.shape.amounts.items()
        taken = self.room_taken_by_own_parts()
        assert row.room == {when: max(self.room_per_node(when).total() - taken, 0) for when in row.room}
        assert row.room.keys() >= {Horizon.NOW, Horizon.IF_EMPTY}
        room = self.room_per_node(self.horizon)
        assert self.room_per_node(self.horizon, row.requests) == room, "an unnamed resource limits the room"
        assert row.largest == self.most_of(self.sums.free_beside([]), self.selected)
        assert row.largest_after_daemons == self.most_of(self.sizes, self.selected)
        assert row.in_use == sum(room[node] < self.room_in(self.sizes[node]) for node in self.usable)
        if row.unit is Unit.AMOUNT:
            assert row.needed == sum(shape.amounts[row.resource] for shape in self.shapes)
            return
        assert row.needed == len(self.shapes)
        peers = [pod for pod in self.staying[Horizon.IF_EMPTY] if group_of(pod) in self.groups]
        assert row.placed == sum(node_of(pod) in self.usable for pod in peers)
        if row.unit is Unit.NODES:
            assert all(self.room_in(self.sizes[node]) == 1 for node in self.usable)
        if self.horizon is not Horizon.IF_EMPTY:
            self.check_nearest_nodes()

    def most_of(self, free, nodes):
        return max((free[node][self.row.resource] for node in nodes), default=0)

    def check_nearest_nodes(self):
        row = self.row
        free = self.free[self.horizon]
        lacking = {node: set(self.shape.amounts - free[node]) & {GPU, row.resource} for node in self.usable}
        near = [node for node in self.usable if lacking[node] == {row.resource} and free[node][row.resource]]
        assert row.nearest_free == self.most_of(free, near)
        assert set(row.nearest) == {node for node in near if free[node][row.resource] == row.nearest_free}

    def check_holders(self):
        """Check that the end of each holder gives room, and that their ends together give all the room."""
        there = [pod for pod in self.staying[self.horizon] if node_of(pod) in self.usable]
        others = [pod for pod in there if pod not in self.staying[Horizon.IF_EMPTY]]
        named = []
        for holder in self.row.holders:
            pods = [pod for pod in others if self.belongs_to(pod, holder.job)]
            assert holder.amount == sum(shape_of(pod).amounts[holder.resource] for pod in pods) > 0
            assert holder.stays == holder.is_service == (owner_of(pods[0])["kind"] == "StatefulSet")
            ending = [pod for pod in others if holder.stays or not self.sums.stays(pod, Horizon.AT_BEST)]
            assert any(self.gives_room(pods, ending, node_of(pod)) for pod in pods), holder
            named += pods
        free = self.sums.free_beside(pod for pod in there if pod not in named)
        later = Horizon.AT_BEST if self.horizon is Horizon.NOW else Horizon.IF_EMPTY
        for node, room in self.room_per_node(later).items():
            assert self.room_in(free[node], self.row.requests) >= room, f"a holder on {node} is not named"

    def belongs_to(self, pod, job):
        groups = self.sums.path(group_of(pod))
        return ROOT in groups if job is None else job.name in (owner_of(pod)["name"], *groups)

    def gives_room(self, pods, ending, node):
        """Return True if the end of `pods` gives room on `node`, after the end of some Pods of `ending`."""
        freed = sum((shape_of(pod).amounts for pod in pods if node_of(pod) == node), Counter())
        others = [shape_of(pod).amounts for pod in ending if node_of(pod) == node and pod not in pods]
        subsets = (subset for size in range(len(others) + 1) for subset in combinations(others, size))
        frees = (sum(subset, self.free[self.horizon][node]) for subset in subsets)
        return any(self.room_in(free + freed) > self.room_in(free) for free in frees)
