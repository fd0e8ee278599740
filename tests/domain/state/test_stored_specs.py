"""The caches of Specs change no result."""

from itertools import product
from typing import Any

import msgspec

from ganger.domain.events import Event, PodAdded
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.pod_affinity import parse_pod_affinity_view
from ganger.domain.kube.pod_shape import shape_of
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import copy_state, encode_state
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import PodManifest, SpecCache, read_pod


def _pod(spec: dict[str, Any], namespace: str, index: str, node: str | None) -> PodManifest:
    metadata = {"name": "p", "namespace": namespace, "labels": {"index": index, "job": "j"}}
    placed = {} if node is None else {"nodeName": node}
    return read_pod(msgspec.Raw(canonical_json({"metadata": metadata, "spec": spec | placed})))


def _specs(node: str) -> list[dict[str, Any]]:
    """Specs that depend on labels or the namespace, or have the bytes of a nodeName elsewhere."""
    term = {
        "topologyKey": "rack",
        "labelSelector": {"matchLabels": {"nodeName": node}},
        "matchLabelKeys": ["index"],
    }
    own = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    zone = {"matchExpressions": [{"key": "zone", "operator": "Exists"}]}
    of_daemons = (
        {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}}
        for required in ({"nodeSelectorTerms": terms} for terms in ([own], [own, zone], [own | zone]))
    )
    return [
        *of_daemons,
        {"unknown": {"nodeSelectorTerms": [own]}},
        {},
        {"nodeSelector": {"nodeName": node}},
        {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}},
        {"topologySpreadConstraints": [{**term, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]},
    ]


def test_spec_cache_returns_same_spec_as_uncached_read() -> None:
    specs = SpecCache()
    for case in product([*_specs("n1"), *_specs("n2")], "ab", "01", (None, "n1", "n2")):
        assert specs.read(_pod(*case)) == SpecCache().read(_pod(*case)), case


def test_spec_built_from_cached_template_equals_direct_parse_of_pod() -> None:
    specs = SpecCache()
    for spec, namespace, index, node in product([*_specs("n1"), *_specs("n2")], "ab", "01", ("n1", "n2")):
        found, labels = specs.read(_pod(spec, namespace, index, node)), {"index": index, "job": "j"}
        assert found.shape == shape_of(spec, namespace, labels)
        assert found.peer == parse_pod_affinity_view(spec, namespace, labels)


def test_equal_labels_of_different_pods_are_interned_to_one_object() -> None:
    specs = SpecCache()
    *_, one, other = (specs.read(_pod({}, "a", index, f"n{index}")) for index in "012")
    assert one.peer.labels[1] is other.peer.labels[1]


def test_a_copy_of_a_state_shares_specs_but_no_pods() -> None:
    body = msgspec.Raw(canonical_json({"metadata": {"name": "p", "namespace": "a"}}))
    state = fold(State(), [Event(1, 0, PodAdded(key="a/p", object=body))])
    copy = copy_state(state)
    assert encode_state(copy) == encode_state(state)
    assert copy.pods["a/p"] is not state.pods["a/p"]
    assert copy.pods["a/p"].spec is state.pods["a/p"].spec
