"""Faults of determinism, for the tests of `ganger.testing`. Other processes import the plugins from here."""

import random
import time
from operator import attrgetter

from ganger.domain import events as ev
from ganger.domain import reducer
from ganger.domain.handlers import pod_changes
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.score_plugin import NodeScore
from ganger.domain.objects import NodeAbsence
from ganger.domain.state.snapshots import codec
from ganger.domain.state.state import State
from ganger.testing.manifests import configuration


class RandomScore(NodeScore):
    """Hypothesis seeds this generator for each example."""

    name = "RandomScore"

    def rate(self, node, shape):
        return random.randint(0, 100)


class UnseededScore(NodeScore):
    name = "UnseededScore"

    def rate(self, node, shape):
        return random.SystemRandom().randint(0, 100)


class FirstOfSet(NodeScore):
    """It prefers the node that comes first in a set of names."""

    name = "FirstOfSet"

    def rate(self, node, shape):
        order = list({node.name, *(f"n{number}" for number in range(10))})
        return 100 - 9 * order.index(node.name)


class SoundScore(NodeScore):
    name = "SoundScore"

    def rate(self, node, shape):
        return 100 if node.name == "n2" else 0


class TwoMinds(NodeFilter):
    """Its way for all nodes at once differs from its way for one node."""

    name, reason = "TwoMinds", "node(s) were refused"

    def rules_out(self, node, shape):
        return node.name == "n1"

    def refused_nodes(self, columns, shape):
        return ~super().refused_nodes(columns, shape)


def config_with(score):
    """Return a configuration that enables `score` with the default weight."""
    return configuration(profiles=[{"plugins": {"score": {"enabled": [{"name": score.name}]}}}])


def clock_in_the_reducer(setitem, read=lambda: time.time_ns() // 1000):
    """A Pod is created at the time at which its event is folded."""
    added = reducer.REDUCERS[ev.PodAdded]

    def with_clock(state, payload, position, at):
        added(state, payload, position, at)
        state.writable_pod(payload.key).created_us = read()

    setitem(reducer.REDUCERS, ev.PodAdded, with_clock)


def clock_in_node_absence(setattr_):
    setattr_(pod_changes, "NodeAbsence", lambda position, _: NodeAbsence(position, time.time_ns() // 1000))


def clock_as_time_of(setitem, event_type):
    """The reducer of one type of event adds the microseconds of the clock to the time of the event."""
    reduce = reducer.REDUCERS[event_type]

    def with_clock(state, payload, position, at):
        reduce(state, payload, position, at + time.time_ns() // 1000 % 1_000_000)

    setitem(reducer.REDUCERS, event_type, with_clock)


def snapshot_loses(setattr_, field):
    decode = codec._decode_and_rebuild

    def losing(*arguments, **options):
        state = decode(*arguments, **options)
        attrgetter(field)(state).clear()
        return state

    setattr_(codec, "_decode_and_rebuild", losing)


def hash_order_in_the_reducer(setitem):
    added = reducer.REDUCERS[ev.NodeAdded]

    def in_order_of_set(state, *event):
        added(state, *event)
        state.node_records = {name: state.node_records[name] for name in set(state.node_records)}

    setitem(reducer.REDUCERS, ev.NodeAdded, in_order_of_set)


def shared_by_forks(setattr_, field):
    fork = State.fork

    def sharing(state, **options):
        other = fork(state, **options)
        setattr(other, field, getattr(state, field))
        return other

    setattr_(State, "fork", sharing)
