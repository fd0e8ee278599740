"""What people try out of habit gets an error that names a form, and that form works."""

from copy import deepcopy
from pathlib import Path

import pytest
import yaml

import ganger
from ganger.testing import MemoryCluster, node, pod
from support.paths import REPO

NODES = REPO / "examples/quickstart/nodes.yaml"


@pytest.fixture(scope="module")
def log():
    with ganger.open(REPO / "examples/incidents/too-few-gpus.jsonl") as cluster:
        yield cluster


@pytest.mark.parametrize(
    ("guess", "error", "form"),
    [
        (len, TypeError, "cluster.events"),
        (list, TypeError, "cluster.events"),
        (lambda log: log[-1], TypeError, "cluster.events"),
        (lambda log: log.events(type="PodBound"), TypeError, "if e.type =="),
        (lambda log: log.tail(5), AttributeError, "cluster.events"),
        (lambda log: log.gangs(), AttributeError, "cluster.state.groups"),
        (lambda log: log.explain("llama"), AttributeError, "cluster.why(NAME)"),
        (lambda log: log.to_dataframe(), AttributeError, ".rows()"),
        (lambda log: log.snapshot(10), AttributeError, "cluster.state_at("),
        (lambda log: log.audit(), AttributeError, "rejections, replay"),
        (lambda _: ganger.load("log.jsonl"), AttributeError, "ganger.open(PATH)"),
        (lambda _: MemoryCluster().add_node("n1"), AttributeError, "cluster.apply([node("),
        (lambda _: MemoryCluster().list_namespaced_pod("ml"), AttributeError, "cluster.state.pods"),
        (lambda _: MemoryCluster().apply(str(NODES)), ganger.GangerError, "yaml.safe_load_all"),
        (lambda _: MemoryCluster(NODES), ganger.GangerError, "yaml.safe_load_all"),
    ],
)
def test_the_error_of_a_guess_names_the_right_form(log, guess, error, form):
    with pytest.raises(error) as raised:
        guess(log)
    assert form in str(raised.value)


def test_the_named_forms_work(log):
    assert "research/llama-pretrain" in log.state.groups
    assert ganger.fold(ganger.State(), log.events[:10]).position == 10
    cluster = MemoryCluster()
    cluster.apply([node("n1", cpu="4"), pod("p")])
    cluster.apply(yaml.safe_load_all(Path(NODES).read_text()))
    assert (list(cluster.state.pods), len(cluster.state.nodes)) == (["default/p"], 3)


def test_a_cluster_is_true_and_its_events_are_a_list(log):
    assert log
    assert deepcopy(log.events) == list(log.events)


def test_an_attribute_error_inside_a_property_keeps_its_message():
    class Broken(MemoryCluster):
        @property
        def size(self):
            return self.state.missing

    with pytest.raises(AttributeError, match="'missing'"):
        _ = Broken().size
