"""A KubeSchedulerConfiguration is followed, or refused by name; what is shown is read as the same."""

from fractions import Fraction
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.domain.default_configuration import default_policy_config
from ganger.domain.errors import BadRequest, Invalid
from ganger.domain.events import SchedulerConfigured
from ganger.domain.events.envelope import encode_line
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.kube.policy import POLICIES
from ganger.domain.kube.profile import (
    CurvePoint,
    DefaultConstraint,
    Profile,
    ScoredResource,
    Weights,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.plugins.registry import FILTER_NAMES
from ganger.interpreting.admission.configuration.read import read_configuration
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.admission.documents import read_documents
from ganger.testing.profiles import profiles
from support.paths import DATA

Manifest = dict[str, Any]

ROWS = (DATA / "admission" / "configuration_faults.yaml").read_text()
HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"


def document(text: str) -> Manifest:
    (found,) = read_documents(HEAD + text, "here")
    return found.value


def configured(text: str) -> SchedulerConfigured:
    return read_configuration(document(text)).config


def profile(text: str) -> Profile:
    """The profile of `default-scheduler` whose fields are `text`, in one line."""
    return configured(f"profiles: [{{{text}}}]").profile_of("default-scheduler")


def args(plugin: str, text: str) -> str:
    return f"profiles: [{{pluginConfig: [{{name: {plugin}, args: {{{text}}}}}]}}]"


# What is followed


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        pytest.param("", SchedulerConfigured(), id="nothing"),
        pytest.param(
            "podInitialBackoffSeconds: 2\npodMaxBackoffSeconds: 60",
            SchedulerConfigured(initial_backoff_us=2 * SECOND, max_backoff_us=60 * SECOND),
            id="backoff",
        ),
        pytest.param(
            "ganger: {retry: byClock, siblings: lean}",
            SchedulerConfigured(retry="byClock", siblings="lean"),
            id="ganger's own",
        ),
        pytest.param(
            "profiles: [{schedulerName: mine}, {schedulerName: default-scheduler}]",
            SchedulerConfigured(scheduler_names=("mine", "default-scheduler")),
            id="several schedulers",
        ),
        pytest.param("percentageOfNodesToScore: 100", SchedulerConfigured(), id="all nodes"),
        pytest.param("percentageOfNodesToScore: 0", SchedulerConfigured(), id="kube-scheduler's choice"),
        pytest.param("profiles: []\nextenders: []", SchedulerConfigured(), id="empty lists"),
        pytest.param("profiles: null\nganger: null", SchedulerConfigured(), id="null is as absent"),
    ],
)
def test_config_document_sets_backoff_retry_and_scheduler_names(
    text: str, expected: SchedulerConfigured
) -> None:
    assert configured(text) == expected


def weights(**changed: int) -> Profile:
    return Profile(weights=replace(Weights(), **changed))


def without(*filters: str) -> Profile:
    return Profile(disabled_filters=filters)


NO_POINTS = dict.fromkeys(Weights.__struct_fields__, 0)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        pytest.param(
            "score: {enabled: [{name: NodeAffinity, weight: 7}]}", weights(node_affinity=7), id="weight"
        ),
        pytest.param(
            "score: {enabled: [{name: TaintToleration}]}", weights(taint_toleration=1), id="no weight is 1"
        ),
        pytest.param("score: {disabled: [{name: ImageLocality}]}", weights(image_locality=0), id="score off"),
        pytest.param("filter: {disabled: [{name: NodePorts}]}", without("NodePorts"), id="filter off"),
        pytest.param(
            "multiPoint: {disabled: [{name: NodeAffinity}]}",
            Profile(disabled_filters=("NodeAffinity",), weights=Weights(node_affinity=0)),
            id="off at all points",
        ),
        pytest.param(
            "multiPoint: {disabled: [{name: NodeAffinity}]}, score: {enabled: [{name: NodeAffinity}]}",
            Profile(disabled_filters=("NodeAffinity",), weights=Weights(node_affinity=1)),
            id="a point goes before multiPoint",
        ),
        pytest.param(
            "multiPoint: {enabled: [{name: NodeAffinity, weight: 9}]}",
            weights(node_affinity=9),
            id="multiPoint weight",
        ),
        pytest.param(
            "score: {disabled: [{name: '*'}], enabled: [{name: NodeResourcesFit, weight: 3}]}",
            Profile(weights=Weights(**NO_POINTS | {"node_resources_fit": 3})),
            id="only one score",
        ),
        pytest.param(
            "filter: {disabled: [{name: '*'}], enabled: [{name: NodePorts}]}",
            without(*(name for name in FILTER_NAMES if name != "NodePorts")),
            id="only one filter",
        ),
        pytest.param(
            "preFilter: {disabled: [{name: NodePorts}]}, filter: {disabled: [{name: NodePorts}]}",
            without("NodePorts"),
            id="what prepares a filter goes with it",
        ),
        pytest.param("filter: {enabled: [{name: VolumeBinding}]}", Profile(), id="volumes"),
        pytest.param("bind: {enabled: [{name: DefaultBinder}]}", Profile(), id="what is always on"),
    ],
)
def test_enabled_and_disabled_plugins_set_profile_filters_and_weights(text: str, expected: Profile) -> None:
    assert profile(f"plugins: {{{text}}}") == expected


@pytest.mark.parametrize(
    ("plugin", "text", "expected"),
    [
        pytest.param("NodeResourcesFit", "", Profile(), id="no arguments"),
        pytest.param(
            "NodeResourcesFit",
            "kind: NodeResourcesFitArgs, apiVersion: kubescheduler.config.k8s.io/v1,"
            " scoringStrategy: {type: MostAllocated}",
            Profile(strategy="MostAllocated"),
            id="strategy",
        ),
        pytest.param(
            "NodeResourcesFit",
            "scoringStrategy: {type: LeastAllocated, resources: [{name: cpu, weight: 5}, {name: memory}]}",
            Profile(resources=(ScoredResource("cpu", 5), ScoredResource("memory"))),
            id="resources",
        ),
        pytest.param(
            "NodeResourcesFit",
            "scoringStrategy: {type: RequestedToCapacityRatio, requestedToCapacityRatio:"
            " {shape: [{utilization: 0, score: 0}, {utilization: 100, score: 10}]}}",
            Profile(
                strategy="RequestedToCapacityRatio",
                curve=(CurvePoint(utilization=0, score=0), CurvePoint(utilization=100, score=10)),
            ),
            id="ratio",
        ),
        pytest.param(
            "InterPodAffinity", "hardPodAffinityWeight: 0", Profile(hard_pod_affinity_weight=0), id="affinity"
        ),
        pytest.param(
            "PodTopologySpread",
            "defaultingType: List, defaultConstraints:"
            " [{maxSkew: 2, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway}]",
            Profile(
                defaulting_type="List",
                default_constraints=(
                    DefaultConstraint(max_skew=2, topology_key="zone", when_unsatisfiable="ScheduleAnyway"),
                ),
            ),
            id="default constraints",
        ),
        pytest.param(
            "NodeResourcesBalancedAllocation",
            "resources: [{name: cpu, weight: 1}, {name: memory, weight: 1}]",
            Profile(),
            id="balance as it is",
        ),
    ],
)
def test_plugin_args_are_parsed_into_profile_settings(plugin: str, text: str, expected: Profile) -> None:
    assert configured(args(plugin, text)).profile_of("default-scheduler") == expected


def test_each_scheduler_has_its_profile() -> None:
    config = configured(
        "profiles: [{schedulerName: default-scheduler}, {schedulerName: b, plugins: {filter: {disabled:"
        " [{name: NodeName}]}}}, {schedulerName: c}]"
    )
    assert config.scheduler_names == ("default-scheduler", "b", "c")
    assert [config.profile_of(name) for name in ("default-scheduler", "b", "c", "d")] == [
        Profile(), without("NodeName"), Profile(), Profile(),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "note"),
    [
        pytest.param(
            "parallelism: 16", "parallelism has no effect in ganger: all nodes are looked at at once", id="p"
        ),
        pytest.param(
            "leaderElection: {leaderElect: true}",
            "leaderElection has no effect in ganger: the lease of a cluster is in its store",
            id="l",
        ),
        pytest.param(
            "clientConnection: {kubeconfig: /etc/k}",
            "clientConnection has no effect in ganger: there is no API server to connect to",
            id="c",
        ),
        pytest.param(
            args("DefaultPreemption", "minCandidateNodesAbsolute: 5"),
            "arguments of DefaultPreemption have no effect in ganger",
            id="preemption",
        ),
        pytest.param(
            args("VolumeBinding", "bindTimeoutSeconds: 5"),
            "arguments of VolumeBinding have no effect in ganger",
            id="volumes",
        ),
        pytest.param(
            args(
                "PodTopologySpread",
                "defaultingType: List, defaultConstraints:"
                " [{maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule}]",
            ),
            "defaultConstraints have no effect in ganger: no Service or set selects a Pod",
            id="default constraints",
        ),
    ],
)
def test_settings_without_effect_in_ganger_produce_a_note(text: str, note: str) -> None:
    assert read_configuration(document(text)).notes == (note,)


FIT_TIMES_3 = "{enabled: [{name: NodeResourcesFit, weight: 3}]}"


@pytest.mark.parametrize(
    ("text", "applied", "noted"),
    [
        ("placementScore: {enabled: [{name: NodeResourcesFit}, {name: PodGroupPodsCount}]}", 1, []),
        (f"multiPoint: {FIT_TIMES_3}", 3, []),
        (f"score: {FIT_TIMES_3}, placementScore: {FIT_TIMES_3}", 3, []),
        (f"score: {FIT_TIMES_3}", 3, ["kube-scheduler would use 1"]),
        ("placementScore: {disabled: [{name: NodeResourcesFit}]}", 1, ["kube-scheduler would use 0"]),
    ],
)
def test_weight_for_placements_is_applied_or_noted(text: str, applied: int, noted: list[str]) -> None:
    read = read_configuration(document(f"profiles: [{{plugins: {{{text}}}}}]"))
    assert read.config.profile_of("default-scheduler") == weights(node_resources_fit=applied)
    assert [note.partition("; ")[2] for note in read.notes] == noted


# What is refused


def invalid_cases() -> list[Any]:
    """The rows of `configuration_faults.yaml`, as documents with their faults."""
    (rows,) = read_documents(f"rows:\n{ROWS}", "configuration_faults.yaml")
    head = document("")
    return [
        pytest.param(head | row["configuration"], row["faults"], id=row["name"]) for row in rows.value["rows"]
    ]


@pytest.mark.parametrize(("written", "expected"), invalid_cases())
def test_invalid_configuration_reports_all_its_field_errors(written: Manifest, expected: list[str]) -> None:
    with pytest.raises(Invalid) as refusal:
        read_configuration(written)
    assert [str(cause) for cause in refusal.value.causes] == expected


@pytest.mark.parametrize(
    ("text", "told"),
    [
        pytest.param("extenders: [{}]", "extenders: Forbidden: ganger calls no extenders", id="one"),
        pytest.param(
            "extenders: [{}]\ncolour: red",
            "[colour: Forbidden: unknown field, extenders: Forbidden: ganger calls no extenders]",
            id="two",
        ),
    ],
)
def test_validation_errors_are_joined_into_one_message(text: str, told: str) -> None:
    with pytest.raises(Invalid) as refusal:
        configured(text)
    assert str(refusal.value) == f"KubeSchedulerConfiguration is invalid: {told}"


@pytest.mark.parametrize("version", ["v1", "kubescheduler.config.k8s.io/v1beta3"])
def test_configuration_with_another_api_version_is_refused(version: str) -> None:
    with pytest.raises(BadRequest) as refused:
        read_configuration({"apiVersion": version, "kind": "KubeSchedulerConfiguration"})
    assert str(refused.value) == (
        f'no matches for kind "KubeSchedulerConfiguration" in version "{version}" (a configuration is a'
        " KubeSchedulerConfiguration of kubescheduler.config.k8s.io/v1)"
    )


FIELDS = (
    "profiles", "schedulerName", "plugins", "multiPoint", "filter", "preFilter", "score", "postFilter",
    "enabled", "disabled", "name", "weight", "pluginConfig", "args", "scoringStrategy", "type", "resources",
    "requestedToCapacityRatio", "shape", "utilization", "defaultConstraints", "hardPodAffinityWeight",
    "extenders", "ganger", "retry", "parallelism", "podMaxBackoffSeconds", "leaderElection", "addedAffinity",
)  # fmt: skip
WORDS = ("NodeResourcesFit", "PodTopologySpread", "InterPodAffinity", "NodeAffinity", "*", "", "cpu", "List")


def json_values() -> st.SearchStrategy[Any]:
    """JSON made of the words of configurations."""
    leaves = st.none() | st.booleans() | st.integers() | st.floats() | st.sampled_from(WORDS)
    return st.recursive(
        leaves,
        lambda inner: (
            st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(FIELDS), inner, max_size=5)
        ),
        max_leaves=20,
    )


@given(st.dictionaries(st.sampled_from(FIELDS), json_values(), max_size=5))
def test_arbitrary_configuration_is_rejected_as_invalid_or_round_trips(written: Manifest) -> None:
    try:
        read = read_configuration(document("") | written)
    except Invalid:
        return
    assert read_configuration(dump_configuration(read.config)).config == read.config


# There and back


@st.composite
def configurations(draw: st.DrawFn) -> SchedulerConfigured:
    """Configurations that can be written down: a curve belongs to one strategy only."""
    several = draw(st.lists(profiles(), min_size=1, max_size=3))
    return SchedulerConfigured(
        initial_backoff_us=draw(st.integers(1, 10)) * SECOND,
        max_backoff_us=draw(st.integers(10, 1000)) * SECOND,
        profiles=tuple(
            each if each.strategy == "RequestedToCapacityRatio" else replace(each, curve=())
            for each in several
        ),
        retry=draw(st.sampled_from(["onChange", "byClock"])),
        scheduler_names=tuple(f"s{number}" for number in range(len(several))),
        siblings=draw(st.sampled_from(["greedy", "lean"])),
    )


@given(configurations())
def test_configuration_round_trips_through_manifest_and_log_event(config: SchedulerConfigured) -> None:
    shown = dump_configuration(config)
    read = read_configuration(shown)
    assert read.notes == ()
    assert dump_configuration(read.config) == shown
    line = encode_line(encode_event_for_append(read.config, actor="user"), position=1, batch=1, at=0)
    assert EVENT_READER.decode_event("SchedulerConfigured", line).payload == read.config


@pytest.mark.parametrize("factor", ["0", "0.1", "4.0", "999999.000001"])
def test_hold_factor_is_parsed_as_an_exact_fraction(factor: str) -> None:
    config = configured(f"ganger: {{policy: gpu, holdFactor: {factor}, gpuResources: [a.io/b, c]}}")
    assert config.gpu is not None
    assert (config.gpu.hold_factor, config.gpu.gpu_resources) == (Fraction(factor), ("a.io/b", "c"))
    assert read_configuration(dump_configuration(config)).config == config


@pytest.mark.parametrize(
    ("setting", "stored", "shown"),
    [
        ("", b'{"gpu":{"releaseShortGangAuto":true}}', "auto"),
        ("releaseShortGangAfter: auto", b'{"gpu":{"releaseShortGangAuto":true}}', "auto"),
        ("releaseShortGangAfter: never", b'{"gpu":{}}', "never"),
        ("releaseShortGangAfter: 5m", b'{"gpu":{"releaseShortGangAfterUs":300000000}}', "5m"),
    ],
)
def test_new_default_is_stated_and_an_absent_field_keeps_its_old_meaning(
    setting: str, stored: bytes, shown: str
) -> None:
    config = configured(f"ganger: {{policy: gpu, siblings: greedy, {setting}}}")
    assert encode_event_for_append(config, actor="user").payload == stored
    document = dump_configuration(msgspec.json.decode(stored, type=SchedulerConfigured))
    assert document["ganger"]["releaseShortGangAfter"] == shown
    assert read_configuration(document).config == config


@pytest.mark.parametrize(
    ("settings", "stored", "meant"),
    [
        ("policy: gpu", "lean", "lean"),
        ("policy: gpu, siblings: greedy", None, "greedy"),
        ("policy: kube-scheduler", None, "greedy"),
    ],
)
def test_lean_is_stated_for_the_policy_gpu_and_absent_siblings_are_greedy(settings, stored, meant):
    payload = encode_event_for_append(configured(f"ganger: {{{settings}}}"), actor="user").payload
    assert msgspec.json.decode(payload).get("siblings") == stored
    document = dump_configuration(msgspec.json.decode(payload, type=SchedulerConfigured))
    assert read_configuration(document).config.siblings == meant


@pytest.mark.parametrize("policy", POLICIES)
def test_file_that_names_only_a_policy_has_the_defaults_of_the_flag(policy: str) -> None:
    assert configured(f"ganger: {{policy: {policy}}}") == default_policy_config(policy)


def test_explicit_default_configuration_encodes_as_an_empty_payload() -> None:
    spelt_out = dump_configuration(SchedulerConfigured())
    assert encode_event_for_append(read_configuration(spelt_out).config, actor="user").payload == b"{}"


def test_event_payload_contains_only_non_default_settings() -> None:
    config = configured(
        "podMaxBackoffSeconds: 10\nprofiles: [{schedulerName: a, plugins: {filter: {disabled: [{name:"
        " NodeName}]}, score: {enabled: [{name: NodeAffinity, weight: 500}]}}}, {schedulerName: b}]"
    )
    assert encode_event_for_append(config, actor="user").payload == (
        b'{"profiles":[{"disabledFilters":["NodeName"],"weights":{"nodeAffinity":500}}],'
        b'"schedulerNames":["a","b"]}'
    )
