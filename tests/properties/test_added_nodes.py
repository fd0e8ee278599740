"""A reader adds nodes by the words of a tested remedy alone, and the gang starts. The judge counts room."""

import re
from collections import Counter
from random import Random
from typing import NamedTuple

import pytest

from support.objects.trees_of_jobs import REFUSED, ROOT, root
from support.questions.asking import answer
from support.questions.creating import spec_of, thing
from support.suite.rounds import rounds

GPU, RACK = "nvidia.com/gpu", "example.com/rack"
TAINT = {"key": "team", "value": "ml", "effect": "NoSchedule"}
DEFAULT_MAX_PODS = 110


class Node(NamedTuple):
    """Memory is in GiB."""

    size: dict
    labels: dict
    is_tainted: bool = False


def quantities(amounts):
    return {name: f"{amount}Gi" if name == "memory" else str(amount) for name, amount in amounts.items()}


class Gangs:
    """One gang, on any nodes or in one rack, or a tree of gangs that each need a rack."""

    def __init__(self, seed):
        random = Random(seed)
        self.count = 2 if seed % 3 == 2 else 1
        self.needs_rack = seed % 3 > 0
        self.size = random.randint(2, 4)
        self.requests = {GPU: random.choice((1, 8)), "cpu": random.choice((8, 32))}
        self.requests["memory"] = random.choice((16, 16, 200))
        if self.count > 1:
            self.requests = {GPU: 8, "cpu": 8, "memory": 16}
        self.selector = random.choice(({}, {}, {"pool": "a"}, {"pool": "new"} if self.count == 1 else {}))
        self.tolerates = self.count > 1 or random.random() < 0.7
        self.nodes = {}
        for index in range(random.randint(self.count, 2)):
            size = {GPU: 8, "cpu": random.choice((16, 24)), "memory": 128, "pods": DEFAULT_MAX_PODS}
            labels = {"pool": "a", RACK: f"r{index}"}
            self.nodes[f"n{index}"] = Node(size, labels, random.random() < 0.4)

    def objects(self):
        for name, node in self.nodes.items():
            spec, status = {"taints": [TAINT] * node.is_tainted}, {"allocatable": quantities(node.size)}
            made = thing("Node", name, namespace="", spec=spec, status=status)
            made["metadata"]["labels"] = node.labels
            yield made
        if self.count > 1:
            yield root(self.count)
        for index in range(self.count):
            yield from self._gang(f"g{index}")

    def _gang(self, name):
        group = {"schedulingPolicy": {"gang": {"minCount": self.size}}}
        if self.needs_rack:
            group["schedulingConstraints"] = {"topology": [{"key": RACK}]}
        if self.count > 1:
            group["parentCompositePodGroupName"] = "rl"
            group["workloadRef"] = {"workloadName": "rl", "templateName": name}
        yield thing("PodGroup", name, api="scheduling.k8s.io/v1beta1", spec=group)
        spec = spec_of(
            quantities(self.requests),
            quantities(self.requests),
            nodeSelector=self.selector,
            tolerations=[TAINT] * self.tolerates,
            schedulingGroup={"podGroupName": name},
        )
        status = {"phase": "Pending", "conditions": [{**REFUSED, "message": "pod group is unschedulable"}]}
        yield from (thing("Pod", f"{name}-{index}", spec=spec, status=status) for index in range(self.size))

    def starts_on(self, nodes):
        room = Counter()
        for node in nodes:
            is_allowed = self.selector.items() <= node.labels.items() and self.tolerates >= node.is_tainted
            if is_allowed and (RACK in node.labels or not self.needs_rack):
                asked = {**self.requests, "pods": 1}
                fitting = min(node.size.get(name, 0) // amount for name, amount in asked.items())
                room[node.labels[RACK] if self.needs_rack else ""] += fitting
        return sum(pods // self.size for pods in room.values()) >= self.count


def nodes_as_told(words, known):
    """Yield the nodes of a remedy. Each has only what the words say, or what the node has that they name."""
    if each := re.match(r"add (a|\d+) nodes? to (each of )?\d+ racks: ", words):
        for number, rack, model in re.findall(r"(?:(\d+) to )?(r\d) \(like (\w+)\)", words):
            yield from nodes_as_told(f"add {number or each[1]} nodes like {model} to rack {rack}", known)
        return
    number, like = words.split()[1], re.search(r"\blike (\w+)", words)
    model = known[like[1]] if like else Node({"pods": DEFAULT_MAX_PODS}, {})
    amounts = re.findall(rf"(\d+) (?:GiB )?({GPU}|cpu|memory)\b", words.partition(" with ")[2])
    labels = model.labels | dict(re.findall(r"([\w./]+)=(\w+)", words))
    if rack := re.search(r"to rack (\w+)", words):
        labels[RACK] = rack[1]
    node = Node(model.size | {name: int(amount) for amount, name in amounts}, labels, model.is_tainted)
    yield from [node] * (1 if number == "a" else int(number))


def remedies_that_add_nodes(gangs):
    told = answer(gangs.objects(), ROOT if gangs.count > 1 else "PodGroup/team/g0", forks=1000)
    return [each.change for each in told.would_help if each.kind == "addNodes" and each.proved]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("batch", range(rounds(2, full=20)))
def test_the_gang_starts_on_the_nodes_that_a_tested_remedy_describes(batch):
    followed = 0
    for gangs in map(Gangs, range(12 * batch, 12 * batch + 12)):
        for words in remedies_that_add_nodes(gangs):
            assert gangs.starts_on([*gangs.nodes.values(), *nodes_as_told(words, gangs.nodes)]), words
            followed += 1
    assert followed
