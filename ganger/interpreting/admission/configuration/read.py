"""Parses a KubeSchedulerConfiguration. Each field is either followed, or refused by name.

A setting that ganger handles in another way gets a note. One that should change decisions, but would not, is
an error. Source: kube-scheduler 1.37, pkg/scheduler/apis/config.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

from ganger.domain.default_configuration import default_policy_config
from ganger.domain.errors import BadRequest, FieldError, Invalid
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.profile import DEFAULT_PROFILE, DEFAULT_SCHEDULER, Profile, Weights
from ganger.domain.kube.times import SECOND
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.go_types import TypeFault, WrongTypes, to_plain_json
from ganger.interpreting.admission.api_types.kube_scheduler import (
    Ganger,
    KubeSchedulerConfiguration,
    KubeSchedulerProfile,
    PluginConfig,
    Plugins,
)
from ganger.interpreting.admission.api_types.structs import Struct, fields_of, unknown_field_paths
from ganger.interpreting.admission.configuration.plugins import (
    CLAIM_PLUGIN_NAMES,
    PLUGIN_ARGS_READERS,
    Fields,
    find_plugin_name_problem,
    placement_weight_notes,
    plugin_faults,
    resolve_filters_and_scores,
)
from ganger.interpreting.admission.configuration.policy import parse_gpu_policy_settings
from ganger.interpreting.admission.configuration.write import CONFIGURATION

_KIND, _API_VERSION = CONFIGURATION.name, CONFIGURATION.api_version

_RETRY = ("onChange", "byClock")
_SIBLINGS = ("greedy", "lean")
_LONGEST_BACKOFF = 2**31 - 1
"""Seconds; times are 64 bits of microseconds, and large groups wait many times as long."""

_IGNORED_FIELDS = {
    "parallelism": "all nodes are looked at at once",
    "leader_election": "the lease of a cluster is in its store",
    "client_connection": "there is no API server to connect to",
    "enable_profiling": "there is no such endpoint",
    "enable_contention_profiling": "there is no such endpoint",
    "delay_cache_until_active": "there is no cache to fill",
}


@dataclass(frozen=True)
class ParsedConfiguration:
    """A parsed scheduler configuration, with warnings about settings that ganger ignores."""

    config: SchedulerConfigured
    notes: tuple[str, ...]


def read_configuration(document: Mapping[str, Any]) -> ParsedConfiguration:
    """Parse a KubeSchedulerConfiguration and fill in its defaults.

    Raises BadRequest for a wrong kind or apiVersion, and Invalid with the validation errors.
    """
    written = to_plain_json(document)
    if written.get("apiVersion") != _API_VERSION or written.get("kind") != _KIND:
        raise BadRequest(
            f'no matches for kind "{written.get("kind", "")}" in version "{written.get("apiVersion", "")}" '
            f"(a configuration is a {_KIND} of {_API_VERSION})"
        )
    errors: list[FieldError] = []
    notes: list[str] = []
    read = _decode_struct(KubeSchedulerConfiguration, written, "", errors)
    if read is not None:
        config = _ConfigParser(errors, notes).parse_configuration(read)
        if not errors:
            return ParsedConfiguration(config, tuple(notes))
    reported = faults.faults_to_report(errors)
    raise Invalid(
        f"{_KIND} is invalid: {faults.format_error_list(reported)}",
        group=CONFIGURATION.group,
        kind=_KIND,
        causes=reported,
    )


class _ConfigParser:
    """Parses one scheduler configuration, collecting errors and warnings about ignored settings."""

    def __init__(self, found: list[FieldError], notes: list[str]) -> None:
        self.found = found
        self.notes = notes

    def parse_configuration(self, read: KubeSchedulerConfiguration) -> SchedulerConfigured:
        self.found += _configuration_faults(read)
        for field, why in _IGNORED_FIELDS.items():
            if getattr(read, field) is not None:
                alias = fields_of(type(read))[field].alias
                self.notes.append(f"{alias} has no effect in ganger: {why}")
        written = read.profiles or [KubeSchedulerProfile()]
        profiles = []
        for index, each in enumerate(written):
            if len(self.found) > faults.MAX_ERRORS:
                break
            profiles.append(self.parse_profile(each, f"profiles[{index}]"))
        while profiles and profiles[-1] == DEFAULT_PROFILE:
            profiles.pop()
        initial, longest = _initial_and_max_backoff(read)
        section = read.ganger or Ganger()
        defaults = default_policy_config(section.policy)
        return _build_omitting_defaults(
            SchedulerConfigured,
            gpu=parse_gpu_policy_settings(section, profiles, self.found, self.notes),
            initial_backoff_us=initial * SECOND,
            max_backoff_us=longest * SECOND,
            profiles=tuple(profiles),
            retry=section.retry or defaults.retry,
            scheduler_names=tuple(each.scheduler_name or DEFAULT_SCHEDULER for each in written),
            siblings=section.siblings or defaults.siblings,
        )

    def parse_profile(self, read: KubeSchedulerProfile, path: str) -> Profile:
        plugins = read.plugins or Plugins()
        if wrong := faults.faults_to_report(plugin_faults(plugins, f"{path}.plugins")):
            self.found += wrong
            plugins = Plugins()  # each unknown name would be looked for among the installed packages again
        self.notes += placement_weight_notes(plugins)
        fields: Fields = {}
        seen = set()
        for index, each in enumerate(read.plugin_config or ()):
            where = f"{path}.pluginConfig[{index}]"
            fields |= self.parse_plugin_args(each, where)
            if each.name in seen:
                self.found.append(faults.duplicate(f"{where}.name", each.name))
            seen.add(each.name)
        choice = resolve_filters_and_scores(plugins)
        return _build_omitting_defaults(
            Profile,
            added_filters=choice.added_filters,
            added_scores=choice.added_scores,
            disabled_filters=choice.disabled_filters,
            weights=_build_omitting_defaults(Weights, **choice.weights),
            **fields,
        )

    def parse_plugin_args(self, read: PluginConfig, path: str) -> Fields:
        """Return the Profile fields that a plugin's arguments set; none if they are invalid."""
        name, args = read.name or "", read.args or {}
        if (rule := find_plugin_name_problem(name)) is not None:
            self.found.append(faults.invalid(f"{path}.name", name, rule))
            return {}
        if name in (*CLAIM_PLUGIN_NAMES, "DefaultPreemption", "NodeDeclaredFeatures"):
            if args:
                self.notes.append(f"arguments of {name} have no effect in ganger")
            return {}
        if name not in PLUGIN_ARGS_READERS:
            if args:
                self.found.append(faults.forbidden(f"{path}.args", f"{name} takes no arguments"))
            return {}
        struct, meaning, check = PLUGIN_ARGS_READERS[name]
        typed = _decode_struct(struct, args, f"{path}.args", self.found)
        if typed is None:
            return {}
        named = (("kind", typed.kind, f"{name}Args"), ("apiVersion", typed.api_version, _API_VERSION))
        wrong = [
            faults.invalid(f"{path}.args.{field}", value, f"must be {expected}")
            for field, value, expected in named
            if value not in (None, expected)
        ]
        wrong += check(typed, f"{path}.args")
        self.found += wrong
        if name == "PodTopologySpread" and args.get("defaultConstraints"):
            self.notes.append("defaultConstraints have no effect in ganger: no Service or set selects a Pod")
        return {} if wrong else meaning(typed)


def _configuration_faults(read: KubeSchedulerConfiguration) -> Iterator[FieldError]:
    if read.parallelism is not None and read.parallelism <= 0:
        yield faults.invalid("parallelism", read.parallelism, "should be an integer value greater than zero")
    yield from _percentage_to_score_faults(read, "")
    initial, longest = _initial_and_max_backoff(read)
    if initial <= 0:
        yield faults.invalid("podInitialBackoffSeconds", initial, "must be greater than 0")
    if longest > _LONGEST_BACKOFF:
        yield faults.invalid("podMaxBackoffSeconds", longest, f"must be at most {_LONGEST_BACKOFF}")
    if longest < initial:
        rule = "must be greater than or equal to podInitialBackoffSeconds"
        yield faults.invalid("podMaxBackoffSeconds", longest, rule)
    if read.extenders:
        yield faults.forbidden("extenders", "ganger calls no extenders")
    yield from _profile_field_faults(read.profiles or [])
    section = read.ganger or Ganger()
    if section.retry not in (None, *_RETRY):
        yield faults.not_supported("ganger.retry", str(section.retry), _RETRY)
    if section.siblings not in (None, *_SIBLINGS):
        yield faults.not_supported("ganger.siblings", str(section.siblings), _SIBLINGS)


def _profile_field_faults(profiles: list[KubeSchedulerProfile]) -> Iterator[FieldError]:
    seen = set()
    for index, profile in enumerate(profiles):
        path = f"profiles[{index}]"
        yield from _percentage_to_score_faults(profile, f"{path}.")
        name = profile.scheduler_name
        if not name and (name is not None or len(profiles) > 1):
            yield faults.required(f"{path}.schedulerName")
        elif name in seen:
            yield faults.duplicate(f"{path}.schedulerName", name)
        seen.add(name)


def _percentage_to_score_faults(
    read: KubeSchedulerConfiguration | KubeSchedulerProfile, path: str
) -> Iterator[FieldError]:
    for field, what, given in (
        ("percentageOfNodesToScore", "nodes", read.percentage_of_nodes_to_score),
        ("percentageOfPlacementsToScore", "placements", read.percentage_of_placements_to_score),
    ):
        if given not in (None, 0, 100):
            yield faults.invalid(f"{path}{field}", given, f"must be 0 or 100: ganger looks at all {what}")


def _initial_and_max_backoff(read: KubeSchedulerConfiguration) -> tuple[int, int]:
    """The first backoff and the longest one, in seconds."""
    initial, longest = read.pod_initial_backoff_seconds, read.pod_max_backoff_seconds
    return (1 if initial is None else initial, 10 if longest is None else longest)


def _decode_struct[S: Struct](struct: type[S], value: Any, path: str, errors: list[FieldError]) -> S | None:
    """Decode `value` into `struct`; None if a type is wrong. Appends the errors to `errors`."""
    try:
        typed = struct.read(value)
    except WrongTypes as wrong:
        errors += [_type_fault_to_error(fault, path) for fault in wrong.faults]
        return None
    at = f"{path}." if path else ""
    errors += [
        faults.forbidden(f"{at}{field}", "unknown field") for field in sorted(unknown_field_paths(typed))
    ]
    return typed


def _type_fault_to_error(fault: TypeFault, path: str) -> FieldError:
    for step in fault.path:
        path += f"[{step}]" if isinstance(step, int) else f".{step}"
    return faults.invalid(path.removeprefix("."), fault.value, fault.rule)


def _build_omitting_defaults[T: msgspec.Struct](struct: type[T], **fields: Any) -> T:
    """Instantiate `struct` from only the non-default values, so that its JSON omits the defaults."""
    defaults = {field.name: field.default for field in msgspec.structs.fields(struct)}
    return struct(**{name: value for name, value in fields.items() if value != defaults[name]})
