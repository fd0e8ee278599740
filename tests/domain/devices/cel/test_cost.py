"""Estimates against those of k8s.io/dynamic-resource-allocation/cel 0.37.2."""

import pytest

from ganger.domain.devices.cel.cost import MAX_COST, estimated_cost
from ganger.domain.devices.cel.parser import parse

UNBOUNDED = 2**80
RECORDED = {
    '@.m.lowerAscii().matches("^a.*b$")': 25,
    '@.?m.orValue("") == "a"': 6,
    '@.?m.orValue("").startsWith("a")': 6,
    '@.?m.orValue("").lowerAscii() == "a"': UNBOUNDED,
    '@.?m.orValue("").matches("a")': UNBOUNDED,
    '"a".endsWith(@.?m.value())': UNBOUNDED,
    'string(@.m).contains("a")': 18,
    'string(bytes(@.m)).contains("a")': 63,
    '@.m.split(".")[0] == "a"': 19,
    '@.m.split(".").all(x, quantity(x).isInteger())': UNBOUNDED,
    "@.all(a, @.all(b, @.all(c, a != c)))": 302_308,
    "@.all(a, @.all(b, @.all(c, @.all(d, true))))": 3_382_500,
    "cel.bind(m, @, m.all(a, m.all(b, m.all(c, m.all(d, true)))))": 3_314_863,
    "cel.bind(device, [1], device.all(a, device.all(b, true)))": 30,
    "device.capacity.all(k, m, m.all(a, m.all(b, m.all(c, true))))": 3_314_851,
    "lists.range(240000).all(x, true)": 960_012,
    "lists.range(260000).all(x, true)": 1_040_012,
    "lists.range(@.n).exists_one(x, true)": UNBOUNDED,
    "lists.range(30000).all(x, {x: x}[x] > 0)": 1_170_012,
    "lists.range(70000).map(x, x).all(x, true)": 1_190_023,
    "lists.range(700).sort() == []": 980_732,
    "lists.range(710).sort() == []": 1_008_942,
    "sets.contains(lists.range(1000), lists.range(1000))": 1_002_023,
    "@.b ? lists.range(600000) == [] : lists.range(600000) != []": 600_025,
}
"""`@` stands for the attributes of one domain."""


@pytest.mark.parametrize(("text", "recorded"), RECORDED.items())
def test_estimated_cost_is_at_most_kubernetes_and_agrees_on_the_limit(text: str, recorded: int) -> None:
    cost = estimated_cost(parse(text.replace("@", 'device.attributes["a.io"]')))
    assert cost <= recorded
    assert (cost > MAX_COST) is (recorded > MAX_COST)
