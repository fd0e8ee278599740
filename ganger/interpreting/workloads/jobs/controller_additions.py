"""Doubts about what a controller adds to the Pods of a template, and what ganger does not predict."""

from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.reader import (
    STATEFUL_SET_OWNER,
    JobFacts,
    JobPart,
    JobReader,
    PodRole,
)

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_LONGEST_LABEL: Final = 63
_LONGEST_SET_NAME: Final = 52


class AdditionDoubt(NamedTuple):
    """A reason why real Pods may not fit where predicted ones do. With `may_help`, also the reverse."""

    clause: str
    may_help: bool = False


def doubts_about_additions(
    state: State, reader: JobReader, facts: JobFacts, roles: Sequence[PodRole]
) -> Iterator[AdditionDoubt]:
    """Yield the doubts about the new Pods of `roles`, whose templates must be valid."""
    for role in roles:
        spec = ManifestSection(role.template or {}).at("spec")
        pods = "its Pods" if role.name == "main" else f"its Pods of {role.name}"
        if facts.adds_ports and spec.path_if_true("hostNetwork"):
            yield AdditionDoubt(
                f"{pods} use hostNetwork, and the ports that its operator adds were not checked"
            )
        for rule, key, may_help in _selected_keys(spec):
            may_be_added = reader.unpredicted_labels is None or key in reader.unpredicted_labels
            if not may_be_added or any(key in _label_keys(reader, each) for each in facts.roles):
                continue
            if rule != "podAffinity" or not any(key in dict(pod.labels) for pod in state.pods.values()):
                clause = f"the {rule} of {pods} selects the label {key}, which its controller may add"
                yield AdditionDoubt(clause, may_help)


class LongSetName(NamedTuple):
    """A StatefulSet's name that has `excess` characters too many for a label of its Pods."""

    excess: int
    is_certain: bool

    @property
    def cause(self) -> str:
        verb = "is" if self.is_certain else "is probably"
        return f"a StatefulSet's name of {_LONGEST_SET_NAME + self.excess} characters {verb} too long"

    @property
    def rule(self) -> str:
        return (
            "the name and a hash form the Pods' label controller-revision-hash, "
            f"which allows {_LONGEST_LABEL} characters"
        )

    @property
    def clause(self) -> str:
        return f"{self.cause}: {self.rule}"


def find_long_set_name(parts: Sequence[JobPart], role: PodRole) -> LongSetName | None:
    """Return by how much the name of a role's StatefulSet is too long; None if it is short enough.

    The hash has a character for each digit of a 32-bit number (Kubernetes, HashControllerRevision). So 53
    characters fit with 23% of the templates, 54 with 2%, and 55 with almost none.
    """
    if role.owner != STATEFUL_SET_OWNER or role.naming is None or not role.number:
        return None
    name = role.naming.owner_name(role.number - 1)
    if (excess := len(name) - _LONGEST_SET_NAME) <= 0:
        return None
    for part in parts:
        if part.ref.name == name and part.facts and part.facts.revision:
            return LongSetName(excess, True) if len(part.facts.revision) > _LONGEST_LABEL else None
    return LongSetName(excess, is_certain=excess > 2)


def _selected_keys(spec: ManifestSection) -> Iterator[tuple[str, str, bool]]:
    """Yield each hard rule's name, a label key that it selects, and whether that label can ease the rule."""
    terms = [
        (rule, term)
        for rule in ("podAffinity", "podAntiAffinity")
        for term in spec.at("affinity", rule).items_of(_REQUIRED)
    ]
    spreads = spec.items_of("topologySpreadConstraints")
    terms += (
        ("topology spread", each) for each in spreads if each.text("whenUnsatisfiable") != "ScheduleAnyway"
    )
    for rule, term in terms:
        selector, is_affinity = term.at("labelSelector"), rule == "podAffinity"
        yield from ((rule, key, is_affinity) for key in selector.at("matchLabels").fields)
        for each in selector.items_of("matchExpressions"):
            yield rule, each.text("key"), is_affinity != (each.text("operator") in ("NotIn", "DoesNotExist"))
        for field in ("matchLabelKeys", "mismatchLabelKeys"):
            yield from ((rule, key, True) for key in term.fields.get(field) or ())


def _label_keys(reader: JobReader, role: PodRole) -> Container[str]:
    """Return the keys of the labels that ganger gives to the Pods of a role."""
    own: Mapping[str, Any] = ManifestSection(role.template or {}).at("metadata", "labels").fields
    of_naming = dict(role.naming.labels) if role.naming else {}
    return {*own, *of_naming, *reader.uid_labels, *([role.domains.label] if role.domains else [])}
